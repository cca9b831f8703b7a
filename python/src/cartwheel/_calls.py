"""The retry loop. `Attempts` makes its decisions, and only the world does I/O."""

import os
from dataclasses import replace
from functools import partial
from typing import Literal, TypeVar

from . import _errors as errors
from . import _escapes as escapes
from ._attempts import Attempts, Kind, Retries, has_responded
from ._messages import CONNECT_TIMEOUT, Deadline, Request, Response
from ._nodes import Node, Nodes
from ._options import Seconds, seconds_of
from ._responses import Reader, interpret
from ._world import SIMULATED, AsyncWorld, Simulated, World

T = TypeVar("T")

TIMEOUT = 30.0
PING_TIMEOUT = 2 * CONNECT_TIMEOUT

Style = Literal["blocking", "async"]


class Caller:
    """Starts a client's calls. Within a visit, the simulated world that matches `style` replaces `world`."""

    def __init__(self, world: World | AsyncWorld, nodes: Nodes, retries: Retries, style: Style | None) -> None:
        has_time = all(limit is None or limit > 0 for limit in (retries.timeout, retries.attempt_timeout))
        if not nodes.current() or retries.attempts < 1 or not has_time or not retries.backoff >= 0:
            raise ValueError("a client needs at least one node, at least one attempt, and timeouts above 0")
        self._world, self._retries, self._style = world, retries, style
        self._nodes, self._process = nodes, os.getpid()

    def simulated(self) -> Simulated | None:
        return SIMULATED.get() if self._style else None

    def begin(self, timeout: Seconds | None = None) -> "Call":
        world, nodes = self._world, self._nodes
        if simulated := self.simulated():
            if self not in simulated.views:
                simulated.views[self] = Nodes(simulated.nodes)
            world = simulated.world if self._style == "blocking" else simulated.async_world
            nodes = simulated.views[self]
        elif self._style:
            escapes.check()
            if self._process != os.getpid():
                self._process = os.getpid()
                nodes.after_fork()

        limit = self._retries.timeout if timeout is None else seconds_of(timeout)
        deadline = Deadline(world.now(), TIMEOUT, is_fixed=False) if limit is None else Deadline(world.now(), limit)
        return Call(world, nodes, self._retries, deadline)


class Call:
    """One method call, whose requests all share a deadline."""

    _first: Node | None = None

    def __init__(self, world: World | AsyncWorld, nodes: Nodes, retries: Retries, deadline: Deadline) -> None:
        self.world, self._nodes, self._retries, self.deadline = world, nodes, retries, deadline

    def part(self, world: AsyncWorld, began: float) -> "Call":
        """Returns a call for one of many keys. The default timeout counts from `began`, and any other is shared."""
        deadline = self.deadline if self.deadline.is_fixed else Deadline(began, TIMEOUT, is_fixed=False)
        return Call(world, self._nodes, self._retries, deadline)

    def only_at(self, node: Node) -> "Call":
        """Returns a call that makes one short attempt, at `node`."""
        retries = replace(self._retries, attempts=1, attempt_timeout=self._retries.attempt_timeout or PING_TIMEOUT)
        call = Call(self.world, self._nodes, retries, self.deadline)
        call._first = node
        return call

    async def send(self, request: Request, kind: Kind, read: Reader[T]) -> T:
        attempts, deadline = Attempts(kind, self._retries, self._first), self.deadline
        # An attempt supersedes only those with lower numbers, including those of earlier calls with the same ID.
        numbered_id = request.headers["X-Cartwheel-Request-Id"].lower() if kind == "numbered write" else ""
        earlier = self._nodes.open_writes.get(numbered_id, 0)
        while (seconds_left := deadline.at - self.world.now()) > 0:
            nodes = self._nodes.current()
            node = attempts.pinned or self._nodes.choose(nodes, attempts.tried)
            self._ping_failed_nodes(nodes, but=node)
            timeout, connect_timeout = attempts.patience(node, nodes)
            if numbered_id:
                request = self._numbered(request, numbered_id, earlier + attempts.in_doubt)
            timed = Request(request.method, request.path, request.headers, request.body, deadline, connect_timeout)

            response = None
            try:
                response = await self._exchange(node, timed, min(timeout, seconds_left))
                result = interpret(request, response, read)
            except errors.Moved:
                attempts.pinned = None
                continue
            except errors.Error as error:
                self._record(node, has_responded(error, response))
                attempts.note_failure(node, nodes, error, response)
            else:
                node.trust()
                self._nodes.open_writes.pop(numbered_id, None)
                return result

            if numbered_id:
                self._nodes.note_attempts(numbered_id, earlier + attempts.in_doubt)
            pause = attempts.pause(self.world.random_bits(8))
            if attempts.is_over or (attempts.needs_pause and not await self.sleep(pause)):
                break

        failure = attempts.error or errors.TimedOut("the call timed out before this request was sent")
        failure.may_be_done = earlier + attempts.in_doubt > 0
        failure.request_id = request.headers.get("X-Cartwheel-Request-Id")
        if simulated := SIMULATED.get():
            simulated.on_error(failure)
        raise failure

    async def sleep(self, seconds: float) -> bool:
        """Returns `False` at once if no time would be left afterwards."""
        if self.world.now() + seconds >= self.deadline.at:
            return False
        if (sleep := self.world.sleep(seconds)) is not None:
            await sleep
        return True

    @property
    def nodes(self) -> list[Node]:
        return self._nodes.current()

    @property
    def open_deletes(self) -> dict[tuple[str, str], str]:
        return self._nodes.open_deletes

    def _numbered(self, request: Request, request_id: str, number: int) -> Request:
        """Counts the attempt before it is sent, because the program may cancel the call at any time."""
        self._nodes.note_attempts(request_id, number + 1)
        return request._replace(headers=request.headers | {"X-Cartwheel-Attempt": str(number)}) if number else request

    async def _exchange(self, node: Node, request: Request, timeout: float) -> Response:
        node.requests += 1
        try:
            response = self.world.send(node.target, request, timeout)
            return response if isinstance(response, Response) else await response
        except BaseException as exception:
            # If the program always cancels before the timeout, this is the only sign that the node is silent.
            if not isinstance(exception, errors.Error) and not node.avoidance:
                node.suspect()
            raise
        finally:
            node.requests -= 1

    def _record(self, node: Node, is_alive: bool) -> None:
        if is_alive:
            node.trust()
        else:
            node.avoid(self.world.now())

    def _ping_failed_nodes(self, nodes: list[Node], but: Node) -> None:
        for node in nodes:
            if node.avoidance and node is not but and node.ping_at <= self.world.now():
                timeout = min(PING_TIMEOUT, self._retries.attempt_timeout or PING_TIMEOUT)
                node.ping_at = self.world.now() + timeout + node.avoidance
                self.world.ping(node.target, timeout, partial(self._record, node))
