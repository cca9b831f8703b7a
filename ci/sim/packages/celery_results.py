"""Stores task results through Celery 4.4's Riak backend. With `overwrite`, it also stores their progress."""

import inspect
import sys
import uuid

import compat  # noqa: F401
from protocol import serve
from riak import RiakError
from riak.transports.pool import BadResource

# Celery imports this function, which Python 3.11 has removed.
inspect.formatargspec = None

from celery import Celery
from celery.backends.riak import RiakBackend

# Celery's keys are bytes, which Riak's client accepts only on Python 2.
RiakBackend.key_t = str

backends = {}
finished = {}


def backend(port):
    if port not in backends:
        app = Celery()
        app.conf.result_cache_max = -1
        backends[port] = RiakBackend(app=app, url=f"riak://127.0.0.1:{port}/celery")
    return backends[port]


def work(number, _, port):
    task = str(uuid.uuid4())
    if "overwrite" in sys.argv:
        backend(port).store_result(task, None, "STARTED")
    backend(port).store_result(task, number, "SUCCESS")
    finished[task] = number


def check(_, __, port):
    for task, number in finished.items():
        assert backend(port).get_task_meta(task)["result"] == number, "a result is lost"


serve({"work": work, "check": check}, finished.clear, errors=(OSError, RiakError, BadResource))
