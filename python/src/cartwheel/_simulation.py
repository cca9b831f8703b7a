"""Runs the visits of an application in lock step with `cartwheel app`, which simulates the cluster.

Each client has a thread, and only the thread that has got the last line runs. When it has to wait, it sends its steps,
reads the next line, and passes that on to the thread for which it is. `crates/app/src/process.rs` defines the lines.
"""

import json
import os
import random
import threading
import traceback
from collections.abc import Callable
from queue import SimpleQueue
from typing import IO, Any

from ._app import App, Visit
from ._client import Client
from ._errors import Broken, Error, Siblings, TimedOut, Unreachable
from ._world import PING, Request, Response

Line = dict[str, Any]

_END: Line = {"kind": "end"}
_PACKAGE = os.path.dirname(__file__)
_NS_MAX = 2**62
_encode = json.JSONEncoder(separators=(",", ":"), check_circular=False).encode
_decode = json.JSONDecoder().raw_decode


class _RunEnded(BaseException):
    """Unwinds a visit whose run is over."""


class Session:
    def __init__(self, app: type[App], to_simulator: IO[bytes], from_simulator: IO[bytes]) -> None:
        self._app, self._output, self._input = app, to_simulator, from_simulator
        self._inbox: SimpleQueue[Line] = SimpleQueue()
        self._run: _Run | None = None
        self.last_exception: BaseException | None = None

    def serve(self, greeting: Line) -> Line:
        """Returns the result of the campaign, or a line of the kind `end` if the simulator has ended without one."""
        try:
            line = self.exchange(greeting, self._inbox)
            while line["kind"] == "start":
                if self._run:
                    self._run.end(waits=True)
                self.last_exception = None
                self._run = _Run(self, self._app(), line["seed"], line["nodes"])
                line = self.exchange([], self._inbox)
            return line
        finally:
            if self._run:
                self._run.end(waits=False)

    def exchange(self, steps: Any, inbox: SimpleQueue[Line]) -> Line:
        """Returns the next line for the thread that has `inbox`."""
        line = self._next_line(steps)
        while self._run and self._run.ends_ping(line):
            line = self._next_line([])
        target = (self._run and self._run.inbox_for(line)) or self._inbox
        if target is inbox:
            return line
        target.put(line)
        return inbox.get()

    def _next_line(self, steps: Any) -> Line:
        try:
            self._output.write(_encode(steps).encode() + b"\n")
            self._output.flush()
            line: Line = _decode(self._input.readline().decode())[0]
        except (OSError, ValueError):
            return _END
        return line


class _Worker(threading.Thread):
    def __init__(self, run: "_Run", number: int) -> None:
        super().__init__(name=f"client {number + 1}", daemon=True, target=run.work, args=(self,))
        self.of_run, self.number = run, number
        self.inbox: SimpleQueue[Line] = SimpleQueue()


