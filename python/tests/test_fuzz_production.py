"""Tests that ordinary code runs unchanged in the simulator. `fuzz` itself fails if two runs of a seed differ."""

import asyncio
import contextlib
import contextvars
import os
import pickle
import queue
import random
import secrets
import socket
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from datetime import UTC, date, datetime
from functools import partial
from os import urandom
from time import monotonic, sleep

import pytest
from fastapi import BackgroundTasks, FastAPI
from fastapi.testclient import TestClient
from httpx import ASGITransport, AsyncClient

import cartwheel

CALM = {
    "duration": "300ms",
    "settle": "60s",
    "cluster": {"nodes": 3, "partitions": 8},
    "workload": {"cart": {"clients": 3, "carts": 1, "think": {"exponential": {"mean": "20ms"}}}},
}


@pytest.fixture
def address():
    """A request that escapes the simulation arrives at this socket, and fails the test."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


@pytest.fixture
def fuzz(tmp_path):
    def method(function):
        return lambda self, v: function(v)

    def run(go, seeds=1, setup=None, check=None, **options):
        members = {name: method(hook) for name, hook in {"go": go, "setup": setup, "check": check}.items() if hook}
        cartwheel.visit(members["go"])
        app = type("Small", (cartwheel.App,), members)
        return cartwheel.fuzz(app, CALM, seeds, failures=tmp_path, **{"shrink_seconds": 0, **options})

    return run


def fails(words):
    return pytest.raises(cartwheel.Failure, match=rf"test_fuzz_production.py:\d+: .*{words}")


def write(v, value="x"):
    v.client.put("b", str(v.id), repr(value))


def increment(client):
    return client.update_json("b", "k", lambda values: max(values, default=0) + 1)


def test_all_clocks_show_the_simulated_time(fuzz):
    clocks = [time.time, monotonic, time.perf_counter, partial(time.clock_gettime, time.CLOCK_MONOTONIC)]
    clocks += [lambda now=datetime.now: now(UTC).timestamp(), lambda: time.monotonic_ns() / 1e9]

    def go(v):
        before = [clock() for clock in clocks]
        sleep(2)
        assert [clock() - start for clock, start in zip(clocks, before, strict=True)] == pytest.approx([2] * 6)
        for seconds in (0.01, 0.03, 0.25):
            wall, steady = time.time(), monotonic()
            sleep(seconds)
            assert min(time.time() - wall, monotonic() - steady) >= seconds
        now = time.time()
        assert (date.today(), time.gmtime()) == (date.fromtimestamp(now), time.gmtime(now))
        assert time.ctime() == time.asctime() == time.ctime(now)
        write(v, [before, time.time_ns(), time.perf_counter_ns(), time.strftime("%c")])

    fuzz(go)


def test_random_values_repeat_with_the_seed_and_with_nothing_else(fuzz):
    of_module, drawn, seven = random.Random(), [], random.Random(7).random()
    sources = [random.random, random.gauss, partial(random.randrange, 2**60), partial(urandom, 9), secrets.token_hex]
    sources += [uuid.uuid1, uuid.uuid4, getattr(uuid, "uuid7", uuid.uuid4), random.SystemRandom().random]
    sources += [lambda: random.Random().random(), partial(of_module.uniform, 0, 1), of_module.random]

    def go(v):
        drawn.extend(source() for source in sources)
        random.seed(7)
        assert random.random() == random.Random(7).random() == seven
        write(v)

    states = random.getstate(), of_module.getstate()
    fuzz(go)
    assert drawn == list(dict.fromkeys(drawn)) * 2
    assert (random.getstate(), of_module.getstate()) == states


def test_other_threads_and_later_code_see_the_real_world(fuzz):
    seen, (asked, ask), (answered, answer) = [], os.pipe(), os.pipe()

    def look():
        seen.append((datetime.now(UTC), monotonic(), urandom(9)))

    def outsider():
        for _ in range(2):
            os.read(asked, 1), sleep(0.001), look(), os.write(answer, b".")

    def setup(v):
        assert pickle.loads(pickle.dumps(sleep)) is sleep
        os.write(ask, b"."), os.read(answered, 1)

    look()
    (thread := threading.Thread(target=outsider, daemon=True)).start()
    fuzz(write, setup=setup)
    thread.join(), look()
    dates, moments, numbers = map(list, zip(*seen, strict=True))
    assert (dates, moments, len(set(numbers))) == (sorted(dates), sorted(moments), 4)
    assert sleep.__self__ is time


@pytest.mark.parametrize("new_lock", [threading.Lock, threading.RLock, threading.Semaphore])
def test_a_lock_and_a_client_of_a_module_work(fuzz, address, new_lock):
    lock, client = new_lock(), cartwheel.Client(address)

    def go(v):
        with lock:
            assert [increment(client)] == client.get("b", "k").json_values

    fuzz(go)
    assert lock.acquire(blocking=False)


def test_threads_and_pools_are_simulated(fuzz, address):
    client = cartwheel.Client(address)

    def go(v):
        results, began = queue.Queue(), v.now
        (timer := threading.Timer(1, lambda: results.put(increment(client)))).start()
        assert results.get() and v.now > began + 1
        timer.join()
        write(v, [job.result() for job in wait([pool.submit(increment, client) for _ in range(4)]).done])

    with ThreadPoolExecutor(2) as pool:
        pool.submit(int).result()
        fuzz(go)
        assert pool.submit(int).result() == 0


def test_asyncio_runs_in_simulated_time_also_under_a_running_loop(fuzz, address):
    lock, client = asyncio.Lock(), cartwheel.AsyncClient(address)

    async def hold_lock():
        while True:
            async with lock:
                await asyncio.sleep(0.05)

    async def setup(v):
        v.background = asyncio.create_task(hold_lock())

    async def go(v):
        async with lock:
            assert [await increment(client)] == (await v.async_client.get("b", "k")).json_values
        began = v.now
        await asyncio.gather(asyncio.sleep(1), asyncio.to_thread(sleep, 2))
        assert v.now == pytest.approx(began + 2)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(client.get("b", "k"), 1e-6)
        async with asyncio.timeout(5), asyncio.TaskGroup() as group:
            task = group.create_task(client.get("b", "k"))
            while not task.done():
                await asyncio.sleep(0)
        for read in as_completed([client.get("b", key) for key in "uvwxyz"]):
            await read

    async def notebook():
        fuzz(go, setup=setup, check=lambda v: asyncio.run(increment(client)))

    as_completed = asyncio.as_completed
    asyncio.run(notebook())
    assert not lock.locked()


def test_a_blocking_call_in_an_async_visit_hides_no_race(fuzz):
    async def go(v):
        assert [increment(v.client)] == v.client.get("b", "k").json_values, "a race"

    with fails("a race"):
        fuzz(go)


def test_sync_handlers_and_background_tasks_of_fastapi_work_with_both_test_clients(fuzz, address):
    app, client = FastAPI(), cartwheel.Client(address)

    @app.middleware("http")
    async def passes(request, call_next):
        return await call_next(request)

    @app.post("/")
    def handler(tasks: BackgroundTasks):
        tasks.add_task(sleep, 0.1)
        return increment(client)

    async def go(v):
        async with AsyncClient(transport=ASGITransport(app), base_url="http://test") as http:
            (await http.post("/")).raise_for_status()

    fuzz(go, crashes=0.3)
    shared = []
    fuzz(
        lambda v: shared[-1].post("/").raise_for_status(),
        setup=lambda v: shared.append(TestClient(app).__enter__()),
        crashes=0.3,
    )


async def raises_later():
    await asyncio.sleep(0.01)
    raise KeyError("unseen")


async def starts_task(v):
    v.task = asyncio.create_task(raises_later())


async def schedules_callback(v):
    asyncio.get_running_loop().call_soon(lambda: {}["unseen"])
    await asyncio.sleep(0)


@pytest.mark.parametrize(
    "start",
    [
        starts_task,
        schedules_callback,
        lambda v: raises_later(),
        lambda v: threading.Thread(target=lambda: {}["unseen"]).start(),
        lambda v: ThreadPoolExecutor().submit(lambda: {}["unseen"]),
    ],
)
def test_an_exception_that_nobody_sees_fails_the_run(fuzz, start):
    with fails("unseen"):
        fuzz(lambda v: (write(v), sleep(0.3)), check=start)


def test_a_task_can_fail_the_run_after_its_visit_has_ended(fuzz):
    with fails("unseen"):
        fuzz(starts_task)


def test_an_exception_that_the_application_handles_does_not(fuzz):
    async def go(v):
        task = asyncio.create_task(raises_later())
        await asyncio.sleep(0.1)
        write(v, await asyncio.gather(task, asyncio.to_thread(int, "x"), return_exceptions=True))

    fuzz(go)


def test_code_that_never_ran_does_not_pass(fuzz):
    with fails("never awaited"):
        fuzz(write, check=lambda v: bool(raises_later()))
    with pytest.raises(TypeError, match="would never run"):
        fuzz(write, check=lambda v: (yield))


def test_a_decorator_does_not_hide_a_visit_and_the_constructor_is_simulated():
    def logged(method):
        return lambda *arguments: method(*arguments)

    class App(cartwheel.App):
        def __init__(self):
            self.born = time.time(), uuid.uuid4()

        go = logged(cartwheel.visit(lambda self, v: write(v, self.born)))

    assert cartwheel.fuzz(App, CALM, 1).visits["go"]


def moves(v):
    v.client.put("from", str(v.id), "x")
    while True:
        with contextlib.suppress(BaseException):
            return v.client.put("to", str(v.id), "x")


async def moves_async(v):
    await v.async_client.put("from", str(v.id), "x")
    try:
        await v.async_client.get("to", str(v.id))
    finally:
        await asyncio.shield(v.async_client.put("to", str(v.id), "x"))


@pytest.mark.parametrize("go", [moves, moves_async])
def test_no_handler_completes_the_work_of_a_visit_that_has_crashed(fuzz, go):
    def check(v):
        assert sorted(v.client.keys("from")) == sorted(v.client.keys("to")), "half done"

    fuzz(go, check=check)
    with fails("half done") as caught:
        fuzz(go, check=check, crashes=0.3, shrink_seconds=60)
    assert caught.value.visits == 1 and "crash" in str(caught.value).lower()


@pytest.mark.parametrize("go", [lambda v: threading.Event().wait(), lambda v: waits_forever()])
def test_a_deadlock_is_located(fuzz, go, monkeypatch):
    monkeypatch.setattr("cartwheel._simulation.run._VISIT_NS_MAX", 10**9)
    with fails("deadlock"):
        fuzz(go)


async def waits_forever():
    await asyncio.Event().wait()


def test_what_cannot_be_simulated_is_located_even_if_the_exception_is_caught(fuzz, address, monkeypatch):
    def connects(v):
        with contextlib.suppress(BaseException):
            asyncio.run(asyncio.open_connection(*address.split(":")))

    def spins(v, clock):
        began = clock()
        while clock() == began:
            pass

    with fails("real connection"):
        fuzz(connects)
    monkeypatch.setattr("cartwheel._simulation.clocks._READS_MAX", 1000)
    with fails("read the clock"):
        fuzz(partial(spins, clock=time.time))
    with fails("blocked_seconds"):
        fuzz(partial(spins, clock=int), blocked_seconds=0.2)
    one, other = socket.socketpair()
    with one, other, fails("has been blocked"):
        fuzz(lambda v: one.recv(1), blocked_seconds=0.5)


def test_a_visit_can_use_another_service_through_a_blocking_socket(fuzz):
    with socket.create_server(("127.0.0.1", 0)) as server:

        def asks(v):
            with socket.create_connection(server.getsockname(), timeout=30) as own, server.accept()[0] as other:
                other.sendall(b"7")
                assert own.recv(1) == b"7"
            v.client.get("prices", "tea")

        assert sum(fuzz(asks).visits.values()) > 0


def test_visits_have_the_context_of_the_test_and_cannot_use_a_closed_loop(fuzz):
    tenant = contextvars.ContextVar("tenant")
    tenant.set("shop")

    def go(v):
        write(v, tenant.get())
        loop = asyncio.new_event_loop()
        loop.close()
        with pytest.raises(RuntimeError, match="closed"):
            loop.call_soon_threadsafe(print)

    assert fuzz(go).visits["go"] > 0


@pytest.mark.parametrize("kind", [queue.Queue, queue.SimpleQueue])
def test_a_thread_from_outside_cannot_take_a_visit_to_real_nodes(fuzz, address, kind):
    client, jobs, (answered, answer) = cartwheel.Client(address), kind(), os.pipe()

    def work():
        with contextlib.suppress(Exception):
            client.put("b", jobs.get(), "x")
        os.close(answer)

    threading.Thread(target=work, daemon=True).start()
    with fails("a thread that the run has not started"):
        fuzz(lambda v: (jobs.put("k"), os.read(answered, 1)))


def test_a_visit_can_wait_for_a_thread_from_outside(fuzz, monkeypatch):
    monkeypatch.setattr("cartwheel._simulation.threads._OUTSIDER_SECONDS_MAX", 60)
    jobs = queue.Queue()

    def work():
        for event in iter(jobs.get, None):
            sleep(0.001), event.set()

    def go(v):
        jobs.put(done := threading.Event())
        assert done.wait(1e-6)
        write(v)

    (thread := threading.Thread(target=work, daemon=True)).start()
    fuzz(go)
    jobs.put(None), thread.join()


def test_the_result_does_not_depend_on_the_number_of_workers(fuzz):
    def fails_rarely(v):
        write(v)
        assert random.random() > 0.005

    def failure(workers):
        with pytest.raises(cartwheel.Failure) as caught:
            fuzz(fails_rarely, seeds=100, workers=workers)
        assert caught.value.seed > 0
        return caught.value.seed, caught.value.trace_digest

    assert fuzz(write, seeds=6, workers=1) == fuzz(write, seeds=6, workers=3)
    assert failure(1) == failure(3)


def test_seeds_run_in_other_processes_but_no_fact_of_the_test_is_lost(fuzz, monkeypatch):
    monkeypatch.setattr("cartwheel._simulation.workers.cores", lambda: 2)
    parent, first, facts, (heard, tell) = os.getpid(), {}, [], os.pipe()

    def check(v):
        fact = random.random()
        if first.setdefault("fact", fact) != fact:
            if os.getpid() != parent:
                os.write(tell, b".")
            elif not facts:
                os.read(heard, 1)
            facts.append(fact)

    fuzz(write, check=check, seeds=6, blocked_seconds=60)
    assert len(facts) == len(set(facts)) == 5
    facts.clear()
    fuzz(write, check=lambda v: facts.append(v.now), seeds=4)
    assert len(facts) == 5


def test_a_check_that_returns_false_fails(fuzz):
    with pytest.raises(cartwheel.Failure, match="returned False"):
        fuzz(write, check=lambda v: False)
