"""Rewrites the messages that nodes must send as Riak does: Erlang terms, and one that names the wrong options."""

import json
import re
from contextlib import suppress
from urllib.parse import parse_qsl, urlsplit

_BINARY = r'<<("(?:.|\n)*?"|[\d,\s]*)>>'
_ESCAPES = dict(zip("btnvfre", "\b\t\n\v\f\r\x1b", strict=True))
_QUORUMS = ("r", "pr", "w", "dw", "pw", "node_confirms")
_FIELD_TYPES = {"emcntr": "counter", "lwwreg": "register", "map": "map", "od_flag": "flag", "orswot": "set"}

_TERMS = {
    rf"\{{precondition,\{{not_present,{_BINARY}\}}\}}": "cannot remove {0!r}, which the set does not have",
    rf"Invalid query: \{{unknown_field_type,{_BINARY}\}}": "the index name {0!r} must end with _bin or _int",
    rf"Invalid query: \{{field_parsing_failed,\{{{_BINARY},{_BINARY}\}}\}}": "the index {0!r} cannot have the term {1!r}",
    rf"Invalid query: \{{too_long,{_BINARY}\}}": "the name of the index {0!r}, or a term, is too long",
    rf"Invalid query: \{{invalid_continuation,{_BINARY}\}}": "{0!r} is not a continuation of this query",
    rf"Couldn't decode JSON: \{{case_clause,{_BINARY}\}}": "{0!r} is not an update of this data type",
    r"Unknown field type for field: '(.*)'\.": "the index name {0!r} must end with _bin or _int",
    "insufficient_vnodes_available": "too few replicas are available",
    "not_a_member": "the node is not serving as a member of the cluster",
    "overload": "the node is overloaded",
}


def plain(text: str, path: str = "") -> str:
    """Returns `text` in plain words. `path` is that of the request, with its query."""
    if found := re.fullmatch(r"Specified w/dw/pw/node_confirms values invalid for bucket n value of (\d+)", text):
        return _excess_quorum(int(found[1]), path)
    if found := re.fullmatch(rf"\{{precondition,\{{not_present,\{{{_BINARY},riak_dt_(\w+)\}}\}}\}}", text):
        field = f"{_decoded(found[1])}_{_FIELD_TYPES.get(found[2], found[2])}"
        return f"cannot remove the field {field!r}, which the map does not have"
    for pattern, sentence in _TERMS.items():
        if found := re.fullmatch(pattern, text):
            return sentence.format(*map(_decoded, found.groups()))
    return _property_errors(text) or text


def _excess_quorum(n: int, path: str) -> str:
    quorums = [(name, value) for name, value in parse_qsl(urlsplit(path).query) if name in _QUORUMS]
    wrong = [f"{name}={value}" for name, value in quorums if re.fullmatch(r"-?\d+", value) and not 0 <= int(value) <= n]
    return f"{', '.join(wrong) or 'the quorum'}: must be in 1..={n}, the number of replicas"


def _decoded(binary: str) -> str:
    """Decodes the content of an Erlang binary, which is either quoted text or a list of bytes."""
    if binary.startswith('"'):
        text = re.sub(r"\\(.)", lambda escape: _ESCAPES.get(escape[1], escape[1]), binary[1:-1])
        # Erlang shows each byte as a letter of Latin-1.
        with suppress(UnicodeError):
            return text.encode("latin-1").decode()
        return text
    if re.fullmatch(r"\d{1,3}(,\s*\d{1,3})*|", binary):
        return bytes(int(byte) % 256 for byte in re.findall(r"\d+", binary)).decode(errors="replace")
    return binary


def _property_errors(text: str) -> str | None:
    """Riak's JSON has an Erlang string as a list of numbers."""
    try:
        problems = json.loads(text).items()
        words = [(name, why if isinstance(why, str) else "".join(map(chr, why))) for name, why in problems]
    except (ValueError, TypeError, AttributeError):
        return None
    return "; ".join(
        f"the property {name}: {why.replace('_', ' ') if why.isidentifier() else why}" for name, why in words
    )
