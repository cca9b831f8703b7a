"""A client for the key-value store Cartwheel, and a simulator that finds lost writes in your own code.

`Client` and `AsyncClient` talk to real nodes. `App`, `visit` and `fuzz` run the same code against a simulated cluster
with injected faults. `run` and `sweep` run the simulator's own scenarios. See `docs/use/python.md` for the manual.
"""

from ._app import App, Visit, visit
from ._client import AsyncClient, Client
from ._data_types import AsyncCounter, AsyncHll, AsyncMap, AsyncSet, Counter, Hll, Map, Set
from ._errors import (
    Broken,
    ConditionFailed,
    Denied,
    Error,
    Incomplete,
    NoSuchType,
    NotPresent,
    Overloaded,
    QuorumUnmet,
    Refused,
    Siblings,
    TimedOut,
    UnexpectedResponse,
    Unreachable,
)
from ._escapes import real_nodes
from ._fuzz import Failure, Summary, fuzz
from ._lab import Interrupted, Report, run, sweep
from ._listings import Names
from ._objects import Content, Link, Object, Values
from ._options import ReadOptions, UpdateOptions, WriteOptions

__all__ = [
    "App",
    "AsyncClient",
    "AsyncCounter",
    "AsyncHll",
    "AsyncMap",
    "AsyncSet",
    "Broken",
    "Client",
    "ConditionFailed",
    "Content",
    "Counter",
    "Denied",
    "Error",
    "Failure",
    "Hll",
    "Incomplete",
    "Interrupted",
    "Link",
    "Map",
    "Names",
    "NoSuchType",
    "NotPresent",
    "Object",
    "Overloaded",
    "QuorumUnmet",
    "ReadOptions",
    "Refused",
    "Report",
    "Set",
    "Siblings",
    "Summary",
    "TimedOut",
    "UnexpectedResponse",
    "Unreachable",
    "UpdateOptions",
    "Values",
    "Visit",
    "WriteOptions",
    "fuzz",
    "real_nodes",
    "run",
    "sweep",
    "visit",
]
