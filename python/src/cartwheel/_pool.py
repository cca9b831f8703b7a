"""The connections to one address. Uses no lock, because a fork or a signal could leave it held."""

import contextlib
import ssl
import time
from collections import deque

from ._connection import Connection, connect
from ._errors import Broken, Denied, Moved, TimedOut, Unreachable
from ._hosts import Address, Host
from ._http import encode
from ._messages import Deadline, Request, Response
from ._responses import check_origin
from ._waiting import Timer, Wait

CONNECTIONS_MAX = 64
IDLE_SECONDS_MAX = 50.0
"""A node closes a connection after a minute without a request, and a firewall may drop it silently."""
PING_OPEN_TIMEOUT = 30.0
"""The deadline for opening a ping's connection, which leaves time for a slow name server."""
LOOKUP_PATIENCE = 0.25
"""How long a lookup may delay a connection to an address that is already known."""
FRESH_SECONDS = 1.0
"""How long a call relies on its own lookup. Some names have other addresses in every answer."""


class Pool:
    """Without an `address`, it stands for a name that has not been looked up yet."""

    def __init__(self, host: Host, address: Address | None) -> None:
        self.host, self._address = host, address
        self._idle: deque[Connection] = deque(maxlen=CONNECTIONS_MAX)
        self.responded_at = 0.0

    @property
    def name(self) -> str:
        if self._address and len(self.host.addresses) > 1:
            return f"{self.host.name} ({self._address.target[0]})"
        return self.host.name

    async def send(self, request: Request, timeout: float, wait: Wait) -> Response:
        began, idle, deadline = time.monotonic(), self._idle, request.deadline
        connection = self._take(began) or await self._open(
            wait, min(timeout, request.connect_timeout), deadline or Deadline(began, PING_OPEN_TIMEOUT)
        )
        try:
            timer = Timer(wait, timeout, deadline or Deadline(time.monotonic(), timeout))
            response = await connection.exchange(encode(request, self.host.header_lines), timer)
        except OSError as error:
            # The idle connections may lead to the same dead machine, even through a balancer.
            self.close()
            raise self._error_of(error, time.monotonic() - began) from error
        finally:
            if connection.idle_since is not None and idle is self._idle:
                idle.append(connection)
            else:
                connection.close()
        check_origin(request, response)
        self.responded_at = time.monotonic()
        return response

    def close(self) -> None:
        """Closes the idle connections. One that is in use is closed when its request completes."""
        idle, self._idle = self._idle, deque(maxlen=CONNECTIONS_MAX)
        with contextlib.suppress(IndexError):
            while True:
                idle.pop().close()

    def _error_of(self, error: OSError, seconds: float) -> TimedOut | Denied | Broken:
        if isinstance(error, TimeoutError):
            return TimedOut(f"{self.name} did not respond within {seconds:.3g} s")
        # With TLS 1.3, a client only learns on its first read that the node has rejected its certificate.
        reason = getattr(error, "reason", None) or ""
        if any(word in reason for word in ("CERTIFICATE", "UNKNOWN_CA", "HANDSHAKE")):
            return Denied(f"TLS with {self.name} failed: {error}")
        hint = "; the client needs the HTTP port, which is usually 8098" if self.host.port == 8087 else ""
        return Broken(f"{self.name} hung up: {error}{hint}")

    def _take(self, now: float) -> Connection | None:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if now - (connection.idle_since or 0) < IDLE_SECONDS_MAX and connection.is_usable():
                return connection
            connection.close()

    async def _open(self, wait: Wait, patience: float, deadline: Deadline) -> Connection:
        host, now = self.host, time.monotonic()
        # A resolver takes five seconds to pass over a dead name server. The last third is for the other names.
        long_wait = (deadline.at - now) * 2 / 3
        if self._address is None:
            if not host.addresses:
                lookup = host.look_up()
                await lookup.wait(Timer(wait, max(patience, long_wait), deadline))
                if not host.addresses:
                    raise Unreachable(f"{self.name} cannot be reached: {lookup.error}")
            raise Moved

        if host.is_literal or host.found_at >= max(deadline.began, now - FRESH_SECONDS):
            return await self._connect(self._address, Timer(wait, patience, deadline))

        lookup, was_unreachable = host.look_up(), host.unreachable.issuperset(host.addresses)
        await lookup.wait(Timer(wait, lookup.began + LOOKUP_PATIENCE - now, deadline))
        if self._address in (known := host.addresses):
            try:
                return await self._connect(self._address, Timer(wait, patience, deadline))
            except Unreachable:
                # Once no known address works, even a slow lookup is worth waiting for.
                if was_unreachable:
                    await lookup.wait(Timer(wait, min(patience, long_wait), deadline))
                if host.addresses is known:
                    raise
        raise Moved

    async def _connect(self, address: Address, timer: Timer) -> Connection:
        tls = self.host.tls()
        try:
            with contextlib.ExitStack() as on_error:
                connection = await connect(address, timer)
                on_error.callback(connection.close)
                if tls:
                    await connection.start_tls(tls, self.host.host.rstrip("."), timer)
                on_error.pop_all()
        except OSError as error:
            self.host.unreachable.add(address)
            if type(error) in (ssl.SSLError, ssl.SSLCertVerificationError):
                is_plain = getattr(error, "reason", None) in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
                hint = "; that port does not use TLS, so try the node's HTTPS port, or http://" if is_plain else ""
                raise Denied(f"TLS with {self.name} failed: {error}{hint}") from error
            raise Unreachable(f"{self.name} cannot be reached: {error}") from error
        self.host.unreachable.discard(address)
        return connection
