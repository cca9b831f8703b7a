"""Orders with Flask: `flask --app flask_orders run`. The /v1 route has a bug, which /v2 fixes."""

import os
import time
from uuid import uuid4

from flask import Flask, request
from tenacity import retry, retry_if_exception_type, stop_after_attempt, wait_random_exponential

import cartwheel

app = Flask(__name__)
db = cartwheel.Client(os.environ.get("CARTWHEEL_NODES", "127.0.0.1:8098").split(","), timeout=1, attempts=1)

with_retries = retry(
    retry=retry_if_exception_type(cartwheel.Error),
    wait=wait_random_exponential(multiplier=0.1),
    stop=stop_after_attempt(5),
    reraise=True,
)


def new_order():
    return {"id": str(uuid4()), "item": request.json["item"], "placed_at": time.time()}


def merge(siblings):
    return {id: order for orders in siblings for id, order in orders.items()}


def save(user, order):
    db.update_json("orders", user, lambda siblings: merge(siblings) | {order["id"]: order})
    return order


@app.post("/v1/users/<user>/orders")
@with_retries
def place_order(user):
    # A write that timed out may have been applied, and the next attempt generates a different ID.
    return save(user, new_order()), 201


@app.post("/v2/users/<user>/orders")
def place_order_once(user):
    return with_retries(save)(user, new_order()), 201


@app.get("/users/<user>/orders")
@with_retries
def list_orders(user):
    return sorted(merge(db.get("orders", user).json_values).values(), key=lambda order: order["placed_at"])


@app.errorhandler(cartwheel.Error)
def store_is_unavailable(error):
    return {"error": str(error)}, 503
