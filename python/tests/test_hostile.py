"""Tests what the default scenarios accept, find and explain."""

import re
import subprocess
import sys
import time
from pathlib import Path

import pytest
from small import app_of, write

import cartwheel


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def story_of(app, *arguments, **options):
    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(app, *arguments, workers=1, **options)
    return " ".join(str(caught.value).split())


def test_a_loss_in_a_one_value_bucket_passes_only_with_a_check_or_a_setting():
    def overwrite(v):
        v.client.put("b", "k", v.id, bucket_type="notes")

    types = {"notes": {"last_write_wins": True, "allow_mult": False}}
    unchecked = app_of(overwrite, bucket_types=types)
    checked = app_of(overwrite, bucket_types=types, check=lambda self, v: None)
    assert cartwheel.fuzz(checked, seeds=2).seeds == 2
    assert cartwheel.fuzz(unchecked, {"name": "hostile", "expect": {"lost_writes_max": 999}}, 2).seeds == 2
    assert "write was lost" in story_of(unchecked, shrink_seconds=0)
    strict = {"name": "hostile", "expect": {"lost_writes_max": 0}}
    assert "write was lost" in story_of(checked, strict, shrink_seconds=0)


def test_a_check_can_sleep_for_a_month_but_not_forever():
    month = 30 * 86_400

    def check(self, v):
        v.client.put("tokens", "k", 1, ttl=month)
        time.sleep(month - 60)
        assert v.client.get("tokens", "k").values
        time.sleep(120)
        assert not v.client.get("tokens", "k").values and not v.client.keys("tokens")

    def polls(self, v):
        while True:
            time.sleep(1)

    assert cartwheel.fuzz(app_of(write, check=check), seeds=5).visits["check"] == 5
    assert "has not ended" in story_of(app_of(write, check=polls), shrink_seconds=0)


def test_a_stale_query_is_a_cause_and_is_counted():
    def finds(v):
        v.client.put("users", str(v.id), "x", indexes={"number_int": v.id})
        return list(v.client.query("users", "number_int", v.id))

    def requires(v):
        assert finds(v)

    story = story_of(app_of(requires))
    assert "queried number_int of users" in story and "That result was stale" in story
    assert cartwheel.fuzz(app_of(finds), seeds=20).met["go"]["stale_read"] > 0


def test_a_stale_read_that_skips_a_delete_is_blamed():
    class Sessions(cartwheel.App):
        def __init__(self):
            self.open, self.closed = [], []

        @cartwheel.visit
        def login(self, v):
            v.client.put("tokens", str(v.id), v.id)
            self.open.append(v.id)

        @cartwheel.visit
        def logout(self, v):
            key = str(self.open.pop() if self.open else 0)
            token = v.client.get("tokens", key)
            if token.is_found:
                v.client.delete("tokens", key, token.context)
            self.closed.append(key)

        def check(self, v):
            assert not any(v.client.get("tokens", key).is_found for key in self.closed)

    assert re.search(
        r"logout #\d+ read tokens/\d+ at \S+ s, and got not found. That read was stale", story_of(Sessions)
    )


def test_a_client_pauses_in_the_middle_of_a_visit():
    def hurries(v):
        began = time.monotonic()
        write(v)
        assert time.monotonic() - began < 39

    assert "paused for 40 s" in story_of(app_of(hurries))


def test_a_saved_failure_runs_first_from_another_directory():
    Path("tests").mkdir()
    Path("tests/test_shop.py").write_text(
        "import cartwheel\n"
        "class Shop(cartwheel.App):\n"
        "    go = cartwheel.visit(lambda self, v: 1 / 0)\n"
        "def test_shop(): cartwheel.fuzz(Shop)\n"
    )
    for directory, words in [("tests", "It was shrunk"), (".", "fails again")]:
        result = subprocess.run([sys.executable, "-m", "pytest"], cwd=directory, capture_output=True, check=False)
        assert words in result.stdout.decode()
