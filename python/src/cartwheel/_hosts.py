"""A node's name as the program has given it, and the addresses that it stands for."""

import base64
import contextlib
import math
import socket
import ssl
import time
from typing import Any, NamedTuple

from . import _addresses as addresses
from ._http import header_lines
from ._security import Security
from ._waiting import Timer, in_background

LOOKUP_INTERVAL = 30.0


class Address(NamedTuple):
    family: socket.AddressFamily
    target: tuple[Any, ...]


class Lookup:
    """One question to the system's resolver, which has no timeout and so gets a thread."""

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.is_done = False
        self.error = "the lookup has not returned an address"
        self._waiters: list[socket.socket] = []

    def finish(self) -> None:
        self.is_done = True
        for waiter in self._waiters:
            with contextlib.suppress(OSError):
                waiter.shutdown(socket.SHUT_WR)

    async def wait(self, timer: Timer) -> None:
        """Returns when the lookup is done, or the time is up."""
        if self.is_done:
            return
        receiver, sender = socket.socketpair()
        with receiver, sender, contextlib.suppress(TimeoutError):
            self._waiters.append(sender)
            if not self.is_done:
                await timer.until_ready(receiver, "read")


class Host:
    def __init__(self, node: str, security: Security) -> None:
        has_files = bool(security.ca_file or security.cert_file)
        scheme, self.host, port = addresses.parse(node, "https" if has_files else "http")
        # Messages include the name, and a query may have a password.
        self.name = node.partition("?")[0]
        self._has_tls, self.security = scheme == "https", security
        if (has_files or security.user is not None) and not self._has_tls:
            raise ValueError(
                f"node {self.name!r}: users and certificates need TLS; set ca_file, and use an https:// address"
            )

        usual_port = 443 if self._has_tls else 80
        self.port = port or (usual_port if "://" in self.name else 8098)
        authority = f"[{self.host}]" if ":" in self.host else self.host
        self.header_lines = _common_lines(authority + f":{self.port}" * (self.port != usual_port), security)

        self.addresses = _literal(self.host, self.port)
        """Empty until the first lookup has succeeded."""
        self.is_literal = bool(self.addresses)
        self.unreachable: set[Address] = set()
        """The addresses whose last connection has failed."""
        self.found_at = -math.inf
        self.lookup: Lookup | None = None

    def tls(self) -> ssl.SSLContext | None:
        return self.security.tls() if self._has_tls else None

    def refresh(self, now: float) -> None:
        """Starts a lookup if the known addresses are old."""
        if self.addresses and (self.lookup is None or now - self.lookup.began >= LOOKUP_INTERVAL):
            self.look_up()

    def look_up(self) -> Lookup:
        """Starts a lookup, or returns the one in flight."""
        lookup = self.lookup
        if lookup is None or lookup.is_done or time.monotonic() - lookup.began >= LOOKUP_INTERVAL:
            lookup = self.lookup = Lookup()
            if not in_background("cartwheel resolver", lambda: self._ask(lookup)):
                self._ask(lookup)
        return lookup

    def _ask(self, lookup: Lookup) -> None:
        try:
            answers = socket.getaddrinfo(self.host, self.port, type=socket.SOCK_STREAM)
            found = tuple(dict.fromkeys(Address(family, target) for family, *_, target in answers))
            if found and (lookup is self.lookup or not self.addresses):
                if set(found) != set(self.addresses):
                    self.addresses, self.unreachable = found, set()
                self.found_at = time.monotonic()
        except (OSError, UnicodeError) as error:
            lookup.error = str(error)
        finally:
            lookup.finish()


def _literal(host: str, port: int) -> tuple[Address, ...]:
    for family in (socket.AF_INET, socket.AF_INET6):
        with contextlib.suppress(OSError):
            socket.inet_pton(family, host)
            return (Address(family, (host, port)),)
    return ()


def _common_lines(authority: str, security: Security) -> str:
    # Without Accept-Encoding, a node returns a value in any encoding, and a proxy adds none.
    headers = {"Host": authority, "User-Agent": "cartwheel-python"}
    if security.user is not None:
        login = base64.b64encode(f"{security.user}:{security.password}".encode(errors="surrogateescape"))
        headers["Authorization"] = f"Basic {login.decode()}"
    return header_lines(headers)
