"""A shop for `cartwheel fuzz -- COMMAND`. Usage: shop.py VISIT [faulty] [STYLE...]"""

import contextlib
import http.client
import json
import re
import sys
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from protocol import serve

VISIT, *STYLE = sys.argv[1:]
FAULTY = "faulty" in STYLE
BUCKET = f"/buckets/{'-'.join(sys.argv[1:])}"
promised = []
ports = []
latest = []
is_tripped = threading.Event()
is_offended = threading.Event()
lock = threading.Lock() if "lock" in STYLE else contextlib.nullcontext()


class Unavailable(Exception):
    pass


FAILURES = (OSError, Unavailable)


def probe(port):
    while is_tripped.is_set():
        time.sleep(0.3)
        with contextlib.suppress(*FAILURES):
            send(port, "GET", "/keys/probe")
            is_tripped.clear()


def call(port, *request):
    if is_tripped.is_set():
        raise Unavailable("all nodes are down")
    try:
        return send(port, *request)
    except OSError:
        if "breaker" in STYLE:
            is_tripped.set()
            threading.Thread(target=probe, args=[port], daemon=True).start()
        raise


def send(port, method, path, body=None, headers=None):
    ports.append(port)
    if "latest-port" in STYLE:
        port = latest[-1]
    headers = {"Content-Type": "text/plain", "Accept": "multipart/mixed, */*;q=0.5", **(headers or {})}
    connection = http.client.HTTPConnection("127.0.0.1", ports[0] if "one-client" in STYLE else port)
    with lock, contextlib.closing(connection):
        connection.request(method, BUCKET + path, body, headers)
        response = connection.getresponse()
        response.text = response.read().decode()
    if response.status >= 500:
        raise Unavailable(response.status)
    return response


def items(text):
    return set(re.findall(r"item \d+", text))


def keys(port, path="/keys?keys=true"):
    return json.loads(call(port, "GET", path).text)["keys"]


def add(number, port):
    latest.append(port)
    if "parallel" in STYLE:
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda key: call(port, "GET", f"/keys/{key}"), "ab"))
    cart = call(port, "GET", "/keys/cart")
    siblings = re.findall(r"\[.*]", cart.text)
    kept = items("".join(siblings[:1] if FAULTY else siblings))
    stamp = f" {time.time()}" if "time" in STYLE else ""
    context = {"X-Riak-Vclock": cart.getheader("X-Riak-Vclock")} if siblings else {}
    call(port, "PUT", "/keys/cart", f"{sorted(kept | {f'item {number}'})}{stamp}", context)
    promised.append(f"item {number}")


def check_cart(port):
    assert set(promised) <= items(call(port, "GET", "/keys/cart").text), "an item is lost"


def sell(number, port):
    promised.append(number)
    headers = {} if FAULTY else {"X-Cartwheel-Request-Id": f"{number:032x}"}
    try:
        call(port, "POST", "/counters/sales", "1", headers)
    except OSError:
        call(port, "POST", "/counters/sales", "1", headers)


def check_sales(port):
    sales = call(port, "GET", "/counters/sales")
    assert sales.status == 404 or int(sales.text) <= len(promised), "a sale counts twice"


def order(number, port):
    key = uuid.uuid4()
    try:
        call(port, "PUT", f"/keys/{number}_{key}", "order")
    except OSError:
        call(port, "PUT", f"/keys/{number}_{uuid.uuid4() if FAULTY else key}", "order")


def check_orders(port):
    numbers = [key.split("_")[0] for key in keys(port)]
    assert len(numbers) == len(set(numbers)), "an order exists twice"


def log(number, port):
    with contextlib.suppress(*FAILURES if FAULTY else ()):
        call(port, "PUT", f"/keys/{number}", "entry")
    promised.append(str(number))


def log_later(number, port):
    def write():
        with contextlib.suppress(*FAILURES):
            call(port, "PUT", f"/keys/{number}", "entry")
            promised.append(str(number))

    threading.Timer(0.002, write).start()
    if FAULTY:
        promised.append(str(number))


def check_log(port):
    assert set(promised) <= set(keys(port)), "an entry is lost"


def rank(number, port):
    call(port, "PUT", f"/keys/{number}", "player", {"X-Riak-Index-score_int": "-7"})
    promised.append(str(number))


def check_ranks(port):
    assert set(promised) <= set(keys(port, "/index/score_int/0/100")), "a player is missing"


def look(_, port):
    if call(port, "GET", "/keys/missing").status == 404:
        raise Unavailable("no price")


def sulk(number, port):
    call(port, "GET", "/keys/mood")
    if is_offended.is_set():
        raise Unavailable("not today")
    try:
        log(number, port)
    except FAILURES:
        is_offended.set()
        raise


def check_once(_):
    with Path("runs").open("a") as runs:
        runs.write("x")
    assert Path("runs").read_text() != "xxxx", "only the fourth run fails"


def check_size(_):
    assert len(promised) < 3, f"{len(promised)} are too many"
    assert len(promised) > 3, f"{len(promised)} are too few"


visit, check = {
    "add": (add, check_cart),
    "sell": (sell, check_sales),
    "order": (order, check_orders),
    "log": (log, check_log),
    "log_later": (log_later, check_log),
    "rank": (rank, check_ranks),
    "look": (look, check_log),
    "sulk": (sulk, check_log),
    "once": (log, check_once),
    "size": (log, check_size),
}[VISIT]
serve(
    {VISIT: lambda number, port, _: visit(number, port), "check": lambda _, port, __: check(port)},
    reset=list if "no-reset" in STYLE else promised.clear,
    errors=Unavailable if "unprepared" in STYLE else FAILURES,
    greeting="version 1" if "version-1" in STYLE else "version 2",
)
