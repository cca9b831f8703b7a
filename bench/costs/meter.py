"""Resource usage of processes on Linux."""

import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

REST_WAITS_MAX = 15
# Nodes count as idle below twice the CPU usage of empty nodes plus this fraction of a core.
REST_MARGIN = 0.01


@dataclass(frozen=True)
class Cost:
    cpu_seconds: float
    written_bytes: float


def cpu_seconds(pids: list[int]) -> float:
    # These are the ids that clock_getcpuclockid(3) returns. The clocks count nanoseconds, while /proc counts ticks.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def written_bytes(pids: list[int]) -> int:
    return sum(proc_field(pid, "io", "write_bytes") for pid in pids)


def peak_memory_bytes(pid: int) -> int:
    return proc_field(pid, "status", "VmHWM") * 1024


def proc_field(pid: int, file: str, name: str) -> int:
    return int(re.findall(rf"^{name}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)[0])


class Meter:
    """Measures work until the nodes are idle again, and subtracts their idle usage.

    The nodes must be idle when the meter is created."""

    def __init__(self, pids: list[int], rest_seconds: float) -> None:
        self.pids = pids
        self.rest_seconds = rest_seconds
        # The first sample may include startup work.
        self.idle = min(self.sample(), self.sample(), key=lambda cost: cost.cpu_seconds)

    def measure(self, work: Callable[[], int]) -> Cost:
        """Returns the cost of one operation. `work` returns how many it performed."""
        began, before = time.monotonic(), self.total()
        operations = work()
        self.wait_for_rest()
        seconds, after = time.monotonic() - began, self.total()
        cpu = after.cpu_seconds - before.cpu_seconds - seconds * self.idle.cpu_seconds
        written = after.written_bytes - before.written_bytes - seconds * self.idle.written_bytes
        return Cost(max(cpu, 0) / operations, max(written, 0) / operations)

    def wait_for_rest(self) -> None:
        for _ in range(REST_WAITS_MAX):
            if self.sample().cpu_seconds < 2 * self.idle.cpu_seconds + REST_MARGIN:
                return

    def sample(self) -> Cost:
        """Sleeps, and returns the usage per second during that time."""
        began, before = time.monotonic(), self.total()
        time.sleep(self.rest_seconds)
        seconds, after = time.monotonic() - began, self.total()
        cpu, written = after.cpu_seconds - before.cpu_seconds, after.written_bytes - before.written_bytes
        return Cost(cpu / seconds, written / seconds)

    def total(self) -> Cost:
        return Cost(cpu_seconds(self.pids), written_bytes(self.pids))
