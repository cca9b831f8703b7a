"""Builds the requests of Riak's HTTP API."""

import re
import zlib
from collections.abc import Mapping
from datetime import timedelta
from functools import lru_cache
from typing import Any
from urllib.parse import quote, urlencode

from ._attempts import Kind
from ._calls import Call
from ._messages import Request
from ._options import ReadOptions, WriteOptions, seconds_of, ttl_of

Name = str | bytes
Options = Mapping[str, Any]

READ_OPTIONS = ReadOptions.__optional_keys__
WRITE_OPTIONS = WriteOptions.__optional_keys__

TIMEOUT_MS_MAX = 2**31
ESCAPED_NAMES = "names=escaped"
"""Makes a node return invalid UTF-8 as surrogates, which `segment` converts back to the same bytes."""

_ID = re.compile("[0-9a-fA-F]{32}")
_NUMBERED = "a77e3b"
"""The ID of a numbered write is 18 random digits, this marker, and an 8-digit checksum of the write."""


@lru_cache(maxsize=1024)
def segment(name: Name) -> str:
    if not isinstance(name, str | bytes):
        raise TypeError(f"{name!r}: a name must be a string or bytes")
    if not name:
        raise ValueError("the name of a bucket type, a bucket, a key or an index cannot be empty")
    # A proxy could treat `..` as a relative path segment.
    raw = name.encode(errors="surrogateescape") if isinstance(name, str) else name
    return quote(raw, safe="").replace(".", "%2E")


def buckets_path(bucket_type: Name | None) -> str:
    return "/buckets" if bucket_type is None else f"/types/{segment(bucket_type)}/buckets"


@lru_cache(maxsize=256)
def bucket_path(bucket_type: Name | None, bucket: Name) -> str:
    return f"{buckets_path(bucket_type)}/{segment(bucket)}"


def key_path(bucket_type: Name | None, bucket: Name, key: Name) -> str:
    return f"{bucket_path(bucket_type, bucket)}/keys/{segment(key)}"


def index_path(bucket_type: Name | None, bucket: Name, index: str, *terms: int | Name | None) -> str:
    names = [term if isinstance(term, str | bytes) else str(term) for term in terms if term is not None]
    end = "".join(f"/{segment(name) if name else ''}" for name in names)
    # A node strips one trailing slash, which would remove an empty term.
    return f"{bucket_path(bucket_type, bucket)}/index/{segment(index)}{end}{'/' if end.endswith('/') else ''}"


def split_options(options: Options) -> tuple[Options, Options]:
    """Returns the options for the read and for the write of a call that does both."""
    if not options:
        return options, options
    _check_names(options, READ_OPTIONS | WRITE_OPTIONS)
    given = {name: value for name, value in options.items() if value is not None}
    for_read = {name: value for name, value in given.items() if name in READ_OPTIONS}
    for_write = {name: value for name, value in given.items() if name in WRITE_OPTIONS}
    return for_read, for_write


def _check_names(options: Options, allowed: frozenset[str]) -> None:
    """Nodes ignore unknown options, so misspelled ones are rejected here."""
    if unknown := options.keys() - allowed:
        raise TypeError(f"unknown option {min(unknown)!r}; expected one of {', '.join(sorted(allowed))}")


def query_of(options: Options, allowed: frozenset[str] | None = None, more: str = "") -> str:
    """Builds the query string. A `timeout` option is given in seconds."""
    if not options:
        return more and f"?{more}"
    if allowed is not None:
        _check_names(options, allowed)
    query = "".join([_parameter(name, value) for name, value in options.items() if value is not None]) + more
    return query and f"?{query.removesuffix('&')}"


@lru_cache(maxsize=256, typed=True)
def _parameter(name: str, value: Any) -> str:
    if name == "timeout":
        value = round(min(max(seconds_of(value) * 1000, 1), TIMEOUT_MS_MAX))
    elif name == "ttl" and isinstance(value, timedelta):
        value = ttl_of(value)
    elif name == "ttl" and isinstance(value, float) and value.is_integer():
        value = int(value)
    return urlencode({name: str(value).lower() if isinstance(value, bool) else value}, quote_via=quote) + "&"


def name_write(call: Call, request: Request, request_id: str | None) -> str:
    if request_id is not None and not _ID.fullmatch(request_id):
        raise ValueError(f"request_id {request_id!r}; expected 32 hexadecimal digits, as from `new_request_id`")
    request.headers["X-Cartwheel-Request-Id"] = request_id = request_id or new_request_id(call)
    return request_id


def name_object_write(call: Call, request: Request, request_id: str | None) -> Kind:
    """Assigns the ID of a put, or of a delete with a context. If a client chose it, the attempts are numbered.

    An error exposes the ID to the program, which may reuse it with a different value or context. A numbered attempt
    would supersede that write, so the checksum gives it a distinct ID.
    """
    kind: Kind = "write"
    if request_id is None:
        request_id = f"{call.world.random_bits(72):018x}{_NUMBERED}00000000"
    if len(request_id) == 32 and request_id[18:24].lower() == _NUMBERED:
        kind = "numbered write"
        head = zlib.crc32(ascii(sorted(request.headers.items())).encode())
        request_id = f"{request_id[:24]}{zlib.crc32(request.body, head):08x}"
    name_write(call, request, request_id)
    return kind


def new_request_id(call: Call) -> str:
    return f"{call.world.random_bits(128):032x}"
