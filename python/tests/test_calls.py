"""Tests both clients against real nodes, and the examples in the manual."""

import gzip
import inspect
import re
import socket
import uuid
from functools import partial
from pathlib import Path
from unittest import mock

import pytest
from clients import both_clients

import cartwheel
from cartwheel import Content


@pytest.fixture
def key():
    return uuid.uuid4().hex


def test_both_clients_have_the_same_methods():
    for name in ["Client", "Counter", "Set", "Map", "Hll"]:
        plain, awaited = (
            {
                method: inspect.signature(function).parameters
                for method, function in inspect.getmembers(getattr(cartwheel, prefix + name), inspect.isfunction)
                if not method.startswith(("_", "aclose"))
            }
            for prefix in ["", "Async"]
        )
        assert plain == awaited
    assert not inspect.isawaitable(mock.Mock(spec=cartwheel.Client).get("b", "k"))


def test_the_examples_of_the_manual_run(cluster):
    manual = (Path(__file__).parents[2] / "docs/use/python.md").read_text().partition("## Runs and sweeps")[0]
    manual += (Path(__file__).parents[2] / "docs/use/retries.md").read_text()
    blocks = [block for block in re.findall(r"```python\n(.*?)```", manual, re.DOTALL) if "ca_file" not in block]
    code, clients = re.subn(r"Client\(\[.*?\]\)", "Client(nodes)", "".join(blocks))
    assert clients == 2
    exec(code, {"nodes": cluster.nodes})  # noqa: S102


def test_the_recipes_of_the_manual_run(cluster):
    manual = (Path(__file__).parents[2] / "docs/use/conditions.md").read_text()
    code, clients = re.subn(
        r'Client\(".*?"\)', "Client(nodes)", "".join(re.findall(r"```python\n(.*?)```", manual, re.DOTALL))
    )
    assert clients == 1
    exec(code.replace('"counters"', '"limits"'), {"nodes": cluster.nodes})  # noqa: S102


@both_clients
def test_a_handle_removes_its_own_adds_and_spares_those_that_it_has_not_seen(connect, cluster, key):
    cart, other = (connect(cluster.nodes).set("b", key, bucket_type="sets") for _ in range(2))
    for adder in [cart, cart, other]:
        adder.add("tea", "milk")
        cart.remove("tea")
        assert other.fetch() == ["milk"]
    cart.fetch()
    other.add("milk")
    cart.add("bread")
    cart.remove("bread")
    cart.remove("milk")
    assert cart.fetch(r="all") == ["milk"]


def test_removing_an_own_add_keeps_unseen_adds(client, key):
    cart, other = (client.set("b", key, bucket_type="sets") for _ in range(2))
    cart.add("milk")
    cart.fetch()
    other.add("milk")
    cart.add("tea")
    cart.remove("milk", "tea")
    assert other.fetch() == ["milk"]
    user, other = (client.map("b", key, bucket_type="maps") for _ in range(2))
    user.update({"cart_set": {"add": "milk"}})
    user.fetch()
    other.update({"cart_set": {"add": "tea"}})
    user.update({"new_flag": "enable", "tags_set": {"add": "a"}})
    user.update({"new_flag": "disable", "tags_set": {"remove": "a"}, "visits_counter": 1}, remove=["cart_set"])
    assert other.fetch() == {"cart_set": ["tea"], "new_flag": False, "tags_set": [], "visits_counter": 1}


def test_a_retried_removal_spares_a_later_add(client, key):
    cart, request_id = client.set("b", key, bucket_type="sets"), client.new_request_id()
    cart.add("tea")
    cart.remove("tea", request_id=request_id)
    cart.add("tea")
    for _ in range(3):
        cart.remove("tea", request_id=request_id)
    assert cart.fetch() == ["tea"]


def test_a_map_undoes_its_own_changes_at_any_depth(client, key):
    user = client.map("b", key, bucket_type="maps")
    user.update({"name_register": "a"})
    user.fetch()
    for change in [{"a_flag": "enable"}, {"a_flag": "disable"}, {"b_set": {"add": "x"}}, {"b_set": {"remove": "x"}}]:
        user.update({"in_map": {"update": change}})
    for name in "zyx":
        user.update({"name_register": name, "n_counter": 1}, w="all")
    user.update(remove="n_counter")
    assert user.fetch() == {"name_register": "x", "in_map": {"a_flag": False, "b_set": []}}


