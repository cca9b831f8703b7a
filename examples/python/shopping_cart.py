"""Two devices change one shopping cart at the same time, without knowing of each other. See examples/README.md.

    python shopping_cart.py [--set] [HOST:PORT ...]
"""
import sys

import compat  # noqa: F401  before riak
import riak
from riak.datatypes import Set


def main():
    nodes = [arg for arg in sys.argv[1:] if not arg.startswith("-")] or ["127.0.0.1:8087", "127.0.0.1:8097"]
    # Each device has its own client, which connects to its own node.
    phone, laptop = connect(nodes[0]), connect(nodes[-1])
    if "--set" in sys.argv:
        with_a_set(phone, laptop)
    else:
        with_siblings(phone, laptop)


def connect(node):
    host, port = node.rsplit(":", 1)
    return riak.RiakClient(protocol="pbc", host=host, pb_port=int(port))


def with_siblings(phone, laptop):
    """The store does not interpret the cart. Each reader has to merge the versions that others have written."""
    phone, laptop = phone.bucket("carts"), laptop.bucket("carts")
    # Milk and bread replace the old content of the cart, and both devices see them. Without the vclock of the old content (or of
    # its deletion), the new cart would become a sibling of it.
    cart = phone.new("alice", data=["milk", "bread"])
    cart.vclock = phone.get("alice").vclock
    cart.store(return_body=False)
    on_phone, on_laptop = phone.get("alice"), laptop.get("alice")
    show("both devices see", on_phone)

    # At the same time, the phone adds eggs, and the laptop removes the milk and adds tea. Each write replaces what its device has
    # read. Neither device has seen the write of the other.
    on_phone.data = sorted(merged(on_phone) | {"eggs"})
    on_phone.store(return_body=False)
    on_laptop.data = sorted(merged(on_laptop) - {"milk"} | {"tea"})
    on_laptop.store(return_body=False)

    # Both writes were accepted, and neither is lost.
    conflict = phone.get("alice")
    show("siblings", conflict)

    # The next reader merges the siblings, and replaces them by one cart. Added items are never lost, but removed items can come
    # back: in a union of carts, nothing shows that the milk was removed. A set remembers this, see --set.
    cart = sorted(merged(conflict))
    conflict.siblings = [value(conflict)]
    conflict.data = cart
    conflict.store()
    show("merged", laptop.get("alice"))


def value(cart):
    """Returns a sibling that is not a tombstone."""
    return next(sibling for sibling in cart.siblings if sibling.exists)


def merged(cart):
    """Returns the union of all versions."""
    return set().union(*(sibling.data for sibling in cart.siblings if sibling.exists))


def show(what, cart):
    for sibling in cart.siblings:
        if sibling.exists:
            print(f"{what:18} {', '.join(sorted(sibling.data))}")


def with_a_set(phone, laptop):
    """The cart is a set, which the store merges."""
    phone, laptop = phone.bucket_type("sets").bucket("carts"), laptop.bucket_type("sets").bucket("carts")
    phone.delete("alice")
    on_phone = Set(phone, "alice")
    on_phone.add("milk")
    on_phone.add("bread")
    on_phone.store()
    on_laptop = laptop.get("alice")
    show_set("both devices see", on_laptop)

    # The devices make the same changes as above. The laptop may remove the milk, because it has seen it.
    on_phone.add("eggs")
    on_phone.store()
    on_laptop.discard("milk")
    on_laptop.add("tea")
    on_laptop.store()

    # There are no siblings, and the milk does not come back.
    show_set("merged", phone.get("alice"))


def show_set(what, cart):
    print(f"{what:18} {', '.join(sorted(cart.value))}")


if __name__ == "__main__":
    main()
