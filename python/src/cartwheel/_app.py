"""Applications for the simulator: their visits, and what each visit has access to."""

import difflib
import gc
import inspect
import platform
import random
import sys
import warnings
from collections.abc import Awaitable, Callable, Collection, Iterator, Mapping
from typing import Any, ClassVar, Protocol, TypeVar

from ._client import AsyncClient, Client

F = TypeVar("F", bound=Callable[..., Any])
T = TypeVar("T")

OLDEST_PYTHON = (3, 11)
NEWEST_PYTHON = (3, 15)
"""The simulation relies on CPython internals. `ci/scripts.sh` tests it with these two versions."""

_OTHER_NAMES_OF_CHECK = ("check_", "verify", "final", "invariant", "test")


class Stage(Protocol):
    def now(self) -> float: ...

    def sleep(self, seconds: float) -> None: ...

    def note(self, text: str) -> None: ...

    def async_twin(self, client: Client) -> AsyncClient: ...

    def per_client(self, create: Callable[[], T]) -> T: ...


class Stream(random.Random):
    """A generator that keeps the real, faster methods while a simulation patches those of its base class."""

    random, getrandbits = random.Random.random, random.Random.getrandbits
    gauss_next = None


class Visit:
    """The context of one visit: a single action of a simulated client, which may make several requests."""

    def __init__(self, stage: Stage, client: Client, id: int, seed: int) -> None:
        self._stage, self._seed = stage, seed
        self._random: Stream | None = None
        self.client = client
        """A client with the same methods and retry behavior as a real one."""
        self.id = id
        """A number that is unique among the run's visits. It is 0 in `setup` and `check`."""

    @property
    def async_client(self) -> AsyncClient:
        """Like `client`, but for async visits."""
        return self._stage.async_twin(self.client)

    @property
    def random(self) -> random.Random:
        """This visit's random number generator. It yields the same numbers even if other visits are removed."""
        if self._random is None:
            self._random = Stream(self._seed)
        return self._random

    @random.setter
    def random(self, generator: Any) -> None:
        self._random = generator

    @property
    def now(self) -> float:
        """The simulated time since the start of the run, in seconds."""
        return self._stage.now()

    def sleep(self, seconds: float) -> None:
        """Waits for `seconds` of simulated time."""
        self._stage.sleep(seconds)

    def per_client(self, create: Callable[[], T]) -> T:
        """Returns this client's own result of `create`, a class or function that is called on first use.

        Use this for state that is per process in production, such as a cache or a lock. A crash discards the instance,
        and `setup` and `check` get fresh ones.
        """
        return self._stage.per_client(create)

    def note(self, text: object) -> None:
        """Adds a line to the failure report."""
        self._stage.note(str(text))


class App:
    """The base class of applications under test. Mark the visits with `@visit`. Each run gets a new instance.

    Each client in the scenario performs visits one at a time, picking each at random. Only one visit executes at any
    moment, until it has to wait. If a visit does not catch a client `Error`, that visit ends and the error is counted.
    So it is with an exception that was raised for such an error, and with a `TimeoutError` while requests are slow.
    `Siblings`, invalid requests and all other exceptions fail the run. Visits, `setup` and `check` may be `async`.

    The attributes `bucket_types` and `client_options` configure each run, as in `client_options = {"timeout": 5}`.
    """

    bucket_types: ClassVar[Mapping[str, Mapping[str, Any]]] = {}
    """The bucket types to create at the start of each run, such as `{"sets": {"datatype": "set"}}`."""

    client_options: ClassVar[Mapping[str, Any]] = {}
    """Keyword arguments for `Client`, such as the application's production timeouts and retries."""

    allow_invalid_requests: ClassVar[bool] = False
    """If true, a request that nodes reject as invalid only raises its error, and does not fail the run."""

    allow_no_requests: ClassVar[Collection[str]] = ()
    """The names of the visits that need no request, such as one that clears a cache. Any other must send some."""

    def setup(self, v: Visit) -> Awaitable[None] | None:
        """Runs once before all visits."""

    def check(self, v: Visit) -> Awaitable[None] | None:
        """Runs once after all faults have ended and all replicas have converged. Here, an `Error` fails the run too."""

    def teardown(self) -> Awaitable[None] | None:
        """Runs after each run, even a failed one. The simulation is over by then, so it cannot use a client."""


def visit(method: F) -> F:
    """Marks a method of an `App` as a visit. The method takes a `Visit`."""
    method.__dict__["_is_visit"] = True
    return method


def _is_visit(member: Any, depth: int = 4) -> bool:
    """A decorator that does not use `functools.wraps` hides the marker, but still has the visit in its closure."""
    member = member.__func__ if isinstance(member, staticmethod | classmethod) else member
    if not inspect.isfunction(member):
        return getattr(member, "_is_visit", False) is True
    inner = filter(inspect.isfunction, gc.get_referents(*member.__closure__ or ()))
    return hasattr(member, "_is_visit") or (depth > 0 and any(_is_visit(wrapped, depth - 1) for wrapped in inner))


