"""Sends the traffic of `crates/lab/testkit/src/traffic.rs` with the Python client, for `one_fault_trial/load.rs`.

The arguments are the Unix time at which the trial began, the CA file, the user, the password, and the nodes.

Each line of the input is a command:
`hurry`, `hold` (answered with `held` once only the shared keys have traffic) or `continue`. At the end of the input,
the workers read every key. The exit status is 1 if a call has failed or an answer was wrong.

This client reads before a remove that has no context, and fetches an absent data type as an empty one. So only Rust
sends such removes to the nodes, and only listings check here whether a data type exists.
"""

import random
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any

import cartwheel

WORKERS = 6
SHARERS = 4
SHARED = "shared-by-python"
REST = 0.1
HURRY_TIME = 3
PROBLEMS_MAX = 10

DATA_TYPES = ["counter", "set", "gset", "hll", "map"]
VALUES = "default"
KEYS_PER_TYPE = 6
QUERY_LAG = 5
SHORT_TTL = 2
LONG_TTL = 3600
CLOCK_ERROR = 2
ELEMENTS = "abc"

BEGAN = time.monotonic() - (time.time() - float(sys.argv[1]))

Parts = dict[str, int]
"""A number for each value, count, element or field of a key."""
Handle = cartwheel.Counter | cartwheel.Set | cartwheel.Hll | cartwheel.Map

client = cartwheel.Client(sys.argv[5:], ca_file=sys.argv[2], user=sys.argv[3], password=sys.argv[4])


class Problem(Exception):
    """A failed call or a wrong answer."""


def now() -> float:
    return time.monotonic() - BEGAN


def report(text: str) -> None:
    # A single write keeps the lines of different threads apart.
    print(f"{now():8.3f}s {text}\n", end="", file=sys.stderr, flush=True)


def one_in(count: int) -> bool:
    return random.randrange(count) == 0


def compare(found: Parts, expected: Parts) -> None:
    if found != expected:
        raise Problem(f"found {found} instead of {expected}")


def flatten(value: Any, name: str = "count") -> Parts:
    """Returns the parts of a fetched value, without zero counts and disabled flags."""
    if isinstance(value, dict):
        return {part: number for inner in value for part, number in flatten(value[inner], inner).items()}
    if isinstance(value, list):
        return dict.fromkeys(value, 1)
    return {name: int(value)} if value else {}


def edit(handle: Handle, bucket_type: str, parts: Parts) -> Callable[..., None]:
    """Makes a random change to `parts`, and returns the call that makes the same change to the key."""
    if isinstance(handle, cartwheel.Map):
        return edit_map(handle, parts)
    if isinstance(handle, cartwheel.Counter):
        amount = random.randint(1, 1000)
        parts["count"] = parts.get("count", 0) + amount
        return partial(handle.increment, amount)
    element = random.choice(ELEMENTS)
    if isinstance(handle, cartwheel.Set) and bucket_type == "set" and not one_in(3) and element in parts:
        del parts[element]
        return partial(handle.remove, element)
    parts[element] = 1
    return partial(handle.add, element)


def edit_map(handle: cartwheel.Map, parts: Parts) -> Callable[..., None]:
    number = random.randint(1, 1000)
    part = random.choice(["n_counter", "on_flag", "a", "text_register"])
    if part == "text_register":
        parts[part] = number
        return partial(handle.update, {part: str(number)})
    is_removed = one_in(2) and parts.pop(part, None) is not None
    if not is_removed:
        parts[part] = parts.get(part, 0) + number if part == "n_counter" else 1
    if part == "n_counter":
        return partial(handle.update, remove=[part]) if is_removed else partial(handle.update, {part: number})
    if part == "on_flag":
        return partial(handle.update, {part: "disable" if is_removed else "enable"})
    return partial(handle.update, {"inner_map": {"update": {"inner_set": {"remove" if is_removed else "add": part}}}})


