"""Measures whether costs stay in proportion to the work, and prints each ratio beside its goal."""

import argparse
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import expiry
import large_values
import memory
import puts
import simulator
import small_values
from programs import BenchmarkError, cartwheel_binary, executable
from settings import FULL, QUICK, Settings
from table import Row, format_table, show_progress

from launcher import NodeError

BENCHMARKS: dict[str, Callable[[Settings], Iterator[Row]]] = {
    "set": large_values.sets,
    "map": large_values.maps,
    "expiry": expiry.rows,
    "swarm": simulator.swarm,
    "nodes": simulator.nodes,
    "put": puts.rows,
    "small": small_values.rows,
    "memory": memory.rows,
}


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="just bench-costs",
        description=__doc__,
        epilog="Set CARTWHEEL and REPLICATOR to use existing binaries instead of building them. "
        "PORT is the HTTP port of the first node. See docs/operate/benchmarks.md.",
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(BENCHMARKS)}; default: all")
    parser.add_argument("--baseline", metavar="BINARY", help="an earlier cartwheel, for `swarm` and `small`")
    parser.add_argument("--quick", action="store_true", help="only check that the benchmarks work")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in BENCHMARKS]:
        parser.error(f"unknown benchmark {unknown[0]}; choose from {', '.join(BENCHMARKS)}")
    if "small" in arguments.names and not arguments.baseline:
        parser.error("`small` needs --baseline")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    baseline: Path | None = executable(arguments.baseline) if arguments.baseline else None
    port = int(os.environ.get("PORT", "21098"))
    settings = Settings(cartwheel_binary(), baseline, port, QUICK if arguments.quick else FULL)
    rows: list[Row] = []
    try:
        for name in arguments.names or BENCHMARKS:
            began = time.monotonic()
            rows += BENCHMARKS[name](settings)
            show_progress(f"{name}: done in {time.monotonic() - began:.0f} s")
    finally:
        if rows:
            print(format_table(rows))
    if arguments.quick:
        print("\nResults from --quick are not meaningful.")


if __name__ == "__main__":
    # Treat SIGTERM like Ctrl-C, so that the nodes are stopped and their data is deleted.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        main()
    except (BenchmarkError, NodeError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
