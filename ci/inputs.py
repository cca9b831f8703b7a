"""Finds the files that a step of ci/steps.toml depends on, and tells whether they have changed."""

import json
import os
import subprocess
import tempfile
from functools import cache
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
SYMBOLIC_LINK = "120000"

Files = dict[str, str]
"""The mode and the hash of each file, by its path."""


@cache
def packages() -> dict[str, Any]:
    command = ["cargo", "metadata", "--no-deps", "--format-version", "1"]
    return {package["name"]: package for package in json.loads(subprocess.check_output(command, cwd=ROOT))["packages"]}


def crate_folders(names: list[str]) -> set[str]:
    """Returns the folders of these crates, and of those in the workspace that they or their tests use."""
    found = set(names)
    waiting = list(names)
    for name in waiting:
        for dependency in packages()[name]["dependencies"]:
            is_used = dependency["kind"] != "dev" or name in names
            if is_used and dependency["name"] in packages().keys() - found:
                found.add(dependency["name"])
                waiting.append(dependency["name"])
    return {os.path.relpath(Path(packages()[name]["manifest_path"]).parent, ROOT) for name in found}


class Snapshot:
    """All files that git does not ignore, whether they are committed or not."""

    def __init__(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            script = "git read-tree HEAD && git add --all && git ls-files --stage -z"
            environment = os.environ | {"GIT_INDEX_FILE": f"{folder}/index"}
            lines = subprocess.check_output(script, shell=True, cwd=ROOT, env=environment, text=True).split("\0")
        self.files: Files = {path: state for state, _, path in (line.partition("\t") for line in lines if line)}

    def below(self, path: str) -> Files:
        """Returns a file, or all in a folder."""
        return {name: state for name, state in self.files.items() if path in (".", name) or name.startswith(f"{path}/")}

    def select(self, paths: list[str], crates: list[str]) -> Files:
        """Returns the files at `paths`, those of `crates` outside their `tests`, and what their links lead to."""
        files: Files = {}
        for folder in crate_folders(crates) if crates else []:
            tests = self.below(f"{folder}/tests")
            files |= {name: state for name, state in self.below(folder).items() if name not in tests}
        for path in [*paths, *(["Cargo.toml", "Cargo.lock", ".cargo"] if crates else [])]:
            files |= self.below(path)
        for link in [name for name, state in files.items() if state.startswith(SYMBOLIC_LINK)]:
            files |= self.below(os.path.relpath((ROOT / link).resolve(), ROOT))
        return files


def first_difference(old: Files, new: Files) -> str | None:
    return min((name for name, _ in old.items() ^ new.items()), default=None)
