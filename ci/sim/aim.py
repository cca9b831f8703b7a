#!/usr/bin/env python3
"""Finds the swarm's scenarios that execute the lines you have changed, and fuzzes them with new seeds.

What is rare in the swarm is usually common in the scenario of a seed that has reached it once.
"""

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import count, cycle, islice
from pathlib import Path

import reach
from reach import ROOT, Place

# Lines that every seed executes get no more scenarios than rare ones.
SCENARIOS_PER_LINE = 3
GROUP_SEEDS = 16
TURN_SEEDS = 10

Finders = dict[Place, list[int]]


def changed_lines(diff: str) -> set[Place]:
    """Parses a diff without context. A removal counts as a change of the line that follows it."""
    places: set[Place] = set()
    file = ""
    for line in diff.splitlines():
        if line.startswith("+++ b/"):
            file = line.removeprefix("+++ b/")
        elif hunk := re.match(r"@@ \S+ \+(\d+)(?:,(\d+))? @@", line):
            first, length = int(hunk[1]), int(hunk[2] or 1)
            places.update((file, number) for number in range(first, first + length) or [first + 1])
    return places


def add_finders(finders: Finders, seeds: Sequence[int], executed: Callable[[Sequence[int]], set[Place]]) -> None:
    """Bisects `seeds`, since reading a profile takes longer than a seed."""
    wanted = {place for place, found in finders.items() if len(found) < SCENARIOS_PER_LINE}
    if not wanted or not (reached := wanted & executed(seeds)):
        return
    if len(seeds) == 1:
        for place in reached:
            finders[place].append(seeds[0])
    else:
        add_finders(finders, seeds[: len(seeds) // 2], executed)
        add_finders(finders, seeds[len(seeds) // 2 :], executed)


class Simulator:
    """A build with coverage. Its threads would contend for the counters, so each run is a process."""

    def __init__(self, folder: Path, changed: set[Place]) -> None:
        self.llvm, self.binary = reach.llvm_folder(), reach.build()
        self.folder = folder
        self.changed = changed
        self.threads = ThreadPoolExecutor(os.cpu_count())

    def run(self, *arguments: object, profile: Path | None = None) -> str:
        command = [str(word) for word in (self.binary, *arguments)]
        environment = {"LLVM_PROFILE_FILE": str(profile or os.devnull)}
        ended = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if ended.returncode != 0:
            sys.exit(f"{ended.stdout}{ended.stderr}this fails: cartwheel {' '.join(command[1:])}")
        return ended.stdout

    def fuzz(self, first: int, seeds: int, *file: Path, profile: Path | None = None) -> None:
        self.run("fuzz", *file, "--seeds", f"{first}..{first + seeds}", "--threads", 1, profile=profile)

    def profile_of(self, seed: int) -> Path:
        return self.folder / str(seed % GROUP_SEEDS)

    def counts(self, seeds: Sequence[int]) -> dict[Place, int]:
        """Returns whether `seeds` have executed each changed line that has code."""
        files = {ROOT / file for file, _ in self.changed}
        lcov = reach.export(self.binary, self.llvm, [self.profile_of(seed) for seed in seeds], files)
        return {place: hits for place, hits in reach.parse_lcov(lcov, 0).lines.items() if place in self.changed}

    def executed(self, seeds: Sequence[int]) -> set[Place]:
        return {place for place, hits in self.counts(seeds).items() if hits}

    def search(self, first: int, deadline: float) -> Finders:
        finders: Finders = {}
        for start in count(first, GROUP_SEEDS):
            group = range(start, start + GROUP_SEEDS)
            list(self.threads.map(lambda seed: self.fuzz(seed, 1, profile=self.profile_of(seed)), group))
            finders = finders or {place: [] for place in self.counts(group)}
            add_finders(finders, group, self.executed)

            reached = sum(bool(found) for found in finders.values())
            print(f"{group[-1] + 1 - first} seeds have reached {reached} of {len(finders)} changed lines", flush=True)
            if all(len(found) == SCENARIOS_PER_LINE for found in finders.values()) or time.monotonic() > deadline:
                break
        return finders

    def repeat(self, seeds: list[int], first: int, deadline: float) -> None:
        files = [reach.TARGET / f"aim/swarm-{seed}.toml" for seed in seeds]
        files[0].parent.mkdir(parents=True, exist_ok=True)
        for seed, file in zip(seeds, files, strict=True):
            file.write_text(self.run("sim", "swarm", "--seed", seed, "--show"))

        turns = zip(count(first, TURN_SEEDS), cycle(files))
        while batch := list(islice(turns, 4 * (os.cpu_count() or 1))):
            list(self.threads.map(lambda turn: self.fuzz(turn[0], TURN_SEEDS, turn[1]), batch))
            print(f"{batch[-1][0] + TURN_SEEDS - first} new seeds for {len(files)} scenarios have passed", flush=True)
            if time.monotonic() > deadline:
                return


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("since", nargs="?", default="HEAD", help="the commit to compare with (default: HEAD)")
    parser.add_argument("--minutes", type=float, default=4, help="the time after the build (default: 4)")
    parser.add_argument("--first", type=int, default=int(time.time()), help="the first seed")
    args = parser.parse_args()

    command = ["git", "diff", "--unified=0", "--default-prefix", args.since, "--", *reach.FOLDERS]
    diff = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if diff.returncode != 0:
        sys.exit(f"{args.since} is no commit; name the one on which your change is based")
    changed = changed_lines(diff.stdout)
    if not changed:
        print(f"nothing to aim at: {', '.join(reach.FOLDERS)} are as in {args.since}")
        return

    with tempfile.TemporaryDirectory() as folder:
        simulator = Simulator(Path(folder), changed)
        began = time.monotonic()
        finders = simulator.search(args.first, began + 30 * args.minutes)
        for (file, line), found in sorted(finders.items()):
            if not found:
                print(f"no seed has reached {file}:{line}  {reach.source_of((file, line))}")

        if seeds := sorted({seed for found in finders.values() for seed in found}):
            simulator.repeat(seeds, args.first, began + 60 * args.minutes)


if __name__ == "__main__":
    main()
