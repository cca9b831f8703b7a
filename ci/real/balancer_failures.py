"""Fake nodes that fail on request, and what the balancers must make of that. balancers.py runs this on the operator's
machine, where the names of n1 to n3 lead to loopback addresses.
"""

import http.client
import socket
import ssl
import subprocess
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

KEY = "/buckets/b/keys/a%2F..%2Fb"
PERHAPS = {"timeout", "quorum_unmet", "stopping", "counter_too_large", "undecodable", "failed"}
REFUSALS = [
    "503 overloaded",
    "503 starting",
    "503 not_serving",
    "503 quorum_unmet!",
    "503 timeout!",
    "500 storage_failed",
    "500 not_present",
    "412 precondition_failed",
    "412 key_exists",
    "409 key_modified",
    "409 too_many_siblings",
    "404 no_such_type",
    "403 denied",
    "401 denied",
    "400 invalid",
]
SECONDS_MAX = 60

# The path and the body of each attempt, by request ID.
attempts: defaultdict[str, list[tuple[str, bytes]]] = defaultdict(list)


class Node(ThreadingHTTPServer):
    def __init__(self, number: int) -> None:
        super().__init__((f"127.0.0.{number}", 8443), Handler)
        self.number = number
        # The response to health checks.
        self.health = "200"
        self.checks = 0
        self.context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.context.load_cert_chain(*(f"carts/nodes/n{number}.example/node.{end}" for end in ("pem", "key")))
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: object, client_address: object) -> None:
        assert isinstance(request, socket.socket)
        with suppress(OSError), self.context.wrap_socket(request, server_side=True) as secured:
            Handler(secured, client_address, self)


class Handler(BaseHTTPRequestHandler):
    """Responds as `X-Script` says for this attempt: "broken", "silent", or a status, a code and "!" for not applied."""

    protocol_version = "HTTP/1.1"
    server: Node

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if script := self.headers["X-Script"]:
            seen = attempts[self.headers["X-Cartwheel-Request-Id"]]
            seen.append((self.path, body))
            step = script.split(",")[: len(seen)][-1]
        else:
            self.server.checks += 1
            step = self.server.health

        if step in ("broken", "silent"):
            self.close_connection = True
            if step == "silent":
                self.rfile.read()
            return

        status, _, code = step.partition(" ")
        self.send_response(int(status))
        if code:
            self.send_header("X-Cartwheel-Error-Code", code.removesuffix("!"))
        if code.endswith("!"):
            self.send_header("X-Cartwheel-Applied", "no")
        self.send_header("Content-Length", "1")
        self.end_headers()
        self.wfile.write(b"%d" % self.server.number)

    do_PUT = do_POST = do_DELETE = do_GET

    def log_message(self, *_: object, **__: object) -> None:
        pass


def connect(port: int, ca: str) -> http.client.HTTPSConnection:
    context = ssl.create_default_context(cafile=ca)
    return http.client.HTTPSConnection("carts.example", port, context=context, timeout=SECONDS_MAX)


def through_nginx(method: str, script: str, path: str = KEY, body: bytes = b"milk") -> tuple[str, str]:
    """Returns the response in the form of a script's step, and its count of attempts, which it checks."""
    attempts.clear()
    connection = connect(443, "public/ca.pem")
    connection.request(method, path, body, {"X-Script": script})
    response = connection.getresponse()
    text = response.read()
    connection.close()

    (seen,) = attempts.values()
    assert set(seen) == {(path, body)}, f"{script}: the attempts differ"
    count = response.getheader("X-Cartwheel-Proxy-Attempts", "")
    assert (count == "1") == (len(seen) == 1), f"{script}: {len(seen)} attempts are reported as {count!r}"
    assert count != "1" or text.isdigit(), f"{script}: the node's body is lost"

    mark = "!" if response.getheader("X-Cartwheel-Applied") else ""
    return f"{response.status} {response.getheader('X-Cartwheel-Error-Code', '')}{mark}".strip(), count


def check_repeated_writes() -> None:
    for method, path in [("PUT", KEY), ("DELETE", KEY), ("POST", "/buckets/b/keys"), ("PUT", "/buckets/b/props")]:
        for first in ("503 timeout", "broken"):
            assert through_nginx(method, f"{first},200", path) == ("200", "several")
            for refusal in REFUSALS:
                outcome, _ = through_nginx(method, f"{first},{refusal}", path)
                assert outcome in {f"503 {code}" for code in PERHAPS}, f"{method} {first},{refusal}: {outcome}"

    assert through_nginx("PUT", "broken,200", body=b"x" * 3_000_000) == ("200", "several")
    assert through_nginx("DELETE", "broken,404") == ("404", "several")
    assert through_nginx("GET", "503 starting,404") == ("404", "several")
    for method in ("GET", "PUT"):
        assert through_nginx(method, "silent,200") == ("200", "several")
    print("nginx reports no repeated write as not applied, and gives up on a silent node")


def check_single_attempts(nodes: list[Node]) -> None:
    """A node that takes no connection has not got the request."""
    nodes[0].shutdown()
    nodes[0].server_close()
    subprocess.run(["systemctl", "restart", "nginx"], check=True)
    for refusal in REFUSALS:
        if not refusal.startswith("503"):
            assert through_nginx("PUT", refusal) == (refusal, "1"), refusal
    print("nginx passes on the refusal of a single attempt")


def wait_until(is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + SECONDS_MAX
    while not is_done():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def check_haproxy(nodes: list[Node]) -> None:
    def ask(connection: http.client.HTTPSConnection, script: str = "200") -> Node:
        connection.request("GET", KEY, headers={"X-Script": script, "X-Cartwheel-Request-Id": uuid.uuid4().hex})
        return nodes[int(connection.getresponse().read()) - 1]

    def wait_for_checks(node: Node) -> None:
        enough = node.checks + 10
        wait_until(lambda: node.checks >= enough)

    wait_for_checks(nodes[0])
    connection = connect(8443, "carts/ca/ca.pem")
    node = ask(connection)
    node.health = "503"
    wait_for_checks(node)
    assert ask(connection) is node, "a draining node has lost a connection"
    assert all(ask(connect(8443, "carts/ca/ca.pem")) is not node for _ in range(6))

    node.health = "silent"
    with suppress(ConnectionError, ssl.SSLEOFError):
        ask(connection, "silent")
    node.health = "200"
    print("HAProxy keeps the connections of a draining node, and drops those of a silent one")


def main() -> None:
    nodes = [Node(number) for number in (1, 2, 3)]
    check_haproxy(nodes)
    check_repeated_writes()
    check_single_attempts(nodes)


if __name__ == "__main__":
    main()
