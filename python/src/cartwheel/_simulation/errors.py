"""Judges an exception by its cause: is it a mistake of the application, or does it report a failed request?"""

import dis
from collections.abc import Iterator

from .._errors import Error, Siblings
from . import places
from .scheduler import Stopped, ns

_SLOW_NS = ns(0.1)
_RAISE = dis.opmap["RAISE_VARARGS"]
_MISUSES = (ValueError, TypeError, LookupError, AttributeError, NameError, ArithmeticError)


class Trouble:
    """The failed and slow requests of a run, which can explain a timeout of the application's own."""

    def __init__(self) -> None:
        self._sent_ns: dict[int, int] = {}
        self._last_ns = -1

    def on_sent(self, ticket: int, now_ns: int) -> None:
        self._sent_ns[ticket] = now_ns

    def on_ended(self, ticket: int, now_ns: int, *, has_failed: bool) -> None:
        sent_ns = self._sent_ns.pop(ticket, None)
        if sent_ns is not None and (has_failed or now_ns - sent_ns >= _SLOW_NS):
            self._last_ns = now_ns

    def is_between(self, since_ns: int, now_ns: int) -> bool:
        return self._last_ns >= since_ns or any(now_ns - sent_ns >= _SLOW_NS for sent_ns in self._sent_ns.values())


def failure_behind(exception: BaseException, *, excuses_timeout: bool) -> BaseException | None:
    """Returns the client's error, or the timeout, that `exception` reports. Returns `None` for a mistake."""
    seen: set[int] = set()
    link: BaseException | None = exception
    while link is not None and id(link) not in seen:
        seen.add(id(link))
        if isinstance(link, Siblings):
            return None
        if isinstance(link, Error | Stopped) or (isinstance(link, TimeoutError) and excuses_timeout):
            return link
        if isinstance(link, BaseExceptionGroup):
            failures = [failure_behind(leaf, excuses_timeout=excuses_timeout) for leaf in leaves(link)]
            return None if None in failures else failures[0]
        link = _reported_by(link)
    return None


def _reported_by(exception: BaseException) -> BaseException | None:
    if exception.__cause__ is not None:
        return exception.__cause__
    if exception.__context__ is not None and _is_deliberate(exception, exception.__context__):
        return exception.__context__
    return next((part for part in _parts_of(exception) if isinstance(part, BaseException)), None)


def _parts_of(exception: BaseException) -> Iterator[object]:
    """Yields the arguments and attributes, and the members of those that are collections."""
    for part in (*exception.args, *vars(exception).values()):
        yield part
        if isinstance(part, dict):
            yield from part.values()
        elif isinstance(part, list | tuple):
            yield from part


def _is_deliberate(exception: BaseException, handled: BaseException) -> bool:
    """Tells an `except` block that raises an exception of its own from one that has a bug."""
    last = exception.__traceback__
    while last and last.tb_next:
        last = last.tb_next
    if last is None or last.tb_frame.f_code.co_code[last.tb_lasti] != _RAISE:
        return False

    if isinstance(exception, NotImplementedError):
        return False
    if handled.__traceback__ is not None and handled.__traceback__.tb_frame is last.tb_frame:
        return True

    # A function that the block has called either reports the failure for it, or rejects its arguments.
    if places.is_own(last.tb_frame.f_code.co_filename):
        return not (isinstance(exception, _MISUSES) and type(exception).__module__ == "builtins")
    return any(getattr(exception, name, None) in range(500, 600) for name in ("code", "status_code"))


def assertion_in(exception: BaseException | None) -> BaseException | None:
    """Returns the failed assertion that `exception` is, contains, or has interrupted."""
    return next(
        (cause for cause in causes(exception) if isinstance(cause, AssertionError) or _is_of_pytest(cause)), None
    )


def _is_of_pytest(exception: BaseException) -> bool:
    """`pytest.fail` and `pytest.raises` do not use `AssertionError`."""
    return type(exception).__name__ == "Failed" and not isinstance(exception, Exception)


def causes(exception: BaseException | None) -> Iterator[BaseException]:
    """Yields `exception` and all the exceptions that led to it."""
    todo = [exception]
    seen: set[int] = set()
    while todo:
        if (current := todo.pop()) is not None and id(current) not in seen:
            seen.add(id(current))
            yield current
            todo += [current.__context__, current.__cause__]
            if isinstance(current, BaseExceptionGroup):
                todo += reversed(current.exceptions)


def leaves(exception: BaseException) -> Iterator[BaseException]:
    if isinstance(exception, BaseExceptionGroup):
        for member in exception.exceptions:
            yield from leaves(member)
    else:
        yield exception
