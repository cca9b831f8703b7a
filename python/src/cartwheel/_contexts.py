"""Chooses the context with which a handle changes a set or a map.

A removal takes away what the handle knows of: what its last fetch has shown, and what it has added since. The context
of that fetch spares the later adds of other clients, but also the handle's own. So only a removal of those needs a
newer one.
"""

from collections.abc import Iterable, Iterator
from typing import Any, Literal

ADDS_MAX = 10_000

Place = tuple[str, ...]
"""The names of the fields from the outermost map inwards, and then the element if the last one is a set."""
Effect = tuple[Literal["add", "remove"], Place]
Part = tuple[Any, str | None]
"""A change and its context. `None` stands for the change that the caller has passed."""


class Memory:
    """Threads share it without a lock. The number of changes that have ended puts fetches and adds in order."""

    def __init__(self, run: object = None) -> None:
        self.run = run
        self.homes: int | None = None
        self.changes = 0
        self.fetched: tuple[int, str | None] = (0, None)
        """The number of changes before the last fetch began, and its context."""
        self.last_removal: tuple[str, list[Part]] = ("", [])
        """The id and the requests. With a newer context, a repetition would remove what was added in between."""
        self._added_at: dict[Place, int] = {}
        self._forgotten_at = 0

    def unfetched(self, removed: Iterable[Place]) -> list[Place]:
        """Returns the places whose removal needs a newer context than that of the last fetch."""
        fetched_at, context = self.fetched
        return [it for it in removed if not context or self._added_at.get(it, self._forgotten_at) > fetched_at]

    def record(self, added: Iterable[Place]) -> None:
        self.changes += 1
        self._added_at.update(dict.fromkeys(added, self.changes))
        if len(self._added_at) > ADDS_MAX:
            self._forgotten_at, self._added_at = self.changes, {}


def effects(kind: str, change: Any, place: Place = ()) -> Iterator[Effect]:
    """Reads a change in Riak's JSON. It passes over what is malformed, because the node refuses that."""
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
