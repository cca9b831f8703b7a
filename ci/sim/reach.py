#!/usr/bin/env python3
"""Lists the functions of `core`, `journal` and `link` that fewer than 1 seed in 500 of the swarm executes.

Beside each stands its test from unreached.txt.

Seeds run in groups, since reading a profile takes longer than a seed. A group counts as one seed for code that few
groups reach, so low shares are nearly exact, and high ones are lower bounds.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
FOLDERS = ("crates/core/src", "crates/server/journal/src", "crates/server/link/src")
# The copies of released types, which the simulator does not use, and the bugs that only the museum turns on.
IGNORED = re.compile(r"/compat[/.]|planted_bugs")
UNREACHED = Path(__file__).with_name("unreached.txt")
RARE_ONE_IN = 500
GROUP_SEEDS = 25

# The simulator is instrumented too, because generic and inline functions are compiled with their callers.
WRAPPER = """#!/bin/sh
case $CARGO_CRATE_NAME in
  cartwheel_core | cartwheel_journal | cartwheel_link | cartwheel_sim | cartwheel_wire) exec "$@" -Cinstrument-coverage ;;
  cartwheel_lab) [ -z "$CARGO_BIN_NAME" ] || exec "$@" -Cinstrument-coverage ;;
esac
exec "$@"
"""

Place = tuple[str, int]


@dataclass
class Reach:
    """For each place, the number of groups that have executed it."""

    functions: Counter[Place] = field(default_factory=Counter)
    lines: Counter[Place] = field(default_factory=Counter)
    seeds: int = 0

    def add(self, other: "Reach") -> None:
        self.functions.update(other.functions)
        self.lines.update(other.lines)
        self.seeds += other.seeds

    def rare(self, places: Counter[Place]) -> list[Place]:
        return sorted(place for place, groups in places.items() if groups * RARE_ONE_IN < self.seeds)


def output_of(*command: object) -> str:
    return subprocess.run([str(word) for word in command], check=True, stdout=subprocess.PIPE, text=True).stdout


def llvm_folder() -> Path:
    """Finds the tools of rustc's own version of LLVM. Others cannot read its profiles."""
    version = re.findall(r"LLVM version: (\d+)", output_of("rustc", "-vV"))[0]
    folders = [Path(output_of("rustc", "--print", "target-libdir").strip(), "../bin"), TARGET / "script-tools/llvm/bin"]
    for folder in [*folders, Path(shutil.which("llvm-cov") or ".").parent]:
        if (folder / "llvm-cov").exists() and f"version {version}." in output_of(folder / "llvm-cov", "--version"):
            return folder

    conda = f"micromamba create -p {folders[1].parent} -c conda-forge llvm-tools={version}"
    sys.exit(f"llvm-cov {version} is missing; run `rustup component add llvm-tools`, or `{conda}`")


def build() -> Path:
    folder = TARGET / "reach"
    folder.mkdir(parents=True, exist_ok=True)
    wrapper = folder / "rustc-with-coverage"
    if not wrapper.exists() or wrapper.read_text() != WRAPPER:
        wrapper.write_text(WRAPPER)
        wrapper.chmod(0o755)

    command = ["cargo", "build", "--locked", "--profile", "quick", "--bin", "cartwheel-lab"]
    subprocess.run(command, cwd=ROOT, env={**os.environ, "RUSTC_WORKSPACE_WRAPPER": str(wrapper)}, check=True)
    # The next quick build would otherwise find an instrumented binary in its place.
    return Path(shutil.move(TARGET / "quick/cartwheel-lab", folder / "cartwheel"))


def export(binary: Path, llvm: Path, raw_profiles: list[Path], sources: Iterable[Path]) -> str:
    profile = raw_profiles[0].with_name("merged")
    output_of(llvm / "llvm-profdata", "merge", "--sparse", *raw_profiles, "-o", profile)
    options = ["--format=lcov", "--skip-branches", "--num-threads=1", f"--instr-profile={profile}"]
    return output_of(llvm / "llvm-cov", "export", *options, binary, *sources)


