"""The idle connections to one node. Uses no lock, because a fork or a signal could leave it held."""

import base64
import contextlib
import os
import ssl
import time
from collections import deque
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import h11

from . import _addresses as addresses
from ._connection import Connection, Timer, Wait, connect
from ._errors import Broken, Denied, TimedOut, Unreachable
from ._messages import Request, Response
from ._responses import check_origin

File = str | os.PathLike[str]

CONNECTIONS_MAX = 64
IDLE_SECONDS_MAX = 50.0
"""A node closes a connection after a minute without a request, and a firewall may drop it silently."""
PING_OPEN_TIMEOUT = 30.0
"""The deadline for opening a ping's connection, which leaves time for a slow name server."""


@dataclass
class Security:
    ca_file: File | None
    cert_file: File | None
    key_file: File | None
    user: str | None
    password: str = field(repr=False)

    @cached_property
    def tls(self) -> ssl.SSLContext:
        tls = ssl.create_default_context(cafile=self.ca_file)
        if self.cert_file:
            tls.load_cert_chain(self.cert_file, self.key_file)
        return tls

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "tls"}


class Pool:
    def __init__(self, node: str, security: Security) -> None:
        has_files = bool(security.ca_file or security.cert_file)
        url = addresses.parse(node, "https" if has_files else "http")
        assert url.host
        # Messages include the name, and a query may have a password.
        node = node.partition("?")[0]
        self._has_tls = url.scheme == "https"
        if (has_files or security.user is not None) and not self._has_tls:
            raise ValueError(
                f"node {node!r}: users and certificates need TLS; set ca_file, and use an https:// address"
            )
        self.name, self._security, self._host = node, security, url.host.strip("[]")
        usual_port = 443 if self._has_tls else 80
        self._port = url.port or (usual_port if "://" in node else 8098)
        host = url.host if self._port == usual_port else f"{url.host}:{self._port}"
        # Without Accept-Encoding, a node returns a value in any encoding, and a proxy adds none.
        self._headers = {"Host": host, "User-Agent": "cartwheel-python"}
        if security.user is not None:
            login = base64.b64encode(f"{security.user}:{security.password}".encode(errors="surrogateescape"))
            self._headers["Authorization"] = f"Basic {login.decode()}"
        self._idle: deque[Connection] = deque(maxlen=CONNECTIONS_MAX)
        self.responded_at = 0.0

    def __reduce__(self) -> tuple[Any, ...]:
        return Pool, (self.name, self._security)

    def load_tls(self) -> ssl.SSLContext | None:
        return self._security.tls if self._has_tls else None

    async def send(self, request: Request, timeout: float, wait: Wait) -> Response:
        began, idle = time.monotonic(), self._idle
        deadline = began + max(timeout, PING_OPEN_TIMEOUT) if request.deadline is None else request.deadline
        connection = self._take(began) or await self._open(Timer(wait, min(timeout, request.connect_timeout), deadline))
        if request.deadline is None:
            deadline = time.monotonic() + timeout
        try:
            response = await connection.exchange(request, self._headers, Timer(wait, timeout, deadline))
        except TimeoutError as error:
            raise TimedOut(f"{self.name} did not respond within {time.monotonic() - began:.3g} s") from error
        except (OSError, h11.RemoteProtocolError) as error:
            # With TLS 1.3, a client only learns on its first read that the node has rejected its certificate.
            reason = getattr(error, "reason", None) or ""
            if any(word in reason for word in ("CERTIFICATE", "UNKNOWN_CA", "HANDSHAKE")):
                raise Denied(f"TLS with {self.name} failed: {error}") from error
            hint = "; the client needs the HTTP port, which is usually 8098" if self._port == 8087 else ""
            raise Broken(f"{self.name} hung up: {error}{hint}") from error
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

    def _take(self, now: float) -> Connection | None:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return None
            if now - (connection.idle_since or 0) < IDLE_SECONDS_MAX and connection.is_usable():
                return connection
            connection.close()

    async def _open(self, timer: Timer) -> Connection:
        tls = self.load_tls()
        try:
            with contextlib.ExitStack() as on_error:
                connection = await connect(self._host, self._port, timer)
                on_error.callback(connection.close)
                if tls:
                    await connection.start_tls(tls, self._host.rstrip("."), timer)
                on_error.pop_all()
        except OSError as error:
            if type(error) in (ssl.SSLError, ssl.SSLCertVerificationError):
                is_plain = getattr(error, "reason", None) in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE")
                hint = "; that port does not use TLS, so try the node's HTTPS port, or http://" if is_plain else ""
                raise Denied(f"TLS with {self.name} failed: {error}{hint}") from error
            raise Unreachable(f"{self.name} cannot be reached: {error}") from error
        return connection
