"""Sends a request until a node responds, by the same rules as the Rust client.

A read may go to any node, any number of times. A write has the same id in all attempts. If a node may have done it,
the next attempt goes to the same node, unless that one cannot be reached or does not respond.

A node that has failed gets no other request until it has answered a ping, unless all nodes have failed.
"""

from dataclasses import dataclass
from functools import partial
from typing import Literal

from . import _errors as errors
from ._world import CONNECT_TIMEOUT, Request, Response, World

AVOIDANCE_MIN = 0.1
AVOIDANCE_MAX = 5.0
PING_TIMEOUT = 2 * CONNECT_TIMEOUT

Kind = Literal["read", "write", "numbered write", "write once"]
"""An attempt of a numbered write replaces the earlier ones, so no other write may have its id."""


@dataclass
class _Node:
    requests: int = 0
    avoidance: float = 0.0
    """The pause between the last failure and the next ping. It is 0 if the node has responded since."""
    ping_at: float = 0.0


class Caller:
    def __init__(
        self, world: World, nodes: int, timeout: float, attempt_timeout: float, attempts: int, backoff: float
    ) -> None:
        if nodes < 1 or attempts < 1 or not min(timeout, attempt_timeout) > 0 or not backoff >= 0:
            raise ValueError("a client needs at least one node, at least one attempt, and timeouts above 0")
        self.world = world
        self._nodes = [_Node() for _ in range(nodes)]
        self._timeout, self._attempt_timeout = timeout, attempt_timeout
        self._attempts, self._backoff = attempts, backoff
        self._selections = 0

    def call(self, request: Request, kind: Kind) -> Response:
        """Returns a response with a value, or one that says that there is none."""
        world, deadline = self.world, self.world.now() + self._timeout
        index, is_pinned, in_doubt, attempt = -1, False, 0, 0
        while True:
            attempt += 1
            index = index if is_pinned else self._choose(avoid=index)
            self._ping_failed_nodes(but=index)
            result = self._attempt(index, request, max(min(self._attempt_timeout, deadline - world.now()), 0.001))
            if isinstance(result, Response):
                return result
            error, has_responded = result
            is_in_doubt = not isinstance(error, errors.Unreachable | errors.Overloaded | errors.Denied | errors.Refused)
            in_doubt += is_in_doubt and kind != "read"
            if in_doubt and kind == "numbered write":
                request = request._replace(headers=request.headers | {"X-Cartwheel-Attempt": str(in_doubt)})
            is_pinned = is_in_doubt and kind != "read" and (has_responded or isinstance(error, errors.Broken))
            can_retry = not (isinstance(error, errors.Denied | errors.Refused) or (in_doubt and kind == "write once"))
            pause = self._backoff * 2 ** min(attempt - 1, 8) * (0.5 + world.random_bits(8) / 510)
            if not can_retry or attempt >= self._attempts or world.now() + pause >= deadline:
                error.may_be_done, error.request_id = in_doubt > 0, request.headers.get("X-Cartwheel-Request-Id")
                raise error
            has_other_node = not is_pinned and any(not node.avoidance for node in self._nodes)
            if not (has_other_node and attempt < len(self._nodes)):
                world.sleep(pause)

    def _attempt(self, index: int, request: Request, timeout: float) -> Response | tuple[errors.Error, bool]:
        """An error comes with whether the node has responded."""
        node = self._nodes[index]
        node.requests += 1
        try:
            response = self.world.send(index, request, timeout)
        except errors.Error as error:
            self._record(node, has_responded=False)
            return error, False
        finally:
            node.requests -= 1
        self._record(node, has_responded=True)
        refusal = _error_of(response) if response.status >= 400 else None
        return (refusal, True) if refusal else response

    def _record(self, node: _Node, has_responded: bool) -> None:
        avoidance = 0.0 if has_responded else min(max(2 * node.avoidance, AVOIDANCE_MIN), AVOIDANCE_MAX)
        node.ping_at, node.avoidance = self.world.now() + avoidance, avoidance

    def _ping_failed_nodes(self, but: int) -> None:
        timeout = min(PING_TIMEOUT, self._attempt_timeout)
        for index, node in enumerate(self._nodes):
            if node.avoidance and index != but and node.ping_at <= self.world.now():
                node.ping_at = self.world.now() + timeout + node.avoidance
                self.world.ping(index, timeout, partial(self._record, node))

    def _choose(self, avoid: int) -> int:
        """Selects the available node with the fewest requests, in turns, or else the one that has failed least."""
        nodes, first = self._nodes, self._selections % len(self._nodes)
        self._selections += 1
        node = nodes[first]
        if first != avoid and not node.requests and not node.avoidance:
            return first
        turns: list[int] = [*range(first, len(nodes)), *range(first)]
        return min(
            turns, key=lambda at: (nodes[at].avoidance > 0, at == avoid, nodes[at].avoidance, nodes[at].requests)
        )


def _error_of(response: Response) -> errors.Error | None:
    status, body = response.status, response.body.decode(errors="replace").strip()
    text = response.headers.get("x-cartwheel-error") or (f"status {status}" if body.startswith("<") else body)
    if status == 404 and (body == "not found" or body.startswith("{")):
        return None
    if status == 404 and "bucket type" in body.lower():
        return errors.NoSuchType(body)
    if status in (401, 403, 426):
        return errors.Denied("the node needs a valid user and password" if status == 401 else text)
    if status in (409, 412) and "siblings" not in body:
        return errors.ConditionFailed("the condition does not hold")
    if "not_present" in body:
        return errors.NotPresent(body.removeprefix("Error:\n"))
    if status < 500 or body.startswith("Error:\n"):
        return errors.Refused(text.removeprefix("Error:\n"))
    if "unsatisfied" in body or "write failures" in body:
        return errors.QuorumUnmet(text)
    if "timed out" in body:
        return errors.TimedOut(text)
    if any(words in body for words in ("overload", "nothing was done", "store failed", "try again later")):
        return errors.Overloaded(text)
    return errors.Error(text)
