"""Finds, builds and runs the programs that the benchmarks need."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


class BenchmarkError(Exception):
    """A program or a request failed, or a value is wrong."""


def executable(name: str) -> Path:
    path = shutil.which(name)
    if path is None:
        raise BenchmarkError(f"{name} is not an executable file")
    return Path(path).absolute()


def cartwheel_binary() -> Path:
    name = os.environ.get("CARTWHEEL")
    return executable(name) if name else build(ROOT, ROOT / "target", "cartwheel")


def replicator_binary() -> Path:
    name = os.environ.get("REPLICATOR")
    return executable(name) if name else build(ROOT / "bench", ROOT / "target/madsim", "cartwheel-replicator")


@cache
def rust_driver_binary() -> Path:
    name = os.environ.get("RUST_DRIVER")
    return executable(name) if name else build(ROOT, ROOT / "target", "cartwheel-client", example="costs_driver")


def python_binary() -> Path:
    """Returns an interpreter that has the dependencies of the Python client."""
    with_tools = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "script-tools/bin/python"
    return executable(os.environ.get("PYTHON") or (str(with_tools) if with_tools.exists() else sys.executable))


def build(workspace: Path, target: Path, package: str, example: str = "") -> Path:
    command = ["cargo", "build", "--release", "--locked", "-p", package, *(["--example", example] if example else [])]
    if subprocess.call(command, cwd=workspace) != 0:
        raise BenchmarkError(f"failed to build {package}")
    program = f"examples/{example}" if example else package
    return workspace / os.environ.get("CARGO_TARGET_DIR", target) / "release" / program


def run(*command: object, statuses: tuple[int, ...] = (0,)) -> str:
    """Returns the standard output."""
    words = [str(word) for word in command]
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    if result.returncode not in statuses:
        raise BenchmarkError(f"{' '.join(words):.500} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


@contextmanager
def start(*command: object, log: Path | None = None) -> Iterator[subprocess.Popen[str]]:
    """Runs a process for the duration of the block, with all its output in `log`, or else in stdout."""
    words = [str(word) for word in command]
    with (
        log.open("a") if log else nullcontext() as file,
        subprocess.Popen(words, stdout=file or subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process,
    ):
        try:
            yield process
        finally:
            process.terminate()
            process.communicate()
