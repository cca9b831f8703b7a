"""Tests that nothing that a run starts, or hands work to, can reach real nodes."""

import contextlib
import gc
import multiprocessing
import os
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ProcessPoolExecutor

import pytest
from small import CALM, app_of, write

import cartwheel
from cartwheel._command import binary


@pytest.fixture
def address():
    """A request that escapes the simulation arrives at this socket, and fails the test."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


def put(address):
    with contextlib.suppress(Exception):
        cartwheel.Client(address, timeout=1).put("b", "k", "x")


def is_refused(go, words="real_nodes"):
    with pytest.raises(cartwheel.Failure, match=f"cannot be simulated.*{words}"):
        cartwheel.fuzz(app_of(lambda v: (v.client.put("b", "k", "x"), go())), CALM, 1, blocked_seconds=60)


def test_an_older_thread_that_polls_a_list_is_refused(address):
    jobs = []
    answered, answer = os.pipe()

    def work():
        while not jobs:
            time.sleep(0.001)
        put(address)
        os.close(answer)

    threading.Thread(target=work, daemon=True).start()
    is_refused(lambda: (jobs.append(1), os.read(answered, 1)))


@pytest.mark.parametrize("environment", [None, {"PYTHONPATH": os.pathsep.join(sys.path)}])
def test_a_subprocess_is_refused(address, environment):
    program = f"import cartwheel; cartwheel.Client({address!r}, timeout=1).put('b', 'k', 'x')"
    is_refused(
        lambda: subprocess.run([sys.executable, "-c", program], env=environment, check=False, capture_output=True)
    )
    assert "CARTWHEEL_SIMULATING" not in {**os.environ, **(environment or {})}


@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning")
def test_a_finalizer_does_not_wait_for_the_end_of_the_campaign(address):
    app = app_of(write, __init__=lambda self: setattr(self, "cycle", self), __del__=lambda self: put(address))
    with contextlib.suppress(cartwheel.Failure):
        cartwheel.fuzz(app, CALM, 1)
    gc.collect()


def test_the_command_is_refused(address):
    is_refused(lambda: subprocess.run([binary(), "get", "b", "k", "--node", address], check=False, capture_output=True))


def test_older_worker_processes_get_no_work(address):
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
        pool.submit(int).result()
        is_refused(lambda: pool.submit(put, address), "starts a process")


@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_an_older_fork_that_reads_a_pipe_is_refused(address):
    ours, theirs = multiprocessing.Pipe()

    def work():
        while theirs.recv():
            theirs.send(put(address))

    worker = multiprocessing.get_context("fork").Process(target=work, daemon=True)
    worker.start()
    is_refused(lambda: (ours.send(True), ours.recv()))
    ours.send(False)
    worker.join()


GEVENT = """
from gevent import monkey
monkey.patch_all()
import cartwheel, gevent, sys

client = cartwheel.Client(sys.argv[1], timeout=1)
waiting = []

class Mailer(cartwheel.App):
    @cartwheel.visit
    def send(self, v):
        client.put("outbox", str(v.id), "mail")
        waiting.append(gevent.spawn_later(float(sys.argv[2]), client.put, "inboxes", "alice", "mail"))
        gevent.joinall(waiting, timeout=0.05)

try:
    cartwheel.fuzz(Mailer, {calm}, 1)
finally:
    gevent.joinall(waiting)
"""


@pytest.mark.parametrize("delay", ["0", "2"])
def test_a_greenlet_is_refused_also_after_the_campaign(address, delay):
    command = [sys.executable, "-c", GEVENT.format(calm=CALM), address, delay]
    assert "real_nodes" in subprocess.run(command, check=False, capture_output=True, text=True, timeout=120).stderr


def test_another_thread_can_be_allowed_to_use_real_nodes(client):
    asked, ask = os.pipe()
    answered, answer = os.pipe()

    def work():
        os.read(asked, 1)
        with cartwheel.real_nodes():
            client.put("allowed", "real", "x", w="all")
        os.close(answer)

    def go(v):
        os.write(ask, b".")
        os.read(answered, 1)
        with cartwheel.real_nodes():
            client.put("allowed", "simulated", "x")

    threading.Thread(target=work, daemon=True).start()
    cartwheel.fuzz(app_of(go), CALM, 1, blocked_seconds=60)
    assert client.keys("allowed") == ["real"]
