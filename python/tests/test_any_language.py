"""Tests `cartwheel fuzz -- COMMAND` with programs that keep and break its rules."""

import json
import os
import subprocess
import sys
import time
from pathlib import Path
from xml.etree import ElementTree

import pytest

from cartwheel._command import binary


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def command(mode, *options):
    return [binary(), "fuzz", "--seeds=3", *options, "--", sys.executable, Path(__file__).with_name("program.py"), mode]


def fuzz(mode, *options, **more):
    return subprocess.run(command(mode, *options), capture_output=True, text=True, check=False, **more)


def wait_until(condition):
    for _ in range(1200):
        if condition():
            return
        time.sleep(0.05)
    pytest.fail("waited in vain")


def test_a_program_may_print_and_its_check_may_sleep_for_a_day():
    result = fuzz("correct", "--json", "--threads=2", "--set", "nodes=3")
    assert result.returncode == 0, result
    summary = json.loads(result.stdout)["summary"]
    assert summary["visits"]["check"] == 3 and summary["siblings_max"] > 5


@pytest.mark.parametrize(
    ("mode", "cause"),
    [
        ("hangs", "The program hangs"),
        ("exits", "exited (exit status: 3)"),
        ("elsewhere", "no visit has contacted the ports"),
        ("wrong-port", "may be HTTP"),
    ],
)
def test_a_program_that_breaks_a_rule_gets_the_cause_and_no_story(mode, cause):
    result = fuzz(mode, "--patience=5s")
    assert result.returncode == 1 and cause in result.stdout, result
    assert "The fault is" not in result.stdout and not Path("fuzz-failures").exists()


@pytest.mark.parametrize(
    ("mode", "cause"),
    [("parallel", "in parallel"), ("impatient", "background"), ("sequential", "for each other"), ("random", "differ")],
)
def test_a_program_that_cannot_be_replayed_passes_with_the_reason(mode, cause):
    result = fuzz(mode, "--patience=3s", "--json")
    assert result.returncode == 0, result
    assert cause in json.loads(result.stdout)["summary"]["warnings"][-1]["text"]


def test_version_1_gets_timeouts_if_it_hangs_after_a_closed_connection():
    result = fuzz("correct", "--patience=3s", env={**os.environ, "CARTWHEEL_SEEDS": "10"})
    assert result.returncode == 0 and "UNTESTED      the program hangs or exits" in result.stdout, result


def test_a_failure_is_saved_reported_and_replayed_from_another_directory():
    assert fuzz("fails", "--shrink=1s", "--junit=junit.xml", "--report=run.html").returncode == 1
    assert "<b>" in ElementTree.parse("junit.xml").find(".//failure").get("message")
    assert "\\u003cb>" in Path("run.html").read_text()
    Path("below").mkdir()
    assert "fails again, with the same digest" in fuzz("fails", cwd="below").stdout


def test_an_error_needs_a_failed_request():
    assert "no failed request explains: no such function" in fuzz("typo", "--shrink=0s").stdout


def test_an_empty_shard_has_checked_nothing():
    result = fuzz("correct", "--shard=4/4")
    assert result.returncode == 1 and "no seed" in result.stdout


def test_a_stopped_test_writes_its_report():
    with subprocess.Popen(command("hangs", "--patience=10m", "--junit=junit.xml")) as process:
        wait_until(Path("pid").exists)
        process.terminate()
    assert process.returncode < 0 and "was stopped" in Path("junit.xml").read_text()


def test_a_bad_setting_or_command_is_bad_input():
    result = fuzz("correct", "--set", "cluster.partitons=8")
    assert result.returncode == 2 and "partitions" in result.stderr
    result = subprocess.run([binary(), "fuzz", "--", "true"], capture_output=True, text=True, check=False)
    assert result.returncode == 2 and "without connecting" in result.stderr


def test_no_process_outlives_a_killed_test():
    def is_gone(pid):
        state = subprocess.run(["ps", "-o", "stat=", "-p", pid], capture_output=True, text=True, check=False).stdout
        return state.strip()[:1] in ("", "Z")

    with subprocess.Popen(command("hangs", "--patience=10m")) as process:
        wait_until(lambda: Path("pid").exists() and Path("pid").read_text())
        pid = Path("pid").read_text()
        assert not is_gone(pid)
        process.kill()
    wait_until(lambda: is_gone(pid))


def test_a_program_cannot_run_without_its_assertions():
    arguments = command("correct")
    arguments.insert(-2, "-O")
    result = subprocess.run(arguments, capture_output=True, text=True, check=False)
    assert result.returncode == 2 and "skip `assert` statements" in result.stderr

    program = [sys.executable, "-c", "assert False, 'assertions are on'"]
    environment = {**os.environ, "PYTHONOPTIMIZE": "1"}
    result = subprocess.run([binary(), "fuzz", "--", *program], env=environment, capture_output=True, check=False)
    assert b"AssertionError: assertions are on" in result.stderr


def test_keep_going_runs_every_seed_and_saves_one_failure_of_each_kind():
    result = fuzz("fails", "--keep-going", "--shrink=1s", env={**os.environ, "CARTWHEEL_SEEDS": "4"})
    assert result.returncode == 1 and "of 4 seeds failed, in 1 way." in result.stdout, result
    assert len(list(Path("fuzz-failures").iterdir())) == 1

    again = fuzz("fails", "--keep-going", "--shrink=1s")
    assert again.returncode == 1 and "of 3 seeds failed, in 1 way." in again.stdout, again
