"""Keeps a node for each address of each name."""

import socket
import time
from collections.abc import Sequence
from typing import Any

from ._hosts import Address, Host
from ._nodes import Node, Nodes
from ._pool import Pool
from ._security import Security


class RealNodes(Nodes):
    def __init__(self, names: Sequence[str], security: Security) -> None:
        super().__init__(0)
        self._security = security
        self.hosts = [Host(name, security) for name in names]
        self._named = [host for host in self.hosts if not host.is_literal]
        # One value, so that threads always replace its parts together.
        self._state: tuple[list[tuple[Address, ...]], dict[tuple[Host, Address | None], Node], list[Node]]
        self._state = [], {}, []
        self._rebuild()

    def __reduce__(self) -> tuple[Any, ...]:
        return RealNodes, ([host.name for host in self.hosts], self._security)

    def current(self) -> list[Node]:
        if self._named:
            now = time.monotonic()
            for host in self._named:
                host.refresh(now)
            if self._state[0] != [host.addresses for host in self.hosts]:
                self._rebuild()
        return self._state[2]

    def after_fork(self) -> None:
        super().after_fork()
        for host in self._named:
            host.lookup = None
        self._state = [], {}, []
        self._rebuild()

    def close(self) -> None:
        for node in self._state[2]:
            node.target.close()

    def _rebuild(self) -> None:
        known, old, nodes = [host.addresses for host in self.hosts], self._state[1], {}
        for host, addresses in zip(self.hosts, known, strict=True):
            for address in addresses or [None]:
                nodes[host, address] = old.get((host, address)) or _new_node(host, address, addresses)
        self._state = known, nodes, list(nodes.values())
        for key in old.keys() - nodes.keys():
            old[key].target.close()


def _new_node(host: Host, address: Address | None, addresses: Sequence[Address]) -> Node:
    node = Node(Pool(host, address), host, is_unproven=len({each.family for each in addresses}) > 1)
    # Where IPv6 does not work, its packets often vanish. A ping finds that out without delaying a call.
    if node.is_unproven and address and address.family == socket.AF_INET6:
        node.suspect()
    return node
