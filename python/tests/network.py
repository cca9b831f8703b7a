"""Nodes on real loopback sockets, behind one name, with a clock that only advances while the client waits."""

import contextlib
import itertools
import re
import socket
from collections.abc import Callable, Iterator
from types import SimpleNamespace

import pytest
from clients import response, value

from cartwheel._waiting import Interest, is_ready

TICK_SECONDS = 0.125
TRICKLE_SECONDS = 60


class Node:
    """Behaves as the `kind` in conformance/connections.toml."""

    def __init__(self, network: "Network", kind: str, family: socket.AddressFamily = socket.AF_INET) -> None:
        self.kind, self.family, self.served, self.accepted = kind, family, 0, 0
        self._network, self._sockets = network, contextlib.ExitStack()
        self._connections: list[Iterator[None]] = []
        self._listener = self._sockets.enter_context(socket.socket(family))
        # With small buffers, what a node has not read stays in the client's send queue, as on a slow link.
        if kind == "trickling":
            self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, network.value_bytes // 20)
            self._listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 500)
        self._listener.bind(("127.0.0.1" if family == socket.AF_INET else "::1", 0))
        self.address = self._listener.getsockname()
        if kind == "unreachable":
            # A listener whose queue is full ignores new connections.
            self._listener.listen(0)
            self._sockets.enter_context(socket.create_connection(self.address[:2]))
        elif kind != "down":
            self._listener.listen()

    def stop(self) -> None:
        self.kind, self._connections = "down", []
        self._sockets.close()

    def step(self) -> None:
        while self.kind not in ("down", "unreachable") and is_ready(self._listener, "read"):
            sock = self._sockets.enter_context(self._listener.accept()[0])
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.accepted += 1
            if self.kind != "balancer" or self.accepted > 1:
                self._connections.append(self._serve(sock))
        for connection in self._connections:
            next(connection, None)

    def _serve(self, sock: socket.socket) -> Iterator[None]:
        with contextlib.suppress(OSError):
            while True:
                while self.kind == "hung" or not is_ready(sock, "read"):
                    yield
                if not (head := b"".join(sock.recv(sock.recv(999, socket.MSG_PEEK).find(b"\r\n\r\n") + 4).split())):
                    return
                length = re.search(rb"Content-Length:(\d+)", head)
                yield from self._receive(sock, int(length[1]) if length else 0)
                yield from self._sleep(15 if self.kind == "slow" else 0)
                yield from self._send(sock, self._answer(head))
                self.served += self.kind != "joining" and b"/ping" not in head and not is_ready(sock, "read")

    def _answer(self, head: bytes) -> bytes:
        if b"/ping" in head:
            return response(200, b"OK")
        if self.kind == "joining":
            return response(503, b"not a member", b"X-Cartwheel-Error-Code: not_serving\r\n")
        if head.startswith(b"PUT"):
            return b"HTTP/1.1 204 No Content\r\nVary: Accept-Encoding\r\n\r\n"
        return value(bytes(self._network.value_bytes if self.kind == "trickling" else 1))

    def _receive(self, sock: socket.socket, length: int) -> Iterator[None]:
        for _, size in self._pieces(length):
            yield from self._sleep(1 if self.kind == "trickling" else 0)
            while size:
                sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
                if not is_ready(sock, "read"):
                    yield
                elif data := sock.recv(size):
                    size -= len(data)
                else:
                    raise ConnectionError

    def _send(self, sock: socket.socket, data: bytes) -> Iterator[None]:
        for start, size in self._pieces(len(data)):
            yield from self._sleep(1 if start else 0)
            sock.sendall(data[start : start + size])

    def _pieces(self, length: int) -> list[tuple[int, int]]:
        count = TRICKLE_SECONDS if self.kind == "trickling" and length > 1000 else 1
        ends = [length * part // count for part in range(count + 1)]
        return [(start, end - start) for start, end in itertools.pairwise(ends) if end > start]

    def _sleep(self, seconds: float) -> Iterator[None]:
        end = self._network.time + seconds
        while self._network.time < end:
            yield


class Network:
    """Lookups and pings run in the caller's thread, and take none of its time."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.time, self.lookups, self.value_bytes = 1000.0, 0, 60_000
        self.nodes: list[Node] = []
        self.named: list[Node] = []
        """The nodes whose addresses a lookup returns. If there are none, it fails."""
        clock = SimpleNamespace(monotonic=lambda: self.time, sleep=self.sleep)
        for module in ("_connection", "_hosts", "_pool", "_real_nodes", "_waiting", "_world"):
            patch.setattr(f"cartwheel.{module}.time", clock)
        for module in ("_hosts", "_world"):
            patch.setattr(f"cartwheel.{module}.in_background", self._in_background)
        patch.setattr("cartwheel._world.block", self._wait)
        patch.setattr("cartwheel._async_world._wait", self._wait)
        patch.setattr("cartwheel._async_world.RealAsyncWorld.sleep", self._async_sleep)
        self._getaddrinfo = socket.getaddrinfo
        patch.setattr(socket, "getaddrinfo", self._look_up)

    def add(self, kind: str, family: socket.AddressFamily = socket.AF_INET) -> Node:
        node = Node(self, kind, family)
        self.nodes.append(node)
        self.named.append(node)
        return node

    def sleep(self, seconds: float) -> None:
        self.time += seconds

    async def _async_sleep(self, seconds: float) -> None:
        self.sleep(seconds)

    def _look_up(self, host: str, *arguments: int, **options: int) -> object:
        if host != "carts.example":
            return self._getaddrinfo(host, *arguments, **options)
        self.lookups += 1
        if not self.named:
            raise socket.gaierror("the name server has failed")
        return [(node.family, socket.SOCK_STREAM, 6, "", node.address) for node in self.named]

    def _in_background(self, name: str, work: Callable[[], None]) -> bool:
        began = self.time
        work()
        self.time = began
        return True

    async def _wait(self, sock: socket.socket, interest: Interest, seconds: float) -> bool:
        end = self.time + seconds
        while True:
            for node in self.nodes:
                node.step()
            if is_ready(sock, interest):
                return True
            if self.time >= end:
                return False
            self.time = min(end, self.time + TICK_SECONDS)
