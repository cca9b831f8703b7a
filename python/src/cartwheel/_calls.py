"""Sends a request until a node responds, by the same rules as the Rust client.

A read may go to any node, any number of times. A write has the same id in all attempts. If a node may have done it,
the next attempt goes to the same node, unless that one cannot be reached or does not respond.
"""

from dataclasses import dataclass
from typing import Literal

from . import _errors as errors
from ._world import Request, Response, World

AVOIDANCE_MIN = 0.1
AVOIDANCE_MAX = 5.0

Kind = Literal["read", "write", "write once"]


@dataclass
class _Node:
    requests: int = 0
    avoided_until: float = 0.0
    avoidance: float = 0.0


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
        index, is_pinned, may_be_done, attempt = -1, False, False, 0
        while True:
            attempt += 1
            index = index if is_pinned else self._choose(avoid=index)
            result = self._attempt(index, request, max(min(self._attempt_timeout, deadline - world.now()), 0.001))
            if isinstance(result, Response):
                return result
            error, has_responded = result
            is_in_doubt = not isinstance(error, errors.Unreachable | errors.Overloaded | errors.Denied | errors.Refused)
            may_be_done |= is_in_doubt and kind != "read"
            is_pinned = is_in_doubt and kind == "write" and (has_responded or isinstance(error, errors.Broken))
            can_retry = not (isinstance(error, errors.Denied | errors.Refused) or (may_be_done and kind != "write"))
            pause = self._backoff * 2 ** min(attempt - 1, 8) * (0.5 + world.random_bits(8) / 510)
            if not can_retry or attempt >= self._attempts or world.now() + pause >= deadline:
                error.may_be_done, error.request_id = may_be_done, request.headers.get("X-Cartwheel-Request-Id")
                raise error
            has_other_node = not is_pinned and any(node.avoided_until <= world.now() for node in self._nodes)
            if not (has_other_node and attempt < len(self._nodes)):
                world.sleep(pause)

    def _attempt(self, index: int, request: Request, timeout: float) -> Response | tuple[errors.Error, bool]:
        """An error comes with whether the node has responded."""
        node = self._nodes[index]
        node.requests += 1
        try:
            response = self.world.send(index, request, timeout)
        except errors.Error as error:
            node.avoidance = min(max(2 * node.avoidance, AVOIDANCE_MIN), AVOIDANCE_MAX)
            node.avoided_until = self.world.now() + node.avoidance
            return error, False
        finally:
            node.requests -= 1
        node.avoidance = node.avoided_until = 0.0
        refusal = _error_of(response) if response.status >= 400 else None
        return (refusal, True) if refusal else response

    def _choose(self, avoid: int) -> int:
        """Selects the available node with the fewest requests, in turns among equal ones."""
        now, nodes, first = self.world.now(), self._nodes, self._selections % len(self._nodes)
        self._selections += 1
        node = nodes[first]
        if first != avoid and not node.requests and node.avoided_until <= now:
            return first
        turns: list[int] = [*range(first, len(nodes)), *range(first)]
        return min(turns, key=lambda at: (max(nodes[at].avoided_until - now, 0), at == avoid, nodes[at].requests))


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
