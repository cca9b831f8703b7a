#!/usr/bin/env python3
"""Follows docs/lab/changing-the-protocol.md in a clone, so that its patches and its table of decisions cannot rot.

Each `text` block must be an excerpt of what the commands before it print. The clone and its build stay in target/forks. `--figures` copies the plots into the manual.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "ci/docs"))
from outputs import is_excerpt

GUIDE = (ROOT / "docs/lab/changing-the-protocol.md").read_text()
CLONE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "forks"
ENVIRONMENT = {name: value for name, value in os.environ.items() if name != "CARGO_TARGET_DIR"}


def run(script: str) -> str:
    return subprocess.check_output(["bash", "-ec", script], cwd=CLONE, env=ENVIRONMENT, text=True)


def follow(commands: str, quoted: str) -> str:
    """Runs a block of the guide, and returns its output. A command with the comment `fails` must exit with 1."""
    output = run(
        re.sub(r"^(.*?) +# fails$", r"status=0; \1 || status=$?; test $status = 1", commands, flags=re.MULTILINE)
    )
    print(output, flush=True)
    assert is_excerpt(quoted, output), f"the guide quotes\n{quoted}"
    return output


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


def check_example(commands: str, quoted: str) -> str:
    """Runs one example, and returns its name."""
    (name,) = re.findall(r"git apply examples/protocol/(\S+)\.patch", commands)
    output = follow(commands, quoted)
    assert "+uncommitted" in output and "differences from the baseline" in output
    assert "first red run" not in output, f"{name} has broken a check"

    scenario = f"examples/protocol/{name}.toml"
    changed, unchanged = (
        json.loads(run(f"target/{binary} sim run {scenario} --json")) for binary in ("quick/cartwheel-lab", "unchanged")
    )
    assert changed["trace_digest"] == unchanged["trace_digest"], f"{name} changes runs without its setting"
    assert changed["experiment"] and changed["build"] != unchanged["build"]
    assert "no code in this build reads it" in run(
        f"target/quick/cartwheel-lab sim run {scenario} --set experiment.unread=1 2>&1 || true"
    )
    return str(name)


def check_planted_bug(correct: tuple[str, str], wrong: tuple[str, str]) -> None:
    """Checks that the swarm passes a patch and fails it with a bug, and that the printed commands repeat the failure."""
    follow(*correct)
    output = follow(*wrong)

    # The binary still has the bug.
    binary = re.findall(r"^(\S+) fuzz ", wrong[0], re.MULTILINE)[0]
    replays = re.findall(r"^(?:replay|original run) +cartwheel (.*)$", output, re.MULTILINE)
    assert len(replays) == 2, "the failure was not shrunk"
    for arguments in replays:
        follow(f"{binary} {arguments} --why-seeds 0 # fails", "verdict       red (oracles off: HintsSuffice): ...")


def main() -> None:
    check_decisions()
    update_clone()

    build, *blocks = re.findall(r"^```shell\n(.*?)^```\s*(?:^```text\n(.*?)^```)?", GUIDE, re.MULTILINE | re.DOTALL)
    *examples, correct, wrong = blocks
    assert examples and all(quoted for _, quoted in blocks)
    run(build[0])
    for example in examples:
        plot = CLONE / "target" / f"{check_example(*example)}.svg"
        assert "code: baseline" in plot.read_text()
        if "--figures" in sys.argv:
            shutil.copy(plot, ROOT / "docs/figures")
    check_planted_bug(correct, wrong)


if __name__ == "__main__":
    main()
