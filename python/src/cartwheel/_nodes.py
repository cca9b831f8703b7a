"""Chooses the node for a request.

A node that has failed gets no other request until it has answered a ping, unless all nodes have failed.
"""

from dataclasses import dataclass

AVOIDANCE_MIN = 0.1
AVOIDANCE_MAX = 5.0


@dataclass
class Node:
    requests: int = 0
    avoidance: float = 0.0
    """The pause between the last failure and the next ping. It is 0 if the node has responded since."""
    ping_at: float = 0.0

    def suspect(self) -> None:
        """The next request pings the node."""
        self.ping_at, self.avoidance = 0.0, AVOIDANCE_MIN

    def avoid(self, now: float) -> None:
        avoidance = min(max(2 * self.avoidance, AVOIDANCE_MIN), AVOIDANCE_MAX)
        self.ping_at, self.avoidance = now + avoidance, avoidance


class Nodes:
    def __init__(self, count: int) -> None:
        self.all = [Node() for _ in range(count)]
        self._selections = 0

    def choose(self, avoid: int) -> int:
        """Selects the available node with the fewest requests, in turns, or else the one that has failed least."""
        nodes, first = self.all, self._selections % len(self.all)
        self._selections += 1
        node = nodes[first]
        if first != avoid and not node.requests and not node.avoidance:
            return first
        turns: list[int] = [*range(first, len(nodes)), *range(first)]
        return min(
            turns, key=lambda at: (nodes[at].avoidance > 0, at == avoid, nodes[at].avoidance, nodes[at].requests)
        )
