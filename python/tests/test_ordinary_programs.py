"""Tests the verdicts of `cartwheel fuzz -- COMMAND` on programs that were not written to be simulated."""

import contextlib
import http.client
import http.server
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

import pytest

from cartwheel._command import binary

SHOP = [sys.executable, "-B", Path(__file__).with_name("programs") / "shop.py"]
MISTAKES = [
    ("sell", "lost response", "a sale counts twice"),
    ("order", "lost response", "an order exists twice"),
    ("add", "slow writes", "an item is lost"),
    ("log", "lost request", "an entry is lost"),
    ("log_later", "lost request", "an entry is lost"),
]


@pytest.fixture(autouse=True)
def in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def fuzz(program, status, *options, seeds=30, shrink="0s"):
    command = [binary(), "fuzz", f"--seeds={seeds}", f"--shrink={shrink}", "--patience=3s", *options, "--"]
    result = subprocess.run([*command, *SHOP, *program.split()], capture_output=True, text=True, check=False)
    assert result.returncode == status, result.stdout + result.stderr
    return " ".join(result.stdout.split())


@pytest.mark.parametrize("style", ["time", "parallel", "lock", "one-client parallel lock"])
def test_a_program_that_is_not_deterministic_gets_a_verdict(style):
    assert "not deterministic" in fuzz(f"add {style}", 0, seeds=4)
    report = fuzz(f"add faulty {style}", 1, shrink="5s")
    assert "an item is lost" in report and "of 10 runs of the saved case" in report


@pytest.mark.parametrize("style", ["one-client", "latest-port"])
def test_one_client_for_all_visits_replays_exactly(style):
    assert "replaced all that it had read" in fuzz(f"add faulty {style}", 1, shrink="20s")
    assert "with the same digest" in fuzz(f"add faulty {style}", 1)


def test_a_failure_that_never_recurs_is_reported_without_a_cause():
    report = fuzz("once", 1, shrink="1s")
    assert "only the fourth run fails" in report and "check FAILS" in report
    assert "in 0 of 10 runs" in report and "the run passes" not in report


def test_shrinking_keeps_the_assertion():
    assert "'3 are too many'" in fuzz("size", 1, shrink="20s")


def test_state_that_outlasts_a_reset_needs_isolation():
    assert "--isolate" in fuzz("log no-reset", 1)
    fuzz("log no-reset", 0, "--isolate", seeds=5)


def test_a_client_may_avoid_failed_nodes_for_a_while():
    assert "the requests of others had failed" in fuzz("add breaker one-client", 0, seeds=8)


def test_a_visit_with_its_own_client_may_not_give_up_after_a_successful_request():
    assert "no failed request explains: Unavailable('not today')" in fuzz("sulk", 1)


def test_a_404_excuses_nothing():
    assert "no failed request explains" in fuzz("look", 1, seeds=1)


def test_only_version_1_may_fail_on_a_closed_connection():
    assert "EXCUSED" in fuzz("sell unprepared version-1", 0, seeds=10)
    assert "a sale counts twice" in fuzz("sell faulty unprepared version-1", 1)
    assert "RemoteDisconnected" in fuzz("sell unprepared", 1)


def test_riak_defaults_lose_concurrent_writes():
    assert "an item is lost" in fuzz("add", 1, "--set=riak_defaults=true")


def test_why_explains_a_key_that_a_listing_or_query_lacks():
    assert "The write has not taken effect" in fuzz("log faulty", 1, shrink="10s")
    report = fuzz("rank", 1, shrink="10s")
    assert "from `0` to `100`" in report and "indexed under `-7`, which is outside the query's range" in report


@pytest.mark.parametrize(("visit", "fault", "assertion"), MISTAKES)
def test_real_nodes_agree_with_the_verdict(cluster, visit, fault, assertion):
    assert assertion in fuzz(f"{visit} faulty", 1)
    assert assertion in check_on_real_nodes(cluster, fault, visit, "faulty")

    fuzz(visit, 0, seeds=15)
    assert check_on_real_nodes(cluster, fault, visit) == "ok 0\n"


@contextlib.contextmanager
def faulty_link(node, fault):
    """Yields a port that leads to `node`, and applies `fault` to the first two writes."""
    faults = iter([fault] * 2)
    both_writes = threading.Barrier(2, timeout=60)

    class Link(http.server.BaseHTTPRequestHandler):
        def forward(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            fault = next(faults, None) if body else None
            if fault == "lost request":
                return
            if fault == "slow writes":
                both_writes.wait()

            with contextlib.closing(http.client.HTTPConnection(node)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                if fault != "lost response":
                    self.send_response_only(response.status)
                    for header in response.getheaders():
                        self.send_header(*header)
                    self.end_headers()
                    self.wfile.write(response.read())

        do_GET = do_PUT = do_POST = forward

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Link) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def check_on_real_nodes(cluster, fault, visit, *style):
    """Runs two visits at once and then a third, and returns the line with which the check ends."""
    with socket.create_server(("127.0.0.1", 0)) as listener, faulty_link(cluster.nodes[0], fault) as port:
        environment = {**os.environ, "CARTWHEEL_FUZZ_PORT": str(listener.getsockname()[1])}
        with (
            subprocess.Popen([*SHOP, visit, *style], env=environment),
            listener.accept()[0] as control,
            control.makefile() as lines,
        ):
            assert next(lines).startswith("version") and next(lines).startswith("visits")
            for name, numbers in [(visit, [1, 2]), (visit, [3]), ("check", [0])]:
                # Lets background writes end, and reach all replicas.
                time.sleep(0.5)
                for number in numbers:
                    control.sendall(f"visit {number} {name} 0 0 {port} 0\n".encode())
                endings = [next(lines) for _ in numbers]
            return endings[0]
