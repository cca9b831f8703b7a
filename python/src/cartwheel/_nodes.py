"""Chooses the node for a request.

A failed node gets no more requests until it has answered a ping, unless all nodes have failed.
"""

from dataclasses import dataclass
from typing import TypeVar

K = TypeVar("K")
V = TypeVar("V")

AVOIDANCE_MIN = 0.1
AVOIDANCE_MAX = 5.0
OPEN_WRITES_MIN = 4096


@dataclass
class Node:
    requests: int = 0
    avoidance: float = 0.0
    """The delay between the last failure and the next ping, or 0 if the node has responded since."""
    ping_at: float = 0.0

    def suspect(self) -> None:
        """Makes the next request trigger a ping of this node."""
        self.ping_at, self.avoidance = 0.0, AVOIDANCE_MIN

    def avoid(self, now: float) -> None:
        avoidance = min(max(2 * self.avoidance, AVOIDANCE_MIN), AVOIDANCE_MAX)
        self.ping_at, self.avoidance = now + avoidance, avoidance


class Nodes:
    def __init__(self, count: int) -> None:
        self.all = [Node() for _ in range(count)]
        self._selections = 0
        self.open_writes: dict[str, int] = {}
        """The IDs of the latest writes in doubt, each with the number of its attempts that may have been applied."""
        self.open_deletes: dict[tuple[str, str], str] = {}
        """The contexts of the latest deletes that may have been applied, by ID and path."""

    def note_attempts(self, request_id: str, in_doubt: int) -> None:
        """Records how many attempts of a write may have been applied. Refused writes must not displace the others."""
        if in_doubt:
            remember(self.open_writes, request_id, in_doubt)
        else:
            self.open_writes.pop(request_id, None)

    def choose(self, tried: dict[int, int]) -> int:
        """Selects the available node with the fewest requests, round-robin, or else the one with the least backoff.

        `tried` has the number of the call's last attempt at each node. Those nodes come last, because one that refuses
        at once always has the fewest requests.
        """
        nodes, first = self.all, self._selections % len(self.all)
        self._selections += 1
        node = nodes[first]
        if first not in tried and not node.requests and not node.avoidance:
            return first
        turns: list[int] = [*range(first, len(nodes)), *range(first)]
        return min(
            turns, key=lambda i: (nodes[i].avoidance > 0, tried.get(i, 0), nodes[i].avoidance, nodes[i].requests)
        )


def remember(latest: dict[K, V], key: K, value: V) -> None:
    """Adds an entry, and drops the oldest if there are too many."""
    latest[key] = value
    if len(latest) > 2 * OPEN_WRITES_MIN:
        for oldest in list(latest)[:OPEN_WRITES_MIN]:
            latest.pop(oldest, None)
