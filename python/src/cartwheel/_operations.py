"""Sans-IO implementations of the calls for objects, listings and properties. Each is a method of both clients."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, timedelta
from typing import Any, Protocol, TypeVar, Unpack, cast, overload

from ._calls import Call, Caller
from ._errors import ConditionFailed, Denied, Error, QuorumUnmet
from ._inherit import format_of, inherit
from ._listings import Names, names_of
from ._messages import PING, Request
from ._nodes import remember
from ._objects import EPOCH, Content, Object, Term, Values, encoded, header_value, headers_of, object_of
from ._options import ReadOptions, Seconds, UpdateOptions, WriteOptions, showing_options
from ._requests import (
    ESCAPED_NAMES,
    READ_OPTIONS,
    WRITE_OPTIONS,
    Name,
    Options,
    bucket_path,
    buckets_path,
    key_path,
    name_object_write,
    name_write,
    query_of,
    split_options,
)
from ._responses import created_key, deleted, json_with, pong, touched, written

EXPIRES_MIN_US = 10**15
"""A node takes a time before this one, in 2001, for a mistake in the unit."""

T = TypeVar("T")
V_co = TypeVar("V_co", covariant=True)


class AnyClient(Protocol):
    _caller: Caller


class AsyncUpdate(Protocol[V_co]):
    """Tells type checkers that `AsyncClient` awaits the result of an async `merge`."""

    @overload
    async def __call__(
        self,
        bucket: Name,
        key: Name,
        merge: Callable[[V_co], Awaitable[T]],
        *,
        bucket_type: Name | None = None,
        **options: Unpack[UpdateOptions],
    ) -> T: ...

    @overload
    async def __call__(
        self,
        bucket: Name,
        key: Name,
        merge: Callable[[V_co], T],
        *,
        bucket_type: Name | None = None,
        **options: Unpack[UpdateOptions],
    ) -> T: ...


async def ping(self: AnyClient, /, *, timeout: Seconds | None = None) -> None:
    """Succeeds as soon as any node responds."""
    await self._caller.begin(timeout).send(PING, "read", pong)


@showing_options
async def get(
    self: AnyClient, /, bucket: Name, key: Name, *, bucket_type: Name | None = None, **options: Unpack[ReadOptions]
) -> Object:
    """Returns all values of a key, and their context.

    For a key that does not exist, the result is not `None`, and counts as true in an `if`. Test its `is_found`.
    """
    return await read(self._caller.begin(options.get("timeout")), key_path(bucket_type, bucket, key), options)


@showing_options
async def exists(
    self: AnyClient, /, bucket: Name, key: Name, *, bucket_type: Name | None = None, **options: Unpack[ReadOptions]
) -> bool:
    """Returns whether the key has any value. It costs as much as a `get`."""
    return (await get(self, bucket, key, bucket_type=bucket_type, **options)).is_found


@showing_options
async def put(
    self: AnyClient,
    /,
    bucket: Name,
    key: Name | None,
    value: Any,
    context: str | None = None,
    *,
    bucket_type: Name | None = None,
    content_type: str | None = None,
    meta: Mapping[str, str] | None = None,
    indexes: Mapping[str, Term | Sequence[Term]] | None = None,
    if_none_match: bool = False,
    if_not_modified: bool = False,
    request_id: str | None = None,
    **options: Unpack[WriteOptions],
) -> Name:
    """Stores bytes, a string, a `Content`, or anything else as JSON. Returns the key, which is generated if `None`.

    The write replaces the values of the read that returned `context`. All other values are kept as siblings. With
    `ttl`, the value expires after that many whole seconds, or that `timedelta`; 0 means no expiry. Without it, a
    `Content` that was read keeps its expiry.
    """
    call, content = self._caller.begin(options.get("timeout")), Content.of(value)
    if meta is not None and indexes is not None:
        content = replace(content, omitted=0, altered=0)
    if content_type or meta is not None or indexes is not None:
        content = replace(
            content,
            value=encoded(value, content_type) if content_type and isinstance(value, str) else content.value,
            content_type=content_type or content.content_type,
            meta=content.meta if meta is None else meta,
            indexes=content.indexes if indexes is None else indexes,
        )
    path = f"{bucket_path(bucket_type, bucket)}/keys" if key is None else key_path(bucket_type, bucket, key)
    request = put_request(path, content, context, options)
    headers = request.headers
    if if_not_modified and context:
        headers["X-Riak-If-Not-Modified"] = headers["X-Riak-Vclock"]
    if if_none_match or (if_not_modified and not context):
        headers["If-None-Match"] = "*"
    kind = name_object_write(call, request, request_id)
    if key is None:
        return await call.send(request._replace(method="POST"), kind, created_key)
    try:
        await call.send(request, kind, written)
    except ConditionFailed as error:
        try:
            if not (if_not_modified and context and await _is_still_deleted(call, path, context)):
                raise
            del headers["X-Riak-If-Not-Modified"]
            headers["If-None-Match"] = "*"
            await call.send(request, kind, written)
        except Error as last:
            last.may_be_done |= error.may_be_done
            last.request_id = error.request_id
            raise
    return key


@showing_options
async def delete(
    self: AnyClient,
    /,
    bucket: Name,
    key: Name,
    context: str | None = None,
    *,
    bucket_type: Name | None = None,
    if_not_modified: bool = False,
    request_id: str | None = None,
    **options: Unpack[UpdateOptions],
) -> None:
    """Deletes the values of the read that returned `context`. Without a context, reads the key first.

    With `if_not_modified`, raises `ConditionFailed` unless the key still has exactly those values.
    """
    call, path = self._caller.begin(options.get("timeout")), key_path(bucket_type, bucket, key)
    if not if_not_modified:
        return await delete_path(call, path, context, request_id, options)
    if not context:
        raise ValueError("if_not_modified needs the context of a read that has found the key")
    vclock = header_value(context)
    headers = {"X-Riak-Vclock": vclock, "X-Riak-If-Not-Modified": vclock}
    request = Request("DELETE", path + query_of(split_options(options)[1]), headers)
    await call.send(request, name_object_write(call, request, request_id), written)


@showing_options
async def touch(
    self: AnyClient, /, bucket: Name, key: Name, *, bucket_type: Name | None = None, **options: Unpack[WriteOptions]
) -> bool:
    """Lets a key live for at least `ttl` from now on, and returns whether it has a value.

    This writes no value, so it never creates the key, and never outlives a delete.
    """
    request = Request("POST", f"{key_path(bucket_type, bucket, key)}/touch{query_of(options, WRITE_OPTIONS)}", {})
    return await self._caller.begin(options.get("timeout")).send(request, "write", touched)


async def delete_path(call: Call, path: str, context: str | None, request_id: str | None, options: Options) -> None:
    for_read, for_write = split_options(options)
    if context is None and request_id:
        # A retry must not read again, or it would delete what was written since.
        context = call.open_deletes.get((request_id.lower(), path))
    if context is not None:
        return await _delete_versions(call, path, context, request_id, for_write)

    try:
        found = await _read_for_delete(call, path, for_read)
    except Denied:
        pass
    else:
        try:
            return await _delete_versions(call, path, found.context if found.contents else "", request_id, for_write)
        except ConditionFailed as error:
            # A counter has grown too much since the read.
            if error.may_be_done:
                raise

    # Let the node read the key. A retry would read it again, and could delete a later write.
    request = Request("DELETE", path + query_of(options), {})
    name_write(call, request, request_id)
    await call.send(request, "write once", deleted)


async def _delete_versions(call: Call, path: str, context: str, request_id: str | None, for_write: Options) -> None:
    if context:
        request = Request("DELETE", path + query_of(for_write), {"X-Riak-Vclock": header_value(context)})
        kind = name_object_write(call, request, request_id)
        own = (request.headers["X-Cartwheel-Request-Id"].lower(), path)
        is_retry = own in call.open_deletes
        remember(call.open_deletes, own, context)
        try:
            await call.send(request, kind, deleted)
        except Error as error:
            # Refused deletes must not displace those in doubt.
            if not (error.may_be_done or is_retry):
                call.open_deletes.pop(own, None)
            raise
        call.open_deletes.pop(own, None)


@showing_options
async def update(
    self: AnyClient,
    /,
    bucket: Name,
    key: Name,
    merge: Callable[[Values[bytes]], T],
    *,
    bucket_type: Name | None = None,
    keep_metadata: bool = True,
    **options: Unpack[UpdateOptions],
) -> T:
    """Passes all values of a key to `merge`, replaces them with its result, and returns that result.

    Concurrent updates become siblings, so `merge` must use all the values that it gets. Their list also says
    whether the key `has_concurrent_delete`, which the result would undo. If a write may have been applied,
    the update is not restarted, because `merge` could then be applied to its own result.

    The result inherits what it does not set as a `Content`: the siblings' index entries and metadata under other names,
    their links, content type and encoding, and their latest expiry. A `ttl` replaces the expiry, and with
    `keep_metadata=False` nothing is inherited.

    Nothing is written if `merge` returns `None` (`TypeError`; `Content.json(None)` stores null), if the siblings
    disagree on what the result would inherit (`Siblings`), or if it cannot be written back (`ValueError`).
    """
    path = key_path(bucket_type, bucket, key)
    return cast(T, await _update(self._caller, path, merge, options, is_json=False, keep_metadata=keep_metadata))


@showing_options
async def update_json(
    self: AnyClient,
    /,
    bucket: Name,
    key: Name,
    merge: Callable[[Values[Any]], T],
    *,
    bucket_type: Name | None = None,
    keep_metadata: bool = True,
    **options: Unpack[UpdateOptions],
) -> T:
    """Like `update`, but for JSON values."""
    path = key_path(bucket_type, bucket, key)
    return cast(T, await _update(self._caller, path, merge, options, is_json=True, keep_metadata=keep_metadata))


async def keys(
    self: AnyClient,
    /,
    bucket: Name,
    *,
    bucket_type: Name | None = None,
    pr: int | str | None = None,
    timeout: Seconds | None = None,
) -> Names:
    """Lists all keys of a bucket, up to 64 MiB of them. `query(bucket, "$bucket", "_")` reads them in pages.

    Raises `QuorumUnmet` if most replicas of some keys are unavailable. With `pr=1`, it returns what it can find
    instead, and the result `is_partial`.
    """
    path = f"{bucket_path(bucket_type, bucket)}/keys"
    return names_of(await listing(self, path, "keys", {"keys": True, "pr": pr, "timeout": timeout}), "keys")


async def buckets(
    self: AnyClient, /, *, bucket_type: Name | None = None, pr: int | str | None = None, timeout: Seconds | None = None
) -> Names:
    """Lists the buckets that have keys. It fails, or is partial with `pr=1`, as `keys` does."""
    found = await listing(self, buckets_path(bucket_type), "buckets", {"buckets": True, "pr": pr, "timeout": timeout})
    return names_of(found, "buckets")


async def props(
    self: AnyClient, /, bucket: Name, *, bucket_type: Name | None = None, timeout: Seconds | None = None
) -> dict[str, Any]:
    request = Request("GET", f"{bucket_path(bucket_type, bucket)}/props", {})
    return dict((await self._caller.begin(timeout).send(request, "read", json_with("props", dict)))["props"])


async def set_props(
    self: AnyClient,
    /,
    bucket: Name,
    props: Mapping[str, Any],
    *,
    bucket_type: Name | None = None,
    timeout: Seconds | None = None,
) -> None:
    content = Content.json({"props": dict(props)})
    request = Request("PUT", f"{bucket_path(bucket_type, bucket)}/props", headers_of(content), content.value)
    await self._caller.begin(timeout).send(request, "write", written)


async def listing(client: AnyClient, path: str, field: str, options: Options) -> dict[str, Any]:
    request = Request("GET", path + query_of(options, more=ESCAPED_NAMES), {})
    return await client._caller.begin(options["timeout"]).send(request, "read", json_with(field, list))


def read(call: Call, path: str, options: Options) -> Awaitable[Object]:
    request = Request("GET", path + query_of(options, READ_OPTIONS), {"Accept": "multipart/mixed, */*;q=0.5"})
    return call.send(request, "read", object_of)


def put_request(path: str, content: Content, context: str | None, options: Options) -> Request:
    if content.omitted or content.altered:
        raise ValueError("this Content had metadata that HTTP cannot carry; pass `meta` and `indexes` to replace it")
    headers = headers_of(content, context)
    query = _write_query(options, content, is_rewrite=content._is_read and bool(context))
    return Request("PUT", path + query, headers, content.value)


async def _read_for_delete(call: Call, path: str, options: Options) -> Object:
    """A delete is a write, so one replica is enough if R nodes are unreachable, unless the caller set `r`."""
    try:
        return await read(call, path, {"fill": "never", **options})
    except QuorumUnmet:
        if "r" in options:
            raise
        return await read(call, path, {"fill": "never", **options, "r": 1, "notfound_ok": False})


async def _is_still_deleted(call: Call, path: str, context: str) -> bool:
    """Nodes never consider a deleted key to be "not modified", even with the context of its tombstone."""
    try:
        found = await read(call, path, {"fill": "never"})
    except Denied:
        return False
    return not found.contents and found.context == context


async def _update(
    caller: Caller,
    path: str,
    merge: Callable[[Values[Any]], Any],
    options: Options,
    *,
    is_json: bool,
    keep_metadata: bool,
) -> Any:
    call = caller.begin(options.get("timeout"))
    for_read, for_write = split_options(options)
    found = await read(call, path, {"fill": "with_siblings", **for_read})
    value = merge(Values(found.json_values if is_json else found.values, found.has_concurrent_delete))
    if hasattr(type(value), "__await__"):
        value = await value
    if value is None:
        raise TypeError(
            "the function returned None, so nothing was written; return the new value, or Content.json(None) for null"
        )

    content = Content.json(value) if is_json and not isinstance(value, Content) else Content.of(value)
    inherits = keep_metadata is not False and found.is_found
    if inherits:
        content = inherit(content, format_of(value, is_decoded=is_json), found.contents)
    query = _write_query(for_write, content, is_rewrite=inherits or (content._is_read and bool(found.context)))
    request = Request("PUT", path + query, headers_of(content, found.context), content.value)
    await call.send(request, name_object_write(call, request, None), written)
    return value


def _write_query(options: Options, content: Content, *, is_rewrite: bool) -> str:
    """Builds the query of a put. If it rewrites a value without an expiry, the bucket's `ttl` must not give it one."""
    if options.get("ttl") is not None:
        return query_of(options, WRITE_OPTIONS)
    if content.expires is None:
        return query_of(options, WRITE_OPTIONS, more="ttl=0" if is_rewrite else "")

    expires = content.expires.astimezone(UTC)
    time_us = max((expires - EPOCH) // timedelta(microseconds=1), EXPIRES_MIN_US)
    # A touch may have renewed the value since it was read.
    keep = "&keep_expiry=true" if is_rewrite and content.expires == content._read_expires else ""
    return query_of(options, WRITE_OPTIONS, more=f"expires_at={time_us}{keep}")
