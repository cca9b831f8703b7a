"""Compares the CPU time of the Python client with that of redis-py on a Redis server, and of httpx on the same nodes.

All clients take turns in one process, and only its CPU time counts. Needs `redis-server`, and the packages in
python/requirements-test.txt.
"""

import asyncio
import os
import socket
import statistics
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack, suppress
from importlib.util import find_spec
from typing import TypeVar

import httpx
import redis
import redis.asyncio
from cluster import start_cluster
from programs import BenchmarkError, cartwheel_binary, executable, start
from table import Row, format_table, paired_ratio

import cartwheel
from launcher import wait_until

T = TypeVar("T")

GOALS = {"redis-py": 3.0, "httpx": 1.0}
ROUNDS = 10
KEYS_PER_ROUND = 500
VALUE = bytes(100)
BINARY = {"Content-Type": "application/octet-stream"}

Work = Callable[[list[str]], Awaitable[None]]
"""Makes one kind of call for all the given keys, and checks the results."""


def each(call: Callable[[str], object]) -> Work:
    async def work(keys: list[str]) -> None:
        for key in keys:
            expect(call(key))

    return work


def expect(is_right: object) -> None:
    if not is_right:
        raise BenchmarkError("a call has returned a wrong result")


def blocking_work(stack: AsyncExitStack, nodes: list[str], redis_port: int) -> dict[str, Work]:
    ours = stack.enter_context(cartwheel.Client(nodes))
    theirs = stack.enter_context(redis.Redis("127.0.0.1", redis_port))
    http = stack.enter_context(httpx.Client(base_url=f"http://{nodes[0]}/buckets/httpx/keys/", trust_env=False))

    async def get_many(keys: list[str]) -> None:
        expect(all(found.value == VALUE for found in ours.get_many("ours", keys).values()))

    return {
        "put": each(lambda key: ours.put("ours", key, VALUE)),
        "redis-py put": each(lambda key: theirs.set(key, VALUE)),
        "httpx put": each(lambda key: http.put(key, content=VALUE, headers=BINARY).is_success),
        "get": each(lambda key: ours.get("ours", key).value == VALUE),
        "redis-py get": each(lambda key: theirs.get(key) == VALUE),
        "httpx get": each(lambda key: http.get(key).content == VALUE),
        "get_many": get_many,
    }


async def async_work(stack: AsyncExitStack, nodes: list[str], redis_port: int) -> dict[str, Work]:
    url = f"http://{nodes[0]}/buckets/httpx/keys/"
    ours = await stack.enter_async_context(cartwheel.AsyncClient(nodes))
    theirs = await stack.enter_async_context(redis.asyncio.Redis(host="127.0.0.1", port=redis_port))
    http = await stack.enter_async_context(httpx.AsyncClient(base_url=url, trust_env=False))

    async def get_many(keys: list[str]) -> None:
        expect(all(found.value == VALUE for found in (await ours.get_many("ours", keys)).values()))

    return {
        "put": awaiting(lambda key: ours.put("ours", key, VALUE), bool),
        "redis-py put": awaiting(lambda key: theirs.set(key, VALUE), bool),
        "httpx put": awaiting(lambda key: http.put(key, content=VALUE, headers=BINARY), lambda got: got.is_success),
        "get": awaiting(lambda key: ours.get("ours", key), lambda got: got.value == VALUE),
        "redis-py get": awaiting(theirs.get, lambda got: got == VALUE),
        "httpx get": awaiting(http.get, lambda got: got.content == VALUE),
        "get_many": get_many,
    }


def awaiting(call: Callable[[str], Awaitable[T]], is_right: Callable[[T], bool]) -> Work:
    async def work(keys: list[str]) -> None:
        for key in keys:
            expect(is_right(await call(key)))

    return work


async def measure(style: str, works: dict[str, Work]) -> list[Row]:
    seconds: dict[str, list[float]] = {name: [] for name in works}
    for number in range(ROUNDS + 1):
        keys = [f"{style}-{number}-{key}" for key in range(KEYS_PER_ROUND)]
        for name, work in works.items():
            began = time.process_time()
            await work(keys)
            # The first round opens the connections.
            if number:
                seconds[name].append((time.process_time() - began) / len(keys))

    rows = []
    for call, theirs in [("get", "get"), ("put", "put"), ("get_many", "get")]:
        for library, goal in GOALS.items():
            ours, reference = seconds[call], seconds[f"{library} {theirs}"]
            figure = f"{statistics.median(ours) * 1e6:.0f} and {statistics.median(reference) * 1e6:.0f} µs a key"
            rows.append(Row(f"{style} {call}, {library}'s {theirs}", figure, paired_ratio(ours, reference), goal))
    return rows


async def compare(nodes: list[str], redis_port: int) -> list[Row]:
    async with AsyncExitStack() as stack:
        rows = await measure("blocking", blocking_work(stack, nodes, redis_port))
        return rows + await measure("async", await async_work(stack, nodes, redis_port))


def is_listening(port: int) -> bool:
    with suppress(OSError), socket.create_connection(("127.0.0.1", port)):
        return True
    return False


def main() -> None:
    port = int(os.environ.get("PORT", "21098"))
    redis_port = port + 100
    with (
        start(executable("redis-server"), "--bind", "127.0.0.1", "--port", redis_port, "--save", ""),
        start_cluster(cartwheel_binary(), port) as cluster,
    ):
        wait_until("Redis listens", lambda: is_listening(redis_port), 30)
        print(format_table(asyncio.run(compare([f"127.0.0.1:{port}" for port in cluster.ports], redis_port))))
    print(f"\nredis-py {redis.__version__} {'with' if find_spec('hiredis') else 'without'} hiredis")


if __name__ == "__main__":
    try:
        main()
    except BenchmarkError as error:
        sys.exit(f"error: {error}")
