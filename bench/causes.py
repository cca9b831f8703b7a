"""Compares the CPU time of finding a failure's cause with that of finding and shrinking the failure.

A test that has saved its failure only replays and explains it, so the second of two runs measures the cause.
"""

import runpy
import sys
import tempfile
from pathlib import Path

from applications import cpu_seconds

import cartwheel

MISTAKES = Path(__file__).resolve().parents[1] / "python/examples/test_classic_mistakes.py"
RATIO_MAX = 2.0


def seconds_to_fail(app: type[cartwheel.App], failures: str) -> float:
    def fail() -> None:
        try:
            cartwheel.fuzz(app, failures=failures, workers=1)
        except cartwheel.Failure:
            return
        sys.exit(f"{app.__name__} has passed")

    return cpu_seconds(fail)


def main() -> None:
    causes = searches = 0.0
    for app, *_ in runpy.run_path(str(MISTAKES))["MISTAKES"]:
        with tempfile.TemporaryDirectory() as failures:
            whole = seconds_to_fail(app, failures)
            cause = seconds_to_fail(app, failures)
        print(f"{app.__name__:22} {cause / max(whole - cause, 0.01):.2f}", flush=True)
        causes += cause
        searches += whole - cause
    print(f"{'all':22} {causes / searches:.2f} times the CPU time of finding and shrinking (goal: {RATIO_MAX:g})")


if __name__ == "__main__":
    main()
