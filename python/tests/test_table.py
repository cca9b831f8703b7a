"""Runs the conformance cases through both clients, on real nodes and in the simulator. See `conformance/cases.toml`."""

import asyncio
import inspect
import json
import re
import time
import tomllib
from functools import partial
from pathlib import Path

import pytest

import cartwheel
from conftest import dev_cluster, eventually

CONFORMANCE = Path(__file__).parents[2] / "conformance"
TABLE = tomllib.loads((CONFORMANCE / "cases.toml").read_text(encoding="utf-8"))
CASES = {f"{group}: {name}": steps for group, cases in TABLE["cases"].items() for name, steps in cases.items()}
WAIT = {"do": "wait"}
KINDS = (cartwheel.NoSuchType, cartwheel.NotPresent, cartwheel.ConditionFailed, cartwheel.Refused, cartwheel.Siblings)


def expand(value, number):
    if isinstance(value, dict):
        return {name: expand(item, number) for name, item in value.items()}
    if isinstance(value, list):
        return [expand(item, number) for item in value]
    if not isinstance(value, str):
        return value
    if "<x" in value:
        return re.sub(rb"<x(..)>", lambda match: bytes([int(match[1], 16)]), value.encode())
    return re.sub(r"<(\w+)\*(\d+)>", lambda match: match[1] * int(match[2]), value.replace("<i>", str(number)))


def comparable(value):
    """Makes text compare equal to its bytes, and distinguishes `True` from 1."""
    return json.dumps(value, sort_keys=True, default=lambda raw: raw.decode(errors="surrogateescape"))


def kind_of(error):
    if isinstance(error, json.JSONDecodeError):
        return "NotJson"
    if not isinstance(error, cartwheel.Error):
        return "Refused"
    return next((kind.__name__ for kind in KINDS if isinstance(error, kind) and not error.may_be_done), None)


async def result(returned):
    return await returned if inspect.isawaitable(returned) else returned


class Case:
    """Has a method for each call in the table. `at` binds a client method to the step's bucket."""

    def __init__(self, client, bucket):
        self.client, self.bucket = client, bucket
        self.saved, self.handles = {}, {}

    async def differences(self, steps):
        for step in steps:
            for number in range(step.get("times", 1)):
                if found := await self.difference(expand(step, number)):
                    return [f"{step} gives {found:.300}"]
        return []

    async def difference(self, step):
        expected, fails, _ = (step.pop(name, None) for name in ("is", "fails", "times"))
        try:
            answer = await self.answer(**step)
        except (cartwheel.Error, ValueError) as error:
            return None if fails and kind_of(error) == fails else f"{type(error).__name__}: {error}"
        if step["do"] == "props" and expected:
            answer = {name: answer.get(name) for name in expected}
        is_right = not fails and (expected is None or comparable(answer) == comparable(expected))
        return None if is_right else comparable(answer)

    async def answer(self, do, type=None, bucket="", **step):
        def at(method, *arguments, **options):
            return getattr(self.client, method)(self.bucket + bucket, *arguments, bucket_type=type, **options)

        step |= {name: self.saved.get(step[name], step[name]) for name in ("key", "context") if name in step}
        if "request_id" in step:
            step["request_id"] = f"{self.bucket.encode().hex()}{step['request_id']:024x}"
        is_counted = step.get("show") == "count" and step.pop("show")
        target = type if do == "buckets" else at
        if on := step.pop("on", None):
            kind = on.split()[-1]
            type = type or f"{kind}s"
            target = self.handles.setdefault(on, at(kind.replace("gset", "set"), step.pop("key", "k")))
        answer = await result(getattr(self, do)(target, **step))
        return len(answer) if is_counted else answer

    async def nodes_agree(self):
        """Relies on the client querying the three nodes round-robin."""
        return len({comparable(await self.answer("props")) for _ in range(3)}) == 1

    def ping(self, _):
        return self.client.ping()

    async def get(self, at, key="k", show="values", save=None, **options):
        found = await result(at("get", key, **options))
        self.saved[save] = found.context
        contents = sorted(found.contents, key=lambda content: content.value)
        match show:
            case "values":
                return sorted(found.values)
            case "json":
                return found.json_values
            case "value" | "homes":
                return getattr(found, show)
            case "expires":
                return [content.expires is not None for content in contents]
        return [getattr(content, show) for content in contents]

    def put(self, at, key="k", value="v", w="all", **options):
        value = options.pop("json", value)
        return at("put", key, value, w=w, **options)

    async def put_new(self, at, save=None, **options):
        self.saved[save] = await result(self.put(at, None, **options))

    def delete(self, at, key="k", w="all", **options):
        return at("delete", key, w=w, **options)

    def update(self, at, append):
        return at("update", "k", lambda values: b"".join(sorted(values)) + append.encode())

    def update_json(self, at, append):
        return at("update_json", "k", lambda lists: [*sorted(item for items in lists for item in items), append])

    async def keys(self, at):
        return sorted(await result(at("keys")))

    async def buckets(self, type):
        names = await result(self.client.buckets(bucket_type=type))
        # The other client has used the same cluster.
        return sorted(name.removeprefix(self.bucket) for name in names if name[0] == self.bucket[0])

    async def query(self, at, **arguments):
        keys = at("query", **arguments)
        return sorted([key async for key in keys] if hasattr(keys, "__aiter__") else keys)

    def props(self, at):
        return at("props")

    def set_props(self, at, props):
        return at("set_props", props)

    def fetch(self, handle, **options):
        return handle.fetch(**options)

    def increment(self, handle, w="all", **options):
        return handle.increment(w=w, **options)

    def add(self, handle, elements, **options):
        return handle.add(*elements, w="all", **options)

    def remove(self, handle, elements, **options):
        return handle.remove(*elements, w="all", **options)

    def change(self, handle, update=None, levels=1, **options):
        for _ in range(1, levels):
            update = {"inner_map": {"update": update}}
        return handle.update(update, w="all", **options)