def definition_of(app: type[App]) -> dict[str, Any]:
    if not (isinstance(app, type) and issubclass(app, App)):
        raise TypeError(f"{app!r}: expected a subclass of cartwheel.App, not an instance")
    members = [member for base in reversed(app.__mro__) for member in vars(base).items()]
    visits = list(dict.fromkeys(name for name, member in members if _is_visit(member)))
    for name in [*visits, "setup", "check"]:
        method = getattr(app, name)
        if inspect.isasyncgenfunction(method) or inspect.isgeneratorfunction(method):
            raise TypeError(f"{app.__name__}.{name} would never run; remove its `yield`")
    return {
        "visits": visits,
        "has_setup": app.setup is not App.setup,
        "has_check": app.check is not App.check,
        "allows_invalid_requests": bool(app.allow_invalid_requests),
        "allows_no_requests": _names(app.allow_no_requests),
        "bucket_types": [[name, dict(props)] for name, props in app.bucket_types.items()],
        "caveat": untested_python(),
    }


def _names(names: Collection[str]) -> list[str]:
    if isinstance(names, str) or not isinstance(names, Collection):
        raise TypeError(f"allow_no_requests: {names!r}; expected a list of the names of visits")
    return sorted(names)


def unused_members(app: type[App]) -> Iterator[tuple[bool, str]]:
    """Describes each member that nothing uses, and that takes a visit or resembles one that `App` looks for.

    The first item of a pair is whether the member could be a visit or a check.
    """
    own = {name: member for base in app.__mro__[: app.__mro__.index(App)] for name, member in vars(base).items()}
    used = _names_used_by([member for base in app.__mro__[:-1] for member in vars(base).values()]) | set(vars(App))
    visits = definition_of(app)["visits"]
    unused = [name for name in own if name not in used and name[0] != "_" and name not in visits]

    for hook in vars(App):
        if hook[0] == "_" or hook in own:
            continue
        for base in app.__mro__[app.__mro__.index(App) + 1 :]:
            if hook in vars(base):
                text = f"{base.__name__}.{hook} is not used by `fuzz`; list {base.__name__} before App among the bases"
                yield hook == "check", text
        for name in list(unused):
            is_close = difflib.SequenceMatcher(None, hook, name.lower()).ratio() >= 0.8
            if is_close or (hook == "check" and name.startswith(_OTHER_NAMES_OF_CHECK)):
                unused.remove(name)
                text = f"{app.__name__}.{name} is not used by `fuzz`; did you mean `{hook}`?"
                yield hook == "check" and _last_parameter(own[name]) is not None, text

    names_of_visit = {"v", "visit", *(_last_parameter(getattr(app, name)) for name in visits)} - {None}
    for name in unused:
        if _last_parameter(getattr(app, name)) in names_of_visit:
            advice = "mark it with `@cartwheel.visit`, call it from `check`, or begin its name with `_`"
            # `getattr` can call a method whose name the code does not spell out.
            yield "getattr" not in used, f"{app.__name__}.{name} is not used by `fuzz`; {advice}"


def _names_used_by(members: list[Any]) -> set[str]:
    """Follows nested functions, decorators, and the global functions that the members call."""
    names: set[str] = set()
    seen: set[int] = set()
    while members:
        member = members.pop()
        if id(member) in seen:
            continue
        seen.add(id(member))
        if isinstance(member, staticmethod | classmethod):
            members.append(member.__func__)
        elif inspect.isfunction(member):
            called = (member.__globals__.get(name) for name in member.__code__.co_names)
            members += [member.__code__, *gc.get_referents(*member.__closure__ or ())]
            members += [other for other in called if inspect.isfunction(other)]
        elif inspect.iscode(member):
            names.update(member.co_names)
            members += filter(inspect.iscode, member.co_consts)
    return names


def _last_parameter(member: Any) -> str | None:
    """Returns the name of the only parameter after `self`."""
    if not inspect.isfunction(member):
        return None
    parameters = list(inspect.signature(member).parameters)
    return parameters[1] if len(parameters) == 2 else None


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
    """Returns whether `teardown` is the hook. A class may also use that name for a visit, or for a helper."""
    if app.teardown is App.teardown or _is_visit(app.teardown):
        return False
    try:
        inspect.signature(app.teardown).bind(*[None] * inspect.isfunction(inspect.getattr_static(app, "teardown")))
    except TypeError:
        warnings.warn(f"{app.__name__}.teardown is not called after each run, because it takes arguments", stacklevel=3)
        return False
    return True
