"""Defines an application for the simulator: its visits, and what each of them gets."""

import inspect
import random
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any, ClassVar, Protocol, TypeVar

from ._client import Client

F = TypeVar("F", bound=Callable[..., Any])


class Stage(Protocol):
    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def note(self, text: str) -> None: ...


class Visit:
    """One visit of one client."""

    def __init__(self, stage: Stage, client: Client, id: int, seed: int) -> None:
        self._stage, self._seed = stage, seed
        self.client = client
        """It has the methods of a real client, and its retries."""
        self.id = id
        """No other visit of the run has this number. It is 0 in `setup` and in `check`."""

    @cached_property
    def random(self) -> random.Random:
        """The numbers of a visit stay the same when other visits are left out."""
        return random.Random(self._seed)

    @property
    def now(self) -> float:
        """The simulated seconds since the start of the run."""
        return self._stage.now()

    def sleep(self, seconds: float) -> None:
        """Lets simulated time pass."""
        self._stage.sleep(seconds)

    def note(self, text: object) -> None:
        """Adds a line to the story."""
        self._stage.note(str(text))


class App:
    """Derive a class from this one, and mark its visits with `@visit`. Each run gets a new instance.

    Each client of the scenario makes one visit after the other, and draws each at random. Only one visit runs at a
    time, until it waits for the cluster. An `Error` of the client that a visit does not catch ends that visit, and is
    counted. `Siblings` and any other exception fail the run.
    """

    bucket_types: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    """The properties of each type that a run creates at its start, such as `{"sets": {"datatype": "set"}}`."""

    client_options: ClassVar[Mapping[str, Any]] = {}
    """The timeouts and retries that the application has in production, as `Client` takes them."""

    def setup(self, v: Visit) -> None:
        """Runs once before all visits."""

    def check(self, v: Visit) -> None:
        """Runs once after all faults have ended and all copies agree. An `Error` fails the run too."""


def visit(method: F) -> F:
    """Marks a method of an `App` as a visit. It takes a `Visit`."""
    method.__dict__["_is_visit"] = True
    return method


def definition_of(app: type[App]) -> dict[str, Any]:
    if not (isinstance(app, type) and issubclass(app, App)):
        raise TypeError(f"{app!r}; allowed: a class that is derived from cartwheel.App, and no instance of it")
    members = [member for base in reversed(app.__mro__) for member in vars(base).items()]
    visits = list(dict.fromkeys(name for name, member in members if getattr(member, "_is_visit", False)))
    for name in [*visits, "setup", "check"]:
        method = getattr(app, name)
        if inspect.iscoroutinefunction(method) or inspect.isgeneratorfunction(method):
            raise TypeError(f"{app.__name__}.{name} would never run; allowed: a plain method, without async or yield")
    return {
        "visits": visits,
        "has_setup": app.setup is not App.setup,
        "has_check": app.check is not App.check,
        "bucket_types": [[name, dict(props)] for name, props in app.bucket_types.items()],
    }
