"""Detects a visit that failed because it waited for a lock that the simulation does not know about.

Only one visit runs at a time. If it waits in native code for a lock that another visit holds across a request, the
holder never gets a turn to release it. With real threads, the wait would have ended within milliseconds.
"""

from typing import TYPE_CHECKING

from . import places
from .errors import causes
from .visits import VisitState

if TYPE_CHECKING:
    from .run import Run

_SQLITE_BUSY = 5
_SQLITE_LOCKED = 6


def complaint(run: "Run", visit: VisitState, exception: BaseException) -> str | None:
    """Returns why `exception` might not be the application's fault, or `None`."""
    is_locked = any(
        getattr(cause, "sqlite_errorcode", 0) % 256 in (_SQLITE_BUSY, _SQLITE_LOCKED) for cause in causes(exception)
    )
    if is_locked or run.blocked_at_line == run.scheduler.lines:
        return advice(run, visit, f"it failed with {exception!r}, after it")
    return None


def advice(run: "Run", waiting: VisitState | None, subject: str) -> str | None:
    """Returns `None` if no other visit could be holding a lock."""
    others = [visit for visit in list(run.visits.values()) if visit is not waiting]
    if not others:
        return None
    holders = ", ".join(f"{visit.label} at {places.place(visit.frames())}" for visit in others[:3])
    return places.text(
        f"{subject} waited in native code while other visits were suspended ({holders}). The simulator cannot model a "
        "native lock that is held across a request, such as an SQLite transaction or a file lock: its holder gets "
        "no turn. In the test, take a `threading.Lock` around that transaction"
    )
