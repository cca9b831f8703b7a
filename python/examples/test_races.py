"""The four recipes of docs/use/conditions.md, under the faults of `cartwheel.fuzz`."""

import pytest

import cartwheel


def claim(client, name, owner):
    try:
        client.put("names", name, owner, if_none_match=True)
    except cartwheel.ConditionFailed as error:
        if error.may_be_done:
            raise
        return False
    return True


def check_out(client, user):
    cart = client.get("carts", user)
    if not cart.is_found:
        return None
    client.delete("carts", user, cart.context, if_not_modified=True)
    return cart.json_values


def is_logged_in(client, session):
    return client.touch("sessions", session, ttl=3600)


def is_allowed(client, user, minute):
    hits = client.counter("hits", f"{user}/{minute}", bucket_type="counters")
    return hits.increment_and_fetch(ttl=120) <= 5


class UniqueName(cartwheel.App):
    def __init__(self):
        self.owners = {}

    @cartwheel.visit
    def sign_up(self, v):
        name = f"name-{v.id // 8}"
        if claim(v.client, name, v.id):
            assert self.owners.setdefault(name, v.id) == v.id, "a name has two owners"


class SingleCheckout(cartwheel.App):
    def __init__(self):
        self.orders = set()

    @cartwheel.visit
    def fill(self, v):
        v.client.put("carts", "alice", v.id, if_none_match=True)

    @cartwheel.visit
    def buy(self, v):
        for cart in check_out(v.client, "alice") or []:
            assert cart not in self.orders, "a cart was ordered twice"
            self.orders.add(cart)


class Session(cartwheel.App):
    def __init__(self):
        self.latest = None
        self.ended = []

    @cartwheel.visit
    def log_in_and_out(self, v):
        session = self.latest = str(v.id)
        v.client.put("sessions", session, "alice", ttl=3600, pw=2)
        v.client.delete("sessions", session, pr=2)
        self.ended.append(session)

    @cartwheel.visit
    def browse(self, v):
        if self.latest:
            is_logged_in(v.client, self.latest)

    def check(self, v):
        assert not any(is_logged_in(v.client, session) for session in self.ended), "a logout was undone"


class RateLimit(cartwheel.App):
    bucket_types = {"counters": {"datatype": "counter"}}

    def __init__(self):
        self.asked = 0

    @cartwheel.visit
    def call(self, v):
        self.asked += 1
        if not is_allowed(v.client, "alice", 0):
            assert self.asked > 5, "one of the first five calls was refused"


@pytest.mark.parametrize("app", [UniqueName, SingleCheckout, Session, RateLimit])
def test_the_recipe_passes(app):
    """`CARTWHEEL_SEEDS=1000` runs more seeds."""
    cartwheel.fuzz(app, seeds=10)
