"""The values of a key, and their conversion to and from HTTP."""

import gzip
import json
import re
import zlib
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple, TypeVar
from urllib.parse import quote, unquote

from ._errors import Siblings
from ._messages import Response, merged
from ._responses import expect

V = TypeVar("V")

Term = int | str | bytes

BINARY = "application/octet-stream"
EPOCH = datetime.fromtimestamp(0, UTC)

# Python's `http.client` reads at most 100 headers of 64 KiB each, and a node adds some of its own.
HEADERS_MAX = 81
HEADER_BYTES_MAX = 65_000

_BYTES = (bytes, bytearray, memoryview)
_META = "x-riak-meta-"
_INDEX = "x-riak-index-"
_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
_CONTROL = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
# Of a sibling's headers, only `Content-*`, `Link` and `X-*` matter.
_PART_HEADER = re.compile(r"\r\n([CcLlXx][^:]*):[ \t]*+((?:[^\r]*[^\r \t])?)")
_LINK = re.compile(r'</buckets/([^/>]*)/keys/([^/>]*)>; riaktag="([^"]*)"')
CHARSET = re.compile(r';\s*charset="?([\w.:-]+)"?', re.IGNORECASE)


class UnsetType(str):
    """A content type that the caller has not given, so that an update inherits it."""


class UnsetFields(dict[str, V]):
    """Metadata or indexes that the caller has not given. An update inherits them, whereas `{}` removes them."""


class Link(NamedTuple):
    """A reference from a value to another key. Nodes store and return links, but never follow them."""

    bucket: str
    key: str
    tag: str


@dataclass(frozen=True)
class Content:
    """One value with its metadata. Index names end with `_bin` for text, or `_int` for numbers."""

    value: bytes
    content_type: str = UnsetType(BINARY)
    meta: Mapping[str, str] = field(default_factory=UnsetFields)
    indexes: Mapping[str, Term | Sequence[Term]] = field(default_factory=UnsetFields)
    expires: datetime | None = field(default=None, compare=False)
    """When the value expires. A write keeps this time, unless it has a `ttl`."""
    content_encoding: str | None = None
    """How the writer compressed `value`, such as `gzip`."""
    omitted: int = field(default=0, compare=False)
    """The number of metadata fields and index entries missing from a read, because a node sends at most 1,000 names."""
    altered: int = field(default=0, compare=False)
    """The number of fields that a read does not show as they were written, because HTTP cannot carry them."""
    links: Sequence[Link] = ()
    _is_read: bool = field(default=False, compare=False, repr=False)
    _read_expires: datetime | None = field(default=None, compare=False, repr=False)

    @classmethod
    def of(cls, value: Any) -> "Content":
        """Wraps bytes as they are, encodes a string as UTF-8, and anything else as JSON."""
        if isinstance(value, Content):
            return value
        if isinstance(value, _BYTES):
            return cls(bytes(value))
        return cls(value.encode(), "text/plain; charset=utf-8") if isinstance(value, str) else cls.json(value)

    @classmethod
    def json(
        cls,
        value: Any,
        *,
        meta: Mapping[str, str] | None = None,
        indexes: Mapping[str, Term | Sequence[Term]] | None = None,
    ) -> "Content":
        return cls(
            _to_json(value).encode(),
            "application/json",
            UnsetFields() if meta is None else meta,
            UnsetFields() if indexes is None else indexes,
        )

    @property
    def text(self) -> str:
        """The value as text, honoring its charset and the `gzip` and `deflate` encodings. The default is UTF-8."""
        charset = CHARSET.search(self.content_type)
        return _decompressed(self).decode(charset[1] if charset else "utf-8")


