"""Carries client requests to the simulated cluster."""

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

from .._blocking import Lane, interleave, suspend
from .._errors import Broken, TimedOut, Unreachable
from .._world import PING, Request, Response
from . import places
from .scheduler import HERE, Line, ns
from .visits import VisitState

if TYPE_CHECKING:
    from .run import Run


class _Nodes:
    def __init__(self, run: "Run", nodes: list[int]) -> None:
        self._run, self._scheduler, self._nodes = run, run.scheduler, nodes

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        self._send(self._run.live_visit(), node, PING, timeout, lambda line: report(line["kind"] == "response"))

    def now(self) -> float:
        return self._scheduler.now_ns / 1e9

    def random_bits(self, count: int) -> int:
        return self._run.random.getrandbits(count)

    def _send(
        self, visit: VisitState, node: int, request: Request, timeout: float, on_reply: Callable[[Line], object]
    ) -> int:
        ticket = self._scheduler.ticket(on_reply)
        step = {
            "ticket": ticket,
            "client": visit.client,
            "node": self._nodes[node],
            "method": request.method,
            "path": request.path,
            "headers": list(request.headers.items()),
            "body": request.body.decode("latin-1"),
            "timeout_ns": ns(timeout),
        }
        if self._run.locates:
            step["places"] = places.callers(self._run.frames())
        self._scheduler.steps.append({"send": step})
        return ticket

    def _request(
        self, visit: VisitState, node: int, request: Request, timeout: float, on_reply: Callable[[Line], object]
    ) -> int:
        def on_end(line: Line) -> None:
            has_failed = line["kind"] != "response" or line["status"] >= 500
            self._run.trouble.on_ended(ticket, self._scheduler.now_ns, has_failed=has_failed)
            on_reply(line)

        ticket = self._send(visit, node, request, timeout, on_end)
        self._run.trouble.on_sent(ticket, self._scheduler.now_ns)
        return ticket

    def _abandon(self, ticket: int) -> None:
        self._scheduler.abandon(ticket)
        self._run.trouble.on_ended(ticket, self._scheduler.now_ns, has_failed=True)

    def _response(self, visit: VisitState, line: Line, node: int, timeout: float) -> Response:
        if visit.ending == "crashed":
            self._run.stop()
        if line["kind"] == "response":
            visit.last_status = line["status"]
            return Response(line["status"], line["headers"], line["body"].encode("latin-1"))
        name = f"n{self._nodes[node] + 1}"
        if line["outcome"] == "refused":
            raise Unreachable(f"{name} cannot be reached")
        if line["outcome"] == "timed_out":
            raise TimedOut(f"{name} did not respond within {timeout:.3g} s")
        raise Broken(f"{name} hung up")


class World(_Nodes):
    def send(self, node: int, request: Request, timeout: float) -> Response:
        visit, thread, replies = self._run.before_request(), HERE.thread, []

        def on_reply(line: Line) -> None:
            replies.append(line)
            self._scheduler.ready.append(thread)

        self._request(visit, node, request, timeout, on_reply)
        self._scheduler.park()
        return self._response(visit, replies[0], node, timeout)

    def sleep(self, seconds: float) -> None:
        self._run.sleep(seconds)

    def together(self, lane: Callable[["_LaneWorld"], Lane], count: int) -> None:
        interleave([lane(_LaneWorld(self._run, self._nodes)) for _ in range(count)], self._block_for_any)

    def _block_for_any(self, replies: dict[Lane, list[object]]) -> dict[Lane, bool]:
        self._scheduler.wait_until(lambda: any(replies.values()))
        return {lane: True for lane, reply in replies.items() if reply}


class _LaneWorld(_Nodes):
    """Leaves all waiting to `interleave`. A wait is a list, and ends when something is added to it."""

    async def send(self, node: int, request: Request, timeout: float) -> Response:
        visit = self._run.before_request()
        replies: list[Line] = []
        ticket = self._request(visit, node, request, timeout, replies.append)
        try:
            await suspend(replies)
            return self._response(visit, replies[0], node, timeout)
        finally:
            self._abandon(ticket)

    async def sleep(self, seconds: float) -> None:
        ends: list[None] = []
        self._scheduler.after(ns(seconds), lambda: ends.append(None))
        await suspend(ends)


class AsyncWorld(_Nodes):
    async def send(self, node: int, request: Request, timeout: float) -> Response:
        visit, reply = self._run.before_request(), asyncio.get_running_loop().create_future()

        def on_reply(line: Line) -> None:
            if not reply.done() and not reply.get_loop().is_closed():
                reply.set_result(line)

        ticket = self._request(visit, node, request, timeout, on_reply)
        try:
            return self._response(visit, await reply, node, timeout)
        finally:
            self._abandon(ticket)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
