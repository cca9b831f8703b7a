#!/usr/bin/env python3
"""Runs 500 seeds of the swarm, which must pass, have their committed digests, and need no more exemptions.

A bug can hide behind an exemption or a skipped case. The seeds that use one are counted, not the uses, because
a single seed can have thousands.
"""

import argparse
import os
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import NamedTuple

SEEDS = range(500)
DIGESTS = Path(__file__).with_name("digests.txt")
EXEMPTIONS = Path(__file__).with_name("exemptions.txt")
COUNT = re.compile(r"^(exemption|skipped) +(\d+) (\w+)$", re.MULTILINE)
GROWTH_MAX = 1.25

Excuse = tuple[str, str]
"""`exemption` or `skipped`, and the name."""


class Outcome(NamedTuple):
    seed: int
    has_passed: bool
    digest_line: str
    excuses: set[Excuse]


def run(binary: str, seed: int) -> Outcome:
    command = [binary, "fuzz", "--seeds", f"{seed}..{seed + 1}", "--threads", "1", "--digests"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if seed % 100 == 0:
        print(f"{seed} of {len(SEEDS)} seeds", flush=True)
    return Outcome(
        seed, done.returncode == 0, done.stdout, {(kind, name) for kind, _, name in COUNT.findall(done.stderr)}
    )


def some(seeds: list[int]) -> str:
    return f"{len(seeds)} seeds ({', '.join(map(str, seeds[:8]))}{', ...' if seeds[8:] else ''})"


def problems(outcomes: list[Outcome], counts: Counter[Excuse]) -> Iterator[str]:
    committed = DIGESTS.read_text().splitlines(keepends=True)
    if changed := [outcome.seed for outcome in outcomes if outcome.digest_line not in committed]:
        yield f"{some(changed)} have another digest. If you meant to change what nodes do, run `just digests`."

    if not counts:
        yield "`fuzz --digests` has printed no exemption at all, so they were not checked."
    accepted = {(kind, name): int(count) for kind, count, name in COUNT.findall(EXEMPTIONS.read_text())}
    for excuse, count in sorted(counts.items()):
        before = accepted.get(excuse, 0)
        if count > GROWTH_MAX * before:
            seeds = [outcome.seed for outcome in outcomes if excuse in outcome.excuses]
            yield f"{' '.join(excuse)}: {some(seeds)} instead of {before}. Find out why; `just exemptions` accepts it."


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary")
    parser.add_argument("--accept", nargs="+", default=[], choices=["digests", "exemptions"])
    options = parser.parse_args()

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        outcomes = list(pool.map(partial(run, options.binary), SEEDS))
    if red := [outcome.seed for outcome in outcomes if not outcome.has_passed]:
        subprocess.run([options.binary, "fuzz", "--seeds", f"{red[0]}..{red[0] + 1}", "--shrink", "0s"], check=False)
        sys.exit(f"{some(red)} fail; the first is explained above.")

    counts = Counter(excuse for outcome in outcomes for excuse in outcome.excuses)
    if "digests" in options.accept:
        DIGESTS.write_text("".join(outcome.digest_line for outcome in outcomes))
    if "exemptions" in options.accept:
        lines = [f"{kind:13} {count} {name}\n" for (kind, name), count in sorted(counts.items())]
        EXEMPTIONS.write_text(f"# How many of the first {len(SEEDS)} seeds use each.\n" + "".join(lines))

    if found := list(problems(outcomes, counts)):
        sys.exit("\n".join(found))
    print(f"{len(SEEDS)} seeds pass, with their digests and exemptions")


if __name__ == "__main__":
    main()