@both_clients
def test_an_update_takes_options_and_a_content(connect, cluster, key):
    client = connect(cluster.nodes)
    with pytest.raises(StopIteration if connect is cartwheel.Client else RuntimeError):
        client.update("b", key, lambda values: next(iter(values)))
    client.put("b", key, Content(gzip.compress(b'"\xfc"'), "text/json; charset=latin-1", content_encoding="gzip"))
    term = key.encode() + b",\xff"
    client.update_json("b", key, lambda values: Content.json(values, indexes={"t_bin": term}), r="all", w="all")
    assert client.get("b", key).json_values == [["ü"]]
    assert list(client.query("b", "t_bin", term)) == [key]


def test_a_deleted_key_is_not_modified_until_its_next_write(client, key):
    client.put("b", key, "old", w="all")
    contexts = [client.get("b", key).context]
    for _ in range(2):
        client.delete("b", key, r="all", w="all")
        for stale in contexts:
            with pytest.raises(cartwheel.ConditionFailed):
                client.put("b", key, "late", stale, if_not_modified=True)
        contexts.append(client.get("b", key).context)
        client.put("b", key, "new", contexts[-1], if_not_modified=True, w="all")
        assert client.get("b", key).values == [b"new"]


def test_mistakes_get_their_own_errors(client, key):
    for call in [client.keys, client.props, partial(client.set_props, props={"r": 1})]:
        with pytest.raises(cartwheel.NoSuchType):
            call("b", bucket_type="unknown")
    with pytest.raises(cartwheel.Refused, match="create a bucket type"):
        client.set("b", key, bucket_type="default").add("x")
    with pytest.raises(cartwheel.Refused, match="body too large"):
        client.put("b", key, bytes(9 << 20))


def test_a_counter_of_the_default_type_counts(client, key):
    counter = client.counter("old", key, bucket_type="default")
    assert counter.fetch() == 0
    counter.increment(-3)
    assert counter.fetch() == -3


def field(number, data):
    """Encodes a protocol buffers field with a three-byte length."""
    size = len(data)
    return bytes([number << 3 | 2, size & 127 | 128, size >> 7 & 127 | 128, size >> 14]) + data


@both_clients
def test_any_value_from_protocol_buffers_can_be_read(connect, cluster, key):
    pairs = [(b"long", b"x" * 200_000), (b"raw", b"\xff\x85"), (b"twice", b" a"), (b"twice", b"\n"), (b"no name", b"")]
    pairs += [(b"m%d" % number, b"") for number in range(1000)]
    meta = b"".join(field(9, field(1, name) + field(2, text)) for name, text in pairs)
    content = field(1, b"v") + field(2, "süß".encode()) + field(4, b"br") + meta
    put = b"\x0b" + field(1, b"b") + field(2, key.encode()) + field(4, content)
    for siblings in [1, 2]:
        with socket.create_connection(("127.0.0.1", cluster.port - 11)) as node:
            node.sendall(len(put).to_bytes(4) + put)
            assert node.recv(5, socket.MSG_WAITALL)[4] == 12
        contents = connect(cluster.nodes).get("b", key).contents
        assert len(contents) == siblings
        for got in contents:
            assert (got.value, got.content_type, got.content_encoding, got.omitted) == (b"v", "süß", "br", 5)
            assert (len(got.meta["long"]), got.meta["raw"], got.meta["twice"]) == (200_000, "\udcff\udc85", "a, \\n")


def test_a_handle_removes_an_add_that_it_has_forgotten(client, key):
    cart = client.set("b", key, bucket_type="sets")
    cart.add("bread", w="all")
    cart.fetch()
    cart.add("tea", w="all")
    cart.add(*map(str, range(10_001)), w="all")
    cart.remove("tea", w="all")
    assert "tea" not in cart.fetch()
