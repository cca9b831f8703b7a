"""Concurrent HTTP requests over several connections."""

import json
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from http.client import HTTPConnection, HTTPException

from programs import BenchmarkError

# A slow machine must not make a request fail.
TIMEOUT_SECONDS = 120


@dataclass(frozen=True)
class Request:
    method: str
    path: str
    body: object = None
    # Whether a write has a request ID, as those of the Rust and Python clients have.
    has_id: bool = True


def new_request_id() -> dict[str, str]:
    return {"X-Cartwheel-Request-Id": secrets.token_hex(16)}


class Clients:
    def __init__(self, ports: list[int]) -> None:
        self.connections = [HTTPConnection("127.0.0.1", port, timeout=2 * TIMEOUT_SECONDS) for port in ports]

    def send(self, requests: Sequence[Request]) -> list[bytes]:
        """Sends the requests in batches of one per connection, and returns the response bodies."""
        bodies = []
        try:
            for first in range(0, len(requests), len(self.connections)):
                batch = list(zip(self.connections, requests[first:], strict=False))
                for connection, request in batch:
                    body = None if request.body is None else json.dumps(request.body).encode()
                    headers = {"Content-Type": "application/json"}
                    if request.has_id and request.method != "GET":
                        headers |= new_request_id()
                    connection.request(request.method, request.path, body, headers)
                bodies += [read_body(connection, request) for connection, request in batch]
        except (OSError, HTTPException) as error:
            raise BenchmarkError(f"no response from a node: {error!r}") from error
        return bodies

    def close(self) -> None:
        for connection in self.connections:
            connection.close()


def read_body(connection: HTTPConnection, request: Request) -> bytes:
    response = connection.getresponse()
    body = response.read()
    if response.status >= 300:
        raise BenchmarkError(f"{request.method} {request.path}: {response.status} {body[:200]!r}")
    return body
