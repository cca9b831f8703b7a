"""Tests what a user of pytest sees, and what a job's tests share."""

import os
import subprocess
import sys
import time
import unittest
from pathlib import Path

import pytest
from small import CALM, app_of, write

import cartwheel

HEADER = f"""
import logging, os, cartwheel
CALM = {CALM}
class Shop(cartwheel.App):
    runs = []
    def __init__(self):
        print("a run begins")
        logging.warning("a run is logged")
    @cartwheel.visit
    def go(self, v):
        v.client.put("b", "k", v.id)
    def check(self, v):
        secret_count = len(v.client.get("b", "k").values)
        assert secret_count < 2
"""


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run_pytest(test, *options, input=""):
    Path("test_shop.py").write_text(HEADER + test)
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", *options]
    return subprocess.run(command, input=input, capture_output=True, text=True, check=False).stdout


def test_the_report_has_the_output_and_the_variables_of_one_run():
    output = run_pytest("def test(): print('before fuzz'); cartwheel.fuzz(Shop, CALM)", "-l")
    captured = output.partition("Captured stdout")[2]
    assert [captured.count(text) for text in ("before fuzz", "a run begins", "a run is logged")] == [1, 1, 1]
    assert "secret_count = 2" in output


def test_the_debugger_stops_in_the_failing_frame():
    assert "(Pdb) 'count: 2'" in run_pytest(
        "def test(): cartwheel.fuzz(Shop, CALM)", "--pdb", input="p f'count: {secret_count}'\nq\n"
    )


def test_a_test_that_is_killed_while_it_shrinks_has_saved_its_failure():
    test = """
class Killed(Shop):
    def teardown(self):
        if os.path.exists("fuzz-failures"):
            os._exit(1)
def test(): cartwheel.fuzz(Killed, CALM)"""
    assert "It was shrunk" not in run_pytest(test)
    (file,) = Path("fuzz-failures").iterdir()
    assert "app_visit" in file.read_text()


def test_the_variables_of_a_failure_are_finalized_before_fuzz_returns():
    class Buffer:
        def __del__(self):
            finalized.append(os.environ.get("CARTWHEEL_SIMULATING"))

    def check(self, v):
        buffer = Buffer()
        created.append(None)
        raise AssertionError(id(buffer) and "it fails")

    created, finalized = [], []
    with pytest.raises(cartwheel.Failure):
        cartwheel.fuzz(app_of(write, check=check), CALM, 1, shrink_seconds=0)
    assert len(finalized) == len(created) and all(finalized)


PLACED = set()


def test_state_that_outlives_a_run_is_named_instead_of_a_story():
    def go(v):
        write(v)
        PLACED.add(str(v.id))

    def check(self, v):
        assert PLACED.issubset(v.client.keys("b"))

    with pytest.raises(cartwheel.Failure, match=r"(?s)State outlives a run.*`test_fuzz_pytest.PLACED`") as caught:
        cartwheel.fuzz(app_of(go, check=check), CALM, 20, shrink_seconds=5)
    assert caught.value.file is None and not any(Path("fuzz-failures").iterdir())


def test_a_check_that_app_hides_is_reported():
    class Checks:
        def check(self, v):
            pass

    class Mixed(app_of(write), Checks):
        pass

    with pytest.raises(cartwheel.Failure, match="list Checks before App"):
        cartwheel.fuzz(Mixed, CALM, 1)


def test_a_misspelt_check_is_reported():
    with pytest.raises(cartwheel.Failure, match=r"Small\.chek is not used by `fuzz`; did you mean `check`"):
        cartwheel.fuzz(app_of(write, chek=lambda self, v: None), CALM, 1)
    with pytest.warns(UserWarning, match="did you mean `setup`"):
        summary = cartwheel.fuzz(app_of(write, set_up=lambda self, v: None), CALM, 1)
    assert "UNCHECKED" in summary.text

    checked = cartwheel.fuzz(app_of(write, check=lambda self, v: None), seeds=3)
    assert "UNCHECKED" not in checked.text and "skipped" not in checked.text and checked.skipped


def test_a_method_that_takes_a_visit_must_be_used():
    def check(self, v):
        assert all(self.helper(v) is None for _ in range(2))

    for name in ("take_out", "check_totals"):
        app = app_of(write, check=check, helper=lambda self, v: None, **{name: lambda self, v: None})
        with pytest.raises(cartwheel.Failure, match=rf"Small\.{name} is not used by `fuzz`; mark it"):
            cartwheel.fuzz(app, CALM, 1)

    unused = {"_spare": lambda self, v: None, "price_of": lambda self, item: 1}
    assert cartwheel.fuzz(app_of(write, check=check, helper=lambda self, v: None, **unused), CALM, 1).seeds == 1


@pytest.mark.parametrize("of_unittest", [False, True])
def test_a_failed_subtest_fails_its_seed(subtests, of_unittest):
    case = unittest.TestCase()
    case._outcome = unittest.case._Outcome(unittest.TestResult())

    def check(self, v):
        with case.subTest("cart") if of_unittest else subtests.test("cart"):
            raise AssertionError("an item is lost")

    with pytest.raises(cartwheel.Failure, match="an item is lost") as failure:
        cartwheel.fuzz(app_of(write, check=check), CALM, 4, workers=2, shrink_seconds=0)
    assert failure.value.seed == 0


def test_after_the_deadline_a_test_runs_only_until_each_visit_has_succeeded(monkeypatch):
    monkeypatch.setenv("CARTWHEEL_DEADLINE", str(int(time.time())))
    assert cartwheel.fuzz(app_of(write), CALM).seeds == 1

    many = {f"visit_{number}": cartwheel.visit(lambda self, v: write(v)) for number in range(30)}
    assert 1 < cartwheel.fuzz(app_of(write, **many), CALM).seeds < 100
