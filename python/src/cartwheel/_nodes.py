"""Chooses the node for a request.

A failed node gets no more requests until it has answered a ping, unless all nodes have failed.
"""

from dataclasses import dataclass
from typing import Any, TypeVar

K = TypeVar("K")
V = TypeVar("V")

AVOIDANCE_MIN = 0.1
AVOIDANCE_MAX = 5.0
OPEN_WRITES_MIN = 4096


@dataclass(eq=False, slots=True)
class Node:
    target: Any
    """What the world needs to reach the node: a `Pool`, or the number of a simulated node."""
    host: object = None
    """The name that has this address, perhaps among others."""
    is_unproven: bool = False
    """Whether the name has both IPv4 and IPv6 addresses, and this one has never responded."""
    requests: int = 0
    avoidance: float = 0.0
    """The delay between the last failure and the next ping, or 0 if the node has responded since."""
    ping_at: float = 0.0

    def trust(self) -> None:
        self.avoidance, self.is_unproven = 0.0, False

    def suspect(self) -> None:
        """Makes the next request trigger a ping of this node."""
        self.ping_at, self.avoidance = 0.0, AVOIDANCE_MIN

    def avoid(self, now: float) -> None:
        avoidance = min(max(2 * self.avoidance, AVOIDANCE_MIN), AVOIDANCE_MAX)
        self.ping_at, self.avoidance = now + avoidance, avoidance


class Nodes:
    def __init__(self, count: int) -> None:
        self._all = [Node(number) for number in range(count)]
        self._selections = 0
        self.open_writes: dict[str, int] = {}
        """The IDs of the latest writes in doubt, each with the number of its attempts that may have been applied."""
        self.open_deletes: dict[tuple[str, str], str] = {}
        """The contexts of the latest deletes that may have been applied, by ID and path."""

    def current(self) -> list[Node]:
        return self._all

    def after_fork(self) -> None:
        """Forgets the requests and pings of the parent's threads, which never complete in the child."""
        self.open_writes, self.open_deletes = {}, {}

    def note_attempts(self, request_id: str, in_doubt: int) -> None:
        """Records how many attempts of a write may have been applied. Refused writes must not displace the others."""
        if in_doubt:
            remember(self.open_writes, request_id, in_doubt)
        else:
            self.open_writes.pop(request_id, None)

    def choose(self, nodes: list[Node], tried: dict[Node, int]) -> Node:
        """Selects the available node with the fewest requests, round-robin, or else the one with the least backoff.

        `tried` has the order of the call's failures. Those nodes come last, because one that refuses at once always has
        the fewest requests.
        """
        first = self._selections % len(nodes)
        self._selections += 1
        node = nodes[first]
        if node not in tried and not node.requests and not node.avoidance:
            return node

        def rank(node: Node) -> tuple[float, ...]:
            order = tried.get(node, 0)
            return node.avoidance > 0, node.is_unproven and order > 0, order, node.avoidance, node.requests

        return min(nodes[first:] + nodes[:first], key=rank)


def remember(latest: dict[K, V], key: K, value: V) -> None:
    """Adds an entry, and drops the oldest if there are too many."""
    latest[key] = value
    if len(latest) > 2 * OPEN_WRITES_MIN:
        for oldest in list(latest)[:OPEN_WRITES_MIN]:
            latest.pop(oldest, None)
