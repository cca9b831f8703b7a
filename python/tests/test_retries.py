"""Tests what the client sends to nodes that fail. A script stands in for the network."""

from collections.abc import Callable

import pytest

import cartwheel
from cartwheel._world import RealWorld, Request, Response


class Script(RealWorld):
    def __init__(self, *failures: type[cartwheel.Error]) -> None:
        self.failures = list(failures)
        self.sent: list[tuple[int, Request]] = []
        self.pings: list[Callable[[bool], None]] = []
        self.time = 0.0
        self.client = cartwheel.Client(["n1", "n2"], backoff=0, _world=self)

    def send(self, node: int, request: Request, timeout: float) -> Response:
        self.sent.append((node, request))
        self.last_timeout = timeout
        if self.failures:
            raise self.failures.pop(0)
        return Response(404, {}, b"not found") if request.method == "GET" else Response(204, {}, b"")

    def now(self) -> float:
        return self.time

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        self.pings.append(report)

    def headers(self, name: str) -> list[str | None]:
        return [request.headers.get(name) for _, request in self.sent]


def test_nodes_that_are_down_use_up_no_attempts() -> None:
    world = Script(*[cartwheel.Unreachable] * 5)
    cartwheel.Client([f"n{number}" for number in range(6)], _world=world).put("b", "k", "v")
    assert [node for node, _ in world.sent] == list(range(6))


def test_many_nodes_that_are_all_down_add_no_pauses() -> None:
    world = Script(*[cartwheel.Unreachable] * 100)
    pauses: list[float] = []
    world.sleep = pauses.append
    client = cartwheel.Client([f"n{number}" for number in range(20)], _world=world)
    for _ in range(2):
        with pytest.raises(cartwheel.Unreachable):
            client.get("b", "k")
    assert 0 < sum(pauses) <= 2 * (0.05 + 0.1 + 0.2)


def test_a_failed_node_gets_no_request_until_it_has_answered_a_ping() -> None:
    world = Script(cartwheel.TimedOut)

    def nodes_used_a_minute_later() -> set[int]:
        world.time += 60
        world.sent.clear()
        for _ in range(4):
            world.client.put("b", "k", "v")
        return {node for node, _ in world.sent}

    world.client.put("b", "k", "v")
    for is_answered in [False, True]:
        assert nodes_used_a_minute_later() == {1}
        world.pings.pop()(is_answered)
    assert nodes_used_a_minute_later() == {0, 1}


def test_a_call_tries_a_busy_node_before_it_returns_to_those_that_refuse() -> None:
    world = Script()
    client = cartwheel.Client(["n1", "n2", "n3"], backoff=0, _world=world)
    nodes = []

    def send(node: int, request: Request, timeout: float) -> Response:
        nodes.append(node)
        if node > 0:
            return Response(503, {"x-cartwheel-error-code": "not_serving"}, b"not a member")
        if len(nodes) == 1:
            client.get("b", "during the first call")
        return Response(404, {}, b"not found")

    world.send = send
    client.get("b", "k")
    assert nodes == [0, 1, 2, 0]


@pytest.mark.parametrize(("homes", "has_context"), [("0", False), ("1", True)])
def test_a_removal_takes_no_context_from_a_read_that_no_home_answered(homes: str, has_context: bool) -> None:
    world = Script()
    send = world.send

    def send_to_set(node: int, request: Request, timeout: float) -> Response:
        if request.method != "GET":
            return send(node, request, timeout)
        return Response(200, {"x-cartwheel-homes": homes}, b'{"type": "set", "value": ["tea"], "context": "seen"}')

    world.send = send_to_set
    world.client.set("b", "k", bucket_type="sets").remove("milk")
    assert [b"context" in request.body for _, request in world.sent] == [has_context]


@pytest.mark.parametrize(("request_id", "numbers"), [(None, [None, None, "1", "2"]), ("7" * 32, [None] * 4)])
def test_attempts_in_doubt_are_counted_for_a_generated_id(request_id: str | None, numbers: list[str | None]) -> None:
    for write in [cartwheel.Client.put, cartwheel.Client.delete]:
        world = Script(cartwheel.Unreachable, cartwheel.Broken, cartwheel.TimedOut)
        write(world.client, "b", "k", "value or context", request_id=request_id)
        assert world.headers("X-Cartwheel-Attempt") == numbers


@pytest.mark.parametrize(
    "write",
    [
        lambda client, **options: client.put("b", "k", "v", **options),
        lambda client, **options: client.delete("b", "k", "context", **options),
        lambda client, **options: client.set("b", "k", bucket_type="sets").add("milk", **options),
        lambda client, **options: client.counter("b", "k", bucket_type="counters").increment(**options),
    ],
)
def test_a_retry_by_id_continues_to_number_the_attempts(write) -> None:
    world = Script(*[cartwheel.TimedOut] * 5)
    with pytest.raises(cartwheel.TimedOut) as caught:
        write(world.client)
    write(world.client, request_id=caught.value.request_id)
    assert world.headers("X-Cartwheel-Attempt") == [None, "1", "2", "3", "4", "5"]


@pytest.mark.parametrize("own_id", [None, "7" * 32])
def test_a_delete_that_is_retried_by_id_spares_a_later_write(own_id: str | None) -> None:
    world = Script(*[cartwheel.TimedOut] * 4)
    send, contexts = world.send, iter(["first", "later"])

    def send_to_changing_key(node: int, request: Request, timeout: float) -> Response:
        if request.method == "GET":
            return Response(200, {"x-riak-vclock": next(contexts), "content-type": "text/plain"}, b"v")
        return send(node, request, timeout)

    world.send = send_to_changing_key
    with pytest.raises(cartwheel.TimedOut) as caught:
        world.client.delete("b", "k", request_id=own_id)
    world.client.delete("b", "k", request_id=caught.value.request_id)
    assert world.headers("X-Riak-Vclock") == ["first"] * 5


