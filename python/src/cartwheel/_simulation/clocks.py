"""Gives visits the simulated time, whichever clock they read."""

import bisect
import datetime
import time
import uuid
from typing import TYPE_CHECKING

import time_machine

from .patches import Patches, Real
from .scheduler import HERE, ns

if TYPE_CHECKING:
    from .run import Run

_UPTIME_NS = 2**25 * 10**9
"""About a year, so that a time that a module read at import lies in the past."""
_FLOAT_ERROR_NS = 240
_YIELD_NS = 100_000
_READS_MAX = 1_000_000
_BUSY_WAIT = (
    "it has read the clock a million times in a row, but simulated time passes only while all visits wait. Put a "
    "`sleep` into the loop"
)


def _elapsed_ns(run: "Run") -> int:
    run.scheduler.clock_reads += 1
    if run.scheduler.clock_reads > _READS_MAX:
        run.scheduler.clock_reads = 0
        run.refuse(_BUSY_WAIT)
    return run.scheduler.now_ns


def monotonic_ns(run: "Run") -> int:
    return _UPTIME_NS + _elapsed_ns(run)


def _wall_ns() -> int:
    run = HERE.run
    if run is None:
        return time_machine.escape_hatch.time.time_ns()
    now_ns = _elapsed_ns(run)
    errors = run.visit.clock
    error_ns = errors[bisect.bisect(errors, now_ns, key=lambda entry: entry[0]) - 1][1] if errors else 0
    return run.epoch_ns + now_ns + error_ns


def at_least_ns(seconds: float) -> int:
    """Pads a sleep, so that clock readings around it differ by at least its length despite float rounding."""
    return ns(seconds) + (0 if float(seconds * 512).is_integer() else _FLOAT_ERROR_NS)


def _sleep(run: "Run", real: Real, seconds: float) -> None:
    if not seconds >= 0:
        real(seconds)
    run.live_visit()
    run.scheduler.sleep(at_least_ns(seconds) or _YIELD_NS)


def _clock_ns(run: "Run", real: Real, clock: int) -> int:
    return time.time_ns() if clock == time.CLOCK_REALTIME else monotonic_ns(run)


def rewind() -> None:
    """Resets `uuid`, which never goes back before the time of its last value, although each run's clock does."""
    vars(uuid).update({name: None for name in vars(uuid) if name.startswith("_last_timestamp")})


def install(patches: Patches) -> None:
    is_set_by_test = time_machine.escape_hatch.is_travelling() or datetime.datetime.__name__ == "FakeDatetime"
    if not is_set_by_test:
        vars(patches.enter_context(time_machine.travel(time.time())))["time_ns"] = _wall_ns
    for name in ("monotonic", "perf_counter"):
        patches.builtin(getattr(time, name), lambda run, real: monotonic_ns(run) / 1e9)
        patches.builtin(getattr(time, f"{name}_ns"), lambda run, real: monotonic_ns(run))
    patches.builtin(time.clock_gettime, lambda *arguments: _clock_ns(*arguments) / 1e9)
    patches.builtin(time.clock_gettime_ns, _clock_ns)
    patches.builtin(time.ctime, lambda run, real, seconds=None: real(time.time() if seconds is None else seconds))
    patches.builtin(time.asctime, lambda run, real, moment=None: real(moment or time.localtime()))
    patches.builtin(time.sleep, _sleep)
