"""What an interface is asked to do."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

READS = {"get", "fetch", "keys", "buckets", "query", "props", "export", "size", "users"}
CLIENT_VERBS = {
    *("put", "put_if_absent", "put_if_unchanged", "update", "get", "delete"),
    *("change", "fetch", "keys", "buckets", "query", "props", "set_props"),
}
INDEX = "tag_bin"
# A query asks for this range, which has all terms and keys.
FIRST, LAST = "0", "z"


@dataclass(frozen=True)
class Step:
    """One call. Its result is a number: 0 for a write, and how much it has found for a read.

    A get counts the bytes, metadata fields and index entries of all siblings, a fetch the `weight` of the value, and a
    listing its names. `props` returns the `ttl`.
    """

    verb: str
    bucket: str = ""
    key: str = ""
    # The type of a data type has that data type's name.
    bucket_type: str = "default"
    value: str = ""
    meta: dict[str, str] = field(default_factory=dict)
    index: str = INDEX
    terms: Sequence[str] = ()
    ttl: int | None = None
    # An operation on a data type, in Riak's JSON format.
    change: Any = None
    expected: int = 0

    def accepts(self, result: int) -> bool:
        tolerance = 0.05 if self.bucket_type == "hll" else 0
        return abs(result - self.expected) <= tolerance * self.expected


class Interface(Protocol):
    @property
    def verbs(self) -> Collection[str]: ...

    def load(self, steps: Sequence[Step]) -> None:
        """Takes the steps of the next `run`. This is not timed."""

    def run(self) -> list[int]: ...

    def cpu_seconds(self) -> float:
        """Returns the caller's CPU time so far."""


def weight(value: Any) -> int:
    """Sums the counters, enabled flags, elements and register bytes of a data type's value."""
    if isinstance(value, dict):
        return sum(map(weight, value.values()))
    return int(value) if isinstance(value, int) else len(value)
