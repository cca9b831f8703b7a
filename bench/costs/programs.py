"""Finds, builds and runs the programs that the benchmarks need."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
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


def build(workspace: Path, target: Path, package: str) -> Path:
    if subprocess.call(["cargo", "build", "--release", "--locked", "-p", package], cwd=workspace) != 0:
        raise BenchmarkError(f"failed to build {package}")
    return workspace / os.environ.get("CARGO_TARGET_DIR", target) / "release" / package


def run(*command: object) -> str:
    """Returns the standard output."""
    words = [str(word) for word in command]
    result = subprocess.run(words, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BenchmarkError(f"{' '.join(words)} failed:\n{result.stdout}{result.stderr}")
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
