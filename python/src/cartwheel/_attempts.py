"""Decides how a request goes on after a failure, by the rules in conformance/retries.toml and connections.toml.

A read may go to any node, any number of times. A write has the same ID in all attempts. If a node may have applied it,
the next attempt goes to the same node, unless that node is silent. A numbered write stays only once.
"""

import math
from dataclasses import dataclass
from typing import Literal

from . import _errors as errors
from ._messages import CONNECT_TIMEOUT, Response
from ._nodes import Node

ATTEMPT_TIMEOUT = 10.0
NODES_MIN = 2
"""A single address may be a balancer, at which a new connection reaches another node."""

Kind = Literal["read", "write", "numbered write", "write once"]
"""Each attempt of a numbered write supersedes the earlier ones, so no other write may use its ID."""


@dataclass(frozen=True)
class Retries:
    timeout: float | None
    attempt_timeout: float | None
    attempts: int
    backoff: float


class Attempts:
    """The failures of one request."""

    used = 0
    """The number of failures that count towards the limit."""
    in_doubt = 0
    """The number of attempts that may have been applied."""
    error: errors.Error | None = None
    is_over = False
    needs_pause = False
    _silences = 0

    def __init__(self, kind: Kind, retries: Retries, pinned: Node | None) -> None:
        self._kind, self._retries = kind, retries
        self.pinned = pinned
        """The node that must get the next attempt."""
        self.tried: dict[Node, int] = {}
        """The nodes that have failed, with higher numbers for later failures."""

    def patience(self, node: Node, nodes: list[Node]) -> tuple[float, float]:
        """Returns the silence and connect timeouts. The defaults only apply while another attempt can follow."""
        attempt, count = self.used + 1, max(len(nodes), NODES_MIN)
        is_last = attempt >= self._retries.attempts
        has_all_time = is_last or self._silences + 1 >= count or self._kind == "write once"
        timeout = self._retries.attempt_timeout or (math.inf if has_all_time else ATTEMPT_TIMEOUT)
        is_last_node = max(attempt, len(self.tried) + 1) >= count
        if (is_last or is_last_node) and not self._has_untried_address(node, nodes):
            return timeout, timeout
        return timeout, CONNECT_TIMEOUT

    def note_failure(self, node: Node, nodes: list[Node], error: errors.Error, response: Response | None) -> None:
        is_tls_failure = response is None and isinstance(error, errors.Denied)
        is_unreachable = isinstance(error, errors.Unreachable)
        is_wrong_family = is_unreachable and node.is_unproven
        # Otherwise a few nodes that are down could use up the attempts, although others would answer.
        is_free = is_unreachable and any(other is not node and other not in self.tried for other in nodes)
        is_free |= is_tls_failure and self._has_untried_address(node, nodes)
        is_free |= is_wrong_family and node not in self.tried
        self.tried[node] = max(self.tried.values(), default=0) + 1
        self.used += not is_free
        # That nothing listens at an address is the least helpful of these errors.
        if not (self.error and (is_wrong_family or (is_unreachable and isinstance(self.error, errors.Denied)))):
            self.error = error

        is_from_node = has_responded(error, response)
        is_silence = not is_from_node and isinstance(error, errors.TimedOut | errors.Unreachable)
        self._silences += is_silence and not is_wrong_family
        is_in_doubt = self._kind != "read" and _may_be_done(error, response)
        self.in_doubt += is_in_doubt or (self._kind != "read" and response is not None and _may_hide_attempt(response))
        stays = is_in_doubt and (is_from_node or isinstance(error, errors.Broken))
        self.pinned = node if stays and (self._kind != "numbered write" or self.in_doubt < 2) else None

        if is_tls_failure:
            is_permanent = self.used >= NODES_MIN and all(other in self.tried for other in nodes)
        else:
            is_permanent = _is_permanent(error, response)
        is_unrepeatable = self.in_doubt > 0 and self._kind == "write once"
        self.is_over = is_permanent or is_unrepeatable or self.used >= self._retries.attempts
        has_no_other = self.used >= len(nodes) or all(other.avoidance for other in nodes)
        self.needs_pause = not is_free and (self.pinned is not None or has_no_other)

    def pause(self, random_byte: int) -> float:
        return self._retries.backoff * 2.0 ** min(self.used - 1, 8) * (0.5 + random_byte / 510)

    def _has_untried_address(self, node: Node, nodes: list[Node]) -> bool:
        others = (other for other in nodes if other.host is node.host and other is not node)
        return node.host is not None and node not in self.tried and any(other not in self.tried for other in others)


def has_responded(error: errors.Error, response: Response | None) -> bool:
    return response is not None and not isinstance(error, errors.UnexpectedResponse)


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


def _may_hide_attempt(response: Response) -> bool:
    """Returns whether a proxy may have sent the request to a node whose answer it has not passed on."""
    headers = response.headers
    if "x-cartwheel-error-code" not in headers and (response.status == 429 or response.status >= 500):
        return True
    # A node sends no `Server` header, and Riak names MochiWeb.
    is_proxied = "via" in headers or not headers.get("server", "MochiWeb").startswith("MochiWeb")
    return is_proxied and headers.get("x-cartwheel-proxy-attempts") != "1"
