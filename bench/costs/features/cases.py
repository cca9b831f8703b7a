"""The features, and the shapes in which their input can grow."""

import hashlib
import json
import zlib
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NamedTuple

from data_types import element, elements

from .steps import Step

# A case repeats a short call this often.
CALLS = 10

BUCKET_TYPES: dict[str, dict[str, object]] = {
    **{name: {"datatype": name} for name in ("counter", "set", "gset", "hll", "map")},
    "listed": {},
    "expiring": {"ttl": 1},
}


class Plan(NamedTuple):
    before: Sequence[Step]
    timed: Sequence[Step]
    after: Sequence[Step] = ()


@dataclass(frozen=True)
class Case:
    feature: str
    # What is done, with `{}` for the sizes.
    what: str
    usual_size: int
    # Takes an unused bucket name and the size.
    plan: Callable[[str, int], Plan]


def text(size: int, seed: int = 0) -> str:
    """Returns random digits, which compress no better than real data."""
    return hashlib.shake_128(seed.to_bytes(8)).hexdigest(size // 2 + 1)[:size]


# --- Objects. A shape returns the puts that create it.

Puts = Callable[[str, int], list[Step]]


def puts(bucket: str, count: int = CALLS, key_bytes: int = 16, value_bytes: int = 100, **more: Any) -> list[Step]:
    return [Step("put", bucket, text(key_bytes, n), value=text(value_bytes, n), **more) for n in range(count)]


OBJECT_SHAPES: list[tuple[str, int, Puts]] = [
    ("values of {} bytes", 100_000, lambda bucket, n: puts(bucket, count=3, value_bytes=n)),
    ("keys of {} bytes", 1_000, lambda bucket, n: puts(bucket, key_bytes=n)),
    ("{} metadata fields", 8, lambda bucket, n: puts(bucket, meta=dict.fromkeys(elements(n), text(100)))),
    ("{} index entries", 90, lambda bucket, n: puts(bucket, count=3, terms=elements(n))),
    ("{} siblings", 20, lambda bucket, n: [replace(put, key="k") for put in puts(bucket, count=n)]),
]


def gets(written: list[Step]) -> list[Step]:
    found: Counter[str] = Counter()
    for put in written:
        found[put.key] += len(put.value) + len(put.meta) + len(put.terms)
    return [Step("get", written[0].bucket, key, expected=amount) for key, amount in found.items()]


def put(shape: Puts, bucket: str, size: int) -> Plan:
    written = shape(bucket, size)
    return Plan([], written, gets(written))


def get(shape: Puts, bucket: str, size: int) -> Plan:
    written = shape(bucket, size)
    reads = gets(written)
    return Plan(written, reads * (CALLS // len(reads)))


def delete(shape: Puts, bucket: str, size: int) -> Plan:
    written = shape(bucket, size)
    missing = [replace(read, expected=0) for read in gets(written)]
    return Plan(written, [replace(read, verb="delete") for read in missing], missing)


def rewrite(verb: str, shape: Puts, bucket: str, size: int) -> Plan:
    written = shape(bucket, size)
    rewrites = list({put.key: replace(put, verb=verb, value=put.value + "+") for put in written}.values())
    return Plan(written, rewrites, gets(rewrites))


def put_if_absent(bucket: str, count: int) -> list[Step]:
    return [replace(put, verb="put_if_absent") for put in puts(bucket, count)]


def object_cases() -> Iterator[Case]:
    for what, usual, shape in OBJECT_SHAPES:
        yield Case("put", what, usual, partial(put, shape))
        yield Case("get", what, usual, partial(get, shape))
        yield Case("delete", what, usual, partial(delete, shape))
        yield Case("update", what, usual, partial(rewrite, "update", shape))
        yield Case("conditional", what, usual, partial(rewrite, "put_if_unchanged", shape))
    yield Case("conditional", "{} new keys", 10, partial(put, put_if_absent))
    yield Case("expiry", "put {} keys with a ttl", 10, partial(put, partial(puts, ttl=3600)))


# --- Data types. Each name in an operation adds 1 to the weight of the value, or removes it again.

Operation = Callable[[list[str]], Any]


class DataShape(NamedTuple):
    data_type: str
    what: str
    usual_size: int
    add: Operation
    remove: Operation | None = None


def add_all(names: list[str]) -> Any:
    return {"add_all": names}


def remove_all(names: list[str]) -> Any:
    return {"remove_all": names}


def nested(names: list[str]) -> Any:
    """Puts 20 counters on each level."""
    inner = {"inner_map": nested(names[20:])} if names[20:] else {}
    return {"update": {f"{name}_counter": 1 for name in names[:20]} | inner}


def fields(kind: str, change: Any) -> DataShape:
    return DataShape(
        "map",
        f"{{}} {kind}s",
        200,
        lambda names: {"update": {f"{name}_{kind}": change for name in names}},
        lambda names: {"remove": [f"{name}_{kind}" for name in names]},
    )


INCREMENTS = DataShape("counter", "", 0, lambda names: {"increment": len(names)})
DATA_SHAPES = [
    DataShape("set", "{} elements", 1_000, add_all, remove_all),
    DataShape("gset", "{} elements", 1_000, add_all),
    DataShape("hll", "{} elements", 1_000, add_all),
    fields("counter", 1),
    fields("register", "v"),
    fields("flag", "enable"),
    fields("set", {"add_all": ["e"]}),
    DataShape("map", "{} counters, 20 on each level", 20, nested),
]


def changes(shape: DataShape, bucket: str, *operations: Any) -> list[Step]:
    return [Step("change", bucket, "k", shape.data_type, change=operation) for operation in operations]


def fetch(shape: DataShape, bucket: str, expected: int) -> list[Step]:
    return [Step("fetch", bucket, "k", shape.data_type, expected=expected)]


def create(shape: DataShape, bucket: str, size: int) -> Plan:
    return Plan([], changes(shape, bucket, shape.add(elements(size))), fetch(shape, bucket, size))


def read(shape: DataShape, bucket: str, size: int) -> Plan:
    _, creation, check = create(shape, bucket, size)
    return Plan(creation, [*check] * CALLS)


def extend(shape: DataShape, bucket: str, size: int, count: int = CALLS, verb: str = "change") -> Plan:
    adds = changes(shape, bucket, *(shape.add([element(size + n)]) for n in range(count)))
    before = create(shape, bucket, size).timed
    return Plan(before, [replace(add, verb=verb) for add in adds], fetch(shape, bucket, size + count))


def create_and_remove(shape: DataShape, remove: Operation, bucket: str, size: int) -> Plan:
    names = elements(size)
    return Plan([], changes(shape, bucket, shape.add(names), remove(names[1:])), fetch(shape, bucket, 1))


def data_type_cases() -> Iterator[Case]:
    for shape in DATA_SHAPES:
        data_type, what, usual, _, remove = shape
        yield Case(data_type, f"create {what}", usual, partial(create, shape))
        yield Case(data_type, f"read {what}", usual, partial(read, shape))
        yield Case(data_type, f"add to {what}", usual, partial(extend, shape))
        if remove:
            yield Case(data_type, f"create and remove {what}", usual, partial(create_and_remove, shape, remove))
    yield Case("set", "`submit` an add to {} elements", 1_000, partial(extend, DATA_SHAPES[0], verb="submit"))
    yield Case("counter", "{} increments", 20, lambda bucket, n: extend(INCREMENTS, bucket, 1, count=n))
    yield Case("counter", "read after {} increments", 20, read_counter)


def read_counter(bucket: str, increments: int) -> Plan:
    creation, adds, check = extend(INCREMENTS, bucket, 1, count=increments)
    return Plan([*creation, *adds], [*check] * CALLS)


# --- Whole buckets

BUCKET_SHAPES: list[tuple[str, int, Puts]] = [
    ("{} keys", 2_000, puts),
    ("300 keys of {} bytes", 300, lambda bucket, n: puts(bucket, count=300, key_bytes=n)),
    ("100 values of {} bytes", 10_000, lambda bucket, n: puts(bucket, count=100, value_bytes=n)),
]


def import_of(rows: list[Step]) -> Step:
    lines = ({"bucket_type": row.bucket_type, "bucket": row.bucket, "key": row.key, "value": row.value} for row in rows)
    return Step("import", bucket_type=rows[0].bucket_type, value="\n".join(map(json.dumps, lines)))


def import_rows(shape: Puts, bucket: str, size: int) -> Plan:
    rows = shape(bucket, size)
    return Plan([], [import_of(rows)], [Step("keys", bucket, expected=len({row.key for row in rows}))])


def repeated_keys(bucket: str, count: int) -> list[Step]:
    return [replace(row, key=element(n % (count // 10))) for n, row in enumerate(puts(bucket, count))]


def scan(verb: str, shape: Puts, bucket: str, size: int) -> Plan:
    rows = shape(bucket, size)
    after = [Step("keys", bucket, expected=0)] if verb == "delete_bucket" else []
    return Plan([import_of(rows)], [Step(verb, bucket, index="$key", expected=len(rows))], after)


def query(shape: Puts, bucket: str, size: int) -> Plan:
    return Plan(shape(bucket, size), [Step("query", bucket, expected=size)])


def list_buckets(_: str, count: int) -> Plan:
    rows = [Step("put", name, "k", "listed", value="v") for name in elements(count)]
    return Plan([import_of(rows)], [Step("buckets", bucket_type="listed", expected=count)])


def expire(bucket: str, count: int) -> Plan:
    rows = import_of(puts(bucket, count, bucket_type="expiring"))
    return Plan([], [replace(rows, verb="expire")], [Step("keys", bucket, bucket_type="expiring", expected=0)])


def bucket_cases() -> Iterator[Case]:
    scans = {"keys": "keys", "export": "export", "bucket-size": "size", "bucket-delete": "delete_bucket"}
    for what, usual, shape in BUCKET_SHAPES:
        yield Case("import", what, usual, partial(import_rows, shape))
        for feature, verb in scans.items():
            yield Case(feature, what, usual, partial(scan, verb, shape))
    yield Case("import", "{} rows, ten for each key", 500, partial(import_rows, repeated_keys))
    yield Case("query", "$key over {} keys", 2_000, partial(scan, "query", puts))
    yield Case("query", "{} keys with one entry", 100, partial(query, partial(puts, terms=["t"])))
    yield Case("query", "one key with {} entries", 200, partial(query, lambda b, n: puts(b, 1, terms=elements(n))))
    yield Case("buckets", "{} buckets", 1_000, list_buckets)
    yield Case("expiry", "import {} keys, which expire", 2_000, expire)


# --- The cluster's metadata. It outlasts a measurement, so the usual size comes first.


def set_props(unused: str, count: int) -> Plan:
    # A new value, so that every call changes something.
    ttl = 1 + zlib.crc32(unused.encode()) % 10**6
    writes = [Step("set_props", bucket, ttl=ttl) for bucket in elements(count)]
    return Plan([], writes, [Step("props", write.bucket, expected=ttl) for write in writes])


def read_props(unused: str, count: int) -> Plan:
    _, writes, reads = set_props(unused, count)
    return Plan(writes, reads)


def add_users(prefix: str, count: int) -> Plan:
    adds = [Step("add_user", key=f"{prefix}-{n}") for n in range(count)]
    return Plan([], adds, [Step("users", key=f"{prefix}-", expected=count)])


CASES = [
    *object_cases(),
    *data_type_cases(),
    *bucket_cases(),
    Case("props", "set those of {} buckets", 20, set_props),
    Case("props", "read those of {} buckets", 20, read_props),
    Case("users", "add {} users", 30, add_users),
]
