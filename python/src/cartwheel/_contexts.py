"""Chooses the context with which a handle updates a set or a map.

A removal covers what the handle knows about: what its last fetch returned, and what it has added since. The context of
that fetch preserves later adds by other clients, but also the handle's own. So only a removal of the handle's own adds
needs a newer context.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Literal

ADDS_MAX = 10_000

Place = tuple[str, ...]
"""A path of field names from the outermost map inwards, followed by the element if the last field is a set."""
Effect = tuple[Literal["add", "remove"], Place]
Part = tuple[Any, str | None]
"""A change and its context. `None` means the change that the caller passed."""


class Memory:
    """A handle's state, which threads share without a lock. The count of completed changes orders fetches and adds."""

    def __init__(self, run: object = None) -> None:
        self.run = run
        self.homes: int | None = None
        self.changes = 0
        self.fetched: tuple[int, str | None] = (0, None)
        """The number of changes before the last fetch started, and that fetch's context."""
        self.last_removal: tuple[str, list[Part]] = ("", [])
        """The ID and requests of the last removal. With a newer context, a retry would also remove later adds."""
        self._added_at: dict[Place, int] = {}
        self._forgotten_at = 0

    def unfetched(self, removed: Iterable[Place]) -> list[Place]:
        """Returns the places whose removal needs a newer context than that of the last fetch."""
        fetched_at, context = self.fetched
        return [place for place in removed if not context or self._added_at.get(place, self._forgotten_at) > fetched_at]

    def record(self, added: Iterable[Place]) -> None:
        self.changes += 1
        self._added_at.update(dict.fromkeys(added, self.changes))
        if len(self._added_at) > ADDS_MAX:
            self._forgotten_at, self._added_at = self.changes, {}


def effects(kind: str, change: Any, place: Place = ()) -> Iterator[Effect]:
    """Yields the effects of a change in Riak's JSON format. Skips malformed parts, because the node rejects them."""
    yield "remove" if kind == "flag" and change == "disable" else "add", place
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
            inner, inner_kind = inner.setdefault("update", {}).setdefault(name, {}), name.rpartition("_")[2]
        inner.setdefault("remove_all" if inner_kind == "set" else "remove", []).append(last)
    return change
