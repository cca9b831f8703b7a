"""Calls for many keys. Each key has its own requests and retries, and several keys are in flight at once."""

from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, TypeVar, Unpack

from ._calls import Call
from ._errors import Denied, Error, Incomplete, Refused
from ._objects import Content, Object, header_value
from ._operations import AnyClient, delete_path, put_request, read
from ._options import ReadOptions, UpdateOptions, WriteOptions, showing_options
from ._requests import Name, key_path, name_object_write, query_of, split_options
from ._responses import written
from ._world import AsyncWorld, World

K = TypeVar("K", bound=Name)

KEYS_IN_FLIGHT_MAX = 16


@showing_options
async def get_many(
    self: AnyClient,
    /,
    bucket: Name,
    keys: Iterable[K],
    *,
    bucket_type: Name | None = None,
    **options: Unpack[ReadOptions],
) -> dict[K, Object]:
    """Returns what `get` returns for each key, in the order of `keys`, or raises the first error.

    The result is no snapshot: each key is read at its own time.
    """
    paths = _paths(bucket_type, bucket, keys)
    found: dict[K, Object] = {}
    errors: dict[K, Error] = {}

    async def get(call: Call, key: K) -> None:
        if not errors:
            found[key] = await read(call, paths[key], options)

    await _for_each(self._caller.begin(options.get("timeout")), list(paths), get, errors)
    if errors:
        raise next(iter(errors.values()))
    return {key: found[key] for key in paths}


@showing_options
async def put_many(
    self: AnyClient,
    /,
    bucket: Name,
    values: Mapping[K, Any],
    contexts: Mapping[K, str] | None = None,
    *,
    bucket_type: Name | None = None,
    **options: Unpack[WriteOptions],
) -> None:
    """Does what `put` does for each key, with its context if it has one. This is no transaction.

    If some keys fail, the others are still written, and `Incomplete` has the error of each that failed.
    """
    # An invalid value must be rejected before anything is written.
    requests = {
        key: put_request(path, Content.of(values[key]), (contexts or {}).get(key), options)
        for key, path in _paths(bucket_type, bucket, values).items()
    }

    async def put(call: Call, key: K) -> None:
        await call.send(requests[key], name_object_write(call, requests[key], None), written)

    await _write_each(self._caller.begin(options.get("timeout")), list(requests), put)


@showing_options
async def delete_many(
    self: AnyClient,
    /,
    bucket: Name,
    keys: Iterable[K],
    contexts: Mapping[K, str] | None = None,
    *,
    bucket_type: Name | None = None,
    **options: Unpack[UpdateOptions],
) -> None:
    """Does what `delete` does for each key, with its context if it has one. It fails as `put_many` does."""
    paths = _paths(bucket_type, bucket, keys)
    # An invalid context or option must be rejected before anything is deleted.
    checked = {key: header_value(context) for key, context in (contexts or {}).items() if context is not None}
    query_of(split_options(options)[1])

    async def delete(call: Call, key: K) -> None:
        await delete_path(call, paths[key], checked.get(key), None, options)

    await _write_each(self._caller.begin(options.get("timeout")), list(paths), delete)


def _paths(bucket_type: Name | None, bucket: Name, keys: Iterable[K]) -> dict[K, str]:
    if isinstance(keys, str | bytes):
        raise TypeError(f"{keys!r}: expected several keys, such as a list")
    return {key: key_path(bucket_type, bucket, key) for key in keys}


async def _write_each(call: Call, keys: list[K], write: Callable[[Call, K], Awaitable[None]]) -> None:
    errors: dict[K, Error] = {}
    await _for_each(call, keys, write, errors)
    if errors:
        key, first = next(iter(errors.items()))
        incomplete = Incomplete(f"{len(errors)} of {len(keys)} keys failed, first {key!r}: {first}")
        incomplete.errors = {key: errors[key] for key in keys if key in errors}
        incomplete.may_be_done = len(errors) < len(keys) or any(error.may_be_done for error in errors.values())
        raise incomplete from first


async def _for_each(
    call: Call, keys: list[K], work: Callable[[Call, K], Awaitable[None]], errors: dict[K, Error]
) -> None:
    """The default timeout counts from the last key that got an answer, so a dead cluster costs it only once."""
    remaining, answered_at = iter(keys), call.deadline.began

    async def lane(world: AsyncWorld) -> None:
        nonlocal answered_at
        for key in remaining:
            try:
                await work(call.part(world, answered_at), key)
            except Error as error:
                errors[key] = error
                if not isinstance(error, Refused | Denied):
                    continue
            answered_at = world.now()

    count = min(len(keys), KEYS_IN_FLIGHT_MAX)
    if isinstance(call.world, World):
        call.world.together(lane, count)
    else:
        # Imported here, so that programs with a blocking client do not pay for it.
        import asyncio

        await asyncio.gather(*[lane(call.world) for _ in range(count)])
