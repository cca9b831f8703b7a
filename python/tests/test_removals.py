"""Tests removals during a partition. Two keys of a real cluster stand in for the two sides of one key."""

import cProfile
import uuid
from typing import Any

import pytest

import cartwheel
from cartwheel._calls import Call
from cartwheel._messages import Request


class Sides:
    def __init__(self) -> None:
        self.key = uuid.uuid4().hex
        self.side = "left"
        self.has_read_quorum = True
        self.is_older_release = False


@pytest.fixture
def sides(monkeypatch: pytest.MonkeyPatch) -> Sides:
    sides, send = Sides(), Call.send

    async def send_to_side(call: Call, request: Request, *more: Any) -> Any:
        if "fill=never" in request.path and not sides.has_read_quorum:
            raise cartwheel.QuorumUnmet
        path = request.path.replace(sides.key, sides.key + sides.side)
        if sides.is_older_release:
            path = path.replace("returncontext", "unknown")
        if b"remove_all" in request.body:
            # A removal reaches both sides once the partition heals.
            other = "left" if sides.side == "right" else "right"
            await send(call, request._replace(path=path.replace(sides.side, other)), *more)
        return await send(call, request._replace(path=path), *more)

    monkeypatch.setattr(Call, "send", send_to_side)
    return sides


@pytest.mark.parametrize("fetches_on", [None, "left", "right"])
def test_a_handle_removes_its_adds_of_both_sides(
    client: cartwheel.Client, sides: Sides, fetches_on: str | None
) -> None:
    cart = client.set("b", sides.key, bucket_type="sets")
    for sides.side in ["left", "right"]:
        cart.add("tea", "milk", sides.side)
        if sides.side == fetches_on:
            cart.fetch()

    cart.remove("milk", "left", "right")
    for sides.side in ["left", "right"]:
        assert cart.fetch() == ["tea"]


@pytest.mark.parametrize("has_read_quorum", [True, False])
def test_a_handle_removes_an_add_without_a_receipt(
    client: cartwheel.Client, sides: Sides, has_read_quorum: bool
) -> None:
    user = client.map("b", sides.key, bucket_type="maps")
    sides.has_read_quorum = has_read_quorum
    for sides.is_older_release in [False, True]:
        user.update({"cart_set": {"add": "tea"}})

    user.update(remove="cart_set")
    assert user.fetch() == {}


@pytest.mark.parametrize("at_once", [True, False])
def test_the_work_of_removing_fields_grows_with_their_number(client: cartwheel.Client, at_once: bool) -> None:
    def calls_per_field(count: int) -> float:
        names = [f"f{number}_set" for number in range(count)]
        handle = client.map("b", uuid.uuid4().hex, bucket_type="maps")
        handle.update({name: {"add": "tea"} for name in names})
        removals = [names] if at_once else [[name] for name in names[:5]]
        with cProfile.Profile() as profile:
            for removal in removals:
                handle.update(remove=removal)
        assert len(handle.fetch()) == count - sum(map(len, removals))
        return sum(entry.callcount for entry in profile.getstats()) / sum(map(len, removals))

    assert calls_per_field(500) < 1.5 * calls_per_field(50)