@dataclass(frozen=True)
class Object:
    """The result of a read. It counts as true in an `if` even for a missing key, so test `is_found`."""

    contents: list[Content]
    """Empty if the key does not exist, and several after concurrent writes. The order is arbitrary."""
    context: str
    """Pass this to the next write to replace exactly these values. Empty for a new key."""
    homes: int | None = field(default=None, compare=False)
    """How many primary replicas answered, if the node reports it. If below R, the values may be stale."""
    has_concurrent_delete: bool = field(default=False, compare=False)
    """Whether a delete that had not seen these values is their sibling. The application decides which wins."""

    @property
    def values(self) -> list[bytes]:
        return [content.value for content in self.contents]

    @property
    def json_values(self) -> list[Any]:
        """The values parsed as JSON, honoring their charset and the `gzip` and `deflate` encodings."""
        return [_from_json(content) for content in self.contents]

    @property
    def is_found(self) -> bool:
        """Whether the key has any value."""
        return bool(self.contents)

    @property
    def value(self) -> bytes | None:
        """The only value, or `None` if there is none. Raises `Siblings` if there are several."""
        return content.value if (content := self._only()) else None

    @property
    def text(self) -> str | None:
        """Like `value`, but as text."""
        return content.text if (content := self._only()) else None

    def json(self, default: Any = None) -> Any:
        """Returns the only value parsed as JSON, or `default` if there is none. Raises `Siblings` for several."""
        return _from_json(content) if (content := self._only()) else default

    def _only(self) -> Content | None:
        if len(self.contents) > 1:
            raise Siblings(f"{len(self.contents)} siblings were found; merge them, and write with their context")
        return self.contents[0] if self.contents else None


class Values(list[V]):
    """The values that an update passes to its function."""

    def __init__(self, values: Iterable[V] = (), has_concurrent_delete: bool = False) -> None:
        super().__init__(values)
        self.has_concurrent_delete = has_concurrent_delete
        """Whether a delete that had not seen these values is their sibling."""


def encoded(text: str, content_type: str) -> bytes:
    """Encodes `text` in the charset that `content_type` names, which readers will use. The default is UTF-8."""
    charset = CHARSET.search(content_type)
    try:
        return text.encode(charset[1] if charset else "utf-8")
    except LookupError:
        return text.encode()


_to_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


def _decompressed(content: Content) -> bytes:
    encoding = (content.content_encoding or "").lower()
    if encoding == "deflate":
        return zlib.decompress(content.value)
    return gzip.decompress(content.value) if encoding in ("gzip", "x-gzip") else content.value


def _from_json(content: Content) -> Any:
    value = _decompressed(content)
    try:
        return json.loads(value)
    except UnicodeDecodeError:
        if charset := CHARSET.search(content.content_type):
            return json.loads(value.decode(charset[1]))
        raise


def headers_of(content: Content, context: str | None = None) -> dict[str, str]:
    if not isinstance(content.value, _BYTES):
        raise TypeError("the value of a Content must be bytes; use Content.of or Content.json for anything else")
    headers = {"Content-Type": header_value(content.content_type)}
    for name, value in content.meta.items():
        headers[_META + _header_name(name)] = header_value(value)
    for name, terms in content.indexes.items():
        each = [terms] if isinstance(terms, int | str | bytes) else terms
        texts = [header_value(term if isinstance(term, str | bytes) else str(term)) for term in each]
        if any(", " in text or ",\t" in text for text in texts):
            raise ValueError(f"index {name}: HTTP cannot carry a term with a comma before a space")
        if texts:
            # An empty term goes first, because HTTP strips trailing spaces from a header.
            headers[_INDEX + _header_name(name)] = ", ".join(sorted(dict.fromkeys(texts), key=bool))
    count = len(headers)
    if content.links:
        headers["Link"] = ", ".join(map(_link_text, content.links))
    if count > HEADERS_MAX or max(map(len, headers.values())) > HEADER_BYTES_MAX:
        limits = f"{HEADERS_MAX - 1} metadata and index names, each with {HEADER_BYTES_MAX} bytes"
        raise ValueError(f"other HTTP clients could not read this value back; the limit is {limits}")
    if content.content_encoding:
        headers["Content-Encoding"] = header_value(content.content_encoding)
    if context:
        headers["X-Riak-Vclock"] = header_value(context)
    return headers


