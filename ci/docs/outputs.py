#!/usr/bin/env python3
"""Compares each `text` block after `<!-- output of: COMMAND -->` with what the command prints.

    ci/docs/outputs.py BINARY [PAGE...]

Without pages, it checks the README and all pages in docs/ that have such a comment.

A block is an excerpt: its lines must be consecutive in the output, except where a line is `...`. Within a line, `...`
stands for any text. Commands run in an empty directory with the files of the page's `cat > FILE <<EOF` commands.
"""

import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
MARKER = "<!-- output of"
QUOTE = re.compile(r"<!-- output of: cartwheel ([^\n]*) -->\s*```text\n(.*?)```", re.DOTALL)
HEREDOC = re.compile(r"^cat > (\S+) <<EOF\n(.*?)^EOF$", re.DOTALL | re.MULTILINE)


def is_excerpt(block: str, output: str) -> bool:
    lines = (
        r"(?:.*\n)*" if line.strip() == "..." else ".*".join(map(re.escape, line.split("..."))) + "\n"
        for line in block.splitlines()
    )
    return re.search("^" + "".join(lines), output, re.MULTILINE) is not None


def differences(binary: Path, page: str) -> Iterator[str]:
    quotes = QUOTE.findall(page)
    if not quotes or len(quotes) != page.count(MARKER):
        yield "expected `output of` comments, each with a `cartwheel` command and followed by a text block"
    with tempfile.TemporaryDirectory() as folder:
        for name, text in HEREDOC.findall(page):
            Path(folder, name).write_text(text)
        for arguments, block in quotes:
            command = [str(binary), *shlex.split(arguments)]
            run = subprocess.run(command, cwd=folder, capture_output=True, text=True, timeout=600, check=False)
            # A red run exits with 1.
            if run.returncode not in (0, 1) or not is_excerpt(block, run.stdout):
                actual = f"it exits with {run.returncode} and prints\n{run.stdout}{run.stderr}"
                yield f"`cartwheel {arguments}` is quoted as\n{block}but {actual}"


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    binary, *pages = map(Path, sys.argv[1:])
    if not pages:
        pages = [
            page for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))] if MARKER in page.read_text()
        ]
    found = [f"{page}: {text}" for page in pages for text in differences(binary.resolve(), page.read_text())]
    if found:
        sys.exit("\n".join(found))
