"""The retry loop, which follows the rule in conformance/retries.toml. Only the world does I/O.

A read may go to any node, any number of times. A write has the same ID in all attempts. If a node may have applied it,
the next attempt goes to the same node, unless that node is silent. A numbered write stays only once.
"""

import math
import os
from dataclasses import dataclass
from functools import partial
from typing import Literal, TypeVar

from . import _errors as errors
from . import _escapes as escapes
from ._messages import CONNECT_TIMEOUT, Request, Response
from ._nodes import Node, Nodes
from ._options import Seconds, seconds_of
from ._responses import Reader, interpret
from ._world import SIMULATED, AsyncWorld, Simulated, World

T = TypeVar("T")

ATTEMPT_TIMEOUT = 10.0
PING_TIMEOUT = 2 * CONNECT_TIMEOUT

Kind = Literal["read", "write", "numbered write", "write once"]
"""Each attempt of a numbered write supersedes the earlier ones, so no other write may use its ID."""

Style = Literal["blocking", "async"]


@dataclass(frozen=True)
class Retries:
    timeout: float
    attempt_timeout: float | None
    attempts: int
    backoff: float


class Caller:
    """Starts a client's calls. Within a visit, the simulated world that matches `style` replaces `world`."""

    def __init__(self, world: World | AsyncWorld, nodes: int, retries: Retries, style: Style | None) -> None:
        has_time = all(limit is None or limit > 0 for limit in (retries.timeout, retries.attempt_timeout))
        if nodes < 1 or retries.attempts < 1 or not has_time or not retries.backoff >= 0:
            raise ValueError("a client needs at least one node, at least one attempt, and timeouts above 0")
        self._world, self._retries, self._style = world, retries, style
        self._nodes, self._process = Nodes(nodes), os.getpid()

    def simulated(self) -> Simulated | None:
        return SIMULATED.get() if self._style else None

    def begin(self, timeout: Seconds | None = None) -> "Call":
        if simulated := self.simulated():
            if self not in simulated.views:
                simulated.views[self] = Nodes(simulated.nodes)
            world = simulated.world if self._style == "blocking" else simulated.async_world
            return Call(world, simulated.views[self], self._retries, timeout)
        if self._style:
            escapes.check()
            if self._process != os.getpid():
                # Requests and pings from the parent's threads never complete in a forked child.
                self._nodes, self._process = Nodes(len(self._nodes.all)), os.getpid()
        return Call(self._world, self._nodes, self._retries, timeout)


