"""Chooses the context with which a handle updates a set or a map.

A removal covers what the handle knows about: what its last fetch returned, and what it has added since. The context of
that fetch preserves later adds by other clients, but also the handle's own. So only a removal of the handle's own adds
needs newer contexts: those that the adds returned. During a partition none of them covers the others, so the removal
sends them all, and the node joins them.
"""

from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple

ADDS_MAX = 10_000
RECEIPTS_MAX = 32

Place = tuple[str, ...]
"""A path of field names from the outermost map inwards, followed by a set's element or a flag's "enable"."""
Effect = tuple[Literal["add", "remove"], Place]
Part = tuple[Any, list[str]]
"""A change and its contexts, of which nodes before 0.1.4 use the last. `None` means the caller's change."""


class Receipt(NamedTuple):
    """The response to an update. Its context covers the updates of the same actor with lower counters."""

    actor: str
    counter: int
    context: str


@dataclass(slots=True)
class _Adds:
    """The handle's adds to one place. Times are values of `Memory.changes`."""

    receipts: set[tuple[int, Receipt]]
    last_at: int
    unconfirmed_at: int
    """The time of the last add without a receipt: it failed, was forgotten, or went to Riak or an older node."""
    inner: set[Place]
    """The places directly inside this one. An add to one of them is also an add to this one."""


class Memory:
    """A handle's state, which threads share without a lock. The count of completed changes orders fetches and adds."""

    def __init__(self, run: object = None) -> None:
        self.run = run
        self.homes: int | None = None
        self.changes = 0
        self.fetched: tuple[int, list[str]] = (0, [])
        """The number of changes before the last fetch started, and that fetch's context, if it had one."""
        self.last_removal: tuple[str, int, list[Part]] = ("", 0, [])
        """The ID, time and requests of the last removal. With a newer context, a retry would also remove later adds."""
        self._adds: dict[Place, _Adds] = {}
        self._forgotten_at = 0

    def unfetched(self, removed: Iterable[Place]) -> list[Place]:
        """Returns the places whose removal needs a newer context than that of the last fetch."""
        fetched_at, context = self.fetched
        return [place for place in removed if not context or self._adds_to(place).last_at > fetched_at]

    def has_receipts(self, places: Iterable[Place]) -> bool:
        """Returns whether the handle has added to all `places`, with a receipt for each add since the last fetch."""
        return all(adds.receipts and adds.unconfirmed_at <= self.fetched[0] for adds in map(self._adds_to, places))

    def contexts(self, places: Iterable[Place]) -> list[str]:
        """Returns contexts that cover the handle's adds to `places`, oldest first."""
        receipts = [receipt for place in places for receipt in self._adds_to(place).receipts.copy()]
        return [receipt.context for _, receipt in _latest(receipts)]

    def record(self, added: Collection[Place], receipt: Receipt | None) -> None:
        """Records a change. `added` has no place twice, and has each after the one that contains it."""
        self.changes += 1
        is_too_large = len(added) > ADDS_MAX
        for place in () if is_too_large else added:
            adds = self._adds.setdefault(place, self._adds_to(place))
            adds.last_at = self.changes
            if outer := self._adds.get(place[:-1]):
                outer.inner.add(place)
            if not receipt:
                adds.unconfirmed_at = self.changes
                continue
            adds.receipts.add((self.changes, receipt))
            if len(adds.receipts) > 1:
                # In place and from a copy, so that a receipt that another thread adds meanwhile stays.
                known = adds.receipts.copy()
                adds.receipts -= known.difference(_latest(known))
        if is_too_large or len(self._adds) > ADDS_MAX:
            self._forgotten_at, self._adds = self.changes, {}

    def forget(self, removed: Iterable[Place], removed_at: int) -> None:
        """Drops the adds that a removal has undone, so that the next one does not rely on their receipts."""
        for place in removed:
            if not (adds := self._adds.get(place)):
                continue
            if adds.inner:
                self.forget(adds.inner.copy(), removed_at)
            if adds.last_at <= removed_at:
                if outer := self._adds.get(place[:-1]):
                    outer.inner.discard(place)
                self._adds.pop(place, None)

    def _adds_to(self, place: Place) -> _Adds:
        return self._adds.get(place) or _Adds(set(), self._forgotten_at, self._forgotten_at, set())


def _latest(receipts: Iterable[tuple[int, Receipt]]) -> list[tuple[int, Receipt]]:
    """Returns each actor's receipt with the highest counter, oldest first."""
    by_actor = {receipt.actor: (at, receipt) for at, receipt in sorted(receipts, key=lambda timed: timed[1].counter)}
    return sorted(by_actor.values())[-RECEIPTS_MAX:]


def effects(kind: str, change: Any, place: Place = ()) -> Iterator[Effect]:
    """Yields the effects of a change in Riak's JSON format. Skips malformed parts, because the node rejects them."""
    yield "add", place
    if kind == "flag":
        yield "remove" if change == "disable" else "add", (*place, "enable")
    if kind not in ("set", "map") or not isinstance(change, dict):
        return
    for verb, what in change.items():
        if verb != "update":
            for name in what if isinstance(what, (list, tuple)) else [what]:
                if isinstance(name, str):
                    yield "remove" if verb in ("remove", "remove_all") else "add", (*place, name)
        elif kind == "set":
            yield from effects(kind, what, place)
        elif isinstance(what, dict):
            for name, inner in what.items():
                if isinstance(name, str):
                    yield from effects(name.rpartition("_")[2], inner, (*place, name))


def removal_of(kind: str, places: Iterable[Place]) -> dict[str, Any]:
    """Returns the change, in Riak's JSON, that removes only these places."""
    change: dict[str, Any] = {}
    for *path, last in places:
        inner, inner_kind = change, kind
        for name in path:
            fields = inner.setdefault("update", {})
            inner_kind = name.rpartition("_")[2]
            inner = fields.setdefault(name, "disable" if inner_kind == "flag" else {})
        if inner_kind != "flag":
            inner.setdefault("remove_all" if inner_kind == "set" else "remove", []).append(last)
    return change
