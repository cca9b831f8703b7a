"""Operations on CRDT values, and the content expected after them."""

import hashlib
import json
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cache

from clients import TIMEOUT_SECONDS, Request
from cluster import Cluster
from programs import BenchmarkError

HLL_TOLERANCE = 0.05


@dataclass(frozen=True)
class DataType:
    name: str
    # Takes the size.
    first_operation: Callable[[int], object]
    # Both take the initial size and the number of changes so far.
    next_operation: Callable[[int, int], object]
    content: Callable[[int, int], object]

    def create_bucket_type(self, cluster: Cluster) -> None:
        cluster.create_bucket_type(f"{self.name}s", datatype=self.name)


@cache
def element(index: int) -> str:
    """Returns a hash, so that a new element can sort anywhere in its set."""
    return hashlib.blake2b(index.to_bytes(8), digest_size=8).hexdigest()


def elements(count: int) -> list[str]:
    return [element(index) for index in range(count)]


COUNTER = DataType("counter", lambda size: size, lambda size, changes: 1, lambda size, changes: size + changes)
SET = DataType(
    "set",
    lambda size: {"add_all": elements(size)},
    lambda size, changes: {"add": element(size + changes)},
    lambda size, changes: sorted(elements(size + changes)),
)
GSET = replace(SET, name="gset")
HLL = replace(SET, name="hll", content=lambda size, changes: size + changes)
MAP = DataType(
    "map",
    lambda size: {"update": {f"f{field}_counter": 1 for field in range(size)}},
    lambda size, changes: {"update": {f"f{changes % size}_counter": 1}},
    lambda size, changes: {f"f{field}_counter": 1 + len(range(field, changes, size)) for field in range(size)},
)


@dataclass
class Value:
    data_type: DataType
    key: str
    size: int
    changes: int = 0

    def create(self) -> Request:
        return self.request("POST", "w=all", self.data_type.first_operation(self.size))

    def change(self, w: str = "quorum") -> Request:
        """Counts a change and returns its request, which the caller must send."""
        self.changes += 1
        return self.request("POST", f"w={w}", self.data_type.next_operation(self.size, self.changes - 1))

    def read(self, r: str = "quorum") -> Request:
        return self.request("GET", f"r={r}")

    def check(self, response: bytes) -> None:
        content = json.loads(response)["value"]
        if isinstance(content, list):
            content.sort()
        expected = self.data_type.content(self.size, self.changes)
        is_close = self.data_type is HLL and abs(content - expected) <= HLL_TOLERANCE * content
        if content != expected and not is_close:
            raise BenchmarkError(f"the {self.data_type.name} {self.key} is wrong after {self.changes} changes")

    def request(self, method: str, quorum: str, body: object = None) -> Request:
        path = f"/types/{self.data_type.name}s/buckets/costs/datatypes/{self.key}"
        return Request(method, f"{path}?{quorum}&timeout={TIMEOUT_SECONDS * 1000}", body)


def check_values(cluster: Cluster, values: list[Value]) -> None:
    for value, response in zip(values, cluster.send([value.read("all") for value in values]), strict=True):
        value.check(response)
