"""The client's errors. Each one reports whether the request may have changed the data."""

from collections.abc import Mapping
from typing import Any


class Error(Exception):
    """A request failed."""

    may_be_done: bool = False
    """Whether the write may have been applied, or may still be."""

    request_id: str | None = None
    """Pass this to the same call to retry the write: a node that has applied it will not apply it again."""

    def __str__(self) -> str:
        return super().__str__() + ("; the write may have been applied" if self.may_be_done else "")


class Unreachable(Error):
    """The client could not connect to a node."""


class Moved(Unreachable):
    """A lookup has changed the addresses of a name, so the call must choose its node again. Programs never see it."""


class Broken(Error):
    """The connection failed before the response arrived."""


class UnexpectedResponse(Error):
    """The response is not from a working node: it is a redirect, or a page from a proxy or another server."""


class TimedOut(Error):
    """The request timed out, on either the client or the node."""


class QuorumUnmet(Error):
    """Fewer replicas responded than the request required."""


class Overloaded(Error):
    """The node is not serving requests: it is overloaded, its disk has failed, or it is not a cluster member."""


class Denied(Error):
    """TLS failed, the user or password is wrong, or the user does not have permission."""


class Refused(Error):
    """The node rejected the request as invalid."""


class NoSuchType(Refused):
    """The bucket type does not exist, or is not active."""


class NotPresent(Refused):
    """The update removes something that the set or map does not contain."""


class ConditionFailed(Refused):
    """The condition of a write did not hold."""


class Incomplete(Error):
    """Some keys of `put_many` or `delete_many` failed. `may_be_done` is whether any key may have changed."""

    errors: Mapping[Any, Error]
    """The error of each key that failed, with its own `may_be_done` and `request_id`. All other keys succeeded."""

    def __str__(self) -> str:
        return Exception.__str__(self)


class Siblings(Error):
    """The key has several values, but the caller expected at most one, or an update cannot keep the metadata of all."""
