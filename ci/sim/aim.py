#!/usr/bin/env python3
"""Fuzzes the scenarios whose runs your change alters, with new seeds.

A seed whose digest has changed has not only executed the change, but has also been affected by it. And what is rare in
the swarm is usually common in the scenario of such a seed.
"""

import argparse
import os
import subprocess
import sys
import time
from itertools import count, cycle
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
TURN_SEEDS = 10


def output_of(*command: object) -> str:
    words = [str(word) for word in command]
    return subprocess.run(words, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout


def build() -> Path:
    if binary := os.environ.get("CARTWHEEL_BINARY"):
        return Path(binary).resolve()
    subprocess.run(["cargo", "build", "--locked", "--profile", "quick", "--bin", "cartwheel-lab"], cwd=ROOT, check=True)
    return TARGET / "quick/cartwheel-lab"


def fuzz(binary: Path, *options: object) -> list[str]:
    """Returns a line with the digest of each seed. If one fails, shrinks and explains it, and exits."""
    command = [str(word) for word in (binary, "fuzz", *options)]
    ended = subprocess.run([*command, "--digests"], capture_output=True, text=True, check=False)
    if ended.returncode != 0:
        subprocess.run(command, check=False)
        sys.exit(f"this fails: cartwheel {' '.join(command[1:])}")
    return ended.stdout.splitlines()


def altered_seeds(binary: Path, digests: list[str]) -> list[int]:
    altered: list[int] = []
    for first in range(0, len(digests), 50):
        end = min(first + 50, len(digests))
        altered += [int(line.split()[0]) for line in fuzz(binary, "--seeds", f"{first}..{end}") if line not in digests]
        print(f"{len(altered)} of {end} seeds run differently", flush=True)
    return altered


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("since", nargs="?", default="HEAD", help="the commit to compare with (default: HEAD)")
    parser.add_argument("--minutes", type=float, default=2, help="how long to fuzz after the comparison (default: 2)")
    parser.add_argument("--first", type=int, default=int(time.time()), help="the first new seed")
    args = parser.parse_args()

    try:
        digests = output_of("git", "show", f"{args.since}:ci/sim/digests.txt").splitlines()
    except subprocess.CalledProcessError:
        sys.exit(f"{args.since} is no commit with digests; name the one on which your change is based")

    binary = build()
    seeds = altered_seeds(binary, digests)
    if not seeds:
        print("nothing to aim at; `just reach --lines` shows whether the swarm executes your change at all")
        return

    files = [TARGET / f"aim/swarm-{seed}.toml" for seed in seeds]
    files[0].parent.mkdir(parents=True, exist_ok=True)
    for seed, file in zip(seeds, files, strict=True):
        file.write_text(output_of(binary, "sim", "swarm", "--seed", seed, "--show"))

    deadline = time.monotonic() + 60 * args.minutes
    for turn, file in zip(count(1), cycle(files)):
        first = args.first + (turn - 1) * TURN_SEEDS
        fuzz(binary, file, "--seeds", f"{first}..{first + TURN_SEEDS}")
        is_over = time.monotonic() >= deadline
        if is_over or turn % 10 == 0:
            print(f"{turn * TURN_SEEDS} new seeds of {min(turn, len(files))} scenarios have passed", flush=True)
        if is_over:
            return


if __name__ == "__main__":
    main()
