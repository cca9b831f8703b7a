#!/usr/bin/env python3
"""Boots the machines of machines.py once, and runs each chapter on them. It goes on after a failure.

Usage: chapters.py BINARY RUST_APPLICATION [CHAPTER...], with a Python that has the client's dependencies.
"""

import subprocess
import sys
import time
import traceback
from collections.abc import Callable
from functools import partial

from balancers import check_balancers
from cluster_events import check_applications
from installation import follow_manual
from launcher import NodeError
from machines import Machine, boot, watching_logs
from package import check_package


def main(binary: str, rust_application: str, *names: str) -> None:
    chapters: dict[str, Callable[[dict[str, Machine]], None]] = {
        "three-machines": follow_manual,
        "package": partial(check_package, binary=binary),
        "balancers": check_balancers,
        # The last, because its name server stays.
        "applications": partial(check_applications, rust=rust_application),
    }
    if unknown := set(names) - chapters.keys():
        sys.exit(f"there is no chapter {min(unknown)}; there are {', '.join(chapters)}")

    machines = boot(binary)
    failed = []
    for number, name in enumerate(name for name in chapters if name in names or not names):
        print(time.strftime("%H:%M:%S"), "===", name, flush=True)
        if number > 0:
            for machine in machines.values():
                machine.reset()
        try:
            with watching_logs(machines):
                chapters[name](machines)
        except (AssertionError, NodeError, subprocess.SubprocessError):
            traceback.print_exc()
            failed.append(name)
    if failed:
        sys.exit(f"these chapters have failed: {', '.join(failed)}")


if __name__ == "__main__":
    main(*sys.argv[1:])
