"""Tests that "why" names the request and the line that cause a failure."""

import contextlib
import inspect
import time

import pytest
from small import CALM, app_of

import cartwheel

COUNTERS = {"counters": {"datatype": "counter"}}


def visits(*times, fault=()):
    listed = [{"at": at, "client": 1 + id % 2, "id": id, "name": "go"} for id, at in enumerate(times, 1)]
    return {**CALM, "duration": "45s", "app_visit": listed, "fault": list(fault)}


def down(*nodes):
    return [{"crash": {"at": "2s", "lasts": "40s", "node": node}} for node in nodes]


@pytest.fixture
def why(tmp_path):
    def fuzz(app, scenario, **options):
        with pytest.raises(cartwheel.Failure) as caught:
            cartwheel.fuzz(app, scenario, 1, failures=tmp_path, **options)
        return str(caught.value).split("\nwhy\n")[1].split("\n\n")[0]

    return fuzz


def marked_line(function):
    lines, first = inspect.getsourcelines(function)
    (offset,) = [offset for offset, line in enumerate(lines) if line.endswith("# here\n")]
    return f"test_fuzz_causes.py:{first + offset}"


def gets(v):
    return v.client.get("plans", "ann", pr="all").values  # here


def lists(v):
    return v.client.keys("plans", pr="all")  # here


@pytest.mark.parametrize("find", [gets, lists])
def test_why_names_a_failed_read_that_is_taken_for_missing(why, find):
    def go(v):
        with contextlib.suppress(cartwheel.Error):
            if find(v):
                return
        v.client.update("plans", "ann", lambda _: "free")

    def check(self, v):
        assert v.client.get("plans", "ann").values == [b"gold"]

    app = app_of(go, setup=lambda self, v: v.client.put("plans", "ann", "gold", w="all"), check=check)
    text = why(app, visits("1s", "3s", fault=down(3)))
    assert "succeeds, the run passes" in text and marked_line(find) in text


def test_why_names_a_failed_write_that_has_ended_its_visit_halfway(why):
    def go(v):
        v.client.put("orders", str(v.id), "tea")
        v.client.put("stock", str(v.id), "tea", pw="all")  # here
        v.client.put("receipts", str(v.id), "tea")

    def check(self, v):
        assert v.client.keys("orders") == v.client.keys("receipts")

    text = why(app_of(go, check=check), visits("1s", "3s", fault=down(3)))
    assert "If that write succeeds, the run passes" in text and marked_line(go) in text


def test_why_names_two_visits_that_check_and_then_increment(why):
    def go(v):
        sold = v.client.counter("shows", "friday", bucket_type="counters")
        if sold.fetch() < 1:  # here
            sold.increment()
            v.client.put("tickets", str(v.id), "1A")

    def check(self, v):
        assert len(v.client.keys("tickets")) <= 1

    text = why(app_of(go, check=check, bucket_types=COUNTERS), visits("1s", "1s"))
    assert "runs after go #" in text and marked_line(go) in text


@pytest.mark.parametrize(
    ("options", "holds", "part"),
    [
        ({"indexes": {"team_bin": "red"}}, lambda found: found.contents[0].indexes, "entry in the index `team_bin`"),
        ({"meta": {"owner": "bo"}}, lambda found: found.contents[0].meta, "metadata `owner`"),
        ({"ttl": 3600}, lambda found: found.contents[0].expires, "time to live"),
        ({}, lambda found: "phone" in found.json(), "the field `phone`"),
    ],
)
def test_why_names_a_write_that_drops_a_part_of_the_value(why, options, holds, part):
    def setup(self, v):
        v.client.put("users", "ann", {"name": "Ann", "phone": 1}, **options)

    def go(v):
        v.client.put("users", "ann", {"name": "Anna"}, v.client.get("users", "ann").context)  # here

    def check(self, v):
        found = v.client.get("users", "ann")
        assert found.json()["name"] == "Anna" and holds(found)

    text = why(app_of(go, setup=setup, check=check), visits("1s"))
    assert part in text and marked_line(go) in text


def test_why_finds_a_mistake_that_an_unshrunk_run_has_twice(why):
    def setup(self, v):
        for key in "12":
            v.client.put("users", key, "x", ttl=3600)

    def go(v):
        v.client.put("users", str(v.id), "y", v.client.get("users", str(v.id)).context)

    def check(self, v):
        assert all(v.client.get("users", key).contents[0].expires for key in "12")

    text = why(app_of(go, setup=setup, check=check), visits("1s", "2s"), shrink_seconds=0)
    assert "time to live" in text and "likewise the earlier ones" in text


def test_items_that_successive_writes_drop_are_traced_to_the_first_write_that_matters(why):
    def go(v):
        found = v.client.get("inboxes", "ann")
        v.client.put("inboxes", "ann", [*(found.json_values or [[]])[0], v.id][-2:], found.context)

    def check(self, v):
        assert {2, 3, 4, 5} <= set().union(*v.client.get("inboxes", "ann").json_values)

    text = why(app_of(go, check=check), visits("1s", "2s", "3s", "4s", "5s"), shrink_seconds=0)
    assert "That dropped the item 2. If this write and the later ones drop nothing, the run passes" in text


def test_an_index_entry_that_every_update_would_drop_is_traced_to_the_first(why):
    def setup(self, v):
        v.client.put("users", "ann", "x", indexes={"city_bin": "Oslo"})

    def go(v):
        v.client.put("users", "ann", str(v.id), v.client.get("users", "ann").context)

    def check(self, v):
        assert v.client.get("users", "ann").contents[0].indexes

    text = why(app_of(go, setup=setup, check=check), visits("1s", "2s", "3s"), shrink_seconds=0)
    (line,) = [line for line in text.splitlines() if "That dropped its entry in the index `city_bin`" in line]
    assert "go #1 wrote" in line


def test_an_explanation_says_that_its_time_ran_out(why, monkeypatch):
    def check(self, v):
        assert not v.client.get("users", "ann").is_found

    app = app_of(lambda v: v.client.put("users", "ann", "x"), check=check)
    assert "ran out of time" not in why(app, visits("1s"))
    monkeypatch.setenv("CARTWHEEL_DEADLINE", str(int(time.time()) - 600))
    assert "ran out of time before it had tested every possible cause" in why(app, visits("1s"))


def test_a_story_that_is_not_shrunk_shows_failed_requests_and_no_clocks(tmp_path):
    class Meter(cartwheel.App):
        bucket_types = COUNTERS
        calls = 0

        @cartwheel.visit
        def call(self, v):
            self.calls += 1
            for _ in range(3):
                with contextlib.suppress(cartwheel.Error):
                    return v.client.counter("usage", "ann", bucket_type="counters").increment()

        def check(self, v):
            assert v.client.counter("usage", "ann", bucket_type="counters").fetch() <= self.calls

    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(Meter, failures=tmp_path, shrink_seconds=0)
    lines = [line for line in str(caught.value).split("\nwhy\n")[0].splitlines() if " s  " in line]
    assert not any("its clock" in line for line in lines) and lines[-1].endswith("FAILS")
    assert any("changes" in line and not line.endswith(": ok") for line in lines)
