"""HTTP exchanges over a single socket, using h11.

Sockets never block and are not bound to an event loop: all waiting goes through `Timer`. That lets both clients share
this code, and lets one deadline cover every step. Clients built on h11 or `http.client` time each read separately, and
reject the headers of values that a node accepts.
"""

import contextlib
import os
import socket
import ssl
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any, Literal

import h11
from urllib3.util.wait import wait_for_read, wait_for_write

from ._messages import CONNECT_TIMEOUT, Request, Response, merged

HEAD_BYTES_MAX = 256 << 20
"""Protocol buffers can store as much metadata as fits into a message, and HTTP returns all of it as headers."""
CHUNK_BYTES = 64 << 10
"""Larger than a TLS record, so that a read leaves no decrypted bytes behind."""
UNSENT_BYTES_MAX = 32 << 10
"""If the kernel buffered megabytes at once, a slow link would look like a silent node."""
WAIT_SECONDS_MAX = 3600.0

_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)

Interest = Literal["read", "read or write"]
Wait = Callable[[socket.socket, Interest, float], Awaitable[None]]
"""Returns when the socket is ready, or after the given number of seconds."""


class Timer:
    """Raises `TimeoutError` at the deadline, or after `patience` seconds without progress."""

    def __init__(self, wait: Wait, patience: float, deadline: float) -> None:
        self._wait, self._patience, self._deadline = wait, patience, deadline
        self.note_progress()

    def note_progress(self, grace: float = 0.0) -> None:
        self._end = min(time.monotonic() + self._patience + grace, self._deadline)

    def share(self, parts: int) -> "Timer":
        """Returns a timer for one of `parts` addresses of a host, leaving time for the others."""
        patience = min((self._end - time.monotonic()) / parts, CONNECT_TIMEOUT)
        return Timer(self._wait, patience, self._end)

    def for_lookup(self) -> "Timer":
        """Returns a timer that allows at least two thirds of the time left.

        A resolver takes five seconds to pass over a dead name server, for every node. The last third is for other
        nodes, if only this name hangs.
        """
        return Timer(self._wait, max(self._patience, (self._deadline - time.monotonic()) * 2 / 3), self._deadline)

    def wait(self, sock: socket.socket, interest: Interest) -> Awaitable[None]:
        seconds = self._end - time.monotonic()
        if seconds <= 0:
            raise TimeoutError("timed out")
        return self._wait(sock, interest, min(seconds, WAIT_SECONDS_MAX))


