"""Tests how a call spends its time, and what it remembers, in a world with a fake clock."""

import contextvars

import pytest

import cartwheel
from cartwheel._world import SIMULATED, Response, Simulated


class SlowNodes:
    def __init__(self, *delays):
        self.delays, self.time, self.sent = delays, 0, []

    def client(self, **options):
        return cartwheel.Client(map(str, self.delays), backoff=0, _world=self, **options)

    def send(self, node, request, timeout):
        self.sent.append((node, request.method))
        if isinstance(self.delays[node], BaseException):
            raise self.delays[node]
        self.time += min(self.delays[node], timeout)
        if self.delays[node] > timeout:
            raise cartwheel.TimedOut
        found = Response(200, {"x-riak-vclock": "AA=="}, b'{"type":"set","value":[],"context":"AA=="}')
        return found if request.method == "GET" else Response(204, {}, b"")

    def ping(self, node, timeout, report):
        pass

    def now(self):
        return self.time

    def sleep(self, seconds):
        self.time += seconds

    def random_bits(self, count):
        return 0


def test_the_read_and_the_write_of_a_call_share_its_timeout():
    for call in [
        lambda client: client.update_json("b", "k", len),
        lambda client: client.delete("b", "k"),
        lambda client: client.set("b", "k", bucket_type="sets").remove("x"),
    ]:
        world = SlowNodes(3)
        with pytest.raises(cartwheel.TimedOut) as caught:
            call(world.client(timeout=5))
        assert (world.time, caught.value.may_be_done) == (5, True)


def test_nothing_is_sent_after_the_timeout():
    world = SlowNodes(1)
    with pytest.raises(cartwheel.TimedOut) as caught:
        world.client().update("b", "k", lambda _: world.sleep(9) or "late", timeout=5)
    assert (world.sent, caught.value.may_be_done) == ([(0, "GET")], False)


@pytest.mark.parametrize(("delays", "seconds"), [([50], 60), ([99, 1], 11), ([35, 35, 35], 55)])
def test_the_last_silent_node_gets_all_the_time(delays, seconds):
    world = SlowNodes(*delays)
    world.client().get("b", "k", timeout=60)
    assert world.time == seconds


def test_a_numbered_write_leaves_a_node_after_its_second_failure():
    world = SlowNodes(cartwheel.Broken(), 0)
    world.client().put("b", "k", "v")
    assert [node for node, _ in world.sent] == [0, 0, 1]


def test_a_node_at_which_the_program_gave_up_must_answer_a_ping():
    client = SlowNodes(SystemExit(), 0).client()
    with pytest.raises(SystemExit):
        client.get("b", "k")
    for _ in range(2):
        client.get("b", "k")


def test_a_simulated_run_inherits_nothing_from_the_one_before():
    cart = cartwheel.Client("127.0.0.1:1").set("b", "k", bucket_type="sets")

    def run():
        world = SlowNodes(99, 0)
        SIMULATED.set(Simulated(object(), 2, world, world))
        cart.remove("x")
        cart.fetch()
        return world.sent

    for _ in range(2):
        assert contextvars.Context().run(run) == [(0, "GET"), (1, "GET"), (1, "POST"), (1, "GET")]
