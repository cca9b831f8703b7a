"""Defines the handles of data types, which the store merges by itself. Each change is sent at once."""

import json
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar

from ._calls import Caller
from ._errors import Refused
from ._objects import homes_of
from ._requests import READ_OPTIONS, WRITE_OPTIONS, Options, query_of, write
from ._world import Request


class _DataType:
    _kinds: ClassVar[tuple[str, ...]]

    def __init__(self, caller: Caller, path: str) -> None:
        self._caller, self._path = caller, path
        self._context: str | None = None
        self.homes: int | None = None
        """So many homes of the key have answered the last fetch, as in `Object`."""

    def _fetch(self, options: Options, empty: Any) -> Any:
        response = self._caller.call(Request("GET", self._path + query_of(options, READ_OPTIONS), {}), "read")
        found = json.loads(response.body) if response.body.startswith(b"{") else {}
        if found.get("type", self._kinds[0]) not in self._kinds:
            raise Refused(f"the bucket type holds the data type {found['type']}, not {self._kinds[0]}")
        self._context = found.get("context")
        self.homes = homes_of(response)
        return found.get("value", empty)

    def _change(self, change: dict[str, Any], request_id: str | None, options: Options) -> None:
        path, body = self._path + query_of(options, WRITE_OPTIONS), json.dumps(change).encode()
        write(self._caller, Request("POST", path, {"Content-Type": "application/json"}, body), request_id)

    def _seen(self) -> dict[str, Any]:
        """A removal takes away only what the last fetch has shown."""
        if self._context is None:
            self._fetch({"fill": "never"}, None)
        return {} if self._context is None else {"context": self._context}


class Counter(_DataType):
    """All increments count, each of them once."""

    _kinds = ("counter",)

    def fetch(self, **options: Any) -> int:
        return int(self._fetch(options, 0))

    def increment(self, by: int = 1, *, request_id: str | None = None, **options: Any) -> None:
        self._change({"increment": by}, request_id, options)


class Set(_DataType):
    """An add wins over a concurrent remove. The handle also serves gsets, from which nothing can be removed."""

    _kinds = ("set", "gset")

    def fetch(self, **options: Any) -> list[str]:
        """Returns the elements in sorted order."""
        return sorted(self._fetch(options, []))

    def add(self, *elements: str, request_id: str | None = None, **options: Any) -> None:
        self._change({"add_all": elements}, request_id, options)

    def remove(self, *elements: str, request_id: str | None = None, **options: Any) -> None:
        """Removes the elements as the last `fetch` of this handle has shown them. Without one, it fetches first."""
        self._change({"remove_all": elements, **self._seen()}, request_id, options)


class Hll(_DataType):
    """A HyperLogLog estimates the number of distinct elements."""

    _kinds = ("hll",)

    def fetch(self, **options: Any) -> int:
        return int(self._fetch(options, 0))

    def add(self, *elements: str, request_id: str | None = None, **options: Any) -> None:
        self._change({"add_all": elements}, request_id, options)


class Map(_DataType):
    """The name of each field ends with its type: `_counter`, `_set`, `_register`, `_flag` or `_map`."""

    _kinds = ("map",)

    def fetch(self, **options: Any) -> dict[str, Any]:
        return dict(self._fetch(options, {}))

    def update(
        self,
        changes: Mapping[str, Any] | None = None,
        *,
        remove: Iterable[str] = (),
        request_id: str | None = None,
        **options: Any,
    ) -> None:
        """Changes fields as Riak's JSON does: `{"name_register": "Jan", "logins_counter": 1, "cart_set": {"add": "tea"}}`.

        After a `fetch`, removals and assignments replace what that has shown.
        """
        removed = [remove] if isinstance(remove, str) else list(remove)
        seen = self._seen() if removed or self._context else {}
        self._change({"update": dict(changes or {}), "remove": removed, **seen}, request_id, options)
