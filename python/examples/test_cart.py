"""Merging carts by union brings removed items back. The set data type remembers removals."""

import pytest

import cartwheel

USERS = ["alice", "bob", "carol", "dave", "erin", "frank"]


class ByUnion:
    """The application's own functions. They run unchanged against real nodes."""

    @staticmethod
    def add_item(client, user, item):
        client.update_json("carts", user, lambda siblings: sorted({item}.union(*siblings)))

    @staticmethod
    def remove_any(client, user):
        found = client.get("carts", user)
        items = sorted(set().union(*found.json_values))
        client.put("carts", user, items[1:], found.context)
        return items[:1]

    @staticmethod
    def read_cart(client, user):
        return set().union(*client.get("carts", user).json_values)


class AsSet:
    @staticmethod
    def add_item(client, user, item):
        client.set("carts", user, bucket_type="sets").add(item)

    @staticmethod
    def remove_any(client, user):
        cart = client.set("carts", user, bucket_type="sets")
        items = cart.fetch()[:1]
        if items:
            cart.remove(*items)
        return items

    @staticmethod
    def read_cart(client, user):
        return set(client.set("carts", user, bucket_type="sets").fetch())


class Shop(cartwheel.App):
    carts = ByUnion

    def __init__(self):
        self.removed = set()

    @cartwheel.visit
    def add(self, v):
        self.carts.add_item(v.client, v.random.choice(USERS), f"item-{v.id}")

    @cartwheel.visit
    def remove(self, v):
        self.removed.update(self.carts.remove_any(v.client, v.random.choice(USERS)))

    def check(self, v):
        for user in USERS:
            back = self.removed & self.carts.read_cart(v.client, user)
            assert not back, f"removed items are back: {sorted(back)}"


class FixedShop(Shop):
    carts = AsSet
    bucket_types = {"sets": {"datatype": "set"}}


def test_a_union_brings_removed_items_back(expect_story):
    expect_story(Shop, "removed items are back")


def test_a_set_keeps_removed_items_out():
    cartwheel.fuzz(FixedShop, "shopping-cart", seeds=1)


@pytest.mark.parametrize("carts", [ByUnion, AsSet])
def test_the_same_functions_run_on_real_nodes(carts, client):
    carts.add_item(client, "alice", "bread")
    carts.add_item(client, "alice", "milk")
    assert carts.remove_any(client, "alice") == ["bread"]
    assert carts.read_cart(client, "alice") == {"milk"}