def _link_text(link: Link) -> str:
    bucket, key, tag = (quote(part, safe="", errors="surrogateescape") for part in link)
    return f'</buckets/{bucket}/keys/{key}>; riaktag="{tag}"'


def header_value(value: str | bytes) -> str:
    if isinstance(value, str) and value.isascii() and value.isprintable() and value == value.strip():
        return value
    if not isinstance(value, str | bytes):
        raise TypeError(f"{value!r}: a context, a content type and a metadata value must be strings")
    text = (value.encode(errors="surrogateescape") if isinstance(value, str) else value).decode("latin-1")
    if _CONTROL.search(text) or text != text.strip(" \t"):
        raise ValueError(f"{value!r}: HTTP cannot carry control characters, or leading or trailing spaces")
    return text


def _header_name(name: str) -> str:
    if not _NAME.fullmatch(name):
        raise ValueError(f"{name!r}: metadata and index names may only contain letters, digits, _ and -")
    return name


def homes_of(response: Response) -> int | None:
    homes = response.headers.get("x-cartwheel-homes")
    return None if homes is None else int(homes)


def object_of(response: Response) -> Object:
    context = response.headers.get("x-riak-vclock", "")
    if response.status == 404:
        return Object([], context, homes_of(response))
    expect(context and response.status in (200, 300))
    if response.status == 200:
        return Object([_content_of(response.headers, response.body)], context, homes_of(response))
    parts = _parts_of(response)
    contents = [_content_of(headers, body) for headers, body in parts if "x-riak-deleted" not in headers]
    return Object(contents, context, homes_of(response), has_concurrent_delete=0 < len(contents) < len(parts))


def _parts_of(response: Response) -> list[tuple[dict[str, str], bytes]]:
    boundary = response.headers["content-type"].partition("boundary=")[2].partition(";")[0].strip('"')
    start, *texts, end = response.body.split(f"\r\n--{boundary}".encode())
    expect(boundary and not start and texts and end.startswith(b"--"))
    parts = []
    for text in texts:
        head, body = text.split(b"\r\n\r\n", 1)
        parts.append((merged(_PART_HEADER.findall(head.decode("latin-1"))), body))
    return parts


def _content_of(headers: dict[str, str], value: bytes) -> Content:
    meta: dict[str, str] = UnsetFields()
    indexes: dict[str, Sequence[Term]] = UnsetFields()
    for name, raw in headers.items():
        if name.startswith((_META, _INDEX)):
            if name.startswith(_META):
                meta[name.removeprefix(_META)] = _text(raw)
            else:
                indexes[name.removeprefix(_INDEX)] = _terms(name, _text(raw).split(", "))
    encoding = headers.get("content-encoding", "identity")
    links = _LINK.findall(headers.get("link", ""))
    expires = _expiry_of(headers)
    return Content(
        value,
        _text(headers.get("content-type", BINARY)),
        meta,
        indexes,
        expires,
        None if encoding == "identity" else _text(encoding),
        omitted=int(headers.get("x-cartwheel-omitted", 0)),
        altered=int(headers.get("x-cartwheel-altered", 0)),
        links=tuple(Link(*(unquote(part, errors="surrogateescape") for part in link)) for link in links),
        _is_read=True,
        _read_expires=expires,
    )


def _expiry_of(headers: dict[str, str]) -> datetime | None:
    if exact := headers.get("x-cartwheel-expires-at"):
        return EPOCH + timedelta(microseconds=int(exact))
    return None


def _text(header: str) -> str:
    """Decodes invalid UTF-8 as surrogates, as Python does for file names, so that a write restores the bytes."""
    return header if header.isascii() else header.encode("latin-1").decode(errors="surrogateescape")


def _terms(index: str, texts: list[str]) -> Sequence[Term]:
    return [_number(text) for text in texts] if index.endswith("_int") else texts


def _number(text: str) -> Term:
    """A number with more digits than Python will convert is kept as text."""
    try:
        return int(text)
    except ValueError:
        return text
