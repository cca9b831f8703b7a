"""Runs the `shell` blocks of the manual on a machine, and compares their output with the `text` block after each.

Spacing does not matter, and `...` stands for any text. Also runs the commands that `cartwheel init` prints.
"""

import re

from launcher import NodeError
from machines import ROOT, Machine

STEP = re.compile(r"^```shell\n(.*?)^```\n(?:\n```text\n(.*?)^```)?", re.MULTILINE | re.DOTALL)
# The time that a reader needs for the next step, in which gossip spreads the effect of the last.
READING_SECONDS = 5


def steps_of(page: str, heading: str = "") -> list[tuple[str, str]]:
    """Returns the commands and the quoted output of each block of a page, or of the text below one heading."""
    text = (ROOT / "docs/operate" / page).read_text()
    if heading:
        text = re.split(r"\n##+ ", text.split(f"# {heading}\n")[1])[0]
    steps = STEP.findall(text)
    assert steps, f"{page} has no commands below {heading!r}"
    return steps


def count_commands(page: str) -> int:
    """Counts the commands in the body of a loop once, and each part of a pipeline or a list."""
    lines = "".join(commands for commands, _ in steps_of(page)).splitlines()
    commands = [line for line in lines if line.strip() and not re.match(r"for .*; do$|done$", line)]
    return sum(len(re.split(r"[;|&]+", line)) for line in commands)


def matches(quoted: str, output: str) -> bool:
    parts = "".join(quoted.split()).split("...")
    return re.fullmatch(".*".join(map(re.escape, parts)), "".join(output.split())) is not None


def follow_init(machine: Machine, arguments: str, before: str = "") -> None:
    """Runs `cartwheel init` and the commands that it prints, after the commands `before`."""
    printed = machine.run(f"cartwheel init {arguments}")
    assert "warning" not in printed, printed
    commands = [line for line in printed.splitlines() if line.startswith("  ")]
    # The reader sees a member join before staging that, and a cluster form before asking for its status.
    patient = [
        re.sub(r"cartwheel cluster (join|status)", rf"sleep {READING_SECONDS}; \g<0>", line) for line in commands
    ]
    machine.run("\n".join([before, *patient]))
    print(f"followed init {arguments}", flush=True)


def follow(machine: Machine, page: str, heading: str = "", before: str = "") -> None:
    """Runs the blocks in one shell, after the commands `before`."""
    steps = steps_of(page, heading)
    script = "".join(f"{commands}printf '\\0'; sleep {READING_SECONDS}\n" for commands, _ in steps)
    status, text = machine.call(f"{before}\n{script}")
    *outputs, rest = text.split("\0")

    problems = []
    for (commands, quoted), output in zip(steps, outputs, strict=False):
        if quoted and not matches(quoted, output):
            problems.append(f"{commands}--- the page has\n{quoted}--- but it prints\n{output}")
    if status != 0:
        problems.append(f"{steps[len(outputs)][0]}--- fails\n{rest}")
    if problems:
        raise NodeError(f"{page}:\n" + "\n".join(problems))
    print(f"followed {page}{heading and ': '}{heading}", flush=True)
