"""A program for `cartwheel fuzz -- COMMAND`, which behaves as its first argument says."""

import http.client
import os
import queue
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

MODE = sys.argv[1]
control = socket.create_connection(("127.0.0.1", int(os.environ["CARTWHEEL_FUZZ_PORT"])))
woken = queue.Queue()


def say(line):
    control.sendall(f"{line}\n".encode())


def send(port, method="PUT", body="x"):
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request(method, "/buckets/b/keys/k" + "?ttl=86400" * bool(body), body, {"Content-Type": "text/plain"})
    return connection


def status(connection):
    with connection.getresponse() as response:
        response.read()
        return response.status


def check(port):
    before = status(send(port, "GET", None))
    say("sleep 0 86500000")
    woken.get()
    statuses = (before, status(send(port, "GET", None)))
    say("ok 0" if statuses == (300, 404) and MODE != "fails" else f"fail 0 <b>{statuses}")


def visit(number, port):
    print(f"ok {number}\nfail {number} only output", end="", flush=True)
    match MODE:
        case "parallel":
            list(map(status, [send(port), send(port)]))
        case "impatient":
            connection = send(port)
            say(f"ok {number}")
            status(connection)
            return
        case "hangs":
            Path("pid").write_text(str(subprocess.Popen(["sleep", "600"]).pid))
            time.sleep(600)
        case "exits":
            os._exit(3)
        case "random":
            status(send(port, body=os.urandom(8).hex()))
        case "typo" if status(send(port)) == 204:
            say(f"error {number} no such function")
            return
        case "elsewhere":
            pass
        case _:
            status(send(port))
    say(f"ok {number}")


say("version 1\nvisits go check")
for line in control.makefile():
    match line.split():
        case ["visit", _, "check", _, _, port, _]:
            threading.Thread(target=check, args=[port], daemon=True).start()
        case ["visit", number, *_, port, _] if MODE == "sequential":
            visit(number, port)
        case ["visit", number, *_, port, pb]:
            threading.Thread(target=visit, args=[number, pb if MODE == "wrong-port" else port], daemon=True).start()
        case ["wake", *_]:
            woken.put(None)
