"""The options of reads and writes. `docs/use/riak-api.md` says what each means."""

import inspect
import math
from collections.abc import Callable
from datetime import timedelta
from typing import Any, Literal, TypedDict, TypeVar, get_args

F = TypeVar("F", bound=Callable[..., Any])

Quorum = int | str
"""A number of replicas, or `one`, `quorum`, `all` or `default`."""

Seconds = float | timedelta


class _Options(TypedDict, total=False):
    sloppy_quorum: bool | None
    n_val: int | None
    timeout: Seconds | None


class ReadOptions(_Options, total=False):
    """The keyword arguments of a read. `None` is the bucket's or the client's default."""

    r: Quorum | None
    pr: Quorum | None
    basic_quorum: bool | None
    notfound_ok: bool | None
    fill: Literal["default", "never", "with_siblings"] | None


class WriteOptions(_Options, total=False):
    """The keyword arguments of a write. `None` is the bucket's or the client's default."""

    w: Quorum | None
    pw: Quorum | None
    dw: Quorum | None
    node_confirms: Quorum | None
    ttl: int | timedelta | None


class UpdateOptions(ReadOptions, WriteOptions, total=False):
    """The keyword arguments of a call that reads and then writes."""


def showing_options(function: F) -> F:
    """Replaces `**options` by the names of the options in the signature that `help` and consoles show."""
    signature = inspect.signature(function)
    *named, rest = signature.parameters.values()
    (options,) = get_args(rest.annotation)
    for name, kind in sorted(options.__annotations__.items()):
        named.append(inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY, default=None, annotation=kind))
    function.__dict__["__signature__"] = signature.replace(parameters=named)
    return function


def seconds_of(time: Seconds) -> float:
    return time.total_seconds() if isinstance(time, timedelta) else time


def ttl_of(time: timedelta) -> int:
    """Rounds up, so that a value never expires early."""
    if time <= timedelta(0):
        raise ValueError(f"ttl: {time!r}; expected a positive time, or the number 0 for no expiry")
    return math.ceil(time.total_seconds())
