"""Tests the seeds, the files and the summary of a campaign."""

import os
import time
from pathlib import Path

import pytest
from small import CALM, app_of, write

import cartwheel


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def failure_of(app, scenario=CALM, seeds=20, **options):
    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(app, scenario, seeds, **options)
    return caught.value


def fails(v):
    write(v)
    raise KeyError("broken")


def test_the_shards_share_the_seeds(monkeypatch):
    whole = cartwheel.fuzz(app_of(write), CALM, 3)
    shards = [cartwheel.fuzz(app_of(write), CALM, 3, shard=(number, 4)) for number in range(1, 5)]
    assert [shard.seeds for shard in shards] == [1, 1, 1, 0]
    assert sum(shard.visits.get("go", 0) for shard in shards) == whole.visits["go"]
    monkeypatch.setenv("CARTWHEEL_SHARD", "2/4")
    assert cartwheel.fuzz(app_of(write), CALM, 3) == shards[1]


def test_a_budget_ends_the_search_and_fresh_seeds_are_reported():
    assert "time ran out before the other 999" in cartwheel.fuzz(app_of(write), CALM, 1000, seconds=1e-9).text
    one, other = (cartwheel.fuzz(app_of(write), CALM, 1, fresh_seeds=True) for _ in range(2))
    assert one.trace_digest != other.trace_digest and "starting at" in one.text


def test_a_saved_failure_runs_first_until_it_is_fixed():
    first = failure_of(app_of(fails), seeds=range(5, 6))
    again = failure_of(app_of(fails), seeds=1)
    assert (again.seed, again.file) == (5, first.file) and "fails again" in str(again)
    assert "1 earlier failure ran first" in cartwheel.fuzz(app_of(write), CALM, 1).text


def test_a_file_belongs_to_one_test(monkeypatch, capfd):
    files = []
    for test in ("a.py::test[x y]", "a.py::test[x-y]", "b.py::test[x y]"):
        monkeypatch.setenv("PYTEST_CURRENT_TEST", f"{test} (call)")
        files.append(failure_of(app_of(fails)).file)
    assert len(set(files)) == 3
    monkeypatch.setenv("CARTWHEEL_REPLAY", files[0])
    assert cartwheel.fuzz(app_of(write), CALM, 2).seeds == 2
    assert "belongs to a.py::test[x y]" in capfd.readouterr().err


def test_teardown_follows_each_run_and_can_fail_it():
    made, ended = [], []
    hooks = {"__init__": lambda self: made.append(self), "teardown": lambda self: ended.append(self)}
    failure_of(app_of(fails, **hooks), shrink_seconds=0)
    assert made and made == ended

    async def teardown(self):
        raise AssertionError("a file is left")

    assert "teardown fails at" in str(failure_of(app_of(write, teardown=teardown), shrink_seconds=0))


def test_the_summary_counts_the_errors_that_a_visit_catches():
    def go(v):
        try:
            v.client.put("b", "k", "x", if_none_match=True)
        except cartwheel.ConditionFailed:
            caught.append(v.id)

    caught = []
    summary = cartwheel.fuzz(app_of(go, __init__=lambda self: caught.clear()), CALM, 1)
    assert summary.met["go"]["condition_failed"] == len(caught) > 0
    assert summary.met["go"]["timed_out"] == 0 and "never met   timeout" in summary.text


def test_clients_have_wrong_clocks_only_if_the_scenario_says_so():
    def go(v):
        write(v)
        assert abs(time.time() - v.now - 1767225600) < 0.001, "a wrong clock"

    cartwheel.fuzz(app_of(go), {**CALM, "clock": {"offset_max": "5s"}}, 1)
    failure = failure_of(app_of(go), {**CALM, "clock": {"client_offset_max": "5s"}})
    assert "With correct clocks" in str(failure) and "client_offset_max" in Path(failure.file).read_text()


def test_a_cache_of_each_client_shows_its_staleness():
    shared = {}

    def go(v, cache):
        if "k" in cache:
            assert cache["k"] == shared["k"], "a stale cache"
        write(v)
        cache["k"] = shared["k"] = v.id

    cartwheel.fuzz(app_of(lambda v: go(v, shared)), CALM, 1)
    assert "a stale cache" in str(failure_of(app_of(lambda v: go(v, v.per_client(dict)))))


def test_the_default_scenarios_wait_for_a_long_setup():
    short = cartwheel.fuzz(app_of(write), seeds=2)
    long = cartwheel.fuzz(app_of(write, setup=lambda self, v: v.sleep(200)), seeds=2)
    assert long.visits["go"] > short.visits["go"] / 2


def test_closures_of_other_names_have_other_instances():
    def go(v):
        write(v)
        for name in ("carts", "users"):
            assert v.per_client(lambda name=name: [name]) == [name]

    cartwheel.fuzz(app_of(go), CALM, 1)


def test_an_untested_python_is_reported_instead_of_the_application(monkeypatch):
    monkeypatch.setattr("cartwheel._app.NEWEST_PYTHON", (3, 10))
    story = str(failure_of(app_of(fails), shrink_seconds=0))
    assert "has not been tested with CPython" in story and "The fault is in the application" not in story


def test_bad_limits_are_refused(monkeypatch):
    for options in ({"seconds": 0}, {"shard": (0, 2)}, {"shard": "1/2"}):
        with pytest.raises(ValueError, match="expected"):
            cartwheel.fuzz(app_of(write), **options)
    monkeypatch.setenv("CARTWHEEL_SECONDS", "1m")
    assert "CARTWHEEL_SECONDS" in str(failure_of(app_of(write)))
    assert not os.listdir()
