#!/usr/bin/env python3
"""Runs the scenarios of every release, unchanged. Needs a clone with its history.

Usage: released_scenarios.py BINARY [PART_OF_A_PATH]
"""

import json
import os
import subprocess
import sys
import tempfile
import tomllib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RELEASES = ["e35d2f2a", "be81804c", "1991d120", "682b61df", "803ff86f", "a55af26b", "91872ac", "3bf0cfc"]

# The expectations that CHANGELOG.md explains, by scenario.
CORRECTED = {
    "crashing-clients": ["requests_done_twice"],
    "open-loop": ["late_visits"],
    "old-copy-beside-a-removed-node": ["old_data_kept"],
    "tie-by-arrival": ["acknowledged writes lost"],
    "answer-that-arrives-twice-ends-no-walk": ["partitions_received"],
    "late-forward-brings-nothing-back": ["requests_repeated"],
}


def extract(folder: Path) -> list[Path]:
    """Returns the files of all releases, without those that differ only in their description."""
    files: dict[str, Path] = {}
    for release in RELEASES:
        command = ["git", "archive", f"--prefix={release}/", release, "sim-scenarios"]
        archive = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout
        subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)

        for path in sorted((folder / release).rglob("*.toml")):
            settings = tomllib.loads(path.read_text()) | {"about": ""}
            files.setdefault(json.dumps(settings, sort_keys=True), path)
    return list(files.values())


def problems(binary: str, path: Path) -> list[str]:
    done = subprocess.run([binary, "sim", "run", path, "--json"], capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return []
    if done.returncode != 1:
        return [f"exit status {done.returncode}: {done.stderr.strip()}"]

    unmet = [expected["what"] for expected in json.loads(done.stdout)["expectations"] if not expected["holds"]]
    return [what for what in unmet if what.split(":")[0] not in CORRECTED.get(path.stem, [])]


def main(binary: str, part: str = "") -> int:
    failed = 0
    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(os.cpu_count()) as pool:
        paths = [path for path in extract(Path(folder)) if part in str(path.relative_to(folder))]
        for number, found in enumerate(pool.map(lambda path: problems(binary, path), paths)):
            if found:
                failed += 1
                print(f"FAILED {paths[number].relative_to(folder)}: {'; '.join(found)}", flush=True)
            if number % 50 == 0:
                print(f"{number} of {len(paths)} scenarios", flush=True)

    print(f"{len(paths) - failed} of {len(paths)} released scenarios pass")
    return 1 if failed or not paths else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