@dataclass
class Key:
    bucket_type: str
    bucket: str
    name: str
    content: Parts | None = None
    since: float = 0.0
    """Since when the key has `content`. This is in the future while its value is about to expire."""
    history: deque[str] = field(default_factory=lambda: deque(maxlen=12))

    def note(self, operation: str) -> None:
        self.history.append(f"{now():.3f}s {operation}")

    def problem(self, text: str) -> Problem:
        history = "; ".join(self.history)
        return Problem(f"{self.bucket_type}/{self.bucket}/{self.name}: {text}. Its last operations: {history}")

    @contextmanager
    def describing_problems(self) -> Iterator[None]:
        try:
            yield
        except Problem as problem:
            raise self.problem(str(problem)) from problem
        except cartwheel.Error as error:
            raise self.problem(f"{type(error).__name__}: {error}") from error

    def step(self) -> None:
        if one_in(12):
            return self.read()
        [ttl] = random.choices([SHORT_TTL, LONG_TTL, 0], [1, 3, 20])
        if self.content is not None and one_in(4):
            self.delete()
        elif self.bucket_type == VALUES:
            self.put(ttl)
        else:
            self.change(ttl)
        self.since = now()
        if ttl == SHORT_TTL and self.content is not None:
            self.note("which expires")
            self.content = None
            self.since += SHORT_TTL + CLOCK_ERROR

    def read(self) -> None:
        self.note("read")
        if self.bucket_type == VALUES:
            self.get()
        else:
            self.fetch(self.handle())

    def delete(self) -> None:
        has_context = one_in(2)
        self.note("read and delete" if has_context else "delete")
        context = client.get(self.bucket, self.name, bucket_type=self.bucket_type).context if has_context else None
        client.delete(self.bucket, self.name, context, bucket_type=self.bucket_type)
        self.content = None

    def get(self) -> str:
        """Checks the key's values, and returns their context."""
        found = client.get(self.bucket, self.name)
        compare({str(index): int(value) for index, value in enumerate(found.values)}, self.content or {})
        return found.context

    def put(self, ttl: int) -> None:
        value = random.randrange(1_000_000)
        # Replicas answer with a digest for the longer values.
        text = str(value).zfill(2000 if one_in(4) else 0)
        put = partial(client.put, self.bucket, self.name, text, indexes={"parity_int": value % 2}, ttl=ttl)
        match random.randrange(4):
            case 0 if self.content:
                self.note(f"put {value} if absent, and then with a context")
                try:
                    put(if_none_match=True)
                except cartwheel.ConditionFailed:
                    put(self.get())
                else:
                    raise Problem("the key exists, but the put has succeeded")
            case 0:
                self.note(f"put {value} if absent")
                put(if_none_match=True)
            case 1:
                self.note(f"put {value} if not modified")
                put(self.get(), if_not_modified=True)
            case 2 if not self.content:
                self.note(f"put {value} without a context")
                put()
            case _:
                self.note(f"put {value} with a context")
                put(self.get())
        self.content = {"0": value}

    def handle(self) -> Handle:
        kinds: dict[str, Callable[..., Handle]] = {"counter": client.counter, "hll": client.hll, "map": client.map}
        return kinds.get(self.bucket_type, client.set)(self.bucket, self.name, bucket_type=self.bucket_type)

    def fetch(self, handle: Handle) -> None:
        expected = self.content or {}
        compare(flatten(handle.fetch()), flatten(len(expected)) if self.bucket_type == "hll" else expected)

    def change(self, ttl: int) -> None:
        handle = self.handle()
        parts = dict(self.content or {})
        send = edit(handle, self.bucket_type, parts)
        if one_in(3):
            self.note(f"fetch and change to {parts}")
            self.fetch(handle)
        else:
            self.note(f"change to {parts}")
        send(ttl=ttl)
        self.content = parts
        # A slow call can outlast its own value. And a read repairs replicas, so one after every change would hide bugs.
        if ttl != SHORT_TTL and one_in(2):
            self.read()