def run_group(binary: Path, llvm: Path, seeds: range) -> Reach:
    with tempfile.TemporaryDirectory() as folder:
        raw = Path(folder, "raw")
        command = [str(binary), "fuzz", "--seeds", f"{seeds.start}..{seeds.stop}", "--threads", "1", "--digests"]
        ended = subprocess.run(
            command, env={"LLVM_PROFILE_FILE": str(raw)}, capture_output=True, text=True, check=False
        )
        if ended.returncode != 0:
            print(f"`cartwheel {' '.join(command[1:-3])}` exits with {ended.returncode}", file=sys.stderr)

        lcov = export(binary, llvm, [raw], [ROOT / folder for folder in FOLDERS])
    return parse_lcov(lcov, len(seeds))


def parse_lcov(text: str, seeds: int) -> Reach:
    reach, file = Reach(seeds=seeds), ""
    line_of: dict[str, int] = {}
    for record in text.splitlines():
        kind, _, value = record.partition(":")
        first, _, second = value.partition(",")
        if kind == "SF":
            file = os.path.relpath(value, ROOT)
        elif IGNORED.search(file):
            continue
        elif kind == "FN":
            line_of[second] = int(first)
        elif kind == "FNDA":
            # A generic function has a record for each of its instances.
            reach.functions[file, line_of[second]] |= first != "0"
        elif kind == "DA":
            reach.lines[file, int(first)] |= second != "0"
    return reach


def source_of(place: Place) -> str:
    file, line = place
    return (ROOT / file).read_text().splitlines()[line - 1].strip()


def function_at(place: Place) -> str | None:
    """Returns `None` for a closure."""
    match = re.search(r"\bfn (\w+)", source_of(place))
    return match[1] if match else None


def read_tests() -> dict[tuple[str, str], list[str]]:
    """Returns the tests of unreached.txt by file and function, except those that no longer exist."""
    existing = set(output_of("git", "-C", ROOT, "grep", "-ohP", r"\bfn \K\w+", "--", "*.rs").split())
    tests: dict[tuple[str, str], list[str]] = {}
    file = ""
    for line in UNREACHED.read_text().splitlines():
        if line.startswith("crates/"):
            file = line
        elif line.startswith(" "):
            function, test = line.split(maxsplit=1)
            if test in existing or test.startswith("(") or (ROOT / test).is_file():
                tests.setdefault((file, function), []).append(test)
    return tests


def print_report(reach: Reach, *, shows_lines: bool) -> None:
    functions = Counter({place: groups for place, groups in reach.functions.items() if function_at(place)})
    shown = reach.lines if shows_lines else functions
    tests = read_tests()
    for file, places in groupby(reach.rare(shown), key=lambda place: place[0]):
        print(file)
        for place in places:
            if shows_lines:
                text = source_of(place)[:100]
            else:
                name = function_at(place) or ""
                text = f"{name}  {', '.join(tests.get((file, name), ['NO TEST']))}"
            print(f"  {place[1]:5}  {shown[place] or 'no':>2} seeds  {text}")

    one_in = min(RARE_ONE_IN, reach.seeds)
    print(f"\nof {reach.seeds:,} seeds, at least 1 in {one_in} reaches\n{'':29}{'functions':20}lines")
    for folder in FOLDERS:
        cells = []
        for counts in (functions, reach.lines):
            own = Counter({place: groups for place, groups in counts.items() if place[0].startswith(folder)})
            cells.append(f"{1 - len(reach.rare(own)) / len(own):6.1%} of {len(own):<9,}")
        print(f"{folder:28}{' '.join(cells)}".rstrip())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--seeds", type=int, default=2_000, help="how many seeds to run")
    parser.add_argument("--minutes", type=float, default=60, help="start no further seeds after this time")
    parser.add_argument("--lines", action="store_true", help="list lines instead of functions")
    args = parser.parse_args()

    llvm, binary = llvm_folder(), build()
    deadline, end = time.monotonic() + 60 * args.minutes, args.first + args.seeds

    def run_from(start: int) -> Reach:
        if start > args.first and time.monotonic() > deadline:
            return Reach()
        return run_group(binary, llvm, range(start, min(start + GROUP_SEEDS, end)))

    reach = Reach()
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        for group in threads.map(run_from, range(args.first, end, GROUP_SEEDS)):
            reach.add(group)
            if group.seeds and sys.stderr.isatty():
                print(f"{reach.seeds} of {args.seeds} seeds", end="\r", file=sys.stderr)
    print_report(reach, shows_lines=args.lines)


if __name__ == "__main__":
    main()
