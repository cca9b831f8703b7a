#!/usr/bin/env python3
"""Follows docs/lab/changing-the-protocol.md in a clone, so that its patches and its table of decisions cannot rot.

The clone and its build stay in target/forks. `--figures` copies the plots into the manual.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GUIDE = (ROOT / "docs/lab/changing-the-protocol.md").read_text()
CLONE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "forks"
ENVIRONMENT = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}


def run(script: str) -> str:
    return subprocess.check_output(["bash", "-ec", script], cwd=CLONE, env=ENVIRONMENT, text=True)


def update_clone() -> None:
    """Commits this tree's files in the clone. Unchanged ones keep their times, and are not compiled again."""
    CLONE.mkdir(parents=True, exist_ok=True)
    run("git init --quiet")
    git = ["git", f"--git-dir={CLONE}/.git", f"--work-tree={ROOT}", "-c", "user.name=CI", "-c", "user.email=ci@example"]
    index = os.environ | {"GIT_INDEX_FILE": f"{CLONE}/.git/incoming"}
    subprocess.check_call([*git, "add", "--all"], cwd=ROOT, env=index)
    subprocess.check_call([*git, "commit", "--quiet", "--allow-empty", "--message", "Update"], cwd=ROOT, env=index)
    run("git reset --quiet --hard; git clean --quiet --force -d")


def check_decisions() -> None:
    rows = re.findall(r"^\|.*\| `(\S+\.rs)` \| `(\w+)` \|$", GUIDE, re.MULTILINE)
    assert rows
    for file, function in rows:
        assert f"fn {function}(" in (ROOT / "crates/core/src" / file).read_text(), f"{file} has no `{function}`"


def check_example(commands: str) -> str:
    """Runs one example, and returns its name."""
    (name,) = re.findall(r"git apply examples/protocol/(\S+)\.patch", commands)
    output = run(commands)
    print(output, flush=True)
    assert "+uncommitted" in output and "differences from the baseline" in output
    assert "first red run" not in output, f"{name} has broken a check"

    scenario = f"examples/protocol/{name}.toml"
    changed, unchanged = (
        json.loads(run(f"target/{binary} sim run {scenario} --json")) for binary in ("quick/cartwheel", "unchanged")
    )
    assert changed["trace_digest"] == unchanged["trace_digest"], f"{name} changes runs without its setting"
    assert changed["experiment"] and changed["build"] != unchanged["build"]
    assert "no code in this build reads it" in run(
        f"target/quick/cartwheel sim run {scenario} --set experiment.unread=1 2>&1 || true"
    )
    return str(name)


def main() -> None:
    check_decisions()
    update_clone()

    build, *examples = re.findall(r"^```shell\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
    assert examples
    run(build)
    for commands in examples:
        plot = CLONE / "target" / f"{check_example(commands)}.svg"
        assert "code: baseline" in plot.read_text()
        if "--figures" in sys.argv:
            shutil.copy(plot, ROOT / "docs/figures")


if __name__ == "__main__":
    main()