async def run_table(client, sleep):
    """Returns the differences for each case. All cases share a single wait."""
    differences, waiting = {}, []
    for number, (name, steps) in enumerate(CASES.items()):
        case = Case(client, f"{type(client).__name__[0]}{number:03}")
        end = steps.index(WAIT) if WAIT in steps else len(steps)
        differences[name] = await case.differences(steps[:end])
        if WAIT in steps:
            waiting.append((name, case, steps[end + 1 :]))
    await result(sleep(2))
    for name, case, steps in waiting:
        for _ in range(300):
            if await case.nodes_agree():
                break
            await result(sleep(0.1))
        differences[name] += await case.differences(steps)
    return differences


def without_a_loop(coroutine):
    with pytest.raises(StopIteration) as end:
        coroutine.send(None)
    return end.value.value


def assert_no_difference(differences):
    assert len(differences) == len(CASES) >= 150
    lines = [f"{name}: {line}" for name, lines in differences.items() for line in lines]
    if lines:
        pytest.fail("\n".join(lines), pytrace=False)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with dev_cluster(tmp_path_factory.mktemp("table")) as cluster:
        for name, props in TABLE["types"].items():
            cluster.run("admin", "bucket-type", "create", name, json.dumps({"props": props}))
            cluster.run("admin", "bucket-type", "activate", name)
        for node in cluster.nodes:
            with cartwheel.Client(node) as client:
                for name in TABLE["types"]:
                    eventually(partial(client.get, "any", "key", bucket_type=name, pr="all"))
        yield cluster.nodes


def test_client_on_real_nodes(nodes):
    with cartwheel.Client(nodes) as client:
        assert_no_difference(without_a_loop(run_table(client, time.sleep)))


def test_async_client_on_real_nodes(nodes):
    async def run():
        async with cartwheel.AsyncClient(nodes) as client:
            return await run_table(client, asyncio.sleep)

    assert_no_difference(asyncio.run(run()))


def simulate(visit, failures):
    members = {"table": cartwheel.visit(visit), "bucket_types": TABLE["types"], "allow_invalid_requests": True}
    app = type("Table", (cartwheel.App,), members)
    cartwheel.fuzz(app, CONFORMANCE / "cases-scenario.toml", seeds=1, failures=failures, shrink_seconds=0)


def test_client_in_the_simulator(tmp_path):
    differences = {}
    simulate(lambda _, v: differences.update(without_a_loop(run_table(v.client, v.sleep))), tmp_path)
    assert_no_difference(differences)


def test_async_client_in_the_simulator(tmp_path):
    differences = {}

    async def visit(_, v):
        differences.update(await run_table(v.async_client, asyncio.sleep))

    simulate(visit, tmp_path)
    assert_no_difference(differences)