class Worker:
    """The only user of the buckets named `bucket`. It sends one request at a time."""

    def __init__(self, bucket: str) -> None:
        bucket_types = ([VALUES] * 3 + DATA_TYPES) * KEYS_PER_TYPE
        self.bucket = bucket
        self.keys = [Key(bucket_type, bucket, f"k{number}") for number, bucket_type in enumerate(bucket_types)]
        self.last_key = self.keys[0]

    def step(self) -> None:
        if one_in(10):
            return self.query()
        # What a fault has left behind matters most to the next operations on the same key.
        if random.random() < 0.4:
            self.last_key = random.choice(self.keys)
        if self.last_key.since <= now():
            with self.last_key.describing_problems():
                self.last_key.step()

    def verify(self) -> None:
        for key in self.keys:
            time.sleep(max(key.since - now(), 0))
            with key.describing_problems():
                key.read()
        self.query()

    def query(self) -> None:
        """Lists a bucket, or queries the index for the values of one parity."""
        asked = now()
        parity = random.choice([0, 1, None, None])
        bucket_type = random.choice(self.keys).bucket_type if parity is None else VALUES
        query = f"the query of {asked:.3f}s (parity {parity})"
        try:
            if parity is None:
                listed: list[str] = client.keys(self.bucket, bucket_type=bucket_type)
            else:
                listed = list(client.query(self.bucket, "parity_int", parity))
        except cartwheel.Error as error:
            raise Problem(f"{query} fails: {type(error).__name__}: {error}") from error
        for key in self.keys:
            if key.bucket_type == bucket_type and key.since + QUERY_LAG <= asked:
                is_due = key.content is not None and (parity is None or key.content["0"] % 2 == parity)
                if (key.name in listed) != is_due:
                    raise key.problem(f"{query} {'misses' if is_due else 'lists'} it")


class Load:
    hurry_until = 0.0
    has_ended = False

    def __init__(self) -> None:
        self.turns = [threading.Lock() for _ in range(WORKERS)]
        self.may_work = threading.Event()
        self.may_work.set()

    def share(self, number: int) -> int:
        """Adds and removes its own elements of one set, and increments one map. Returns the sum of its increments."""
        count = 0
        while not self.has_ended:
            element = f"c{number}-{now()}"
            online = client.set(SHARED, SHARED, bucket_type="set")
            online.add(element)
            online.remove(element)

            amount = random.randrange(-500, 500) | 1
            client.map(SHARED, SHARED, bucket_type="map").update({"count_counter": amount})
            count += amount
            if self.hurry_until < now():
                time.sleep(5 * REST)
        return count

    def obey(self, command: str) -> None:
        if command == "hurry":
            self.hurry_until = now() + HURRY_TIME
        elif command == "hold":
            self.may_work.clear()
            for turn in self.turns:
                turn.acquire()
            print("held", flush=True)
        else:
            self.release()

    def release(self) -> None:
        if not self.may_work.is_set():
            for turn in self.turns:
                turn.release()
            self.may_work.set()

    def work(self, number: int) -> tuple[int, int]:
        """Returns the numbers of steps and of problems."""
        steps = 0
        for problems in range(PROBLEMS_MAX):
            # After a problem, the content of a key is unknown, so the traffic continues in new buckets.
            worker = Worker(f"python-{number}-{problems}")
            try:
                while not self.has_ended:
                    self.may_work.wait()
                    with self.turns[number]:
                        worker.step()
                    steps += 1
                    if self.hurry_until < now():
                        time.sleep(REST)
                worker.verify()
                return steps, problems
            except Problem as problem:
                report(f"PROBLEM, so {worker.bucket} is not checked further: {problem}")
        return steps, PROBLEMS_MAX

    def run(self) -> int:
        """Runs the workers until the input ends, and returns the exit status."""
        with ThreadPoolExecutor(WORKERS + SHARERS) as pool:
            tallies = pool.map(self.work, range(WORKERS))
            counts = pool.map(self.share, range(SHARERS))
            for line in sys.stdin:
                self.obey(line.strip())
            self.release()
            self.has_ended = True
            steps, problems = map(sum, zip(*tallies, strict=True))
            expected = sum(counts)

        elements = client.set(SHARED, SHARED, bucket_type="set").fetch()
        count = client.map(SHARED, SHARED, bucket_type="map").fetch()["count_counter"]
        if elements or count != expected:
            report(f"PROBLEM: the shared keys have {elements} and {count}, instead of no elements and {expected}")
            problems += 1
        report(f"Python: {steps} steps, {problems} problems")
        return 1 if problems else 0


sys.exit(Load().run())
