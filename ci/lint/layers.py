"""Checks that each layer of a large crate uses only earlier layers, and names the layer that defines an item.

It reads text that rustfmt has formatted. Comments, strings and items under `#[cfg(test)]` are ignored.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

LAYERS = {
    "core": "model io env machines node",
    "sim": "util streams scenario report workload world trace oracles run explain search",
    "server/store": "error system directory database layers engine worker lifecycle backup handle testing fuzzing",
    "server/node": (
        "error telemetry health config security admin metrics server clients surveys http pb lifecycle fuzzing"
    ),
}
DEFINED_AT_ROOT = {"BUILD", "COMMIT"}

NOT_CODE = re.compile(r"""//[^\n]*|/\*.*?\*/|\bb?r(#*)".*?"\1|"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])'""", re.DOTALL)
# An item ends with the first line at its own indentation that ends in a brace, a semicolon or a comma.
TEST_ITEM = re.compile(r"^( *)#\[cfg\(test\)\]\n(?:.*\n)*?\1(?! ).*[};,] *$", re.MULTILINE)
INLINE_MODULE = re.compile(r"^( *)(?:pub\S* )?mod (\w+) \{\n(?:.*\n)*?\1\}", re.MULTILINE)
# `$crate` is left out, because an exported macro can only use public paths.
PATH_START = re.compile(r"(pub use )?(?<![\w$])(crate::|(?:super::)+)")


def blank(match: re.Match[str]) -> str:
    """Removes a match, but keeps the line numbers."""
    return "\n " * match[0].count("\n")


def first_names(path: str) -> Iterator[str]:
    """Yields `a` for a text that starts with `a::b`, and `a` and `c` for `{a::b, c}`."""
    depth = 0
    previous = "{"
    for token in re.finditer(r"\w+|\S", path):
        if token[0] in "{}":
            depth += 1 if token[0] == "{" else -1
        elif depth <= 1 and previous in "{,":
            yield token[0]
        if depth == 0:
            return
        previous = token[0]


def violations(source: Path, module: list[str], layers: list[str]) -> Iterator[str]:
    """Yields the forbidden paths in a module and its descendants."""
    file = source.joinpath(*module).with_suffix(".rs")
    code = TEST_ITEM.sub(blank, NOT_CODE.sub(blank, file.read_text()))
    allowed = {*layers[: layers.index(module[0]) + 1], *DEFINED_AT_ROOT}
    for path in PATH_START.finditer(code):
        if path[2] != "crate::" and path[2].count("super") < len(module) + inline_depth(code, path.start()):
            continue
        for name in first_names(code[path.end() :]):
            if name not in allowed:
                line = code.count("\n", 0, path.start()) + 1
                reason = "is a later layer" if name in layers else "is not a layer; name the defining module"
                yield f"{file}:{line}: `{name}` {reason}"
    for child in re.findall(r"\bmod (\w+);", code):
        yield from violations(source, [*module, child], layers)


def inline_depth(code: str, position: int) -> int:
    """Counts the `mod name { ... }` blocks around a position."""
    for block in INLINE_MODULE.finditer(code):
        if block.start() < position < block.end():
            return 1 + inline_depth(code[block.end(2) : block.end()], position - block.end(2))
    return 0


def check(source: Path, layers: list[str]) -> Iterator[str]:
    for file in sorted(source.glob("*.rs")):
        if file.stem not in (*layers, "lib"):
            yield f"{file}: this module is in no layer"
    for layer in layers:
        yield from violations(source, [layer], layers)


if __name__ == "__main__":
    found = [line for crate, layers in LAYERS.items() for line in check(Path("crates", crate, "src"), layers.split())]
    if found:
        sys.exit("\n".join([*found, "ARCHITECTURE.md describes the layers"]))
