"""Tests `create_bucket_type`."""

import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from clients import both_clients
from small import app_of

import cartwheel

SETS = {"datatype": "set"}


@both_clients
def test_a_new_type_works_at_every_node_at_once(connect: Callable[..., cartwheel.Client], cluster: Any) -> None:
    client, name = connect([node.replace("127.0.0.1", "localhost") for node in cluster.nodes]), uuid.uuid4().hex
    client.create_bucket_type(name, SETS)
    for node in cluster.nodes:
        assert cartwheel.Client(node).props("b", bucket_type=name)["datatype"] == "set"

    client.create_bucket_type(name, SETS | {"ttl": 0})
    with pytest.raises(cartwheel.Refused, match="exists, and its datatype is 'set'"):
        client.create_bucket_type(name, {"datatype": "map"})
    with pytest.raises(cartwheel.Refused, match="did you mean ttl"):
        client.create_bucket_type(f"other-{name}", {"tll": 1})


def test_parallel_tests_can_create_the_same_type_while_a_node_is_down(cluster: Any) -> None:
    client, name = cartwheel.Client([*cluster.nodes, f"127.0.0.1:{cluster.port + 5}"]), uuid.uuid4().hex

    def use(item: str) -> None:
        client.create_bucket_type(name, SETS)
        client.set("b", "k", bucket_type=name).add(item)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(use, "abcd"))
    assert client.set("b", "k", bucket_type=name).fetch(r="all") == list("abcd")


def test_a_simulation_accepts_only_the_types_that_the_app_declares(tmp_path: Path) -> None:
    def creates(v: cartwheel.Visit) -> None:
        v.client.create_bucket_type("sets", SETS)
        v.client.set("b", "k", bucket_type="sets").add(str(v.id))

    assert cartwheel.fuzz(app_of(creates, bucket_types={"sets": SETS}), seeds=2, failures=tmp_path).visits["go"]
    with pytest.raises(cartwheel.Failure, match="bucket_types"):
        cartwheel.fuzz(app_of(creates), seeds=2, failures=tmp_path)
