"""Builds small applications for the tests of `fuzz`."""

import cartwheel

CALM = {
    "duration": "300ms",
    "settle": "60s",
    "cluster": {"nodes": 3, "partitions": 8},
    "workload": {"cart": {"clients": 3, "carts": 1, "think": {"exponential": {"mean": "20ms"}}}},
}


def app_of(go, **members):
    """`go` is the only visit, and takes `v`. The other members are ordinary methods."""
    return type("Small", (cartwheel.App,), {"go": cartwheel.visit(lambda self, v: go(v)), **members})


def write(v):
    v.client.put("b", str(v.id), "x")
