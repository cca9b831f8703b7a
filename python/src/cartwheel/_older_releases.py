"""Finds the code of an error by its text, for Riak and for nodes before 0.1.1, which send no codes."""

import re

# A text can quote names and values of the user, so each pattern begins at the start of "STATUS BODY". The first match
# counts.
_CODES = [
    (r"404 (Unknown bucket type|there is no such active bucket type)", "no_such_type"),
    (r"301 Counters in the default|403 Bucket (datatype|must be)|409 Counters require", "wrong_type"),
    (r"409 too many siblings", "too_many_siblings"),
    (r"401|403|426", "denied"),
    (r"409|412", "precondition_failed"),
    (r"500 Error:\n\{precondition,\{not_present,", "not_present"),
    (r"500 stored content of", "undecodable"),
    (r"400|406|413|414|415|431|500 Error:\n|503 the list is longer", "invalid"),
    (r"503 (\w+-value unsatisfied|Too Many write failures|insufficient_vnodes_available)", "quorum_unmet"),
    (r"408|503 (request timed out|timeout$)", "timeout"),
    (r"500 the coordinator's store failed|503 degraded: ", "storage_failed"),
    (r"429|503 (overload|not_a_member)$|503 [^<]*; (nothing was done|try again later)$", "overloaded"),
]


def code_of(status: int, body: str, *, is_typed: bool) -> str:
    """A node's HTTP server refuses a malformed request without a code too. `is_typed`: the path names a bucket type."""
    if is_typed and ((status == 404 and "mochiweb+webmachine" in body) or (status, body) == (400, '"no_type"')):
        return "no_such_type"
    line = f"{status} {body}"
    return next((code for pattern, code in _CODES if re.match(pattern, line)), "failed")
