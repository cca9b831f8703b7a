"""Tests that a failure is never hidden, that correct code is not blamed, and that "why" identifies the cause."""

import asyncio
import contextlib
import functools
import sqlite3
from concurrent.futures import ThreadPoolExecutor

import pytest
from small import CALM, app_of, write

import cartwheel


@pytest.fixture
def story(tmp_path):
    def fuzz(app, scenario=CALM, **options):
        with pytest.raises(cartwheel.Failure) as caught:
            cartwheel.fuzz(app, scenario, 30, failures=tmp_path, **options)
        return str(caught.value)

    return fuzz


@pytest.fixture
def why(story):
    return lambda *arguments, **options: story(*arguments, **options).split("\nwhy\n")[1].split("\n\n")[0]


def asserts():
    raise AssertionError("the assertion")


def hidden_by_an_error(v):
    write(v)
    try:
        asserts()
    finally:
        v.client.put("b", str(v.id), "x", if_none_match=True)


def hidden_by_a_future(v):
    write(v)
    ThreadPoolExecutor().submit(asserts).exception()


async def hidden_by_gather(v):
    async def task():
        asserts()

    write(v)
    await asyncio.gather(task(), return_exceptions=True)


def hidden_by_a_caught_error(v):
    with contextlib.suppress(cartwheel.Error):
        hidden_by_an_error(v)


async def hidden_by_a_timeout(v):
    write(v)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(1):
            try:
                asserts()
            finally:
                await asyncio.sleep(2)


def hidden_by_a_callback(v):
    write(v)
    ThreadPoolExecutor().submit(int).add_done_callback(lambda _: asserts())


@pytest.mark.parametrize("crashes", [0, 0.99])
@pytest.mark.parametrize("go", [value for name, value in dict(globals()).items() if name.startswith("hidden_by")])
def test_nothing_hides_a_failed_assertion(story, go, crashes):
    assert "the assertion" in story(app_of(go), crashes=crashes, shrink_seconds=0).splitlines()[0]


def test_a_request_within_a_transaction_of_sqlite_is_not_blamed(story, tmp_path):
    def go(v):
        with contextlib.closing(sqlite3.connect(tmp_path / "shop.db", timeout=0.05)) as sql, sql:
            sql.execute("insert into orders values (1)")
            write(v)

    with contextlib.closing(sqlite3.connect(tmp_path / "shop.db")) as sql:
        sql.execute("create table orders (number int)")
    text = story(app_of(go))
    assert "cannot be simulated" in text and "a native lock" in text


def test_a_cache_of_a_module_is_reported(story):
    @functools.cache
    def price():
        return cartwheel.Client().get("prices", "tea").value

    text = story(app_of(lambda v: (price(), write(v))))
    assert "price`" in text and "native library" not in text


def add(v, bucket, merge=lambda siblings: set().union(*siblings)):
    v.client.update_json(bucket, "k", lambda siblings: sorted({v.id, *merge(siblings)}))


def read(v, bucket):
    return set().union(*v.client.get(bucket, "k").json_values)


class Recording(cartwheel.App):
    def __init__(self):
        self.added = set()

    def check(self, v):
        cart = read(v, "carts")
        v.client.get("visitors", "k")
        assert self.added <= cart


def test_why_blames_no_key_that_the_check_does_not_depend_on(why):
    class Shop(Recording):
        @cartwheel.visit
        def go(self, v):
            add(v, "carts", lambda siblings: max(siblings, default=[]))
            self.added.add(v.id)
            add(v, "visitors", lambda siblings: [])

    text = why(Shop)
    assert "carts/k" in text and "visitors" not in text


def test_why_blames_no_key_whose_siblings_are_all_there(why):
    def go(v):
        add(v, "items")
        v.client.update_json("counts", "k", lambda siblings: max(siblings, default=0) + 1)

    def check(self, v):
        assert len(read(v, "items")) == max(v.client.get("counts", "k").json_values, default=0)

    text = why(app_of(go, check=check))
    assert "counts/k" in text and "items/k" not in text


def test_why_reports_an_expiry(why):
    def go(v):
        v.client.put("b", str(v.id), "x", ttl=1)
        v.sleep(2)
        assert v.client.get("b", str(v.id)).values

    assert "it had expired" in why(app_of(go))


def test_why_reports_a_plain_overwrite(why):
    class Shop(Recording):
        @cartwheel.visit
        def go(self, v):
            add(v, "carts", lambda siblings: [])
            self.added.add(v.id)

    assert "and so replaced" in why(Shop)


def test_why_reports_a_refused_write(why):
    class Shop(Recording):
        @cartwheel.visit
        def go(self, v):
            with contextlib.suppress(cartwheel.ConditionFailed):
                v.client.put("carts", "k", [v.id], if_none_match=True)
            self.added.add(v.id)

    assert "The node refused it, and stored nothing" in why(Shop)


def test_why_reports_a_crash_between_two_writes(why):
    def check(self, v):
        assert read(v, "debits") == read(v, "credits")

    text = why(app_of(lambda v: (add(v, "debits"), add(v, "credits")), check=check), crashes=0.2)
    assert "to debits/k" in text and "Without crashes, the run passes" in text


def test_why_reports_a_retried_increment(why):
    class Likes(cartwheel.App):
        bucket_types = {"counters": {"datatype": "counter"}}
        likes = 0

        @cartwheel.visit
        def like(self, v):
            while True:
                with contextlib.suppress(cartwheel.Error):
                    v.client.counter("posts", "k", bucket_type="counters").increment()
                    break
                v.sleep(5)
            self.likes += 1

        def check(self, v):
            assert v.client.counter("posts", "k", bucket_type="counters").fetch() == self.likes

    assert "That retry had a new request id" in why(Likes, "hostile")


def test_why_admits_that_it_cannot_tell(why):
    class Confused(cartwheel.App):
        has_visited = False

        @cartwheel.visit
        def go(self, v):
            self.has_visited = True
            add(v, "carts")

        def check(self, v):
            read(v, "carts")
            assert not self.has_visited

    text = why(Confused)
    assert "cannot tell" in text and "carts/k" not in text
