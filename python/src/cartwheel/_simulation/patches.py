"""Replaces standard library functions for the threads of a run. All other threads get the real function.

After `from time import sleep`, or with `default_factory=time.monotonic`, an application holds a reference to the
built-in function itself, so replacing the module attribute would have no effect. This module therefore modifies the
function object in place, as time-machine does. That library only covers the wall clock.
"""

import ctypes
import functools
import gc
from collections.abc import Callable
from contextlib import ExitStack
from types import BuiltinFunctionType, ModuleType
from typing import Any

from .scheduler import HERE

Real = Callable[..., Any]
Replacement = Callable[..., Any]
"""Takes the run, the real function, and the arguments."""

_MISSING = object()
_METH_VARARGS_AND_KEYWORDS = 3
_POINTER = ctypes.c_void_p
_Fields = _POINTER * 5
"""CPython's `PyCFunctionObject` has `m_ml`, `m_self`, `m_module`, `m_weakreflist` and `vectorcall`."""
_new_builtin = ctypes.PYFUNCTYPE(ctypes.py_object, *[_POINTER] * 3)(("PyCFunction_NewEx", ctypes.pythonapi))


class _MethodDef(ctypes.Structure):
    _fields_ = (("name", ctypes.c_char_p), ("call", _POINTER), ("flags", ctypes.c_int), ("doc", ctypes.c_char_p))


class _Target(ModuleType):
    """A patched function is `PyObject_Call(target, arguments, options)`. `pickle` needs a module as the target."""

    def __init__(self, function: Real, replacement: Replacement) -> None:
        super().__init__(__name__)
        call = ctypes.cast(ctypes.pythonapi.PyObject_Call, _POINTER)
        self.definition = _MethodDef(function.__name__.encode(), call, _METH_VARARGS_AND_KEYWORDS)
        self.function, self._replacement = function, replacement
        self._copy = _new_builtin(*_fields(function)[:2], id(__name__))
        # The garbage collector counts the patched function's reference to the target.
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(self))

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        run, real = HERE.run, self._copy
        return real(*arguments, **options) if run is None else self._replacement(run, real, *arguments, **options)


_targets: dict[int, _Target] = {}
"""Targets are never freed, because another thread may still be calling one when the patch is removed."""


class Patches(ExitStack):
    """A set of patches, all of which are undone on close."""

    def attribute(self, owner: Any, name: str, replacement: Replacement) -> None:
        self.set(owner, name, switch(getattr(owner, name), replacement))

    def set(self, owner: Any, name: str, value: object) -> None:
        self.callback(_store, owner, name, vars(owner).get(name, _MISSING))
        _store(owner, name, value)

    def builtin(self, function: Real, replacement: Replacement) -> None:
        """Patches a built-in function in place. Leaves a mock installed by the test alone, and also a target's copy."""
        if type(function) is not BuiltinFunctionType or function.__module__ == __name__:
            return
        fields = _fields(function)
        size = BuiltinFunctionType.__basicsize__ - object.__basicsize__
        if size != ctypes.sizeof(fields) or fields[1] != id(function.__self__):
            raise RuntimeError("cartwheel.fuzz does not support this interpreter; use CPython 3.11 to 3.15")
        target = _targets.get(id(function)) or _targets.setdefault(id(function), _Target(function, replacement))
        self.callback(_point, function, fields[0], fields[1], fields[4])
        _point(function, ctypes.addressof(target.definition), id(target), None)


def _fields(function: Real) -> Any:
    return _Fields.from_address(id(function) + object.__basicsize__)


def _point(function: Real, definition: int, target: int, vectorcall: int | None) -> None:
    """Changes all fields in one assignment, so that no other thread sees a partial change."""
    fields = _fields(function)
    fields[:] = definition, target, fields[2], fields[3], vectorcall


def switch(real: Real, replacement: Replacement) -> Real:
    @functools.wraps(real, updated=())
    def choose(*arguments: Any, **options: Any) -> Any:
        run = HERE.run
        return real(*arguments, **options) if run is None else replacement(run, real, *arguments, **options)

    return choose


def _store(owner: Any, name: str, value: object) -> None:
    """Unlike `setattr`, this also changes built-in types."""
    is_type = isinstance(owner, type)
    members = gc.get_referents(vars(owner))[0] if is_type else vars(owner)
    # The interpreter's caches borrow the former value until they are invalidated.
    former = members.get(name)
    if value is _MISSING:
        del members[name]
    else:
        members[name] = value
    if is_type:
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))
    del former