class Call:
    """One method call, whose requests all share a deadline."""

    def __init__(self, world: World | AsyncWorld, nodes: Nodes, retries: Retries, timeout: Seconds | None) -> None:
        self.world, self._nodes, self._retries = world, nodes, retries
        self._deadline = world.now() + (retries.timeout if timeout is None else seconds_of(timeout))

    async def send(self, request: Request, kind: Kind, read: Reader[T]) -> T:
        nodes, retries = self._nodes.all, self._retries
        index, is_pinned, in_doubt, silences, attempt = -1, False, 0, 0, 0
        error: errors.Error | None = None
        tried: dict[int, int] = {}
        # An attempt supersedes only those with lower numbers, including those of earlier calls with the same ID.
        numbered_id = request.headers["X-Cartwheel-Request-Id"].lower() if kind == "numbered write" else ""
        earlier = self._nodes.open_writes.get(numbered_id, 0)
        while (seconds_left := self._deadline - self.world.now()) > 0:
            attempt += 1
            index = index if is_pinned else self._nodes.choose(tried)
            tried[index] = attempt
            self._ping_failed_nodes(but=index)
            timeout, connect_timeout = self._patience(attempt, silences)
            if numbered_id:
                request = self._numbered(request, numbered_id, earlier + in_doubt)
            timed = Request(
                request.method, request.path, request.headers, request.body, self._deadline, connect_timeout
            )
            response = None
            try:
                response = await self._exchange(index, timed, min(timeout, seconds_left))
                result = interpret(request, response, read)
            except errors.Error as failure:
                error = failure
            else:
                nodes[index].avoidance = 0.0
                self._nodes.open_writes.pop(numbered_id, None)
                return result
            has_responded = response is not None and not isinstance(error, errors.UnexpectedResponse)
            self._record(nodes[index], has_responded)
            silences += not has_responded and isinstance(error, errors.TimedOut | errors.Unreachable)
            is_in_doubt = kind != "read" and _may_be_done(error, response)
            in_doubt += is_in_doubt
            is_pinned = is_in_doubt and (has_responded or isinstance(error, errors.Broken))
            if numbered_id:
                self._nodes.note_attempts(numbered_id, earlier + in_doubt)
                is_pinned &= in_doubt < 2
            is_final = _is_permanent(error, response) or (in_doubt and kind == "write once")
            pause = retries.backoff * 2 ** min(attempt - 1, 8) * (0.5 + self.world.random_bits(8) / 510)
            if is_final or attempt >= retries.attempts:
                break
            if is_pinned or attempt >= len(nodes) or all(node.avoidance for node in nodes):
                if self.world.now() + pause >= self._deadline:
                    break
                if (sleep := self.world.sleep(pause)) is not None:
                    await sleep
        error = error or errors.TimedOut("the call timed out before this request was sent")
        error.may_be_done, error.request_id = earlier + in_doubt > 0, request.headers.get("X-Cartwheel-Request-Id")
        if simulated := SIMULATED.get():
            simulated.on_error(error)
        raise error

    @property
    def open_deletes(self) -> dict[tuple[str, str], str]:
        return self._nodes.open_deletes

    def _numbered(self, request: Request, request_id: str, number: int) -> Request:
        """Counts the attempt before it is sent, because the program may cancel the call at any time."""
        self._nodes.note_attempts(request_id, number + 1)
        return request._replace(headers=request.headers | {"X-Cartwheel-Attempt": str(number)}) if number else request

    def _patience(self, attempt: int, silences: int) -> tuple[float, float]:
        """Returns the silence and connect timeouts. The defaults only apply while there is another node to try."""
        retries, nodes = self._retries, len(self._nodes.all)
        is_last = attempt >= retries.attempts
        timeout = retries.attempt_timeout or (math.inf if is_last or silences + 1 >= nodes else ATTEMPT_TIMEOUT)
        return timeout, timeout if is_last or attempt >= nodes else CONNECT_TIMEOUT

    async def _exchange(self, index: int, request: Request, timeout: float) -> Response:
        node = self._nodes.all[index]
        node.requests += 1
        try:
            response = self.world.send(index, request, timeout)
            return response if isinstance(response, Response) else await response
        except BaseException as exception:
            # If the program always cancels before the timeout, this is the only sign that the node is silent.
            if not isinstance(exception, errors.Error) and not node.avoidance:
                node.suspect()
            raise
        finally:
            node.requests -= 1

    def _record(self, node: Node, has_responded: bool) -> None:
        if has_responded:
            node.avoidance = 0.0
        else:
            node.avoid(self.world.now())

    def _ping_failed_nodes(self, but: int) -> None:
        for index, node in enumerate(self._nodes.all):
            if node.avoidance and index != but and node.ping_at <= self.world.now():
                timeout = min(PING_TIMEOUT, self._retries.attempt_timeout or PING_TIMEOUT)
                node.ping_at = self.world.now() + timeout + node.avoidance
                self.world.ping(index, timeout, partial(self._record, node))


def _is_permanent(error: errors.Error, response: Response | None) -> bool:
    if response is not None and (code := response.headers.get("x-cartwheel-error-code")):
        return code != "stopping" and not isinstance(error, errors.Overloaded | errors.QuorumUnmet | errors.TimedOut)
    return isinstance(error, errors.Denied | errors.Refused)


def _may_be_done(error: errors.Error, response: Response | None) -> bool:
    if response is not None and response.headers.get("x-cartwheel-applied") == "no":
        return False
    if isinstance(error, errors.UnexpectedResponse | errors.Refused):
        return error.may_be_done
    return not isinstance(error, errors.Unreachable | errors.Overloaded | errors.Denied)
