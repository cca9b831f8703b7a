"""A retry that generates a new ID places an order twice. The module under test is unaware of the simulator."""

from pathlib import Path

from flask_orders import app

import cartwheel

SCENARIO = Path(__file__).with_name("partitions.toml")
USERS = ["alice", "bob"]


class Shop(cartwheel.App):
    version = "v1"

    def __init__(self):
        self.http = app.test_client()
        self.confirmed = set()

    @cartwheel.visit
    def order(self, v):
        response = self.http.post(f"/{self.version}/users/{v.random.choice(USERS)}/orders", json={"item": v.id})
        assert response.status_code in (201, 503)
        if response.status_code == 201:
            self.confirmed.add(v.id)
        v.sleep(0.2)

    def check(self, v):
        items = [order["item"] for user in USERS for order in self.http.get(f"/users/{user}/orders").json]
        assert len(items) == len(set(items)), "an order was placed twice"
        assert self.confirmed <= set(items), "an order is lost"


class FixedShop(Shop):
    version = "v2"


def test_a_retry_with_a_new_id_orders_twice(expect_story, expect_replay):
    expect_replay(Shop, expect_story(Shop, "placed twice", SCENARIO))


def test_a_retry_with_the_same_id_orders_once():
    cartwheel.fuzz(FixedShop, SCENARIO, seeds=3)


def test_the_same_module_runs_on_real_nodes(deployed):
    http = deployed("flask_orders").test_client()
    placed = [http.post(f"/{version}/users/alice/orders", json={"item": "tea"}).json for version in ("v1", "v2")]
    assert http.get("/users/alice/orders").json == placed
