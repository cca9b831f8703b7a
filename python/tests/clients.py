"""Helpers that run a test with either client, and servers that misbehave."""

import asyncio
import contextlib
import inspect
import socketserver
import threading

import pytest

import cartwheel


class Awaiting:
    """Runs each call of an async client or handle in a new event loop."""

    def __init__(self, inner):
        self.inner = inner

    def __getattr__(self, name):
        member = getattr(object.__getattribute__(self, "inner"), name)
        return (lambda *args, **options: _awaited(member(*args, **options))) if callable(member) else member


def _awaited(result):
    async def collect():
        return [item async for item in result] if inspect.isasyncgen(result) else await result

    if inspect.isasyncgen(result) or inspect.iscoroutine(result):
        return asyncio.run(collect())
    return Awaiting(result) if hasattr(result, "fetch") else result


def async_client(*args, **options):
    return Awaiting(cartwheel.AsyncClient(*args, **options))


both_clients = pytest.mark.parametrize("connect", [cartwheel.Client, async_client])


def response(status, body=b"", headers=b""):
    return b"HTTP/1.1 %d X\r\n%bContent-Length: %d\r\n\r\n%b" % (status, headers, len(body), body)


def value(body):
    return response(200, body, b"X-Riak-Vclock: AA==\r\n")


@contextlib.contextmanager
def server(respond, tls=None):
    """`respond` takes the last segment of a request's path, and returns chunks of bytes. A `None` chunk disconnects."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                while line := self.rfile.readline():
                    headers = dict(field.split(b": ", 1) for field in iter(lambda: self.rfile.readline().strip(), b""))
                    self.rfile.read(int(headers.get(b"Content-Length", 0)))
                    for piece in respond(line.split()[1].partition(b"?")[0].rpartition(b"/")[2]):
                        if piece is None:
                            return
                        self.wfile.write(piece)

    class Server(socketserver.ThreadingTCPServer):
        daemon_threads = True
        request_queue_size = 128

        def get_request(self):
            sock, address = super().get_request()
            return tls.wrap_socket(sock, server_side=True, do_handshake_on_connect=False) if tls else sock, address

    with Server(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever, args=(0.005,), daemon=True).start()
        try:
            yield f"127.0.0.1:{listener.server_address[1]}"
        finally:
            listener.shutdown()
