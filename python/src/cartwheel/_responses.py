"""Interprets responses. A response only counts as a success if it has the form that a node would send."""

import json
import logging
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, TypeVar
from urllib.parse import unquote_plus

from . import _errors as errors
from . import _riak_errors
from ._messages import PING, Request, Response
from ._riak_texts import plain

T = TypeVar("T")

Reader = Callable[[Response], T]
"""A reader raises `ValueError`, `LookupError` or `TypeError` if the response has an unexpected form."""

_ABSENT = re.compile(rb'not found\n?|\{"type":"\w+","error":"notfound"\}')

_ERRORS: dict[str, type[errors.Error]] = {
    **dict.fromkeys(["invalid", "wrong_type", "too_many_siblings", "undecodable"], errors.Refused),
    **dict.fromkeys(["precondition_failed", "key_exists", "key_missing", "key_modified"], errors.ConditionFailed),
    **dict.fromkeys(["overloaded", "starting", "not_serving", "storage_failed"], errors.Overloaded),
    **dict.fromkeys(["quorum_unmet", "uncovered"], errors.QuorumUnmet),
    "denied": errors.Denied,
    "no_such_type": errors.NoSuchType,
    "not_present": errors.NotPresent,
    "timeout": errors.TimedOut,
}

# A listing fails after its status has been sent, so its last part reports the error as one of Riak's atoms.
_LISTING_ERRORS: dict[str, type[errors.Error]] = {
    "insufficient_vnodes_available": errors.QuorumUnmet,
    "timeout": errors.TimedOut,
    "overload": errors.Overloaded,
    "not_a_member": errors.Overloaded,
}

_ADMIN_ERRORS: dict[str, type[errors.Error]] = {
    "undefined": errors.NoSuchType,
    "already_active": errors.ConditionFailed,
}

_MESSAGES = {
    301: "the bucket type `default` only supports counters; create a bucket type with the property `datatype`",
    401: "the node needs a valid user and password",
    414: "the bucket type, the bucket and the key are too long",
    431: "the key, the context, the metadata and the index entries together exceed the node's header_bytes_max",
}


def interpret(request: Request, response: Response, read: Reader[T]) -> T:
    if response.status > 300 and not (response.status == 404 and _ABSENT.fullmatch(response.body)):
        raise _error_of(request, response)
    try:
        return read(response)
    except (ValueError, LookupError, TypeError) as error:
        raise _unexpected(response) from error


def check_origin(request: Request, response: Response) -> None:
    """Any server on a real network might respond with 204 or 404, so these must exactly match a node's form."""
    content_type, is_exact = response.headers.get("content-type", ""), True
    if response.status == 204:
        # One of these headers is enough, because a proxy may drop the other.
        repeats_type = content_type == request.headers.get("Content-Type", "text/html")
        is_exact = repeats_type or "accept-encoding" in response.headers.get("vary", "").lower()
    elif response.status == 404 and response.body.startswith(b"not found"):
        is_exact = response.body == b"not found\n" and content_type.startswith("text/plain")
    if not is_exact:
        raise _unexpected(response)


def is_sign_of_life(response: Response) -> bool:
    """A node that rejects a ping is alive too, but a proxy's error page proves nothing."""
    try:
        return interpret(PING, response, lambda reply: reply.status == 404 or reply.body == b"OK")
    except errors.Error as error:
        return not isinstance(error, errors.UnexpectedResponse)


def expect(holds: object) -> None:
    if not holds:
        raise ValueError("a node does not send this response")


def pong(response: Response) -> None:
    expect(response.status == 200 and response.body == b"OK")


def written(response: Response) -> None:
    expect(response.status == 204)
    _log_warning(response)


def acknowledged(response: Response) -> None:
    expect(response.status == 200 and json.loads(response.body) == {})
    _log_warning(response)


def _log_warning(response: Response) -> None:
    if warning := response.headers.get("x-cartwheel-warning"):
        # Not `warnings.warn`, which a filter can turn into an error although the write has succeeded.
        logging.getLogger("cartwheel").warning(warning)


def deleted(response: Response) -> None:
    expect(response.status in (204, 404))


def touched(response: Response) -> bool:
    expect(response.status in (204, 404))
    return response.status == 204


def created_key(response: Response) -> str:
    bucket, _, key = response.headers["location"].rpartition("/keys/")
    expect(response.status == 201 and "/buckets/" in bucket and key)
    return unquote_plus(key)


def json_with(field: str, kind: type) -> Reader[dict[str, Any]]:
    def read(response: Response) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(response.body)
        expect(response.status == 200 and isinstance(found, dict))
        if "error" in found:
            error = _LISTING_ERRORS.get(str(found["error"]))
            raise error(f"the listing failed: {plain(found['error'])}") if error else _unexpected(response)
        expect(isinstance(found[field], kind))
        return found

    return read


def _error_of(request: Request, response: Response) -> errors.Error:
    status, body = response.status, response.body.decode(errors="replace").strip()
    if request.path.startswith("/cartwheel/") and status in (400, 404, 409):
        with suppress(ValueError, LookupError, TypeError):
            fields = json.loads(body)
            return _ADMIN_ERRORS.get(fields["error"], errors.Refused)(fields["message"])

    is_typed = request.path.startswith("/types/")
    sent = response.headers.get("x-cartwheel-error-code")
    code = sent or _riak_errors.code_of(status, body, is_typed=is_typed)
    kind, details = _ERRORS.get(code), response.headers.get("x-cartwheel-error")
    if kind is None:
        unknown = errors.Error(details) if details else _unexpected(response)
        unknown.may_be_done |= bool(sent)
        return unknown
    if kind is errors.ConditionFailed:
        return kind("the condition does not hold")
    if kind is errors.NoSuchType and is_typed:
        return kind(f"Unknown bucket type: {unquote_plus(request.path.split('/')[2])}")
    text = body.removeprefix("Error:\n") if body and not body.startswith("<") else f"status {status}"
    error = kind(details or _MESSAGES.get(status) or plain(text, request.path))
    error.may_be_done = code == "undecodable"
    return error


def _unexpected(response: Response) -> errors.UnexpectedResponse:
    status, location = response.status, response.headers.get("location")
    what = f"a redirect to {location}" if location else repr(response.body[:200].decode(errors="replace").strip())
    error = errors.UnexpectedResponse(
        f"the response has the status {status} and {what}; check that the address leads to a working node"
    )
    error.may_be_done = not (status in (301, 307, 308) or 400 <= status < 500)
    return error
