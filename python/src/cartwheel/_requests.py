"""Builds the requests of Riak's HTTP API."""

import re
import zlib
from collections.abc import Mapping
from functools import lru_cache
from typing import Any
from urllib.parse import quote, urlencode

from ._calls import Caller, Kind
from ._world import Request, Response

Name = str | bytes
Options = Mapping[str, Any]

READ_OPTIONS = frozenset(["r", "pr", "basic_quorum", "notfound_ok", "sloppy_quorum", "n_val", "timeout", "fill"])
WRITE_OPTIONS = frozenset(["w", "pw", "dw", "node_confirms", "sloppy_quorum", "n_val", "timeout", "ttl"])

_NUMBERED = "a77e3b"
"""The id of a numbered write has 18 random digits, then these, and then 8 of a checksum of the write."""


@lru_cache(maxsize=1024)
def segment(name: Name) -> str:
    if not isinstance(name, str | bytes):
        raise TypeError(f"{name!r}: a name must be a string or bytes")
    if not name:
        raise ValueError("the name of a bucket, a key, or the term of a query cannot be empty")
    # A proxy could take `..` for a step in the path.
    return quote(name, safe="").replace(".", "%2E")


def buckets_path(bucket_type: Name | None) -> str:
    return "/buckets" if bucket_type is None else f"/types/{segment(bucket_type)}/buckets"


def bucket_path(bucket_type: Name | None, bucket: Name) -> str:
    return f"{buckets_path(bucket_type)}/{segment(bucket)}"


def query_of(options: Options, allowed: frozenset[str] | None = None) -> str:
    """Nodes ignore options that they do not know, so a mistyped one is refused here. A timeout is in seconds."""
    if not options:
        return ""
    if allowed is not None and (unknown := options.keys() - allowed):
        raise TypeError(f"unknown option {min(unknown)!r}; allowed: {', '.join(sorted(allowed))}")
    texts = {
        name: max(round(value * 1000), 1)
        if name == "timeout"
        else str(value).lower()
        if isinstance(value, bool)
        else value
        for name, value in options.items()
        if value is not None
    }
    return "?" + urlencode(texts, quote_via=quote) if texts else ""


def write(caller: Caller, request: Request, request_id: str | None, kind: Kind = "write") -> Response:
    if request_id is not None and not re.fullmatch("[0-9a-fA-F]{32}", request_id):
        raise ValueError(f"request_id {request_id!r}; allowed: 32 hexadecimal digits, as from `new_request_id`")
    request.headers["X-Cartwheel-Request-Id"] = request_id or new_request_id(caller)
    return caller.call(request, kind)


def write_object(caller: Caller, request: Request, request_id: str | None) -> Response:
    """Sends a put, or a delete with a context. Its attempts have numbers if the id is new.

    An error shows the id to the program, which may use it for another value or context. A numbered attempt would
    replace that write, so the checksum gives it an id of its own.
    """
    kind: Kind = "write"
    if request_id is None:
        request_id, kind = f"{caller.world.random_bits(72):018x}{_NUMBERED}{0:08x}", "numbered write"
    if len(request_id) == 32 and request_id[18:24].lower() == _NUMBERED:
        head = zlib.crc32(ascii(sorted(request.headers.items())).encode())
        request_id = f"{request_id[:24]}{zlib.crc32(request.body, head):08x}"
    return write(caller, request, request_id, kind)


def new_request_id(caller: Caller) -> str:
    return f"{caller.world.random_bits(128):032x}"
