"""Handles for data types, which the store merges itself. Each update is sent immediately."""

import json
from collections.abc import Iterable, Mapping
from typing import Any, ClassVar, Unpack

from ._blocking import blocking
from ._calls import Call, Caller
from ._contexts import Memory, Part, Place, Receipt, effects, removal_of
from ._errors import Denied, Error, QuorumUnmet, Refused
from ._messages import Request, Response
from ._objects import homes_of
from ._options import ReadOptions, WriteOptions, showing_options
from ._requests import (
    ESCAPED_NAMES,
    READ_OPTIONS,
    WRITE_OPTIONS,
    Name,
    Options,
    bucket_path,
    name_write,
    query_of,
    segment,
)
from ._responses import expect, written

_VALUES = {"counter": int, "hll": int, "set": list, "gset": list, "map": dict}


class _DataType:
    _kinds: ClassVar[tuple[str, ...]]

    def __init__(self, caller: Caller, bucket_type: Name, bucket: Name, key: Name) -> None:
        self._caller = caller
        bucket_type = "default" if bucket_type is None else bucket_type
        self._is_old_counter = bucket_type in ("default", b"default") and "counter" in self._kinds
        """Riak 1.4 counters have their own path, and their bodies are plain numbers."""
        if self._is_old_counter:
            self._path = f"{bucket_path(None, bucket)}/counters/{segment(key)}"
        else:
            self._path = f"{bucket_path(bucket_type, bucket)}/datatypes/{segment(key)}"
        self._own_memory = self._memory_of_run = Memory()

    @property
    def homes(self) -> int | None:
        """The number of primary replicas that answered the last fetch. See `Object.homes`."""
        return self._memory().homes

    def _memory(self) -> Memory:
        """Keeps separate state for each simulated run, because a context is only valid in its own cluster."""
        simulated = self._caller.simulated()
        if simulated is None:
            return self._own_memory
        if self._memory_of_run.run is not simulated.run:
            self._memory_of_run = Memory(simulated.run)
        return self._memory_of_run

    async def _fetch(self, options: Options, empty: Any) -> Any:
        memory = self._memory()
        changes = memory.changes
        query = query_of(options, READ_OPTIONS, ESCAPED_NAMES)
        found, memory.homes = await self._read(self._caller.begin(options.get("timeout")), query)
        memory.fetched = (changes, [found["context"]] if found.get("context") else [])
        return found.get("value", empty)

    async def _read(self, call: Call, query: str) -> tuple[dict[str, Any], int | None]:
        return await call.send(Request("GET", self._path + query, {}), "read", self._parse)

    def _parse(self, response: Response) -> tuple[dict[str, Any], int | None]:
        found = json.loads(response.body) if response.body.startswith(b"{") else {}
        if self._is_old_counter and response.status == 200:
            found = {"value": int(response.body)}
        elif response.status != 404:
            expect(response.status == 200 and isinstance(found["value"], _VALUES[found["type"]]))
        if found.get("type", self._kinds[0]) not in self._kinds:
            raise Refused(f"the bucket type holds the data type {found['type']}, not {self._kinds[0]}")
        return found, homes_of(response)

    async def _change(self, change: Any, request_id: str | None, options: Options) -> None:
        call, memory = self._caller.begin(options.get("timeout")), self._memory()
        headers = {"Content-Type": "text/plain" if self._is_old_counter else "application/json"}
        query = query_of(options, WRITE_OPTIONS, f"datatype={','.join(self._kinds)}&returncontext=true")
        request = Request("POST", self._path + query, headers)
        request_id = name_write(call, request, request_id)

        places = list(effects(self._kinds[0], change))
        added = dict.fromkeys(place for verb, place in places if verb == "add" and place)
        removed = [place for verb, place in places if verb == "remove"]
        last_id, removed_at, parts = memory.last_removal
        if not removed:
            parts = [(None, memory.fetched[1] if self._kinds[0] == "map" else [])]
        elif last_id != request_id:
            removed_at = memory.changes
            parts = await self._parts_of_removal(call, memory, removed)
            memory.last_removal = (request_id, removed_at, parts)

        for number, (part, contexts) in enumerate(parts):
            name_write(call, request, f"{int(request_id, 16) ^ (1 << 127):032x}" if part else request_id)
            body = _body_of(part or change, contexts)
            receipt = None
            try:
                receipt = await call.send(Request(*request[:3], body), "numbered write", _receipt_of)
            except Error as error:
                error.may_be_done, error.request_id = error.may_be_done or number > 0, request_id
                raise
            finally:
                memory.record(added, receipt)
        memory.forget(removed, removed_at)

    async def _parts_of_removal(self, call: Call, memory: Memory, removed: list[Place]) -> list[Part]:
        """Contexts apply to a whole request, so removals of unfetched adds are sent separately from any others."""
        unfetched, fetched = memory.unfetched(removed), memory.fetched[1]
        # The fetch may have missed earlier adds on the other side of a partition.
        older: Part = (None, memory.contexts(set(removed) - set(unfetched)) + fetched)
        if not unfetched:
            return [older]

        # Riak takes a single context, and returns no receipts.
        own = memory.contexts(unfetched)
        newer = fetched + own if own else []
        if not memory.has_receipts(unfetched):
            present = await self._current_context(call)
            newer = [*newer, present] if present else []

        if len(unfetched) == len(removed):
            return [(None, newer)]
        return [older, (removal_of(self._kinds[0], unfetched), newer)]

    async def _current_context(self, call: Call) -> str | None:
        try:
            found, homes = await self._read(call, "?fill=never")
        except (Denied, QuorumUnmet):
            # The write may still be possible. Without a context, the node removes whatever it finds.
            return None
        # Fallbacks may have only the latest updates. With their context, the removal would succeed and do nothing.
        return None if homes == 0 else found.get("context")


