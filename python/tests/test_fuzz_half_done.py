"""Tests the faults of single visits, long runs, and campaigns that test nothing."""

import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from small import CALM, app_of, write

import cartwheel
from cartwheel import Visit


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def visits(*faults: dict[str, int], **settings: Any) -> dict[str, Any]:
    """Returns a scenario in which one client makes a visit with each of `faults`."""
    listed = [{"at": f"{id}s", "client": 1, "id": id, "name": "go", **fault} for id, fault in enumerate(faults, 1)]
    return {**CALM, "duration": "5s", "app_visit": listed, **settings}


def report(app: type[cartwheel.App], scenario: dict[str, Any]) -> str:
    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(app, scenario, 1, shrink_seconds=0)
    return str(caught.value)


def why(app: type[cartwheel.App], scenario: dict[str, Any]) -> str:
    return report(app, scenario).split("\nwhy\n")[1].split("\n\n")[0]


def test_a_crashed_visit_can_record_its_error_but_not_undo_its_write() -> None:
    class Orders(cartwheel.App):
        def __init__(self) -> None:
            self.unknown: list[int] = []

        @cartwheel.visit
        def go(self, v: Visit) -> None:
            memory: list[int] = v.per_client(list)
            assert not memory
            memory.append(v.id)
            v.client.put("orders", str(v.id), "tea")
            try:
                v.client.put("receipts", str(v.id), "tea")
            except cartwheel.Error:
                self.unknown.append(v.id)
                v.client.delete("orders", str(v.id))

        def check(self, v: Visit) -> None:
            assert (self.unknown, v.client.keys("orders"), v.client.keys("receipts")) == ([1], ["1", "2"], ["2"])

    assert "1 crashed" in cartwheel.fuzz(Orders, visits({"crash_after_writes": 1}, {}), 1).text


def test_crashes_can_be_turned_off() -> None:
    app = app_of(lambda v: (write(v), v.client.put("other", "k", "x")))
    assert cartwheel.fuzz(app, visits({"crash_after_writes": 1}), 1, crashes=0).visits["go"] == 1


@pytest.mark.parametrize(("fault", "keys"), [("lose_request", ["2"]), ("lose_response", ["1", "2"])])
def test_only_one_request_is_lost(fault: str, keys: list[str]) -> None:
    def go(v: Visit) -> None:
        with pytest.raises(cartwheel.TimedOut):
            v.client.put("b", "1", "x")
        v.client.put("b", "2", "x")

    def check(self: object, v: Visit) -> None:
        assert v.client.keys("b") == keys

    cartwheel.fuzz(app_of(go, check=check), visits({fault: 1}), 1)


def test_why_names_a_swallowed_read_whose_write_would_fail_too() -> None:
    def go(v: Visit) -> None:
        with contextlib.suppress(cartwheel.Error):
            v.client.put("sessions", "ann", "revoked", v.client.get("sessions", "ann").context)

    def check(self: object, v: Visit) -> None:
        assert v.client.get("sessions", "ann").values

    text = why(app_of(go, check=check), visits({}, fault=[{"power_cut": {"at": "500ms", "lasts": "4s"}}]))
    assert "go #1 read sessions/ann" in text and "swallowed this failure" in text and "That read comes from" in text


def test_why_names_a_request_id_that_two_visits_share() -> None:
    def go(v: Visit) -> None:
        v.client.counter("sold", "tea", bucket_type="counters").increment(request_id="7" * 32)

    def check(self: object, v: Visit) -> None:
        assert v.client.counter("sold", "tea", bucket_type="counters").fetch() == 2

    text = why(app_of(go, check=check, bucket_types={"counters": {"datatype": "counter"}}), visits({}, {}))
    assert "It had the request ID of the write of go #1" in text and "That write comes from" in text


def test_why_tells_events_in_order_and_shows_where_long_siblings_differ() -> None:
    def go(v: Visit) -> None:
        found = v.client.get("b", "k")
        if v.id < 3:
            v.client.put("b", "k", {"a": "x" * 200, "items": [f"item-{v.id}"], "z": "x" * 200})
        else:
            v.client.put("b", "k", found.json_values[0], found.context)

    def check(self: object, v: Visit) -> None:
        assert sum(len(value["items"]) for value in v.client.get("b", "k").json_values) == 2

    text = why(app_of(go, check=check), visits({}, {}, {}))
    times = [float(time) for time in re.findall(r" at ([\d.]+) s", text)]
    assert len(times) >= 4 and times == sorted(times)
    merge = re.search(r"go #3 read .*must merge them.\n.*That read comes from .*:(\d+)", text)
    assert merge and "item-1" in merge[0] and "item-2" in merge[0], text
    assert f":{go.__code__.co_firstlineno + 1}" in merge[0]


def test_runs_can_be_made_longer() -> None:
    assert cartwheel.fuzz(app_of(write), seeds=range(1, 2), visits_per_run=150).visits_max > 150
    with pytest.raises(cartwheel.Failure, match="raise the `duration`"):
        cartwheel.fuzz(app_of(write), CALM, visits_per_run=150)


def test_a_visit_that_never_sends_a_request_fails_unless_it_is_named() -> None:
    idle = cartwheel.visit(lambda self, v: None)
    assert "`idle`: in 1 seed, it never sent a request" in report(app_of(write, idle=idle), CALM)
    cartwheel.fuzz(app_of(write, idle=idle, allow_no_requests=["idle"]), CALM, 1)
    assert "the only visits are go" in report(app_of(write, allow_no_requests=["idle"]), CALM)


SCRIPT = """
import cartwheel, small
cartwheel.fuzz(small.app_of(small.write, check=lambda self, v: False), small.CALM, 1, shrink_seconds=0)
"""


def run(*command: str) -> str:
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(sys.path), "PYTEST_CURRENT_TEST": ""}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    return done.stderr


def test_a_test_without_assertions_fails() -> None:
    assert "`assert` statements are off" in run(sys.executable, "-O", "-c", SCRIPT)


def test_the_replay_command_has_no_absolute_path(tmp_path: Path) -> None:
    script = tmp_path / "shop.py"
    script.write_text(SCRIPT)
    replay = re.search(r"^replay +(CARTWHEEL_REPLAY=\S+) (.*)", run(sys.executable, str(script)), re.MULTILINE)
    assert replay and replay[1].startswith("CARTWHEEL_REPLAY=fuzz-failures/") and replay[2].endswith(" ./shop.py")
    assert "with the same digest" in run("env", replay[1], sys.executable, "shop.py")
