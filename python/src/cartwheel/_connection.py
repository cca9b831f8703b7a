"""HTTP exchanges over a single socket. All waiting goes through a `Timer`, so one deadline covers every step."""

import contextlib
import fcntl
import os
import socket
import ssl
import sys
import termios
import time

from ._hosts import Address
from ._http import Parser
from ._messages import Response
from ._waiting import WAIT_SECONDS_MAX, Timer, is_ready

CHUNK_BYTES = 64 << 10
"""Larger than a TLS record, so that a read leaves no decrypted bytes behind."""
UNSENT_BYTES_MAX = 32 << 10
"""If the kernel buffered megabytes at once, a slow link would look like a silent node."""
QUEUE_CHECK_SECONDS = 1.0
"""No event tells that the kernel's send queue has become shorter."""

_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Connection:
    def __init__(self, sock: socket.socket) -> None:
        self._socket, self._process = sock, os.getpid()
        self._parser = Parser()
        self.idle_since: float | None = None
        """Only set while the connection is cleanly between two exchanges."""

    def __del__(self) -> None:
        # `__init__` may have been interrupted.
        with contextlib.suppress(AttributeError):
            self._socket.close()

    def is_usable(self) -> bool:
        """After a fork, the socket belongs to the parent. If it is readable, the node has closed it."""
        return self._process == os.getpid() and not is_ready(self._socket, "read")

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
                await timer.until_ready(sock, "read")
            except ssl.SSLWantWriteError:
                await timer.until_ready(sock, "read or write")

    async def exchange(self, request: bytes, timer: Timer) -> Response:
        """Reads while sending, because a node may reject a request before its body has arrived."""
        self.idle_since, began = None, time.monotonic()
        sock, unsent = self._socket, memoryview(request)
        can_send, is_receiving = True, False
        # The length of the send queue at its last check since a send.
        queued: int | None = None
        while True:
            if unsent and can_send:
                try:
                    unsent, queued = unsent[sock.send(unsent[:CHUNK_BYTES]) :], None
                    # On a slow link, the last bytes may still be sitting in the buffers of other machines.
                    timer.note_flow(grace=0 if unsent else time.monotonic() - began)
                except OSError as error:
                    can_send = isinstance(error, _WOULD_BLOCK)

            is_sending = can_send and bool(unsent)
            seconds = WAIT_SECONDS_MAX if queued == 0 else min(QUEUE_CHECK_SECONDS, timer.patience / 4)
            if not await timer.wait(sock, "read or write" if is_sending else "read", seconds):
                before, queued = queued, _queued_bytes(sock)
                if before and queued < before:
                    timer.note_flow(grace=0 if unsent else time.monotonic() - began)
                continue

            try:
                if response := self._parser.feed(sock.recv(CHUNK_BYTES)):
                    break
            except _WOULD_BLOCK:
                # Otherwise, a part of a TLS record has arrived.
                if is_sending:
                    continue
            if is_receiving:
                timer.note_flow()
            else:
                timer.note_progress()
            is_receiving = True

        if is_receiving:
            timer.note_flow()
        if not unsent and self._parser.is_reusable:
            self.idle_since = time.monotonic()
        return response


async def connect(address: Address, timer: Timer) -> Connection:
    sock = socket.socket(address.family)
    try:
        sock.setblocking(False)
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(AttributeError, OSError):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX)
        with contextlib.suppress(BlockingIOError, InterruptedError):
            sock.connect(address.target)
        await timer.until_ready(sock, "read or write")
        if code := sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            raise OSError(code, os.strerror(code))
        return Connection(sock)
    except BaseException:
        sock.close()
        raise


def _queued_bytes(sock: socket.socket) -> int:
    """Returns how many sent bytes the peer has not acknowledged, or 0 if the system does not tell."""
    try:
        return int.from_bytes(fcntl.ioctl(sock, termios.TIOCOUTQ, bytes(4)), sys.byteorder)
    except OSError:
        return 0
