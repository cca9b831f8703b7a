"""Turns the description of a call into a plain function.

Each call is described once, as a coroutine that does no I/O and awaits nothing but its world. A world that blocks
never suspends it, so it runs to its end in one step, without an event loop.
"""

import inspect
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


def finish(coroutine: Coroutine[Any, Any, T]) -> T:
    try:
        coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    except RuntimeError as error:
        # A coroutine wraps the `StopIteration` of a function such as `lambda values: next(iter(values))`.
        if isinstance(error.__cause__, StopIteration):
            raise error.__cause__ from None
        raise
    coroutine.close()
    raise TypeError("a Client cannot wait for an async function; use an AsyncClient")


def blocking(describe: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    def method(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return finish(describe(self, *args, **kwargs))

    # After `functools.wraps`, `unittest.mock` would take the method for an async one.
    method.__name__ = method.__qualname__ = describe.__name__
    method.__doc__ = describe.__doc__
    method.__dict__["__signature__"] = inspect.signature(describe)
    return method
