"""Times work that servers do in the background."""

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection

from programs import BenchmarkError

WAIT_SECONDS_MAX = 1200


class Stopwatch:
    def __init__(self) -> None:
        self.seconds: dict[str, list[float]] = {}

    @contextmanager
    def measure(self, what: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        seconds = time.monotonic() - began
        self.seconds.setdefault(what, []).append(seconds)
        print(f"{what}: {seconds:.1f} s", file=sys.stderr)


def fetch(port: int, path: str, body: str | None = None) -> bytes:
    with closing(HTTPConnection("127.0.0.1", port, timeout=30)) as connection:
        connection.request("POST" if body else "GET", path, body)
        response = connection.getresponse()
        if response.status != 200:
            raise BenchmarkError(f"{path}: {response.status} {response.read()!r}")
        return response.read()


def wait_until(condition: Callable[[], object]) -> None:
    """Polls `condition`, which may fail while a server starts."""
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while time.monotonic() < deadline:
        with suppress(OSError, BenchmarkError):
            if condition():
                return
        time.sleep(0.1)
    raise BenchmarkError(f"a server was not done after {WAIT_SECONDS_MAX} s")
