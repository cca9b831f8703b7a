"""Creates bucket types through the API for operators."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ._calls import Call
from ._errors import ConditionFailed, NoSuchType, Refused
from ._messages import Request
from ._objects import Content, headers_of
from ._operations import AnyClient
from ._options import Seconds
from ._requests import segment
from ._responses import acknowledged, json_with
from ._world import SIMULATED


async def create_bucket_type(
    self: AnyClient, /, name: str, props: Mapping[str, Any] | None = None, *, timeout: Seconds | None = None
) -> None:
    """Creates and activates a type with `props`, such as `{"datatype": "set"}`, which needs `cartwheel.admin`.

    A type that exists is left as it is, and raises `Refused` if one of `props` differs. A simulated cluster only has
    the types in `App.bucket_types`.
    """
    call, wanted = self._caller.begin(timeout), dict(props or {})
    try:
        found = await _props(call, name)
    except NoSuchType:
        if SIMULATED.get():
            raise ValueError(f"a simulated cluster cannot create the type {name!r}; add it to `bucket_types`") from None
        found = await _create(call, name, wanted)

    # A node leaves out a `ttl` of 0.
    if different := [prop for prop, value in wanted.items() if found.get(prop, 0) != value]:
        raise Refused(f"the bucket type {name!r} exists, and its {different[0]} is {found.get(different[0])!r}")


async def _create(call: Call, name: str, props: dict[str, Any]) -> dict[str, Any]:
    """Returns the type's properties, which are those of another program if that was faster."""
    is_own = False
    with suppress(ConditionFailed):
        await _change(call, "create", {"name": name, "props": props})
        is_own = True

    await _change(call, "activate", {"name": name})
    return props if is_own else await _props(call, name)


async def _props(call: Call, name: str) -> dict[str, Any]:
    request = Request("GET", f"/types/{segment(name)}/props", {})
    return dict((await call.send(request, "read", json_with("props", dict)))["props"])


async def _change(call: Call, verb: str, fields: dict[str, Any]) -> None:
    content = Content.json(fields)
    request = Request("POST", f"/cartwheel/types/{verb}", headers_of(content), content.value)
    await call.send(request, "write", acknowledged)
