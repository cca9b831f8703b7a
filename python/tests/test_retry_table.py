"""Runs the cases of conformance/retries.toml."""

import tomllib
from pathlib import Path

import pytest

import cartwheel
from cartwheel._world import RealWorld, Response

CASES = tomllib.loads((Path(__file__).parents[2] / "conformance/retries.toml").read_text())["case"]

REQUESTS = {
    "get": lambda client: client.get("b", "k"),
    "put": lambda client: client.put("b", "k", "v"),
    "named put": lambda client: client.put("b", "k", "v", request_id="7" * 32),
    "delete": lambda client: client.delete("b", "k", "read"),
    "increment": lambda client: client.counter("b", "k", bucket_type="t").increment(),
    "add": lambda client: client.set("b", "k", bucket_type="t").add("milk"),
}


class Nodes(RealWorld):
    def __init__(self, failures):
        self.failures = list(failures)
        self.attempts = []

    def ping(self, node, timeout, done):
        pass

    def send(self, node, request, timeout):
        self.attempts.append("ab"[node] + request.headers.get("X-Cartwheel-Attempt", "0"))
        if not self.failures:
            return Response(404, {}, b"not found") if request.method == "GET" else Response(204, {}, b"")
        failure = self.failures.pop(0)
        if error := {"broken": cartwheel.Broken, "silent": cartwheel.TimedOut}.get(failure):
            raise error
        headers = {"x-cartwheel-error-code": failure.rstrip("!"), "x-cartwheel-error": "why"}
        return Response(503, headers | ({"x-cartwheel-applied": "no"} if failure.endswith("!") else {}), b"")


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_the_client_follows_the_table(case):
    for request in case["requests"]:
        nodes = Nodes(case["failures"])
        try:
            REQUESTS[request](cartwheel.Client(["a", "b"], backoff=0, _world=nodes))
            outcome = "ok"
        except cartwheel.Error as error:
            outcome = "unknown" if error.may_be_done else "not applied"
        assert (nodes.attempts, outcome) == (case["attempts"], case["outcome"]), request


def test_a_key_that_is_still_deleted_is_not_modified_even_after_an_attempt_in_doubt():
    class Deleted(Nodes):
        def send(self, node, request, timeout):
            if request.method == "GET":
                return Response(404, {"x-riak-vclock": "tombstone"}, b"not found")
            return super().send(node, request, timeout)

    nodes = Deleted(["broken", "key_missing"])
    cartwheel.Client(["a"], backoff=0, _world=nodes).put("b", "k", "v", "tombstone", if_not_modified=True)
    assert len(nodes.attempts) == 3
