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
    for name in ("steps.py", "inputs.py"):
        shutil.copy(Path(__file__).with_name(name), tmp_path / "ci")
    (tmp_path / ".gitignore").write_text("target\n__pycache__")
    commit = "git -c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit -qm test"
    subprocess.run(f"git init -q && git add . && {commit}", shell=True, cwd=tmp_path, check=True)

    def start(minutes=1, lane="nodes", keys=None, **steps):
        common = f"lane = '{lane}', groups = ['full'], minutes = {minutes}"
        keys = dict.fromkeys(steps, "paths = ['.']") | (keys or {})
        lines = [f"{name} = {{ run = '{run}', {common}, {keys[name]} }}" for name, run in steps.items()]
        (tmp_path / "ci/steps.toml").write_text("\n".join(lines))
        environment = os.environ | {"CARGO_TARGET_DIR": "target"}
        command = [sys.executable, tmp_path / "ci/steps.py"]
        return subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment)

    return start


def results(process):
    table = process.communicate()[0].split("  result\n")[1].split("\n\n")[0]
    return process.returncode, [row.split(maxsplit=3)[3] for row in table.splitlines()]


def test_a_run_goes_on_after_a_failure_and_skips_what_has_passed_on_the_same_files(start, tmp_path):
    steps = {"red": "false | cat", "green": "true"}
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed"])
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed earlier"])

    (tmp_path / "untracked").touch()
    assert results(start(**steps)) == (1, ["FAILED with status 1", "passed"])


def test_a_step_that_hangs_or_changes_a_file_does_not_pass(start):
    assert results(start(minutes=0.001, hangs="exec sleep 60")) == (1, ["FAILED: over its limit of 0.001 min"])
    for lane in ("nodes", "setup"):
        changed = f"{lane} has changed since the run began"
        process = start(lane=lane, keys={"other": "paths = ['ci']"}, edits=f"touch {lane}", later="true", other="true")
        assert results(process) == (1, [f"passed, but {changed}", f"not run: {changed}", "passed"])


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def test_only_the_steps_that_depend_on_a_changed_file_run_again(start, tmp_path):
    def crate(name, dependencies=""):
        manifest = f"package = {{ name = '{name}', edition = '2024' }}\n{dependencies}"
        return {f"{name}/Cargo.toml": manifest, f"{name}/src/lib.rs": ""}

    write(
        tmp_path, {"Cargo.toml": "workspace = { resolver = '3', members = ['*-crate'] }", "bin/script": "", "a.md": ""}
    )
    write(tmp_path, crate("top-crate", "dependencies.low-crate.path = '../low-crate'") | crate("other-crate"))
    write(tmp_path, crate("low-crate", "dev-dependencies.other-crate.path = '../other-crate'") | {"docs/b.md": ""})
    (tmp_path / "low-crate/a.md").symlink_to("../a.md")
    steps = {"code": "true", "docs": "true", "script": "sh bin/script"}
    keys = {"code": "crates = ['top-crate']", "docs": "paths = ['docs']", "script": "paths = []"}

    def due():
        return [
            name for name, text in zip(steps, results(start(keys=keys, **steps))[1], strict=True) if text == "passed"
        ]

    assert due() == list(steps)
    for file, expected in [
        ("low-crate/src/new.rs", ["code"]),
        ("a.md", ["code"]),
        ("top-crate/tests/test.rs", []),
        ("other-crate/src/lib.rs", []),
        ("docs/b.md", ["docs"]),
        ("docs.md", []),
        ("bin/script", ["script"]),
    ]:
        write(tmp_path, {file: "\n"})
        assert due() == expected, file

    steps["docs"] = "true; true"
    assert due() == ["docs"]


def test_the_table_has_the_cpu_time_of_each_step(start):
    spin = 'python3 -c "while __import__(\\"time\\").process_time() < 2: pass"; true'
    rows = start(idle="sleep 2", busy=spin).communicate()[0].splitlines()
    seconds = {row.split()[0]: int(row.split()[2]) for row in rows if row.endswith("  passed")}
    assert seconds["idle"] == 0 and seconds["busy"] >= 2


def test_a_misspelt_lane_or_path_does_not_drop_a_gate(start, capfd):
    for path in ("cj", "ci/"):
        assert start(keys={"red": f"paths = ['{path}']"}, red="false").wait() == 1
        assert f"red depends on {path}," in capfd.readouterr().err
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
    # The kernel may give a signal to any thread, and prefers the one that is named.
    os.kill(max(map(int, os.listdir(f"/proc/{process.pid}/task"))), signal.SIGTERM)

    assert results(process) == (130, ["passed", "interrupted", "not run"])
    assert results(start(**steps)) == (0, ["passed earlier", "passed", "passed"])
