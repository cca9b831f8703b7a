"""Tests steps.py on a list of its own."""

import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest


@pytest.fixture
def start(tmp_path):
    (tmp_path / "ci").mkdir()
    shutil.copy(Path(__file__).with_name("steps.py"), tmp_path / "ci")
    (tmp_path / ".gitignore").write_text("target")
    commit = "git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm test"
    subprocess.run(f"git init -q && git add . && {commit}", shell=True, cwd=tmp_path, check=True)

    def start(minutes=1, lane="nodes", **steps):
        common = f"lane = '{lane}', groups = ['full'], minutes = {minutes}"
        lines = [f"{name} = {{ run = '{run}', {common} }}" for name, run in steps.items()]
        (tmp_path / "ci/steps.toml").write_text("\n".join(lines))
        environment = os.environ | {"CARGO_TARGET_DIR": "target"}
        command = [sys.executable, tmp_path / "ci/steps.py"]
        return subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment)

    return start


def results(process):
    table = process.communicate()[0].split("  result\n")[1].split("\n\n")[0]
    return process.returncode, [row.split(maxsplit=2)[2] for row in table.splitlines()]


def test_a_run_goes_on_after_a_failure_and_skips_what_has_passed_on_the_same_files(start, tmp_path):
    steps = {"red": "false | cat", "green": "true"}
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed"])
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed earlier"])

    (tmp_path / "untracked").touch()
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed"])


def test_a_step_that_hangs_or_changes_a_file_does_not_pass(start):
    assert results(start(minutes=0.001, hangs="exec sleep 60")) == (1, ["FAILED: over its limit of 0.001 min"])
    for lane in ("nodes", "setup"):
        changed = f"passed, but {lane} has changed since the run began"
        assert results(start(lane=lane, edits=f"touch {lane}", later="true")) == (1, [changed, "not run"])


def test_a_misspelt_lane_does_not_drop_a_gate(start, capfd):
    assert start(lane="node", red="false").wait() == 1
    assert "the lane of red must be" in capfd.readouterr().err


def test_an_interrupted_run_is_resumed(start, tmp_path, capfd):
    steps = {"first": "true", "second": "if mkdir target/begun; then exec sleep 60; fi", "third": "true"}
    process = start(**steps)
    while not (tmp_path / "target/begun").exists():
        assert process.poll() is None
        time.sleep(0.05)
    assert start(**steps).wait() == 1
    assert "Another run" in capfd.readouterr().err
    process.send_signal(signal.SIGTERM)

    assert results(process) == (130, ["passed", "interrupted", "not run"])
    assert results(start(**steps)) == (0, ["passed earlier", "passed", "passed"])
