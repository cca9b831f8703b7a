"""Measures how fast etcd fills a third member and saves a snapshot, for the bulk benchmark."""

import json
import random
import tempfile
from base64 import b64encode
from contextlib import ExitStack
from pathlib import Path

from programs import executable, run, start
from stopwatch import Stopwatch, fetch, wait_until

# etcd keeps 5,000 log entries, and sends a snapshot only if the load has taken more.
KEYS_PER_TRANSACTION = 40


def encoded_key(number: int) -> str:
    return b64encode(b"key%09d" % number).decode()


def load(port: int, keys: int) -> None:
    for first in range(0, keys, KEYS_PER_TRANSACTION):
        puts = [
            {"requestPut": {"key": encoded_key(number), "value": b64encode(random.randbytes(1024)).decode()}}
            for number in range(first, min(first + KEYS_PER_TRANSACTION, keys))
        ]
        fetch(port, "/v3/kv/txn", json.dumps({"success": puts}))


def has_key(port: int, number: int) -> bool:
    local_read = json.dumps({"key": encoded_key(number), "serializable": True})
    return "kvs" in json.loads(fetch(port, "/v3/kv/range", local_read))


def measure(port: int, keys: int, watch: Stopwatch) -> None:
    clients = [f"http://127.0.0.1:{port + member}" for member in range(3)]
    peers = [f"http://127.0.0.1:{port + 3 + member}" for member in range(3)]
    etcdctl = [executable("etcdctl"), "--endpoints", clients[0]]

    with tempfile.TemporaryDirectory(prefix="etcd-bulk-") as folder, ExitStack() as members:

        def start_member(member: int, count: int, state: str) -> None:
            options = {
                "name": f"m{member}",
                "data-dir": f"{folder}/m{member}",
                "listen-client-urls": clients[member],
                "advertise-client-urls": clients[member],
                "listen-peer-urls": peers[member],
                "initial-advertise-peer-urls": peers[member],
                "initial-cluster": ",".join(f"m{other}={peers[other]}" for other in range(count)),
                "initial-cluster-state": state,
                "quota-backend-bytes": 8 << 30,
                # A new member then gets a snapshot, as it would after as many single puts.
                "snapshot-count": 100,
            }
            words = [f"--{name}={value}" for name, value in options.items()]
            members.enter_context(start(executable("etcd"), *words, log=Path(folder, f"m{member}.log")))

        for member in range(2):
            start_member(member, 2, "new")
        wait_until(lambda: not has_key(port, 0))
        load(port, keys)

        wait_until(lambda: run(*etcdctl, "member", "add", "m2", "--peer-urls", peers[2]))
        with watch.measure("etcd: a new member is filled"):
            start_member(2, 3, "existing")
            wait_until(lambda: has_key(port + 2, keys - 1))
        with watch.measure("etcd: snapshot save, of one member"):
            run(*etcdctl, "snapshot", "save", f"{folder}/snapshot.db")
