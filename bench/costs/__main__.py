"""Measures whether costs stay in proportion to the work, and prints each ratio beside its goal."""

import argparse
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import backups
import expiry
import large_values
import memory
import puts
import request_ids
import simulator
import small_values
from features import measure as features
from programs import BenchmarkError, cartwheel_binary, executable
from settings import FULL, QUICK, Settings
from table import Row, format_table, show_progress

from launcher import NodeError

BENCHMARKS: dict[str, Callable[[Settings], Iterator[Row]]] = {
    "features": features.rows,
    "ids": request_ids.rows,
    "set": large_values.sets,
    "map": large_values.maps,
    "expiry": expiry.rows,
    "backup": backups.rows,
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
        epilog="Set CARTWHEEL, REPLICATOR and RUST_DRIVER to use existing binaries instead of building them. "
        "PYTHON runs the Python client. PORT is the HTTP port of the first node. See docs/measurements.md.",
    )
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(BENCHMARKS)}; default: all")
    parser.add_argument("--baseline", metavar="BINARY", help="an earlier cartwheel, for `swarm` and `small`")
    for option, names in [("--features", features.FEATURES), ("--interfaces", features.INTERFACES)]:
        about = f"for `features`: {', '.join(names)}; default: all"
        parser.add_argument(option, nargs="+", choices=names, default=[], metavar="NAME", help=about)
    parser.add_argument("--quick", action="store_true", help="only check that the benchmarks work")
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.names if name not in BENCHMARKS]:
        parser.error(f"unknown benchmark {unknown[0]}; choose from {', '.join(BENCHMARKS)}")
    if "small" in arguments.names and not arguments.baseline:
        parser.error("`small` needs --baseline")
    if (arguments.features or arguments.interfaces) and not arguments.names:
        arguments.names = ["features"]
    return arguments


def main() -> None:
    arguments = parse_arguments()
    baseline: Path | None = executable(arguments.baseline) if arguments.baseline else None
    port = int(os.environ.get("PORT", "21098"))
    scale = QUICK if arguments.quick else FULL
    settings = Settings(cartwheel_binary(), baseline, port, scale, arguments.features, arguments.interfaces)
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
