"""Counts the instructions of running processes with perf. Many virtual machines have no such counter."""

import os
import shutil
import subprocess
from collections.abc import Callable
from functools import cache

EVENT = "instructions"


@cache
def can_count_instructions() -> bool:
    return shutil.which("perf") is not None and count_instructions([os.getpid()], lambda: None) > 0


def count_instructions(pids: list[int], work: Callable[[], object]) -> int:
    # perf starts the shell once it is counting, and stops when the shell's stdin is closed.
    command = ["perf", "stat", "-x;", "-e", EVENT, "-p", ",".join(map(str, pids)), "--", "sh", "-c", "echo; cat"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as perf:
        assert perf.stdout is not None
        perf.stdout.readline()
        work()
        _, report = perf.communicate()
    # A hybrid CPU has one line per core type.
    counts = [line.split(";")[0] for line in report.splitlines() if EVENT in line]
    return sum(int(count) for count in counts if count.isdigit())
