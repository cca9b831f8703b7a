"""Turns the async implementation of a call into a plain function.

Each call is written once, as a coroutine that does no I/O and only awaits its world. A blocking world never suspends
it, so it runs to completion in one step, without an event loop.
"""

import inspect
import types
from collections.abc import Callable, Coroutine, Generator, Sequence
from typing import Any, Concatenate, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")

Lane = Coroutine[Any, Any, None]


def finish(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    except RuntimeError as error:
        # A coroutine wraps the `StopIteration` raised by a function such as `lambda values: next(iter(values))`.
        if isinstance(error.__cause__, StopIteration):
            raise error.__cause__ from None
        raise
    coroutine.close()
    raise TypeError("a Client cannot wait for an async function; use an AsyncClient")


@types.coroutine
def suspend(wait: object) -> Generator[object, bool, bool]:
    """Hands `wait` to `interleave`, and returns its result."""
    return (yield wait)


def interleave(lanes: Sequence[Lane], block_for_any: Callable[[dict[Lane, Any]], dict[Lane, bool]]) -> None:
    """Runs coroutines concurrently in this thread. `block_for_any` takes their waits, and returns those that ended."""
    waits: dict[Lane, Any] = {}
    results: dict[Lane, Any] = dict.fromkeys(lanes)
    try:
        while True:
            for lane, result in results.items():
                try:
                    waits[lane] = lane.send(result)
                except StopIteration:
                    waits.pop(lane, None)
            if not waits:
                return
            results = block_for_any(waits)
    finally:
        for lane in lanes:
            lane.close()


def blocking(describe: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    def method(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return finish(describe(self, *args, **kwargs))

    # With `functools.wraps`, `unittest.mock` would mistake the method for an async one.
    method.__name__ = method.__qualname__ = describe.__name__
    method.__doc__ = describe.__doc__
    method.__dict__["__signature__"] = inspect.signature(describe)
    return method
