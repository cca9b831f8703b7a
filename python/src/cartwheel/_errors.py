"""Defines the errors of the client. Each tells whether the request may have changed the data."""


class Error(Exception):
    """A request has failed."""

    may_be_done: bool = False
    """The write may have been done, or may still happen."""

    request_id: str | None = None
    """Pass this to the same call to repeat the write: a node that has done it does not do it again."""

    def __str__(self) -> str:
        return super().__str__() + ("; the write may have been done" if self.may_be_done else "")


class Unreachable(Error):
    """The client could not connect to a node."""


class Broken(Error):
    """The connection failed before the response arrived."""


class UnexpectedResponse(Error):
    """The response is not one of a working node: it is a redirect, or the page of a proxy or of another server."""


class TimedOut(Error):
    """The time limit of the client or of the node has passed."""


class QuorumUnmet(Error):
    """Fewer replicas responded than the request required."""


class Overloaded(Error):
    """The node takes no requests now: it is overloaded, its disk has failed, or it is no member of the cluster."""


class Denied(Error):
    """TLS has failed, the user or the password is wrong, or the user lacks the permission."""


class Refused(Error):
    """The node considers the request invalid."""


class NoSuchType(Refused):
    """The bucket type does not exist, or is not active."""


class NotPresent(Refused):
    """The change removes something that the set or the map does not contain."""


class ConditionFailed(Refused):
    """The condition of a write did not hold."""


class Siblings(Error):
    """The key has several values, but the caller expects at most one."""