def _body_of(change: Any, contexts: list[str]) -> bytes:
    """Repeats the field `context`, which a dictionary cannot. Unlike a list, older nodes accept that."""
    text = json.dumps(change)
    fields = "".join(f', "context": {json.dumps(context)}' for context in contexts)
    return (f"{text.removesuffix('}')}{fields}}}" if fields else text).encode()


def _receipt_of(response: Response) -> Receipt | None:
    if response.status != 200:
        written(response)
        return None
    found = json.loads(response.body)
    return Receipt(found["actor"], found["counter"], found["context"])


class AsyncCounter(_DataType):
    """A counter whose increments carry request IDs, so that a retry counts once while the counter remembers its ID."""

    _kinds = ("counter",)

    @showing_options
    async def fetch(self, /, **options: Unpack[ReadOptions]) -> int:
        return int(await self._fetch(options, 0))

    @showing_options
    async def increment(
        self, /, by: int = 1, *, request_id: str | None = None, **options: Unpack[WriteOptions]
    ) -> None:
        await self._change(by if self._is_old_counter else {"increment": by}, request_id, options)

    @showing_options
    async def increment_and_fetch(
        self, /, by: int = 1, *, request_id: str | None = None, **options: Unpack[WriteOptions]
    ) -> int:
        """Increments the counter, and returns its value with this increment and the earlier ones.

        On a healthy cluster, each caller gets another value. During a failure, two can get the same one.
        """
        call = self._caller.begin(options.get("timeout"))
        content_type, returns, change = "application/json", "returnbody=true", json.dumps({"increment": by})
        if self._is_old_counter:
            content_type, returns, change = "text/plain", "returnvalue=true", json.dumps(by)

        query = query_of(options, WRITE_OPTIONS, f"datatype=counter&{returns}")
        request = Request("POST", self._path + query, {"Content-Type": content_type}, change.encode())
        name_write(call, request, request_id)
        found, _ = await call.send(request, "numbered write", self._parse)
        return int(found["value"])


class AsyncSet(_DataType):
    """A set in which an add wins over a concurrent remove. Also handles gsets, which do not allow removals."""

    _kinds = ("set", "gset")

    @showing_options
    async def fetch(self, /, **options: Unpack[ReadOptions]) -> list[str]:
        """Returns the elements in sorted order."""
        return sorted(await self._fetch(options, []))

    @showing_options
    async def add(self, /, *elements: str, request_id: str | None = None, **options: Unpack[WriteOptions]) -> None:
        await self._change({"add_all": elements}, request_id, options)

    @showing_options
    async def remove(self, /, *elements: str, request_id: str | None = None, **options: Unpack[WriteOptions]) -> None:
        """Removes the elements as this handle last fetched or added them. If it has done neither, reads first."""
        await self._change({"remove_all": elements}, request_id, options)


class AsyncHll(_DataType):
    """A HyperLogLog, which estimates the number of distinct elements."""

    _kinds = ("hll",)

    @showing_options
    async def fetch(self, /, **options: Unpack[ReadOptions]) -> int:
        return int(await self._fetch(options, 0))

    @showing_options
    async def add(self, /, *elements: str, request_id: str | None = None, **options: Unpack[WriteOptions]) -> None:
        await self._change({"add_all": elements}, request_id, options)


class AsyncMap(_DataType):
    """A map whose field names end with their type: `_counter`, `_set`, `_register`, `_flag` or `_map`."""

    _kinds = ("map",)

    @showing_options
    async def fetch(self, /, **options: Unpack[ReadOptions]) -> dict[str, Any]:
        return dict(await self._fetch(options, {}))

    @showing_options
    async def update(
        self,
        /,
        changes: Mapping[str, Any] | None = None,
        *,
        remove: Iterable[str] = (),
        request_id: str | None = None,
        **options: Unpack[WriteOptions],
    ) -> None:
        """Updates fields, given in Riak's JSON format.

        For example: `{"name_register": "Jan", "logins_counter": 1, "cart_set": {"add": "tea"}}`. After a `fetch`,
        removals and assignments replace what it returned, and what this handle has added since.
        """
        removed = [remove] if isinstance(remove, str) else list(remove)
        await self._change({"update": dict(changes or {}), "remove": removed}, request_id, options)


class Counter(_DataType):
    __doc__ = AsyncCounter.__doc__
    _kinds = AsyncCounter._kinds
    fetch = blocking(AsyncCounter.fetch)
    increment = blocking(AsyncCounter.increment)
    increment_and_fetch = blocking(AsyncCounter.increment_and_fetch)


class Set(_DataType):
    __doc__ = AsyncSet.__doc__
    _kinds = AsyncSet._kinds
    fetch = blocking(AsyncSet.fetch)
    add = blocking(AsyncSet.add)
    remove = blocking(AsyncSet.remove)


class Hll(_DataType):
    __doc__ = AsyncHll.__doc__
    _kinds = AsyncHll._kinds
    fetch = blocking(AsyncHll.fetch)
    add = blocking(AsyncHll.add)


class Map(_DataType):
    __doc__ = AsyncMap.__doc__
    _kinds = AsyncMap._kinds
    fetch = blocking(AsyncMap.fetch)
    update = blocking(AsyncMap.update)