def test_the_id_of_a_numbered_write_serves_no_other_value_or_context() -> None:
    world = Script(*[cartwheel.TimedOut] * 4)
    with pytest.raises(cartwheel.TimedOut) as caught:
        world.client.put("b", "k", "v")
    for value, context in [("v", None), ("other", None), ("v", "other")]:
        world.client.put("b", "k", value, context, request_id=caught.value.request_id)
    sent_ids = world.headers("X-Cartwheel-Request-Id")
    assert [sent_id == caught.value.request_id for sent_id in sent_ids] == [True] * 5 + [False] * 2


def test_reads_before_writes_limit_what_fallbacks_may_fill() -> None:
    world = Script()
    world.client.delete("b", "k")
    world.client.set("b", "k", bucket_type="sets").remove("x")
    world.client.update("b", "k", len)
    world.client.update_json("b", "k", len)
    queries = [request.path.partition("?")[2] for _, request in world.sent if request.method == "GET"]
    assert queries == ["fill=never"] * 2 + ["fill=with_siblings"] * 2


def test_the_last_node_that_can_be_reached_gets_the_whole_timeout() -> None:
    world = Script(cartwheel.Unreachable)
    world.client.get("b", "k", timeout=60)
    assert world.last_timeout == 60


@pytest.mark.parametrize(
    ("code", "body", "kind", "may_be_done"),
    [
        ("timeout", b"overloaded; nothing was done", cartwheel.TimedOut, True),
        ("overloaded", b"request timed out", cartwheel.Overloaded, False),
        ("undecodable", b"", cartwheel.Refused, True),
        ("of_a_later_release", b"overloaded; nothing was done", cartwheel.UnexpectedResponse, True),
        (None, b"request timed out", cartwheel.TimedOut, True),
        (None, b"overload", cartwheel.Overloaded, True),
    ],
)
def test_the_code_of_an_error_overrides_its_text(
    code: str | None, body: bytes, kind: type[cartwheel.Error], may_be_done: bool
) -> None:
    class Failing(RealWorld):
        def __init__(self) -> None:
            pass

        def send(self, node: int, request: Request, timeout: float) -> Response:
            return Response(400, {"x-cartwheel-error-code": code}, body) if code else Response(503, {}, body)

    with pytest.raises(kind) as caught:
        cartwheel.Client(["n1"], attempts=1, _world=Failing()).put("b", "k", "v")
    assert caught.value.may_be_done == may_be_done


def test_refused_writes_do_not_displace_one_in_doubt() -> None:
    world = Script(cartwheel.TimedOut, *[cartwheel.Unreachable] * 8192)
    client = cartwheel.Client(["n1"], attempts=1, _world=world)
    with pytest.raises(cartwheel.TimedOut) as caught:
        client.put("b", "k", "v")
    for _ in range(8192):
        with pytest.raises(cartwheel.Unreachable):
            client.put("b", "other", "v")

    client.put("b", "k", "v", request_id=caught.value.request_id)
    assert world.headers("X-Cartwheel-Attempt")[-1] == "1"


REFUSAL = {"x-cartwheel-error-code": "not_serving"}


@pytest.mark.parametrize(
    ("status", "headers", "may_be_done"),
    [
        (503, REFUSAL, False),
        (503, REFUSAL | {"server": "nginx/1.22.1"}, True),
        (503, REFUSAL | {"server": "awselb/2.0", "x-cartwheel-applied": "no"}, True),
        (503, REFUSAL | {"via": "1.1 edge"}, True),
        (503, REFUSAL | {"server": "nginx", "x-cartwheel-proxy-attempts": "2"}, True),
        (503, REFUSAL | {"server": "nginx", "x-cartwheel-proxy-attempts": "1"}, False),
        (429, {}, True),
        (429, {"server": "nginx", "x-cartwheel-proxy-attempts": "1"}, True),
    ],
)
def test_a_refusal_is_in_doubt_if_a_proxy_may_have_tried_another_node(
    status: int, headers: dict[str, str], may_be_done: bool
) -> None:
    world = Script()
    world.send = lambda node, request, timeout: world.sent.append((node, request)) or Response(status, headers, b"")
    with pytest.raises(cartwheel.Overloaded) as caught:
        world.client.put("b", "k", "v")
    assert caught.value.may_be_done == may_be_done
    assert world.headers("X-Cartwheel-Attempt") == ([None, "1", "2", "3"] if may_be_done else [None] * 4)
    assert [node for node, _ in world.sent] == [0, 1, 0, 1]


@pytest.mark.parametrize(("server", "may_be_done"), [("envoy", True), ("MochiWeb/3.0 WebMachine/1.11", False)])
def test_a_condition_that_fails_behind_a_proxy_is_in_doubt(server: str, may_be_done: bool) -> None:
    world = Script()
    world.send = lambda *_: Response(412, {"server": server}, b"")
    with pytest.raises(cartwheel.ConditionFailed) as caught:
        world.client.put("b", "k", "v", if_none_match=True)
    assert caught.value.may_be_done == may_be_done


def test_a_write_that_cannot_be_retried_gets_the_whole_timeout() -> None:
    world = Script()
    send, denied = world.send, Response(403, {"x-cartwheel-error-code": "denied"}, b"")
    world.send = lambda node, request, timeout: denied if request.method == "GET" else send(node, request, timeout)
    world.client.delete("b", "k")
    assert world.last_timeout == 30