class Connection:
    def __init__(self, sock: socket.socket) -> None:
        self._socket, self._process = sock, os.getpid()
        self._http = h11.Connection(h11.CLIENT, max_incomplete_event_size=HEAD_BYTES_MAX)
        self.idle_since: float | None = None
        """Only set while the connection is cleanly between two exchanges."""

    def __del__(self) -> None:
        # `__init__` may have been interrupted.
        with contextlib.suppress(AttributeError):
            self._socket.close()

    def is_usable(self) -> bool:
        """After a fork, the socket belongs to the parent. If it is readable, the node has closed it."""
        return self._process == os.getpid() and not wait_for_read(self._socket, 0)

    def close(self) -> None:
        if self._process == os.getpid():
            # A node drops the writes of disconnected clients, but a forked child would keep the connection open.
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_RDWR)
        self._socket.close()

    async def start_tls(self, tls: ssl.SSLContext, host: str, timer: Timer) -> None:
        self._socket = sock = tls.wrap_socket(self._socket, server_hostname=host, do_handshake_on_connect=False)
        while True:
            timer.note_progress()
            try:
                return sock.do_handshake()
            except ssl.SSLWantReadError:
                await _until_readable(sock, timer)
            except ssl.SSLWantWriteError:
                await _until_writable(sock, timer)

    async def exchange(self, request: Request, headers: dict[str, str], timer: Timer) -> Response:
        """Reads while sending, because a node may reject a request before its body has arrived."""
        self.idle_since, began = None, time.monotonic()
        unsent, can_send = memoryview(self._encode(request, headers)), True
        events: list[Any] = []
        while not events or type(events[-1]) is not h11.EndOfMessage:
            try:
                if unsent and can_send and (count := self._socket.send(unsent[:CHUNK_BYTES])):
                    unsent = unsent[count:]
                    # On a slow link, the last bytes may still be sitting in buffers.
                    timer.note_progress(grace=0 if unsent else time.monotonic() - began)
            except OSError as error:
                can_send = isinstance(error, _WOULD_BLOCK)
            await timer.wait(self._socket, "read or write" if unsent and can_send else "read")
            try:
                self._receive(events)
            except _WOULD_BLOCK:
                continue
            timer.note_progress()
        response = _response_of(events[0], b"".join([event.data for event in events[1:-1]]))
        if not unsent and self._http.their_state is h11.DONE and not self._http.trailing_data[0]:
            self._http.start_next_cycle()
            self.idle_since = time.monotonic()
        return response

    def _encode(self, request: Request, headers: dict[str, str]) -> bytes:
        fields = [(name.encode(), value.encode("latin-1")) for name, value in (headers | request.headers).items()]
        if request.method in ("PUT", "POST"):
            fields.append((b"Content-Length", b"%d" % len(request.body)))
        head = self._http.send(h11.Request(method=request.method, target=request.path, headers=fields))
        body = self._http.send(h11.Data(request.body)) if request.body else b""
        return head + body + self._http.send(h11.EndOfMessage())

    def _receive(self, events: list[Any]) -> None:
        data = self._socket.recv(CHUNK_BYTES)
        if not data and not events:
            raise ConnectionError("the connection was closed without a response")
        self._http.receive_data(data)
        while (event := self._http.next_event()) is not h11.NEED_DATA:
            if type(event) is not h11.InformationalResponse:
                events.append(event)
            if type(event) is h11.EndOfMessage:
                return


def _response_of(head: h11.Response, body: bytes) -> Response:
    headers = merged([(name.decode(), value.decode("latin-1")) for name, value in head.headers.raw_items()])
    if head.status_code == 200 and "content-length" not in headers and "transfer-encoding" not in headers:
        raise ConnectionError("the response has no length, so it may be truncated")
    return Response(head.status_code, headers, body)


async def connect(host: str, port: int, timer: Timer) -> Connection:
    addresses = await _resolve(host, port, timer.for_lookup())
    timer.note_progress()
    for tried, address in enumerate(addresses[:-1]):
        with contextlib.suppress(OSError):
            return await _connect_to(address, timer.share(len(addresses) - tried))
    return await _connect_to(addresses[-1], timer)


async def _connect_to(address: Any, timer: Timer) -> Connection:
    sock = socket.socket(*address[:3])
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(AttributeError, OSError):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX)
        with contextlib.suppress(BlockingIOError, InterruptedError):
            sock.connect(address[4])
        await _until_writable(sock, timer)
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return Connection(sock)
    except BaseException:
        sock.close()
        raise


async def _resolve(host: str, port: int, timer: Timer) -> list[Any]:
    """Resolves `host` in a thread, because the system resolver has no timeout."""
    for family in (socket.AF_INET, socket.AF_INET6):
        with contextlib.suppress(OSError):
            socket.inet_pton(family, host)
            return [(family, socket.SOCK_STREAM, 0, "", (host, port))]
    results: list[list[Any] | Exception] = []
    receiver, sender = socket.socketpair()

    def ask() -> None:
        try:
            results.append(list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)))
        except (OSError, UnicodeError) as error:
            results.append(error)
        with sender, contextlib.suppress(OSError):
            sender.shutdown(socket.SHUT_WR)

    with receiver:
        try:
            threading.Thread(target=ask, name="cartwheel resolver", daemon=True).start()
        except RuntimeError:
            # Threads cannot start while the interpreter is shutting down.
            ask()
        await _until_readable(receiver, timer)
    if isinstance(results[0], Exception):
        raise OSError(str(results[0]))
    return results[0]


async def _until_readable(sock: socket.socket, timer: Timer) -> None:
    while not wait_for_read(sock, 0):
        await timer.wait(sock, "read")


async def _until_writable(sock: socket.socket, timer: Timer) -> None:
    while not wait_for_write(sock, 0):
        await timer.wait(sock, "read or write")