class _Run:
    def __init__(self, session: Session, app: App, seed: int, nodes: list[list[int]]) -> None:
        self._session, self._app, self._nodes = session, app, nodes
        self._workers: dict[int, _Worker] = {}
        self._waiting: dict[int, _Worker] = {}
        self._pings: dict[int, Callable[[bool], None]] = {}
        self._steps: list[Any] = []
        self._tickets = 0
        self._now = 0.0
        self._has_ended = False
        self.random = random.Random(seed)
        self._clients = [Client(map(str, known), **app.client_options, _world=_World(self, known)) for known in nodes]

    def inbox_for(self, line: Line) -> SimpleQueue[Line] | None:
        if "ticket" in line:
            return self._waiting.pop(line["ticket"]).inbox
        if line["kind"] != "begin":
            return None
        if line["client"] not in self._workers:
            self._workers[line["client"]] = _Worker(self, line["client"])
            self._workers[line["client"]].start()
        return self._workers[line["client"]].inbox

    def end(self, waits: bool) -> None:
        """After Ctrl-C, a visit may be in a loop of its own, so nobody waits for it."""
        self._has_ended = True
        for worker in list(self._workers.values()):
            worker.inbox.put(_END)
            worker.join(None if waits else 0.01)

    def work(self, worker: _Worker) -> None:
        line = worker.inbox.get()
        while line is not _END:
            self._now = line["now_ns"] / 1e9
            ending: Any = "done"
            try:
                getattr(self._app, line["name"])(Visit(self, self._clients[worker.number], line["id"], line["seed"]))
            except BaseException as exception:  # noqa: BLE001 - `pytest.fail` raises no `Exception`
                if isinstance(exception, Error) and not isinstance(exception, Siblings):
                    ending = {"error": _text(exception)}
                elif not self._has_ended:
                    self._session.last_exception = exception
                    ending = {"failed": _mistake(exception)}
            if self._has_ended:
                return
            line = self._hand_over(worker, {"end": [worker.number, ending]})

    def _hand_over(self, worker: _Worker, step: Any) -> Line:
        steps, self._steps = [*self._steps, step], []
        return self._session.exchange(steps, worker.inbox)

    def worker(self) -> _Worker:
        worker = threading.current_thread()
        if not isinstance(worker, _Worker) or worker.of_run is not self:
            raise RuntimeError("only the visits of its own run can use a simulated client, and no other thread")
        if self._has_ended:
            raise _RunEnded
        return worker

    def new_ticket(self, worker: _Worker) -> int:
        self._tickets += 1
        self._waiting[self._tickets] = worker
        return self._tickets

    def begin_ping(self, send: Line, report: Callable[[bool], None]) -> None:
        self._tickets += 1
        self._pings[self._tickets] = report
        self._steps.append({"send": {"ticket": self._tickets, **send}})

    def ends_ping(self, line: Line) -> bool:
        """No thread waits for a ping, so the one that reads its result reports it."""
        report = self._pings.pop(line.get("ticket", 0), None)
        if report:
            self._now = line["now_ns"] / 1e9
            report(line["kind"] == "response")
        return report is not None

    def wait(self, worker: _Worker, step: Any) -> Line:
        line = self._hand_over(worker, step)
        if line is _END:
            raise _RunEnded
        self._now = line["now_ns"] / 1e9
        return line

    def now(self) -> float:
        return self._now

    def sleep(self, seconds: float) -> None:
        worker, ns = self.worker(), _ns(seconds)
        self.wait(worker, {"sleep": [self.new_ticket(worker), ns]})

    def note(self, text: str) -> None:
        self._steps.append({"note": [self.worker().number, _text(text)]})


class _World:
    def __init__(self, run: _Run, nodes: list[int]) -> None:
        self._run, self._nodes = run, nodes

    def send(self, node: int, request: Request, timeout: float) -> Response:
        run, node = self._run, self._nodes[node]
        worker = run.worker()
        step = {"ticket": run.new_ticket(worker), **_sending(worker, node, request, timeout)}
        line = run.wait(worker, {"send": step})
        if line["kind"] == "response":
            return Response(line["status"], dict(line["headers"]), line["body"].encode("latin-1"))
        if line["outcome"] == "refused":
            raise Unreachable(f"n{node + 1} cannot be reached")
        if line["outcome"] == "timed_out":
            raise TimedOut(f"n{node + 1} has not responded within {timeout:.3g} s")
        raise Broken(f"n{node + 1} hung up")

    def ping(self, node: int, timeout: float, report: Callable[[bool], None]) -> None:
        self._run.begin_ping(_sending(self._run.worker(), self._nodes[node], PING, timeout), report)

    def now(self) -> float:
        return self._run.now()

    def sleep(self, seconds: float) -> None:
        self._run.sleep(seconds)

    def random_bits(self, count: int) -> int:
        return self._run.random.getrandbits(count)

    def close(self) -> None:
        pass


def _sending(worker: _Worker, node: int, request: Request, timeout: float) -> Line:
    return {
        "client": worker.number,
        "node": node,
        "method": request.method,
        "path": request.path,
        "headers": list(request.headers.items()),
        "body": request.body.decode("latin-1"),
        "timeout_ns": _ns(timeout),
    }


def _ns(seconds: float) -> int:
    return round(min(max(seconds, 0) * 1e9, _NS_MAX))


def _text(value: object) -> str:
    """JSON cannot carry half of a surrogate pair."""
    return str(value).encode(errors="backslashreplace").decode()


def _mistake(exception: BaseException) -> dict[str, str]:
    """The place is the last line of the application, and not one in a library that it has called."""
    frames = traceback.extract_tb(exception.__traceback__)
    libraries = (_PACKAGE, os.path.dirname(os.__file__))
    own = [it for it in frames if not it.filename.startswith(libraries) and "site-packages" not in it.filename]
    frame = (own or frames)[-1]
    what = str(exception) or frame.line or ""
    message = what if type(exception) is AssertionError else f"{type(exception).__name__}: {what}"
    file = frame.filename.removeprefix(os.getcwd() + os.sep)
    return {"place": _text(f"{file}:{frame.lineno}"), "message": _text(message)}
