"""Derives an error code from the error text, for Riak, which sends no codes."""

import re

# A text can quote the user's names and values, so each pattern is anchored at the start of "STATUS BODY". The first
# match wins.
_CODES = [
    (r"404 (Unknown bucket type|there is no such active bucket type)", "no_such_type"),
    (r"301 Counters in the default|403 Bucket (datatype|must be)|409 Counters require", "wrong_type"),
    (r"401|403|426", "denied"),
    (r"409|412", "precondition_failed"),
    (r"500 Error:\n\{precondition,\{not_present,", "not_present"),
    (r"400|406|413|414|415|431|500 Error:\n", "invalid"),
    (r"503 (\w+-value unsatisfied|Too Many write failures|insufficient_vnodes_available)", "quorum_unmet"),
    (r"408|503 (request timed out|timeout$)", "timeout"),
    (r"429|503 overload$", "overloaded"),
]


def code_of(status: int, body: str, *, is_typed: bool) -> str:
    """A node's HTTP server also rejects malformed requests without a code.

    `is_typed` is whether the path includes a bucket type.
    """
    if is_typed and ((status == 404 and "mochiweb+webmachine" in body) or (status, body) == (400, '"no_type"')):
        return "no_such_type"
    line = f"{status} {body}"
    return next((code for pattern, code in _CODES if re.match(pattern, line)), "failed")
