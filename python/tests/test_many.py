"""Tests `exists` and the calls for many keys, on real nodes, on nodes that fail, and in a simulation."""

import threading
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from clients import both_clients, response, server, value
from small import app_of

import cartwheel

STORED = b"HTTP/1.1 204 No Content\r\nVary: Accept-Encoding\r\n\r\n"

Connect = Callable[..., cartwheel.Client]


@both_clients
def test_many_keys_are_written_read_replaced_and_deleted(connect: Connect, cluster: Any) -> None:
    client, bucket = connect(cluster.nodes), uuid.uuid4().hex
    values = {f"k{number}": number for number in range(50)}
    client.put_many(bucket, values, w="all")
    found = client.get_many(bucket, ["missing", *values, "k0"])
    assert [(key, got.json()) for key, got in found.items()] == [("missing", None), *values.items()]

    client.put_many(bucket, {"k0": [], "k1": []}, {"k0": found["k0"].context}, w="all")
    assert [len(got.values) for got in client.get_many(bucket, ["k0", "k1"]).values()] == [1, 2]
    assert [client.exists(bucket, key) for key in ("k0", "k1", "missing")] == [True, True, False]

    client.delete_many(bucket, values, {"k1": found["k1"].context}, w="all")
    assert [key for key in values if client.exists(bucket, key)] == ["k1"]
    assert client.get_many(bucket, []) == {}


@both_clients
def test_keys_are_in_flight_together(connect: Connect) -> None:
    all_have_come = threading.Barrier(8, timeout=60)
    with server(lambda key: [all_have_come.wait() is None or value(key)]) as node:
        found = connect(node, attempts=1).get_many("b", list("abcdefgh"))
    assert [got.text for got in found.values()] == list("abcdefgh")


@both_clients
def test_each_key_that_fails_has_its_own_fate(connect: Connect) -> None:
    answers = {b"lost": None, b"invalid": response(400, b"no", b"X-Cartwheel-Error-Code: invalid\r\n")}
    with server(lambda key: [answers.get(key, STORED)]) as node:
        client = connect(node, backoff=0.001)
        with pytest.raises(cartwheel.Incomplete, match="2 of 4 keys failed") as caught:
            client.put_many("b", dict.fromkeys(["a", "lost", "invalid", "z"], 1))
        with pytest.raises(cartwheel.Refused):
            client.get_many("b", ["invalid"])
    fates = {key: (type(error), error.may_be_done) for key, error in caught.value.errors.items()}
    assert fates == {"lost": (cartwheel.Broken, True), "invalid": (cartwheel.Refused, False)}
    assert caught.value.may_be_done and caught.value.errors["lost"].request_id


@both_clients
@pytest.mark.parametrize("timeout", [None, 0.5])
def test_silent_nodes_cost_one_timeout(
    connect: Connect, timeout: float | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cartwheel._calls.TIMEOUT", 600 if timeout else 0.5)
    with server(lambda _: []) as node, pytest.raises(cartwheel.Incomplete) as caught:
        connect(node).put_many("b", dict.fromkeys(map(str, range(100)), 1), timeout=timeout)
    errors = list(caught.value.errors.values())
    assert len(errors) == 100 and not any(error.may_be_done for error in errors[16:])


def test_a_mistake_is_rejected_before_any_key_is_written() -> None:
    asked: list[bytes] = []
    with server(lambda key: asked.append(key) or [STORED]) as node:
        client, keys = cartwheel.Client(node), [*map(str, range(50)), "last"]
        for mistake in [
            lambda: client.put_many("b", dict.fromkeys(keys, 1) | {"last": object()}),
            lambda: client.delete_many("b", [*keys, ""]),
            lambda: client.delete_many("b", keys, {"last": "\n"}),
            lambda: client.delete_many("b", keys, quorum=1),
            lambda: client.delete_many("b", "alice"),
        ]:
            with pytest.raises((TypeError, ValueError)):
                mistake()
    assert not asked


def copies(v: cartwheel.Visit) -> None:
    keys = [f"{v.id}-{number}" for number in range(3)]
    v.client.put_many("b", dict.fromkeys(keys, v.id), w="all", pw="all")
    assert all(got.json_values == [v.id] for got in v.client.get_many("b", keys, r="all", pr="all").values())
    v.client.delete_many("b", keys[:2])


async def copies_with_tasks(v: cartwheel.Visit) -> None:
    keys = [f"{v.id}-{number}" for number in range(3)]
    await v.async_client.put_many("b", dict.fromkeys(keys, v.id))
    assert list(await v.async_client.get_many("b", keys)) == keys
    await v.async_client.exists("b", keys[0])


@pytest.mark.parametrize("visit", [copies, copies_with_tasks])
def test_many_keys_work_in_a_simulation_with_faults_and_crashes(visit: Callable[..., Any], tmp_path: Path) -> None:
    first, second = (cartwheel.fuzz(app_of(visit), seeds=2, crashes=0.05, failures=tmp_path) for _ in range(2))
    assert first.visits["go"] > 0 and (first.visits, first.met) == (second.visits, second.met)


def test_a_simulation_finds_a_race_between_get_many_and_put_many(tmp_path: Path) -> None:
    def overwrites(v: cartwheel.Visit) -> None:
        found = v.client.get_many("b", ["x", "y"])
        assert all(len(got.values) < 2 for got in found.values()), "siblings"
        v.client.put_many("b", dict.fromkeys(found, v.id), {key: got.context for key, got in found.items()})

    with pytest.raises(cartwheel.Failure, match="siblings"):
        cartwheel.fuzz(app_of(overwrites), seeds=20, shrink_seconds=0, failures=tmp_path)
