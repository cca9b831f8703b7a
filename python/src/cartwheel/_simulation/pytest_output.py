"""Makes a campaign look like an ordinary test to pytest: one run's output, and a traceback to debug.

The package is no pytest plugin, so that it costs other tests nothing. It finds the running test on the stack.
"""

import logging
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from . import places


def _running_test() -> Any:
    for frame, _ in places.stack(sys._getframe()):
        if frame.f_code.co_name == "pytest_runtest_call" and "item" in frame.f_locals:
            return frame.f_locals["item"]
    return None


def opens_debugger() -> bool:
    test = _running_test()
    return bool(test and test.config.getoption("usepdb", False))


class Captured:
    """What pytest has captured for its report. What a test captures for itself, as with `caplog`, stays whole."""

    def __init__(self) -> None:
        self._streams: list[Any] = []
        self._records: list[logging.LogRecord] = []
        self._marks: tuple[list[int], int] | None = None

        test = _running_test()
        if test is None:
            return
        plugins = test.config.pluginmanager
        if handler := getattr(plugins.getplugin("logging-plugin"), "report_handler", None):
            self._streams.append(handler.stream)
            self._records = handler.records
        if not any(name.startswith(("capsys", "capfd")) for name in getattr(test, "fixturenames", ())):
            self._streams += [out for out in (sys.stdout, sys.stderr) if type(out).__module__ == "_pytest.capture"]

    def discard_runs(self) -> None:
        """Discards what has been captured since the first call."""
        with suppress(OSError, ValueError):
            if self._marks is None:
                self._marks = [stream.seek(0, 2) for stream in self._streams], len(self._records)
            positions, records = self._marks
            del self._records[records:]
            for stream, position in zip(self._streams, positions, strict=True):
                stream.seek(position)
                stream.truncate()

    @contextmanager
    def kept(self) -> Iterator[None]:
        """Keeps what is written in this block."""
        self.discard_runs()
        yield
        self._marks = None

    def leave_alone(self) -> None:
        """A forked process shares its files with the test's."""
        self._streams, self._marks = [], None
