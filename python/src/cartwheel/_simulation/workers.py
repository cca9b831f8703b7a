"""Spreads the seeds over forked processes, which inherit the application wherever it was defined.

A test may collect results in a class attribute or a closure, and would miss those of other processes. So a worker whose
run has changed such state exits before it confirms the run, as it does after any other problem. The simulator then
gives the seed to another process, and ultimately to the test's own.

One more process is forked before the first run, to replay a failure without anything that other runs have left behind.
"""

import os
import signal
import stat
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from typing import IO

from .session import Session
from .shared_state import fingerprint

_SERVED = 100
"""The exit status of a fresh process that has finished its run."""

_cores_lock = threading.Lock()
"""Only one campaign at a time has workers, because they would inherit another campaign's pipes and keep them open."""


def cores() -> int:
    count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    return max(count // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")), 1)


class Workers(ExitStack):
    """The worker processes, none of which outlives the `with` block."""

    def __init__(self, *, watches_state: bool) -> None:
        super().__init__()
        self._watches_state = watches_state
        self._pipes: list[tuple[IO[bytes], IO[bytes]]] = []
        self._ends_of_simulator = self.enter_context(ExitStack())
        self._runs = 0
        self._state: int | None = None

    def open_pipes(self, count: int) -> list[tuple[int, int]]:
        """Returns the simulator's descriptors for reading and writing: the fresh process's, then `count` workers'."""
        if not _cores_lock.acquire(blocking=False):
            return []
        self.callback(_cores_lock.release)
        descriptors = []
        for _ in range(1 + max(count, 0)):
            (from_worker, output), (input, to_worker) = os.pipe(), os.pipe()
            self._pipes.append(
                (self.enter_context(os.fdopen(output, "wb")), self.enter_context(os.fdopen(input, "rb")))
            )
            descriptors.append((from_worker, to_worker))
            for descriptor in descriptors[-1]:
                self._ends_of_simulator.callback(os.close, descriptor)
        return descriptors

    def before_runs(self, session: Session) -> None:
        """Must be called once the simulator has started."""
        self._ends_of_simulator.close()
        if self._pipes:
            self._fork(session, self._pipes.pop(0), _serve_afresh)

    def after_run(self, session: Session) -> None:
        """The first seed runs twice. The first run fills the caches, and the second shows what every run changes."""
        self._runs += 1
        if not self._pipes:
            return
        if self._runs == 1:
            self._has_changed_state(session)
            return
        may_fork = not session.exceptions
        if may_fork and self._has_changed_state(session):
            may_fork = False
            with session.captured.kept():
                print(
                    f"{session.app.__name__}: the seeds run on one core, because runs may change state outside of "
                    "`self`. If the test does not read that state afterwards, pass `workers` to `fuzz`.",
                    file=sys.stderr,
                )
        while self._pipes:
            pipes = self._pipes.pop()
            if may_fork:
                self._fork(session, pipes, self._work)
            else:
                for pipe in pipes:
                    pipe.close()

    def _has_changed_state(self, session: Session) -> bool:
        before, self._state = self._state, fingerprint(session.app) if self._watches_state else 0
        return self._state is None or self._state != before

    def _fork(self, parent: Session, pipes: tuple[IO[bytes], IO[bytes]], work: Callable[[Session], None]) -> None:
        """Starts a process that serves `pipes`, and closes them in this one."""
        _flush()
        output, input = pipes
        # Defer Ctrl-C until the parent knows its child, and the child can no longer return into the test.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT})
        try:
            with output, input, suppress(OSError):
                if child := _fork():
                    self.callback(_kill, child)
                    return
                try:
                    for others in [(parent.output, parent.input), *self._pipes]:
                        for pipe in others:
                            pipe.close()
                    parent.captured.leave_alone()
                    work(replace(parent, output=output, input=input))
                finally:
                    os._exit(0)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _work(self, session: Session) -> None:
        def after_run() -> None:
            # The test's own process repeats a failed run, because the fork may have caused the failure.
            if session.exceptions or self._has_changed_state(session):
                os._exit(0)
            _flush()

        self._has_changed_state(session)
        session.serve(session.read(), after_run)


def _serve_afresh(session: Session) -> None:
    """Serves each run in a process of its own, without output."""
    with open(os.devnull, "r+") as nowhere:
        # The test may close a pipe or a socket, and wait for the other end to notice.
        own = {session.output.fileno(), session.input.fileno()}
        for descriptor in {1, 2, *_pipes_and_sockets()} - own:
            os.dup2(nowhere.fileno(), descriptor)
        sys.stdout = sys.stderr = nowhere
        while (line := session.read())["kind"] == "start":
            if not (child := _fork()):
                session.serve_once(line)
                os._exit(_SERVED)
            if os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) != _SERVED:
                return


def _pipes_and_sockets() -> Iterator[int]:
    for descriptor in map(int, os.listdir("/dev/fd")):
        with suppress(OSError):
            mode = os.fstat(descriptor).st_mode
            if stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode):
                yield descriptor


def _fork() -> int:
    # A lock that another thread holds during the fork blocks the child, which then exits.
    with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
        return os.fork()


def _flush() -> None:
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):
            stream.flush()


def _kill(child: int) -> None:
    with suppress(ProcessLookupError, ChildProcessError):
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
