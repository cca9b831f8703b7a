"""Derives all random numbers of a visit from its seed.

A generator that the application has seeded in this run uses its own state. All others draw from the visit's stream, and
their state is left untouched: the global generator, module-level ones, and unseeded ones. `uuid`, `secrets` and
`SystemRandom` use `os.urandom`.
"""

import gc
import os
import random
import sys
import uuid
from types import BuiltinFunctionType
from typing import TYPE_CHECKING, Any

from .patches import Patches, Real
from .scheduler import HERE

if TYPE_CHECKING:
    from .run import Run

_GLOBAL = vars(random)["_inst"]
_DRAWS = ("random", "getrandbits", "getstate")
_HARDWARE_ADDRESS = 0x020000000001


def _draw(run: "Run", real: Real, generator: random.Random, *arguments: Any) -> Any:
    return real(generator if id(generator) in run.seeded_generators else run.visit.stream("random"), *arguments)


def _draw_bound(run: "Run", real: Any, *arguments: Any) -> Any:
    """A method that was bound before the campaign, such as `random.random`, does not see patches to its class."""
    return getattr(random.Random, real.__name__)(real.__self__, *arguments)


def _seed(run: "Run", real: Real, generator: random.Random, seed: Any = None) -> None:
    if generator is not _GLOBAL:
        real(generator, seed)
        (run.seeded_generators.discard if seed is None else run.seeded_generators.add)(id(generator))
    elif seed is not None:
        real(run.visit.stream("random"), seed)


def _members(generator: random.Random) -> dict[str, Any]:
    run = HERE.run
    return vars(run.visit.stream("random") if run and id(generator) not in run.seeded_generators else generator)


def _bytes(run: "Run", real: Real, size: int, flags: int = 0) -> bytes:
    return run.visit.stream("system").randbytes(size)


def _import(run: "Run", real: Real, name: str, *arguments: Any) -> Any:
    """Only the first run imports a module, so random numbers used at import must not affect those of the visit."""
    visit = run.visit
    seed, streams = visit.seed, visit.streams
    visit.seed, visit.streams = name, {}
    try:
        return real(name, *arguments)
    finally:
        visit.seed, visit.streams = seed, streams


def install(patches: Patches) -> None:
    for name in _DRAWS:
        patches.attribute(random.Random.__base__, name, _draw)
    for name in ("seed", "setstate"):
        patches.attribute(random.Random.__base__, name, _seed)
    spare = property(lambda rng: _members(rng).get("gauss_next"), lambda rng, new: _members(rng).update(gauss_next=new))
    patches.set(random.Random, "gauss_next", spare)
    for value in [random.random, random.getrandbits, *gc.get_objects()]:
        if (
            type(value) is BuiltinFunctionType
            and value.__name__ in _DRAWS
            and isinstance(value.__self__, random.Random)
        ):
            patches.builtin(value, _draw_bound)
    patches.builtin(os.urandom, _bytes)
    if sys.platform == "linux" and hasattr(os, "getrandom"):
        patches.builtin(os.getrandom, _bytes)
    patches.attribute(uuid, "getnode", lambda run, real: _HARDWARE_ADDRESS)
    patches.attribute(sys.modules["_frozen_importlib"], "_find_and_load", _import)
