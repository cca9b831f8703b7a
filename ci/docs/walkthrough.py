#!/usr/bin/env python3
"""Runs the `shell` blocks of a page in one shell, and compares their output with the `text` block after each.

Usage: ci/docs/machines.sh BINARY ci/docs/walkthrough.py PAGE

Spacing does not matter, and `...` stands for any text.
"""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
STEP = re.compile(r"^```shell\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
# The time that a reader needs for the next step, in which gossip spreads the effect of the last.
READING_SECONDS = 3


def matches(quoted: str, output: str) -> bool:
    parts = "".join(quoted.split()).split("...")
    return re.fullmatch(".*".join(map(re.escape, parts)), "".join(output.split())) is not None


def main(page: str) -> int:
    steps = STEP.findall(Path(page).read_text())
    folder = Path(os.environ["MACHINES"], "work")
    shutil.copytree(ROOT / "deploy", folder / "deploy")

    script = "".join(f"{commands}printf '\\0'; sleep {READING_SECONDS}\n" for commands, _ in steps)
    shell = ["bash", "-eo", "pipefail", "-c", f"exec 2>&1 </dev/null\n{script}"]
    done = subprocess.run(shell, cwd=folder, stdout=subprocess.PIPE, text=True, timeout=600, check=False)
    *outputs, rest = done.stdout.split("\0")

    differences = 0
    for (commands, quoted), output in zip(steps, outputs, strict=False):
        if quoted and not matches(quoted, output):
            differences += 1
            print(f"{commands}--- the page has\n{quoted}--- but it prints\n{output}")
    if done.returncode != 0:
        print(f"{steps[len(outputs)][0]}--- fails\n{rest}")

    print(f"{page}: {len(outputs)} of {len(steps)} steps ran, and {differences} outputs differ")
    return 1 if differences or done.returncode != 0 or not steps else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
