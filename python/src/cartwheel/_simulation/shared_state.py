"""Detects whether a run has changed any state that outlives it and that the application's code can reach."""

import functools
import gc
import io
import itertools
import logging
import sys
import threading
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from types import CodeType, FrameType, FunctionType, ModuleType
from typing import Any

from .. import AsyncClient, Client, Visit
from .._data_types import _DataType
from .places import is_own

CONNECTIONS = itertools.count()
"""A real connection can change the state of another service."""

_OBJECTS_MAX = 200_000
_OBJECTS_OF_VARIABLE_MAX = 1_000
_CODE = (type, ModuleType, FunctionType)
_PLAIN = {str, bytes, int, float, bool, type(None)}
_OPAQUE = (Client, AsyncClient, _DataType, Visit, logging.Logger, threading.local, weakref.ref, FrameType)


def fingerprint(app: type) -> int | None:
    """Hashes the state that is reachable from `app`. Returns `None` if there are too many objects to inspect."""
    roots = [app, CONNECTIONS, *(out for out in (sys.stdout, sys.stderr) if hasattr(out, "getvalue"))]
    facts = _facts(roots, _package_of(app), {}, _OPAQUE, _OBJECTS_MAX)
    return hash(tuple(facts)) if len(facts) <= _OBJECTS_MAX else None


def variables(app: type) -> dict[str, int]:
    """Hashes each class attribute, global and closure variable that the application's code can reach, by name."""
    package = _package_of(app)
    reached: dict[int, object] = {}
    _facts([app], package, reached, _OPAQUE, _OBJECTS_OF_VARIABLE_MAX * 20)

    hashes = {}
    for owner in reached.values():
        for name, value in _variables_of(owner, package):
            if name not in hashes and not issubclass(type(value), _CODE):
                hashes[name] = hash(tuple(_facts([value], package, {}, _OPAQUE + _CODE, _OBJECTS_OF_VARIABLE_MAX)))
    return hashes


def _package_of(app: type) -> str:
    return app.__module__.partition(".")[0]


def _facts(
    todo: list[Any], package: str, seen: dict[int, object], opaque: tuple[type, ...], limit: int
) -> list[object]:
    """Describes what is reachable from `todo`, and adds it to `seen`. Stops after `limit` facts."""
    facts: list[object] = []
    while todo and len(facts) <= limit:
        value = todo.pop()
        if type(value) in _PLAIN:
            facts.append(repr(value) if type(value) is float or value == -1 else value)
        elif id(value) not in seen and not issubclass(type(value), opaque):
            seen[id(value)] = value
            parts = list(_parts(value, package))
            facts.append((id(type(value)), len(parts)))
            todo += parts
    return facts


def _variables_of(owner: Any, package: str) -> Iterator[tuple[str, object]]:
    kind = type(owner)
    if kind is FunctionType and _is_of_application(owner.__globals__, package):
        module = owner.__globals__
        prefix = module.get("__name__", "<exec>")
        yield from ((f"{prefix}.{name}", module[name]) for name in _names(owner.__code__) if name in module)
        for name, cell in zip(owner.__code__.co_freevars, owner.__closure__ or (), strict=True):
            yield from ((name, value) for value in gc.get_referents(cell))
    elif issubclass(kind, type | ModuleType) and _parts(owner, package):
        members = vars(owner).copy().items()
        yield from ((f"{owner.__name__}.{name}", value) for name, value in members if name[:2] != "__")


def filled_caches() -> list[str]:
    """Returns the names of the application's functions that have results in an `lru_cache`."""
    caches: list[Any] = [value for value in gc.get_objects() if type(value) is functools._lru_cache_wrapper]
    codes = [(cache, getattr(cache.__wrapped__, "__code__", None)) for cache in caches if cache.cache_info().currsize]
    return sorted({f"`{cache.__qualname__}`" for cache, code in codes if code and is_own(code.co_filename)})


def _parts(value: Any, package: str) -> Iterable[object]:
    """Returns what `value` refers to. Skips library classes and modules, which hold caches rather than test state."""
    kind = type(value)
    if kind is dict:
        return itertools.chain.from_iterable(value.copy().items())
    if kind in (list, tuple, set, frozenset):
        return list(value)
    if kind is FunctionType:
        if not _is_of_application(value.__globals__, package):
            return value.__closure__ or ()
        used = map(value.__globals__.get, _names(value.__code__))
        return [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value), *used]
    if issubclass(kind, ModuleType):
        return _members(value) if _is_of_application(vars(value), package) else ()
    if issubclass(kind, type):
        module = sys.modules.get(value.__module__)
        is_of_library = module and not _is_of_application(vars(module), package)
        return () if is_of_library else [*_members(value), *value.__bases__]
    return [*gc.get_referents(value), _native_state(value)]


def _is_of_application(module: dict[str, Any], package: str) -> bool:
    name = str(module.get("__name__")).partition(".")[0]
    return name == package or (name not in sys.stdlib_module_names and is_own(module.get("__file__") or ""))


def _members(namespace: object) -> list[object]:
    return [
        member for name, member in vars(namespace).copy().items() if name[:2] != "__" or type(member) is FunctionType
    ]


def _names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _names(constant)


def _native_state(value: Any) -> object:
    """Some objects have state that the garbage collector does not see."""
    kind = type(value)
    with suppress(Exception):
        if issubclass(kind, io.IOBase):
            return value.tell()
        if kind.__module__ in ("itertools", "datetime", "decimal"):
            return repr(value)
        return value.total_changes if kind.__module__ == "sqlite3" else memoryview(value).tobytes()
    return None
