"""Defines the values of a key, and converts them to and from HTTP."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from email.utils import parsedate_to_datetime
from typing import Any

from ._errors import Siblings
from ._world import Response

Term = int | str

# Python reads 100 headers of 64 KiB, and a node adds some of its own.
HEADERS_MAX = 81
HEADER_BYTES_MAX = 65_000

_META = "x-riak-meta-"
_INDEX = "x-riak-index-"
_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")


@dataclass(frozen=True)
class Content:
    """One value, with its metadata. The name of an index ends with `_bin` for text, or `_int` for numbers."""

    value: bytes
    content_type: str = "application/octet-stream"
    meta: Mapping[str, str] = field(default_factory=dict)
    indexes: Mapping[str, Term | Sequence[Term]] = field(default_factory=dict)
    expires: datetime | None = field(default=None, compare=False)
    """The time at which a value that was read expires. A write ignores it."""

    @classmethod
    def of(cls, value: Any) -> "Content":
        """Takes bytes as they are, a string as UTF-8, and anything else as JSON."""
        if isinstance(value, Content):
            return value
        if isinstance(value, bytes | bytearray | memoryview):
            return cls(bytes(value))
        return cls(value.encode(), "text/plain; charset=utf-8") if isinstance(value, str) else cls.json(value)

    @classmethod
    def json(cls, value: Any) -> "Content":
        return cls(_to_json(value).encode(), "application/json")


@dataclass(frozen=True)
class Object:
    """The result of a read."""

    contents: list[Content]
    """There are none if the key does not exist, and several after concurrent writes. Their order means nothing."""
    context: str
    """Pass this to the next write, which then replaces exactly these values. It is empty for a new key."""
    homes: int | None = field(default=None, compare=False)
    """So many homes of the key have answered, if the node says it. Below R, the values may be stale."""

    @property
    def values(self) -> list[bytes]:
        return [content.value for content in self.contents]

    @property
    def json_values(self) -> list[Any]:
        return [json.loads(content.value) for content in self.contents]

    @property
    def value(self) -> bytes | None:
        """The only value. If there are several, this raises `Siblings`."""
        if len(self.contents) > 1:
            raise Siblings(f"{len(self.contents)} siblings were found; merge them, and write with their context")
        return self.contents[0].value if self.contents else None


_to_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


def headers_of(content: Content) -> dict[str, str]:
    headers = {"Content-Type": header_value(content.content_type)}
    for name, value in content.meta.items():
        headers[_META + _header_name(name)] = header_value(value)
    for name, terms in content.indexes.items():
        each = [terms] if isinstance(terms, int | str | bytes) else terms
        texts = [term.decode() if isinstance(term, bytes) else str(term) for term in each]
        if any("," in text for text in texts):
            raise ValueError(f"index {name}: HTTP cannot carry a term with a comma")
        if texts:
            headers[_INDEX + _header_name(name)] = ", ".join(map(header_value, texts))
    if len(headers) > HEADERS_MAX or max(map(len, headers.values())) > HEADER_BYTES_MAX:
        limits = f"{HEADERS_MAX - 1} names of metadata and indexes, each with {HEADER_BYTES_MAX} bytes"
        raise ValueError(f"Python's HTTP library could not read this value back; allowed: {limits}")
    return headers


def header_value(text: str) -> str:
    if _CONTROL.search(text) or text != text.strip(" "):
        raise ValueError(f"{text!r}: HTTP cannot carry control characters, or spaces at the ends")
    return text.encode().decode("latin-1")


def _header_name(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise ValueError(f"{name!r}: the name of metadata or of an index may have only letters, digits, _ and -")
    return name


def homes_of(response: Response) -> int | None:
    homes = response.headers.get("x-cartwheel-homes")
    return None if homes is None else int(homes)


def object_of(response: Response) -> Object:
    context = response.headers.get("x-riak-vclock", "")
    if response.status == 404:
        return Object([], context, homes_of(response))
    if response.status != 300:
        return Object([_content_of(response.headers, response.body)], context, homes_of(response))
    boundary = "\r\n--" + response.headers["content-type"].partition("boundary=")[2]
    contents = []
    for part in response.body.split(boundary.encode())[1:-1]:
        head, _, body = part.partition(b"\r\n\r\n")
        lines = (line.partition(": ") for line in head.decode("latin-1").split("\r\n"))
        headers = {name.lower(): value for name, _, value in lines}
        if "x-riak-deleted" not in headers:
            contents.append(_content_of(headers, body))
    return Object(contents, context, homes_of(response))


def _content_of(headers: dict[str, str], value: bytes) -> Content:
    meta: dict[str, str] = {}
    indexes: dict[str, Sequence[Term]] = {}
    for name, raw in headers.items():
        if name.startswith((_META, _INDEX)):
            text = raw.encode("latin-1").decode(errors="replace")
            if name.startswith(_META):
                meta[name.removeprefix(_META)] = text
            else:
                terms = text.split(", ")
                indexes[name.removeprefix(_INDEX)] = [int(it) for it in terms] if name.endswith("_int") else terms
    expires = parsedate_to_datetime(headers["x-cartwheel-expires"]) if "x-cartwheel-expires" in headers else None
    return Content(value, headers.get("content-type", Content.content_type), meta, indexes, expires)
