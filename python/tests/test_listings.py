"""Tests how the clients show that a listing lacks a majority of the replicas."""

import json
from collections.abc import Callable

import pytest
from clients import both_clients, response, server

import cartwheel
from cartwheel._world import RealWorld, Request, Response


@both_clients
@pytest.mark.parametrize("mark", [{}, {"partial": True}])
def test_a_partial_listing_says_so(connect, mark):
    body = json.dumps({"keys": ["k"], "buckets": ["k"], **mark}).encode()
    with server(lambda _: [response(200, body)]) as address:
        client = connect([address])
        for names in [client.keys("b"), client.buckets(), *client.query_pages("b", "age_int", 1)]:
            assert (names, names.is_partial) == (["k"], bool(mark))
        assert list(client.query("b", "age_int", 1)) == ["k"]


def test_every_listing_sends_its_pr():
    class Strict(RealWorld):
        def __init__(self) -> None:
            pass

        def send(self, node: int, request: Request, timeout: float) -> Response:
            assert "pr=quorum" in request.path
            return Response(200, {}, b'{"error": "insufficient_vnodes_available"}')

    client = cartwheel.Client(["n1"], attempts=1, _world=Strict())
    for listing in [
        lambda: client.keys("b", pr="quorum"),
        lambda: client.buckets(pr="quorum"),
        lambda: list(client.query("b", "age_int", 1, pr="quorum")),
        lambda: list(client.query_pages("b", "age_int", 1, pr="quorum")),
    ]:
        with pytest.raises(cartwheel.QuorumUnmet):
            listing()


def test_a_listing_without_a_majority_is_tried_on_another_node_and_raises_if_all_refuse() -> None:
    class Refusing(RealWorld):
        def __init__(self, refusals: int) -> None:
            self.refusals = refusals
            self.asked: list[int] = []

        def send(self, node: int, request: Request, timeout: float) -> Response:
            self.asked.append(node)
            if len(self.asked) > self.refusals:
                return Response(200, {}, b'{"keys": ["k"], "buckets": ["k"]}')
            return Response(503, {"x-cartwheel-error-code": "uncovered"}, b"insufficient_vnodes_available")

    listings: list[Callable[[cartwheel.Client], list[str]]] = [
        lambda client: client.keys("b"),
        lambda client: client.buckets(),
        lambda client: list(client.query("b", "age_int", 1)),
    ]
    for listing in listings:
        world = Refusing(1)
        assert listing(cartwheel.Client(["n1", "n2"], attempts=2, _world=world)) == ["k"]
        assert sorted(world.asked) == [0, 1]
        with pytest.raises(cartwheel.QuorumUnmet):
            listing(cartwheel.Client(["n1", "n2"], attempts=2, _world=Refusing(2)))
