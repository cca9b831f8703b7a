"""Tests that an exception is judged by its cause."""

import asyncio
import json

import pytest
from small import CALM, app_of, write

import cartwheel

OUTAGE = {
    **CALM,
    "duration": "45s",
    "fault": [{"crash": {"at": "2s", "lasts": "40s", "node": node}} for node in (1, 2, 3)],
    "app_visit": [{"at": at, "client": 1, "id": id, "name": "go"} for id, at in ((1, "1s"), (2, "3s"))],
}
STALL = {**OUTAGE, "fault": [{"pause": {"at": "2s", "lasts": "40s", "node": node}} for node in (1, 2, 3)]}


class SaveFailed(Exception):
    pass


def handling(handler):
    def go(v):
        try:
            write(v)
        except cartwheel.Error as error:
            handler(error)

    return go


def raise_from(error):
    raise SaveFailed from error


def raise_plainly(error):
    raise SaveFailed


def raise_from_none(error):
    raise SaveFailed from None


def raise_twice(error):
    try:
        raise_from(error)
    except SaveFailed as inner:
        raise RuntimeError from inner


def raise_group(error):
    raise SaveFailed from ExceptionGroup("attempts", [error])


def after_handling(exception_of):
    def go(v):
        errors = []
        handling(errors.append)(v)
        if errors:
            raise exception_of(errors[0])

    return go


async def waits(v):
    await asyncio.wait_for(v.async_client.put("b", str(v.id), "x"), 1)


async def wraps_its_timeout(v):
    try:
        async with asyncio.timeout(1):
            await asyncio.gather(v.async_client.put("b", str(v.id), "x"))
    except TimeoutError as error:
        raise SaveFailed from error


@pytest.fixture
def story(tmp_path):
    def fuzz(go, scenario=OUTAGE):
        with pytest.raises(cartwheel.Failure) as caught:
            cartwheel.fuzz(app_of(go), scenario, 1, failures=tmp_path, shrink_seconds=0)
        return str(caught.value)

    return fuzz


@pytest.mark.parametrize("handler", [raise_from, raise_plainly, raise_from_none, raise_twice, raise_group])
def test_an_exception_for_a_failed_request_only_ends_its_visit(handler):
    assert cartwheel.fuzz(app_of(handling(handler)), OUTAGE, 1).errors == {"go": 1}


class GaveUp(Exception):
    def __init__(self, last):
        super().__init__("gave up")
        self.last = last


@pytest.mark.parametrize("exception_of", [SaveFailed, GaveUp, lambda error: SaveFailed("attempts", [error])])
def test_an_error_that_an_exception_holds_is_its_cause(exception_of):
    assert cartwheel.fuzz(app_of(after_handling(exception_of)), OUTAGE, 1).errors == {"go": 1}


def raising(kind):
    def handler(error):
        raise kind

    return handler


@pytest.mark.parametrize("kind", [ValueError, KeyError, NotImplementedError])
def test_a_function_that_rejects_the_call_of_a_handler_fails_the_test(story, kind):
    assert kind.__name__ in story(handling(raising(kind)))


def test_a_framework_may_answer_a_failed_request_with_a_server_error(story):
    def abort(status):
        names = {"Abort": type("Abort", (Exception,), {"code": status})}
        exec(compile("def abort(error): raise Abort", json.__file__, "exec"), names)  # noqa: S102
        return names["abort"]

    assert cartwheel.fuzz(app_of(handling(abort(503))), OUTAGE, 1).errors == {"go": 1}
    assert "Abort" in story(handling(abort(404)))


@pytest.mark.parametrize("go", [waits, wraps_its_timeout])
def test_a_timeout_during_a_slow_request_only_ends_its_visit(go):
    summary = cartwheel.fuzz(app_of(go), STALL, 1)
    assert summary.errors == {"go": 1} and summary.met["go"]["timed_out"] == 1


def test_a_timeout_without_a_slow_request_fails_the_test(story):
    async def go(v):
        write(v)
        await asyncio.wait_for(asyncio.Event().wait(), 1)

    assert "TimeoutError" in story(go, CALM)


@pytest.mark.parametrize(("handler", "name"), [(lambda error: error.code, "AttributeError"), (json.loads, "TypeError")])
def test_a_bug_in_a_handler_fails_the_test_even_if_it_is_wrapped(story, handler, name):
    def wrapped(v):
        try:
            handling(handler)(v)
        except Exception as error:
            raise SaveFailed from error

    assert name in story(handling(handler))
    assert "SaveFailed" in story(wrapped)


def test_wrapped_siblings_fail_the_test(story):
    def go(v):
        v.client.put("b", "k", v.id)
        try:
            v.client.get("b", "k").json()
        except cartwheel.Error as error:
            raise SaveFailed from error

    assert "SaveFailed" in story(go, CALM)


def test_an_exception_without_a_cause_gets_advice(story):
    text = story(after_handling(lambda error: SaveFailed("gave up")))
    assert "raise it `from` the client's error" in text and "If that write succeeds, the run passes" in text
    assert "No request of go #1 had failed" in story(lambda v: (write(v), raise_plainly(None)))
