"""Eight classic mistakes, each with its fix. `cartwheel.fuzz` finds all of them with no options."""

import contextlib
import threading
import time

import pytest

import cartwheel


def union(siblings):
    return set().union(*siblings)


class FirstSibling(cartwheel.App):
    def __init__(self):
        self.added = set()

    def merge(self, siblings):
        return siblings[0] if siblings else []

    @cartwheel.visit
    def add(self, v):
        v.client.update_json("carts", "alice", lambda siblings: sorted({v.id, *self.merge(siblings)}))
        self.added.add(v.id)

    def check(self, v):
        assert self.added <= union(v.client.get("carts", "alice").json_values), "an item is lost"


class AllSiblings(FirstSibling):
    def merge(self, siblings):
        return union(siblings)


class UnionForgetsRemoves(cartwheel.App):
    def __init__(self):
        self.removed = set()

    @cartwheel.visit
    def add(self, v):
        v.client.update_json("carts", "alice", lambda siblings: sorted({v.id, *union(siblings)}))

    @cartwheel.visit
    def empty(self, v):
        found = v.client.get("carts", "alice")
        v.client.put("carts", "alice", [], found.context)
        self.removed |= union(found.json_values)

    def check(self, v):
        assert not self.removed & union(v.client.get("carts", "alice").json_values), "a removed item is back"


class RemovesAreRecorded(UnionForgetsRemoves):
    """A union is correct for data that only grows, so a removed item is kept and negated."""

    @cartwheel.visit
    def empty(self, v):
        cart = v.client.update_json("carts", "alice", lambda siblings: sorted({-abs(item) for item in union(siblings)}))
        self.removed |= {-item for item in cart}

    def check(self, v):
        cart = union(v.client.get("carts", "alice").json_values)
        assert not self.removed & {item for item in cart if -item not in cart}, "a removed item is back"


class RetryUnderNewName(cartwheel.App):
    def __init__(self):
        self.orders = 0

    def key(self, v):
        return v.client.new_request_id()

    @cartwheel.visit
    def order(self, v):
        while True:
            with contextlib.suppress(cartwheel.Error):
                v.client.put("orders", self.key(v), f"order {v.id}")
                break
            time.sleep(5)
        self.orders += 1

    def check(self, v):
        assert len(v.client.keys("orders")) == self.orders, "an order was placed twice"


class RetryUnderSameName(RetryUnderNewName):
    def key(self, v):
        return str(v.id)


class NewestTimestampWins(cartwheel.App):
    """One user saves a profile repeatedly, each time through an arbitrary server."""

    def __init__(self):
        self.user = threading.Lock()
        self.allowed = {None}

    def stamp(self, siblings):
        return time.time()

    @cartwheel.visit
    def save(self, v):
        with self.user:
            self.allowed.add(v.id)
            found = v.client.get("profiles", "alice", pr="all")
            versions = [*found.json_values, [self.stamp(found.json_values), v.id]]
            v.client.put("profiles", "alice", max(versions), found.context, pw="all")
            # A failed save may still take effect.
            self.allowed -= {getattr(self, "last", None)}
            self.last = v.id

    def check(self, v):
        _, newest = max(v.client.get("profiles", "alice").json_values, default=[0, None])
        assert newest in self.allowed, "an older profile has won"


class HighestRevisionWins(NewestTimestampWins):
    def stamp(self, siblings):
        return max(siblings, default=[0])[0] + 1


class FreshContext(FirstSibling):
    @cartwheel.visit
    def add(self, v):
        cart = union(v.client.get("carts", "alice").json_values)
        v.client.put("carts", "alice", sorted({v.id, *cart}), v.client.get("carts", "alice").context)
        self.added.add(v.id)


class ContextOfTheCopy(FirstSibling):
    @cartwheel.visit
    def add(self, v):
        found = v.client.get("carts", "alice")
        v.client.put("carts", "alice", sorted({v.id, *union(found.json_values)}), found.context)
        self.added.add(v.id)


class ReadAsLock(cartwheel.App):
    def __init__(self):
        self.owners = []

    def has_won(self, v):
        if v.client.exists("seats", "1A"):
            return False
        v.client.put("seats", "1A", v.id)
        return True

    @cartwheel.visit
    def book(self, v):
        if self.has_won(v):
            self.owners.append(v.id)

    def check(self, v):
        assert len(self.owners) <= 1, "a seat was sold twice"


class ConditionAsLock(ReadAsLock):
    def has_won(self, v):
        try:
            v.client.put("seats", "1A", v.id, if_none_match=True)
        except cartwheel.ConditionFailed:
            return False
        return True


class TimeoutAsNotWritten(cartwheel.App):
    def __init__(self):
        self.refunded = set()

    def has_failed(self, error):
        return True

    @cartwheel.visit
    def order(self, v):
        try:
            v.client.put("orders", str(v.id), "milk")
        except cartwheel.Error as error:
            if self.has_failed(error):
                self.refunded.add(str(v.id))

    def check(self, v):
        for order in sorted(self.refunded):
            assert not v.client.get("orders", order).values, "a refunded order exists"


class TimeoutAsUnknown(TimeoutAsNotWritten):
    def has_failed(self, error):
        return not error.may_be_done


class ReadOwnWrite(cartwheel.App):
    homes = 0

    @cartwheel.visit
    def sign_up(self, v):
        v.client.put("users", str(v.id), "hello", pw=self.homes)
        assert v.client.get("users", str(v.id), pr=self.homes).values, "a new user is not found"


class ReadFromHomes(ReadOwnWrite):
    homes = 2


MISTAKES = [
    (FirstSibling, "replaced all that it had read: 2 siblings", AllSiblings),
    (UnionForgetsRemoves, "Neither had read the other's value", RemovesAreRecorded),
    (RetryUnderNewName, "That retry had a new request id", RetryUnderSameName),
    (NewestTimestampWins, "With correct clocks, the run passes", HighestRevisionWins),
    (FreshContext, "the context of a later read", ContextOfTheCopy),
    (ReadAsLock, "a seat was sold twice", ConditionAsLock),
    (TimeoutAsNotWritten, "But the write took effect", TimeoutAsUnknown),
    (ReadOwnWrite, "That read was stale", ReadFromHomes),
]


@pytest.mark.parametrize(("mistake", "cause"), [row[:2] for row in MISTAKES], ids=[row[0].__name__ for row in MISTAKES])
def test_the_mistake_is_found_and_explained(mistake, cause, tmp_path):
    with pytest.raises(cartwheel.Failure) as caught:
        cartwheel.fuzz(mistake, failures=tmp_path)
    print(caught.value)
    assert cause in " ".join(str(caught.value).split())
    assert "The fault is in the application" in str(caught.value)


@pytest.mark.parametrize("fix", [row[2] for row in MISTAKES])
def test_the_fix_passes(fix):
    """`CARTWHEEL_SEEDS=100` runs as many seeds as `fuzz` does by default."""
    cartwheel.fuzz(fix, seeds=10)
