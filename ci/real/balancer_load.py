"""A load without retries, which balancers.py runs on the operator's machine until standard input is closed.

Each client has its own keys and counter, so every answer is known. The last line is a summary in JSON.
"""

import base64
import http.client
import json
import os
import ssl
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

BALANCERS = {"haproxy": (8443, "carts/ca/ca.pem"), "nginx": (443, "public/ca.pem")}
CLIENTS = 3
KEYS = 20
SECONDS_MAX = 900
LOGIN = "Basic " + base64.b64encode(b"shop:milk").decode()


@dataclass
class Client:
    balancer: str
    number: int
    requests: int = 0
    failures: list[str] = field(default_factory=list)

    def __post_init__(self) -> None:
        port, ca = BALANCERS[self.balancer]
        context = ssl.create_default_context(cafile=ca)
        # It reconnects after a response that closes the connection, but never repeats a request.
        self.connection = http.client.HTTPSConnection("carts.example", port, context=context, timeout=30)
        self.bucket = f"/buckets/{self.balancer}-{self.number}"

    def send(self, method: str, path: str, body: bytes = b"", **headers: str) -> tuple[bytes, str]:
        """Returns the body and the context of the response."""
        self.requests += 1
        headers = {"Authorization": LOGIN, "Content-Type": "text/plain", **headers}
        try:
            self.connection.request(method, self.bucket + path, body or None, headers)
            response = self.connection.getresponse()
            answer = response.read()
        except (OSError, http.client.HTTPException) as error:
            self.connection.close()
            self.fail(f"{method} {path}: {error!r}")
            return b"", ""

        if response.status not in (200, 204):
            self.fail(f"{method} {path}: {response.status} {answer[:200]!r}")
        return answer, response.getheader("X-Riak-Vclock", "")

    def fail(self, text: str) -> None:
        self.failures.append(f"{time.strftime('%H:%M:%S')} {self.balancer}: {text}")

    def expect(self, what: str, found: object, expected: object) -> None:
        if found != expected:
            self.fail(f"{what} is {found!r:.200}, not {expected!r:.200}")

    def run(self, stop: threading.Event) -> None:
        large = os.urandom(1_500_000).hex().encode()
        self.send("PUT", "/keys/a%2F..%2Fb", large)
        self.expect("a large value", self.send("GET", "/keys/a%2F..%2Fb")[0], large)

        contexts: dict[str, dict[str, str]] = {}
        deadline = time.monotonic() + SECONDS_MAX
        turn = 0
        while not stop.wait(0.02) and time.monotonic() < deadline:
            turn += 1
            key = f"k{turn % KEYS}"
            index = {"X-Riak-Index-turn.last_int": str(turn)}
            self.send("PUT", f"/keys/{key}", b"%d" % turn, **index, **contexts.get(key, {}))
            value, context = self.send("GET", f"/keys/{key}")
            self.expect(key, value, b"%d" % turn)
            contexts[key] = {"X-Riak-Vclock": context}

            found = self.send("GET", f"/index/turn.last_int/{turn}")[0]
            self.expect("the index", json.loads(found or "{}"), {"keys": [key]})
            self.send("POST", "/counters/turns", b"1")
        self.expect("the counter", self.send("GET", "/counters/turns")[0], b"%d" % turn)


def main() -> None:
    stop = threading.Event()
    clients = [Client(balancer, number) for balancer in BALANCERS for number in range(CLIENTS)]

    with ThreadPoolExecutor(len(clients)) as pool:
        runs = [pool.submit(client.run, stop) for client in clients]
        sys.stdin.read()
        stop.set()
    for client, run in zip(clients, runs, strict=True):
        if error := run.exception():
            client.fail(repr(error))

    requests = {name: sum(client.requests for client in clients if client.balancer == name) for name in BALANCERS}
    failures = sorted(failure for client in clients for failure in client.failures)
    print(json.dumps({"requests": requests, "failures": failures}))


if __name__ == "__main__":
    main()
