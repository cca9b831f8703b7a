"""Runs the `cartwheel` command, which ships with the package of that name."""

import json
import math
import os
import shutil
import subprocess
import sysconfig
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, Any

Scenario = str | os.PathLike[str] | Mapping[str, Any]
"""The name of a built-in scenario, a file, or the contents of such a file as a dictionary."""

GET_SIMULATOR = (
    "the package `cartwheel-client` has no simulator; to get it, run `pip uninstall cartwheel-client` and then "
    "`pip install ./python` in a clone of Cartwheel, which needs Rust"
)


def binary() -> str:
    """Returns the path of the command. Set `CARTWHEEL_BINARY` to use a different build."""
    schemes = [sysconfig.get_default_scheme(), sysconfig.get_preferred_scheme("user")]
    # `pip install --target` puts the command next to the package.
    places = [*(sysconfig.get_path("scripts", scheme) for scheme in schemes), str(Path(__file__).parents[1] / "bin")]
    path = os.pathsep.join([*places, os.environ.get("PATH", "")])
    found = os.environ.get("CARTWHEEL_BINARY") or shutil.which("cartwheel", path=path)
    if not found:
        raise FileNotFoundError(f"the command `cartwheel` is missing, and CARTWHEEL_BINARY is not set: {GET_SIMULATOR}")
    return found


@contextmanager
def started(
    arguments: Sequence[str], stderr: IO[bytes] | None = None, descriptors: Sequence[int] = ()
) -> Iterator[subprocess.Popen[bytes]]:
    """Starts the command. The process does not outlive the `with` block, even after Ctrl-C."""
    process = subprocess.Popen(
        [binary(), *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr, pass_fds=descriptors
    )
    try:
        yield process
    finally:
        process.kill()
        process.wait()
        for pipe in (process.stdin, process.stdout):
            with suppress(OSError):
                assert pipe
                pipe.close()


@contextmanager
def scenario_file(scenario: Scenario) -> Iterator[str]:
    if not isinstance(scenario, Mapping):
        yield os.fspath(scenario)
        return
    whole = {"name": "scenario", "about": "", **scenario}
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "scenario.toml")
        path.write_text("".join(f"{pair}\n" for pair in _pairs(whole)), encoding="utf-8")
        yield str(path)


def toml(value: Any) -> str:
    """Formats a value as TOML on a single line, as `--vary` requires."""
    if hasattr(value, "tolist"):
        value = value.tolist()
    if isinstance(value, Mapping):
        return "{" + ",".join(_pairs(value)) + "}"
    if isinstance(value, list | tuple | range):
        return "[" + ",".join(map(toml, value)) + "]"
    if isinstance(value, str | int) or (isinstance(value, float) and math.isfinite(value)):
        return json.dumps(value, ensure_ascii=False)
    raise TypeError(f"{value!r}: a scenario can contain strings, numbers, booleans, lists and dictionaries")


def _pairs(table: Mapping[str, Any]) -> list[str]:
    return [f"{toml(str(key))}={toml(value)}" for key, value in table.items() if value is not None]


def seed_range(seeds: int | range) -> range:
    seeds = seeds if isinstance(seeds, range) else range(seeds)
    if not seeds or seeds.step != 1 or seeds.start < 0 or seeds.stop >= 2**63:
        raise ValueError(f"seeds: {seeds}; expected a positive number, or a range such as range(100, 200)")
    return seeds
