"""Tests both clients against servers that are slow or are not nodes, and across forks and interruptions."""

import asyncio
import itertools
import multiprocessing
import pickle
import select
import socket
import threading
import time
from types import SimpleNamespace

import pytest
from clients import both_clients, response, server, value

import cartwheel

CALLS = [
    lambda client: client.ping(),
    lambda client: client.get("b", "k"),
    lambda client: client.put("b", "k", "v"),
    lambda client: client.put("b", None, "v"),
    lambda client: client.delete("b", "k", "AA=="),
    lambda client: client.counter("b", "k", bucket_type="t").fetch(),
    lambda client: client.counter("b", "k", bucket_type="t").increment(),
    lambda client: client.keys("b"),
    lambda client: list(client.query("b", "a_int", 1)),
    lambda client: client.props("b"),
    lambda client: client.set_props("b", {}),
]
SIBLINGS = b"X-Riak-Vclock: AA==\r\nContent-Type: multipart/mixed; boundary=B\r\n"
NO_ANSWERS = {
    "redirect": response(308, headers=b"Location: /elsewhere\r\n"),
    "page": response(200, b"<h1>Welcome</h1>"),
    "JSON": response(200, b'{"status":"ok"}'),
    "created": response(201, headers=b"Location: /items/1\r\n"),
    "no content": response(204),
    "not found": response(404, b"not found"),
    "not found in JSON": response(404, b'{"detail":"Not Found"}'),
    "cut body": value(b"whole")[:-1],
    "cut head": b"HTTP/1.1 204 No Content\r\nVary: Accept-Encoding\r\n",
    "cut chunks": b"HTTP/1.1 200 OK\r\nX-Riak-Vclock: AA==\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nw\r\n",
    "cut siblings": response(300, b"\r\n--B\r\nA: b\r\n\r\none\r\n--B\r\nA: b\r\n\r\ntw", SIBLINGS),
    "no length": b"HTTP/1.1 200 OK\r\nX-Riak-Vclock: AA==\r\n\r\nwho",
    "no HTTP": b"\x00\x00\x00\x01\x00",
}


def echo(key):
    return [value(key)]


@both_clients
@pytest.mark.parametrize("name", NO_ANSWERS)
def test_only_the_complete_response_of_a_node_is_a_success(connect, name):
    with server(lambda _: [NO_ANSWERS[name], None]) as other, server(echo) as node:
        for call in CALLS:
            with pytest.raises((cartwheel.UnexpectedResponse, cartwheel.Broken)):
                call(connect(other, attempts=1))
        assert connect([other, node]).get("b", "k").value == b"k"


@pytest.mark.parametrize(
    ("status", "body", "error", "may_be_done"),
    [
        (503, b"<p>The server is overloaded. Please try again later.</p>", cartwheel.UnexpectedResponse, True),
        (308, b"", cartwheel.UnexpectedResponse, False),
        (503, b"overload", cartwheel.Overloaded, True),
        (400, b"Could not parse field 'a_int', value 'not_present'.\n", cartwheel.Refused, False),
    ],
)
def test_words_within_a_text_do_not_decide_an_error(status, body, error, may_be_done):
    with server(lambda _: [response(status, body)]) as node, pytest.raises(error) as caught:
        cartwheel.Client(node, attempts=1).put("b", "k", "v")
    assert (type(caught.value), caught.value.may_be_done) == (error, may_be_done)


@both_clients
def test_a_response_can_arrive_in_any_pieces(connect, monkeypatch):
    head = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nX-Riak-Meta-Empty:\r\nX-Riak-Meta-A: b \r\n"
    rest = b"X-Riak-Vclock: AA==\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nw\r\n2\r\nho\r\n0\r\n\r\n"
    with server(lambda _: [head + rest]) as node:
        for size in (1, 7, 999):
            monkeypatch.setattr("cartwheel._connection.CHUNK_BYTES", size)
            found = connect(node, attempts=1).get("b", "k")
            assert (found.value, found.context, found.contents[0].meta) == (b"who", "AA==", {"empty": "", "a": "b"})


def test_the_client_works_without_poll(monkeypatch):
    with server(echo) as node:
        monkeypatch.setattr("cartwheel._waiting.select", SimpleNamespace(select=select.select))
        client = cartwheel.Client(node, attempts=1)
        assert [client.get("b", "x").value, client.get_many("b", ["y"])["y"].value] == [b"x", b"y"]


