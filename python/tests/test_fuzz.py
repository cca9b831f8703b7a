"""Tests what `fuzz` reports about misbehaving applications."""

import os
import signal
import ssl
import subprocess
import sys
import threading

import pytest

import cartwheel

SMALL = {
    "duration": "1s",
    "settle": "60s",
    "cluster": {"nodes": 4},
    "workload": {"cart": {"clients": 3, "carts": 1, "rate": 100}},
    "nemesis": {"every": "300ms", "lasts": "300ms", "crash": 1, "partition": 1},
}


def app_of(function):
    return type("Small", (cartwheel.App,), {"go": cartwheel.visit(lambda self, v: function(v))})


@pytest.fixture
def failure(tmp_path):
    def fuzz(function):
        with pytest.raises(AssertionError) as caught:
            cartwheel.fuzz(app_of(function), SMALL, seeds=20, failures=tmp_path)
        return caught.value

    return fuzz


def expects_one_value(v):
    values = v.client.get("b", "k").values
    v.note(f"saw {len(values)}")
    assert len(values) < 2
    v.client.put("b", "k", f"line\n{v.id}")


def test_a_failure_is_replayed_from_its_file_and_from_its_seed(failure, monkeypatch):
    first = failure(expects_one_value)
    assert first.visits == 3
    assert "notes: saw 2" in str(first) and "writes line\\n" in str(first)
    assert f"{os.path.basename(first.file)} " in str(first).split("CARTWHEEL_REPLAY=")[1]
    for replay in (first.file, str(first.seed)):
        monkeypatch.setenv("CARTWHEEL_REPLAY", replay)
        assert failure(expects_one_value).trace_digest == first.trace_digest
    assert threading.active_count() == 1


def test_the_first_request_that_differs_is_reported(failure):
    story = str(failure(lambda v: (v.client.get("b", "k"), v.client.put("b", "k", ssl.RAND_bytes(8).hex()))))
    assert "not deterministic" in story and "first run:" in story and "go #1  writes" in story
    assert "test_fuzz.py:" in story


def test_the_time_and_the_random_numbers_of_a_visit_are_deterministic():
    def stamp(v):
        began = v.now
        v.sleep(0.25)
        assert v.now == pytest.approx(began + 0.25)
        v.client.put("b", str(v.random.random()), v.now)

    assert cartwheel.fuzz(app_of(stamp), SMALL, seeds=3).seeds == 3


def test_any_other_exception_fails_the_run_and_is_its_cause(failure):
    found = failure(lambda v: {}["missing"])
    assert "KeyError: 'missing'" in str(found) and isinstance(found.__cause__, KeyError) and found.visits == 1


def test_a_visit_that_never_succeeds_does_not_pass(failure):
    assert "has not checked `go`" in str(failure(lambda v: v.client.set("b", "k", bucket_type="sets").add("x")))


def test_wrong_applications_and_scenarios_are_refused():
    def generator(self, v):
        yield

    with pytest.raises(TypeError, match="would never run"):
        cartwheel.fuzz(type("Lazy", (cartwheel.App,), {"go": cartwheel.visit(generator)}))
    with pytest.raises(cartwheel.Failure, match="no visit"):
        cartwheel.fuzz(cartwheel.App)
    with pytest.raises(cartwheel.Failure, match="there is a built-in scenario shopping-cart"):
        cartwheel.fuzz(app_of(print), "shoping-cart")


ENDLESS = f"""
import cartwheel, os
parent = os.getpid()
class Busy(cartwheel.App):
    @cartwheel.visit
    def go(self, v):
        v.client.put("b", str(v.id), "x")
        if os.getpid() != parent:
            print("running", flush=True)
cartwheel.fuzz(Busy, {SMALL}, seeds=10**9, workers=2)
"""


def test_ctrl_c_ends_a_campaign():
    """The pipes only close once the simulator and the worker have exited too."""
    with subprocess.Popen([sys.executable, "-c", ENDLESS], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        process.stdout.readline()
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=60)[1].rstrip().endswith(b"KeyboardInterrupt")
