"""Runs the cases of conformance/connections.toml, and others about names and their addresses."""

import socket
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from clients import both_clients
from network import Network

import cartwheel

CASES = tomllib.loads((Path(__file__).parents[2] / "conformance/connections.toml").read_text())["case"]
NAME = "carts.example:8098"

Connect = Callable[..., cartwheel.Client]


@pytest.fixture
def network(monkeypatch: pytest.MonkeyPatch) -> Iterator[Network]:
    network = Network(monkeypatch)
    yield network
    for node in network.nodes:
        node.stop()


@both_clients
@pytest.mark.parametrize("method", ["put", "get"])
@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_the_client_follows_the_table(connect: Connect, method: str, case: dict[str, Any], network: Network) -> None:
    for kind in case["addresses"]:
        network.add(kind)
    client, began = connect(NAME, timeout=case.get("timeout")), network.time
    body = bytes(network.value_bytes if "trickling" in case["addresses"] else 1)

    def outcome() -> str:
        try:
            client.put("b", "k", body) if method == "put" else client.get("b", "k")
        except cartwheel.Error:
            return "fails"
        return "ok"

    outcomes = [outcome() for _ in range(4)]
    if "later" in case:
        network.named = [network.nodes[index] for index in case["later"]]
        for node in set(network.nodes) - set(network.named):
            node.stop()
        for kind in case["later_new"]:
            network.add(kind)
        network.sleep(60)
        outcomes += [outcome() for _ in range(8)]

    assert set(outcomes) == {case["outcome"]}
    assert [index for index, node in enumerate(network.nodes) if node.served] == case["served"]
    assert network.time - began <= case["seconds_max"]


@both_clients
def test_a_put_that_exceeds_the_send_queue_goes_on_while_bytes_flow(connect: Connect, network: Network) -> None:
    network.value_bytes = 600_000
    node = network.add("trickling")
    connect(NAME).put("b", "k", bytes(network.value_bytes))
    assert (node.accepted, node.served) == (1, 1)


@both_clients
@pytest.mark.parametrize("kinds", [("down", "ok"), ("unreachable", "ok"), ("ok", "down")])
def test_the_other_address_family_costs_nothing(connect: Connect, kinds: tuple[str, str], network: Network) -> None:
    network.add(kinds[0], socket.AF_INET6)
    network.add(kinds[1])
    client, began = connect(NAME, attempts=1), network.time
    for _ in range(4):
        client.get("b", "k")
    assert network.time == began


def test_a_balancer_with_a_dead_ipv6_address_gets_its_second_attempt(network: Network) -> None:
    network.add("down", socket.AF_INET6)
    network.add("balancer")
    assert cartwheel.Client(NAME, attempts=2).get("b", "k").is_found


def test_a_busy_client_finds_a_new_address_without_a_new_connection(network: Network) -> None:
    first, client = network.add("ok"), cartwheel.Client(NAME)
    client.get("b", "k")
    second = network.add("ok")
    for _ in range(35):
        network.sleep(1)
        client.get("b", "k")
    assert (first.accepted, second.accepted, second.served > 0) == (1, 1, True)
    assert network.lookups <= 3


def test_a_new_connection_leaves_an_address_that_the_name_has_lost(network: Network) -> None:
    old, client = network.add("ok"), cartwheel.Client(NAME, attempts=1)
    client.get("b", "k")
    network.named.clear()
    new = network.add("ok")
    network.sleep(0.01)
    client.close()
    client.put("b", "k", "v")
    assert (old.served, new.served) == (1, 1)


def test_the_known_addresses_serve_while_lookups_fail(network: Network) -> None:
    node, client = network.add("ok"), cartwheel.Client(NAME, attempts=1)
    client.get("b", "k")
    network.named.clear()
    network.sleep(60)
    client.get("b", "k")
    assert node.accepted == 2
    with pytest.raises(cartwheel.Unreachable, match="the name server has failed"):
        cartwheel.Client(NAME).get("b", "k")


def test_a_silent_address_loses_its_idle_connections(network: Network, monkeypatch: pytest.MonkeyPatch) -> None:
    node, client = network.add("ok"), cartwheel.Client(NAME, attempts=1, attempt_timeout=1)
    monkeypatch.setattr("cartwheel._world.block_for_any", lambda waits: node.step() or dict.fromkeys(waits, True))
    client.get_many("b", ["a", "b", "c"])
    assert node.accepted == 3

    node.kind = "hung"
    with pytest.raises(cartwheel.TimedOut):
        client.get("b", "k")
    node.kind = "ok"
    client.get("b", "k")
    assert node.accepted == 4
