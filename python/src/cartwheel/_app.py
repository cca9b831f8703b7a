"""Defines an application for the simulator: its visits, and what each of them gets."""

import gc
import inspect
import platform
import random
import sys
import warnings
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, ClassVar, Protocol, TypeVar

from ._client import AsyncClient, Client

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")

OLDEST_PYTHON = (3, 11)
NEWEST_PYTHON = (3, 15)
"""The simulation relies on the internals of CPython. `ci/scripts.sh` tests it with these two versions."""


class Stage(Protocol):
    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def note(self, text: str) -> None: ...

    def async_twin(self, client: Client) -> AsyncClient: ...

    def per_client(self, create: Callable[[], T]) -> T: ...


class Stream(random.Random):
    """Keeps the real methods, which are faster, while a simulation patches those of its base class."""

    random, getrandbits = random.Random.random, random.Random.getrandbits
    gauss_next = None


class Visit:
    """One visit of one client."""

    def __init__(self, stage: Stage, client: Client, id: int, seed: int) -> None:
        self._stage, self._seed = stage, seed
        self._random: Stream | None = None
        self.client = client
        """It has the methods of a real client, and its retries."""
        self.id = id
        """No other visit of the run has this number. It is 0 in `setup` and in `check`."""

    @property
    def async_client(self) -> AsyncClient:
        """It works like `client`, for async visits."""
        return self._stage.async_twin(self.client)

    @property
    def random(self) -> random.Random:
        """The numbers of a visit stay the same when other visits are left out."""
        if self._random is None:
            self._random = Stream(self._seed)
        return self._random

    @random.setter
    def random(self, generator: Any) -> None:
        self._random = generator

    @property
    def now(self) -> float:
        """The simulated seconds since the start of the run."""
        return self._stage.now()

    def sleep(self, seconds: float) -> None:
        """Lets simulated time pass."""
        self._stage.sleep(seconds)

    def per_client(self, create: Callable[[], T]) -> T:
        """Returns this client's own result of `create`, a class or a function, which it calls at the first use.

        Keep in it what each process has for itself in production, such as a cache or a lock. A crash loses it, and
        `setup` and `check` get new ones.
        """
        return self._stage.per_client(create)

    def note(self, text: object) -> None:
        """Adds a line to the story."""
        self._stage.note(str(text))


class App:
    """Derive a class from this one, and mark its visits with `@visit`. Each run gets a new instance.

    Each client of the scenario makes one visit after the other, and draws each at random. Only one visit runs at a
    time, until it waits. An `Error` of the client that a visit does not catch ends that visit, and is counted.
    `Siblings`, an invalid request and any other exception fail the run. Visits, `setup` and `check` may be `async`.
    """

    bucket_types: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    """The properties of each type that a run creates at its start, such as `{"sets": {"datatype": "set"}}`."""

    client_options: ClassVar[Mapping[str, Any]] = {}
    """The timeouts and retries that the application has in production, as `Client` takes them."""

    allow_invalid_requests: ClassVar[bool] = False
    """If this is set, a request that nodes refuse as invalid only raises its error, and does not fail the run."""

    def setup(self, v: Visit) -> Awaitable[None] | None:
        """Runs once before all visits."""

    def check(self, v: Visit) -> Awaitable[None] | None:
        """Runs once after all faults have ended and all copies agree. An `Error` fails the run too."""

    def teardown(self) -> Awaitable[None] | None:
        """Runs after each run, also one that has failed. The simulation is over by then, so it cannot use a client."""


def visit(method: F) -> F:
    """Marks a method of an `App` as a visit. It takes a `Visit`."""
    method.__dict__["_is_visit"] = True
    return method


def _is_visit(member: Any, depth: int = 4) -> bool:
    """A decorator that does not use `functools.wraps` hides the mark, but has the visit in its closure."""
    member = member.__func__ if isinstance(member, staticmethod | classmethod) else member
    if not inspect.isfunction(member):
        return getattr(member, "_is_visit", False) is True
    inner = filter(inspect.isfunction, gc.get_referents(*member.__closure__ or ()))
    return hasattr(member, "_is_visit") or (depth > 0 and any(_is_visit(it, depth - 1) for it in inner))


def definition_of(app: type[App]) -> dict[str, Any]:
    if not (isinstance(app, type) and issubclass(app, App)):
        raise TypeError(f"{app!r}; allowed: a class that is derived from cartwheel.App, and no instance of it")
    members = [member for base in reversed(app.__mro__) for member in vars(base).items()]
    visits = list(dict.fromkeys(name for name, member in members if _is_visit(member)))
    for name in [*visits, "setup", "check"]:
        method = getattr(app, name)
        if inspect.isasyncgenfunction(method) or inspect.isgeneratorfunction(method):
            raise TypeError(f"{app.__name__}.{name} would never run; allowed: a method without yield")
    return {
        "visits": visits,
        "has_setup": app.setup is not App.setup,
        "has_check": app.check is not App.check,
        "allows_invalid_requests": bool(app.allow_invalid_requests),
        "bucket_types": [[name, dict(props)] for name, props in app.bucket_types.items()],
        "caveat": untested_python(),
    }


def untested_python() -> str | None:
    if sys.implementation.name == "cpython" and OLDEST_PYTHON <= sys.version_info[:2] <= NEWEST_PYTHON:
        return None
    oldest, newest = (".".join(map(str, version)) for version in (OLDEST_PYTHON, NEWEST_PYTHON))
    return (
        f"This release of cartwheel has not been tested with {platform.python_implementation()} "
        f"{'.'.join(map(str, sys.version_info[:2]))}, so a failure may come from the simulation itself. Confirm it with "
        f"CPython {oldest} to {newest}."
    )


def has_teardown(app: type[App]) -> bool:
    """A class may use the name for a visit, or for a helper with arguments."""
    if app.teardown is App.teardown or _is_visit(app.teardown):
        return False
    try:
        inspect.signature(app.teardown).bind(*[None] * inspect.isfunction(inspect.getattr_static(app, "teardown")))
    except TypeError:
        warnings.warn(f"{app.__name__}.teardown is not called after each run, because it takes arguments", stacklevel=3)
        return False
    return True
