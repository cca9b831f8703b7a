"""What the result of an update inherits from the values that it replaces. Rust's `inherit.rs` has the same rules."""

import gzip
import zlib
from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Literal, TypeVar

from ._errors import Siblings
from ._objects import BINARY, CHARSET, Content, Term, UnsetFields, UnsetType, encoded

T = TypeVar("T")

Format = Literal["stated", "bytes", "text", "decoded"]
"""What a function has returned: a `Content` with a type, bytes, text, or text made from decompressed values."""


def inherit(new: Content, format: Format, siblings: Sequence[Content]) -> Content:
    """Returns `new` with everything of the `siblings` that it does not set itself."""
    if not siblings:
        return new
    if any(sibling.omitted or sibling.altered for sibling in siblings):
        raise ValueError(
            "the key has metadata that HTTP cannot carry, so nothing was written; update it over protocol buffers, "
            "or drop its metadata with keep_metadata=False"
        )
    if format != "stated":
        new = _with_encoding(_with_type(new, format, siblings), format, siblings)

    # The new value stands for all siblings, so it must last as long as any of them.
    expiries = [sibling.expires for sibling in siblings if sibling.expires]
    expires = max(expiries) if len(expiries) == len(siblings) else None
    return replace(
        new,
        meta=_meta(new, siblings),
        indexes=_indexes(new, siblings),
        links=new.links or tuple(dict.fromkeys(link for sibling in siblings for link in sibling.links)),
        expires=new.expires or expires,
        _read_expires=new._read_expires if new.expires else expires,
    )


def format_of(result: object, *, is_decoded: bool) -> Format:
    """`is_decoded` says whether the function that returned `result` got decompressed values."""
    if isinstance(result, Content):
        return "bytes" if isinstance(result.content_type, UnsetType) else "stated"
    if is_decoded:
        return "decoded"
    return "bytes" if isinstance(result, bytes | bytearray | memoryview) else "text"


def _meta(new: Content, siblings: Sequence[Content]) -> dict[str, str]:
    meta = {name.lower(): value for name, value in new.meta.items()}
    if meta or isinstance(new.meta, UnsetFields):
        inherited: dict[str, list[str]] = {}
        for sibling in siblings:
            for name, value in sibling.meta.items():
                inherited.setdefault(name, []).append(value)
        for name, values in inherited.items():
            if name not in meta:
                meta[name] = _agreed(f'the metadata field "{name}"', values)
    return meta


def _indexes(new: Content, siblings: Sequence[Content]) -> dict[str, Term | Sequence[Term]]:
    inherited: dict[str, list[Term]] = {}
    if new.indexes or isinstance(new.indexes, UnsetFields):
        for sibling in siblings:
            for name, terms in sibling.indexes.items():
                inherited.setdefault(name, []).extend([terms] if isinstance(terms, Term) else terms)
    return {**inherited, **{name.lower(): terms for name, terms in new.indexes.items()}}


def _with_type(new: Content, format: Format, siblings: Sequence[Content]) -> Content:
    # Text shows that the function has understood the siblings of an unknown type.
    types = {CHARSET.sub("", sibling.content_type) for sibling in siblings}
    if format != "bytes" and len(types) > 1:
        types.discard(BINARY)
    content_type = _agreed("the content type", types)

    charsets = [match for sibling in siblings if (match := CHARSET.search(sibling.content_type))]
    if not charsets:
        return replace(new, content_type=content_type)
    charset = _agreed("the charset", (match[1].lower() for match in charsets))
    content_type += charsets[0][0]
    try:
        value = new.value if format == "bytes" else encoded(new.value.decode(), content_type)
    except UnicodeEncodeError:
        raise _unfit("charset", charset) from None
    return replace(new, value=value, content_type=content_type)


def _with_encoding(new: Content, format: Format, siblings: Sequence[Content]) -> Content:
    if new.content_encoding:
        return new
    encoding = _agreed("the content encoding", (sibling.content_encoding for sibling in siblings))
    if not encoding:
        return new

    value, name = bytes(new.value), encoding.lower()
    if format == "decoded" and name in ("gzip", "x-gzip"):
        value = gzip.compress(value, mtime=0)
    elif format == "decoded" and name == "deflate":
        value = zlib.compress(value)
    elif not _may_be_encoded(value, format, name):
        raise _unfit("content encoding", encoding)
    return replace(new, value=value, content_encoding=encoding)


def _may_be_encoded(value: bytes, format: Format, encoding: str) -> bool:
    """Returns `False` if `value` is certainly not compressed as `encoding` says."""
    if encoding in ("gzip", "x-gzip"):
        return value.startswith(b"\x1f\x8b")
    if encoding == "zstd":
        return value.startswith(b"\x28\xb5\x2f\xfd")
    is_text = format != "bytes" or value.decode(errors="replace").encode() == value
    return not (is_text and encoding in ("deflate", "br", "compress"))


def _unfit(what: str, name: str) -> ValueError:
    return ValueError(
        f"the result is not in the key's {what}, {name}; encode it and return the bytes, or return a Content with its "
        "own type. Nothing was written"
    )


def _agreed(what: str, options: Iterable[T]) -> T:
    first, *others = set(options)
    if others:
        raise Siblings(
            f"the siblings disagree on {what}, so nothing was written; return a Content that sets it, or drop their "
            "metadata with keep_metadata=False"
        )
    return first