@both_clients
def test_a_surplus_response_answers_no_later_request(connect):
    with server(lambda key: [value(key) * 2]) as node:
        client = connect(node)
        assert [client.get("b", key).value for key in "xy"] == [b"x", b"y"]


@both_clients
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_neither_uses_nor_closes_the_connections_of_its_parent(connect):
    def read():
        assert client.get("b", "k").value != connection

    with server(lambda _: [value(threading.current_thread().name.encode())]) as node:
        client = connect(node)
        connection = client.get("b", "k").value
        for work in [read, client.close]:
            child = multiprocessing.get_context("fork").Process(target=work)
            child.start()
            child.join()
            assert (child.exitcode, client.get("b", "k").value) == (0, connection)
        assert pickle.loads(pickle.dumps(client)).get("b", "k").value != connection


def test_an_interrupted_call_leaves_no_response_for_the_next(monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    with server(lambda key: [] if key == b"first" else echo(key)) as node:
        client = cartwheel.Client(node, attempts=1)
        with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
            client.get("b", "k")
            patch.setattr("cartwheel._world.block", interrupt)
            client.get("b", "first")
        assert client.get("b", "second").value == b"second"


def test_tasks_share_few_connections_and_cancelled_ones_disturb_nobody(monkeypatch):
    monkeypatch.setattr("cartwheel._async_world.CONNECTIONS_MAX", 2)
    has_begun, connections = threading.Event(), set()

    def respond(key):
        connections.add(threading.current_thread())
        yield value(key)[: -1 if key == b"stuck" else None]
        has_begun.set()

    async def main(client):
        stuck = asyncio.create_task(client.get("b", "stuck"))
        await asyncio.to_thread(has_begun.wait)
        stuck.cancel()
        return await asyncio.gather(*[client.get("b", str(key)) for key in range(30)])

    with server(respond) as node:
        assert [int(found.value) for found in asyncio.run(main(cartwheel.AsyncClient(node)))] == list(range(30))
    assert len(connections) <= 3


@both_clients
@pytest.mark.parametrize("start", [b"HTTP/1.1 200 OK\r\nA: ", b"HTTP/1.1 200 OK\r\nContent-Length: 999999\r\n\r\n"])
def test_the_timeout_ends_a_response_that_drips(connect, start):
    def drip(_):
        yield start
        for _ in range(10_000):
            time.sleep(0.005)
            yield b"x"
        yield None

    with server(drip) as node, pytest.raises(cartwheel.TimedOut):
        connect(node, timeout=600, attempts=1).get("b", "k", timeout=0.1)


@both_clients
def test_the_timeout_ends_a_lookup_and_a_handshake(connect, monkeypatch):
    has_ended = threading.Event()
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: has_ended.wait(60) and [])
        for host in ["localhost", "https://127.0.0.1"]:
            with pytest.raises((cartwheel.Unreachable, cartwheel.TimedOut)) as caught:
                connect(f"{host}:{silent.getsockname()[1]}", timeout=0.05).put("b", "k", "v")
            assert not caught.value.may_be_done
    has_ended.set()


@both_clients
def test_a_transfer_that_progresses_outlasts_the_attempt_timeout(connect, monkeypatch):
    clock = itertools.count(time.monotonic())
    monkeypatch.setattr("cartwheel._waiting.time", SimpleNamespace(monotonic=lambda: next(clock)))
    monkeypatch.setattr("cartwheel._connection.CHUNK_BYTES", 10)
    with server(echo) as node:
        assert connect(node, timeout=9999, attempt_timeout=60, attempts=1).get("b", "k" * 999).value == b"k" * 999


@both_clients
def test_a_slow_lookup_does_not_count_as_connecting(connect, monkeypatch):
    look_up = socket.getaddrinfo
    with server(echo) as node:
        monkeypatch.setattr(socket, "getaddrinfo", lambda *args, **options: time.sleep(1) or look_up(*args, **options))
        client = connect(node.replace("127.0.0.1", "localhost"), attempt_timeout=0.5, attempts=1)
        assert client.get("b", "k").value == b"k"


@both_clients
def test_a_warning_about_properties_is_logged(connect, caplog):
    headers = b"Vary: Accept-Encoding\r\nX-Cartwheel-Warning: stored, but ignored\r\n"
    with server(lambda _: [response(204, headers=headers)]) as node:
        connect(node).set_props("b", {"backend": "memory"})
    assert caplog.messages == ["stored, but ignored"]
