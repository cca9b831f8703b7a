"""The requests and responses that pass between a client and its world."""

from typing import NamedTuple

CONNECT_TIMEOUT = 2.0


class Deadline:
    """The time on the world's clock at which a call ends. One that the program has set `is_fixed`."""

    __slots__ = ("at", "began", "is_fixed")

    def __init__(self, began: float, seconds: float, *, is_fixed: bool = True) -> None:
        self.began, self.at, self.is_fixed = began, began + seconds, is_fixed

    def excuse(self, seconds: float) -> None:
        """Leaves out time during which bytes were flowing."""
        if not self.is_fixed:
            self.at += seconds


class Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    """The values are bytes, decoded as Latin-1."""
    body: bytes = b""
    deadline: Deadline | None = None
    """Until then, a transfer may outlast its timeout, as long as it makes progress."""
    connect_timeout: float = CONNECT_TIMEOUT


class Response(NamedTuple):
    status: int
    headers: dict[str, str]
    """The names are in lower case."""
    body: bytes


PING = Request("GET", "/ping", {})


def merged(fields: list[tuple[str, str]]) -> dict[str, str]:
    """Joins the values of a repeated header with commas, as HTTP defines it."""
    headers = {name.lower(): value for name, value in fields}
    if len(headers) == len(fields):
        return headers
    values: dict[str, list[str]] = {name: [] for name in headers}
    for name, value in fields:
        values[name.lower()].append(value)
    return {name: ", ".join(each) for name, each in values.items()}
