"""Runs the same client calls against real nodes and in a simulation, and tests retries."""

import dataclasses
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest

import cartwheel
from conftest import dev_cluster, eventually

TYPES = {f"{name}s": {"datatype": name} for name in ["counter", "set", "map", "hll"]}
QUIET = {"duration": "1s", "settle": "60s", "cluster": {"nodes": 3, "w": 3}}


def objects(client):
    nothing = client.get("b", "later")
    client.put("b", "later", "unseen", nothing.context, indexes={"t_bin": b"ab"})
    client.delete("b", "later", nothing.context)
    assert (nothing.values, client.get("b", "later").contents[0].indexes) == ([], {"t_bin": ["ab"]})
    binary, key = b"\r\n--\x00\xff\r\n", "a/../ü +%2F?."
    client.put("b", key, binary, meta={"colour": "grün"}, indexes={"n_int": [1, 20], "t_bin": "x y"})
    client.put("b", key, "text", w="all")
    found = client.get("b", key, r=3)
    assert sorted(found.values) == [binary, b"text"]
    assert (found.homes, nothing.homes) == (3, 2)
    [content] = [sibling for sibling in found.contents if sibling.value == binary]
    assert (content.meta, content.indexes) == ({"colour": "grün"}, {"n_int": [1, 20], "t_bin": ["x y"]})
    with pytest.raises(cartwheel.Siblings):
        _ = found.value
    assert client.update("b", key, lambda values: str(len(values))) == "2"
    assert client.get("b", key).value == b"2"
    with pytest.raises(cartwheel.ConditionFailed):
        client.put("b", key, "late", found.context, if_not_modified=True)
    client.delete("b", key)
    assert client.get("b", key).values == []
    client.put("b", key, b"", if_none_match=True)
    assert client.get("b", key).values == [b""]
    assert client.get("b", client.put("b", None, {"a": [1]})).json_values == [{"a": [1]}]
    assert client.update_json("b", "..", lambda values: "text") == "text"
    assert client.get("b", "..").json_values == ["text"]


def data_types(client):
    counter, request_id = client.counter("b", "k", bucket_type="counters"), client.new_request_id()
    assert counter.fetch() == 0
    for _ in range(3):
        counter.increment(-5, request_id=request_id)
    assert counter.fetch() == -5
    assert counter.homes == 2
    cart = client.set("b", "k", bucket_type="sets")
    with pytest.raises(cartwheel.NotPresent):
        cart.remove("tea")
    cart.add("tea", "milk")
    cart.remove("tea")
    assert cart.fetch() == ["milk"]
    user = client.map("b", "k", bucket_type="maps")
    user.update({"name_register": "Jan", "logins_counter": 1})
    user.update({"vip_flag": "enable"}, remove=["logins_counter"])
    assert user.fetch() == {"name_register": "Jan", "vip_flag": True}
    visitors = client.hll("b", "k", bucket_type="hlls")
    visitors.add("a", "b", "a")
    assert visitors.fetch() == 2
    with pytest.raises(cartwheel.Refused, match="not counter"):
        client.counter("b", "k", bucket_type="sets").fetch()
    with pytest.raises(cartwheel.NoSuchType):
        client.set("b", "k", bucket_type="unknown").fetch()
    with pytest.raises(cartwheel.NoSuchType):
        client.get("b", "k", bucket_type="unknown")


def listings(client):
    for age, name in enumerate(["anna", "ben", "carl"]):
        client.put("people", name, "", indexes={"age_int": age, "name_bin": name}, w="all")
    assert client.keys("people") == ["anna", "ben", "carl"]
    assert "people" in client.buckets()
    assert list(client.query("people", "age_int", 1, 2)) == ["ben", "carl"]
    assert list(client.query("people", "name_bin", "a", "z", term_regex="n")) == ["anna", "ben"]
    client.set_props("people", {"r": 1})
    assert client.props("people")["n_val"] == 3


def mistakes(client):
    with pytest.raises(TypeError, match="unknown option 'rr'"):
        client.get("b", "k", rr=1)
    with pytest.raises(ValueError, match="cannot be empty"):
        client.get("b", "")
    with pytest.raises(ValueError, match="control characters"):
        client.put("b", "k", "", meta={"a": "b\r\nX-Riak-Vclock: c"})
    with pytest.raises(ValueError, match="could not read this value back"):
        client.put("b", "k", "", meta={f"m{number}": "x" for number in range(81)})
    client.put("b", "wide", "", meta={f"m{number}": "x" for number in range(80)})
    assert len(client.get("b", "wide").contents[0].meta) == 80
    with pytest.raises(cartwheel.Refused) as caught:
        client.put("b", "k", "", w=4)
    assert not caught.value.may_be_done


USES = [objects, data_types, listings, mistakes]


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr("cartwheel._client.PAGE_SIZE", 1)


@pytest.mark.parametrize("use", USES)
def test_on_real_nodes(use, client):
    use(client)


def test_an_update_keeps_the_expiry_of_its_content(client):
    client.put("b", "session", "x", ttl=3600, w="all")
    [old] = client.get("b", "session").contents
    client.update("b", "session", lambda _: old, w="all")
    [new] = client.get("b", "session").contents
    assert abs(new.expires - old.expires).total_seconds() < 60


def test_an_update_keeps_a_touch_since_its_read_unless_it_sets_a_time(client):
    def renewing(result):
        return lambda _: client.touch("b", "renewed", ttl=7200, w="all") and result

    client.put("b", "renewed", "x", ttl=3600, w="all")
    [old] = client.get("b", "renewed").contents
    client.update("b", "renewed", renewing("y"), w="all")
    [new] = client.get("b", "renewed").contents
    assert (new.expires - old.expires).total_seconds() >= 3600

    client.update("b", "renewed", renewing(dataclasses.replace(new, expires=old.expires)), w="all")
    assert client.get("b", "renewed").contents[0].expires == old.expires


def test_a_value_expires_and_its_sibling_stays(client):
    client.put("b", "expiring", "long", ttl=3600, w="all")
    client.put("b", "expiring", "short", ttl=1, w="all")
    while len((found := client.get("b", "expiring")).contents) > 1:
        time.sleep(0.05)
    assert found.value == b"long"
    assert found.contents[0].expires is not None


@pytest.mark.parametrize("use", USES)
def test_in_a_simulation(use, tmp_path):
    class Once(cartwheel.App):
        bucket_types = TYPES

        def setup(self, v):
            use(v.client)

        @cartwheel.visit
        def ping(self, v):
            v.client.ping()

    workload = {"cart": {"clients": 1, "carts": 1, "rate": 20}}
    assert cartwheel.fuzz(Once, {**QUIET, "workload": workload}, seeds=1, failures=tmp_path).visits["setup"] == 1


def test_a_dead_node_is_skipped_and_a_silent_one_leaves_a_write_in_doubt(cluster):
    with socket.socket() as closed, socket.create_server(("127.0.0.1", 0)) as silent:
        closed.bind(("127.0.0.1", 0))
        dead, mute = (f"127.0.0.1:{sock.getsockname()[1]}" for sock in (closed, silent))
        with pytest.raises(cartwheel.Unreachable) as caught:
            cartwheel.Client(dead).put("b", "doubt", "x")
        assert not caught.value.may_be_done
        with pytest.raises(cartwheel.TimedOut) as caught:
            cartwheel.Client(mute, timeout=0.2).put("b", "doubt", "x")
        assert caught.value.may_be_done
        client = cartwheel.Client([dead, mute, cluster.nodes[0]], attempt_timeout=2)
        for _ in range(2):
            client.put("b", "doubt", "x", request_id=caught.value.request_id)
        assert client.get("b", "doubt").values == [b"x"]


def test_a_paused_node_delays_a_simulated_client_once(tmp_path: Path) -> None:
    class Writer(cartwheel.App):
        client_options = {"attempt_timeout": 1}
        waits = 0

        @cartwheel.visit
        def write(self, v: cartwheel.Visit) -> None:
            began = v.now
            v.client.put("b", f"k{v.id}", "v")
            self.waits += v.now - began >= 1

        def check(self, v: cartwheel.Visit) -> None:
            assert self.waits == 1

    scenario = {
        **QUIET,
        "duration": "12s",
        "cluster": {"nodes": 3},
        "workload": {"cart": {"clients": 1, "carts": 1, "rate": 10}},
        "fault": [{"pause": {"at": "2s", "node": 3, "lasts": "8s"}}],
    }
    cartwheel.fuzz(Writer, scenario, seeds=2, failures=tmp_path)


def test_threads_share_a_client(client):
    counter = client.counter("b", "threads", bucket_type="counters")
    threads = [threading.Thread(target=lambda: [counter.increment() for _ in range(25)]) for _ in range(8)]
    for step in (threading.Thread.start, threading.Thread.join):
        for thread in threads:
            step(thread)
    assert counter.fetch(r="all") == 200


def test_users_log_in_over_tls(tmp_path):
    with pytest.raises(ValueError, match="need TLS"):
        cartwheel.Client("127.0.0.1:1", user="alice", password="milk")
    with dev_cluster(tmp_path, "--tls") as cluster:
        cluster.run("admin", "security", "add-user", "alice", "password=mléko")
        cluster.run("admin", "security", "add-source", "all", "127.0.0.1/32", "password")
        cluster.run("admin", "security", "grant", "riak_kv.put,riak_kv.delete", "on", "any", "to", "alice")
        cluster.run("admin", "security", "enable")
        node, ca_file = f"localhost:{cluster.port + 2}", tmp_path / "tls/ca.pem"
        alice = cartwheel.Client(node, ca_file=ca_file, user="alice", password="mléko")
        eventually(lambda: alice.put("b", "k", "x"))
        alice.delete("b", "k")
        for client in [alice, cartwheel.Client(node, ca_file=ca_file), cartwheel.Client(f"https://{node}")]:
            with pytest.raises(cartwheel.Denied):
                client.get("b", "k")


def test_the_example_in_javascript(cluster):
    test = Path(__file__).parents[2] / "examples/fetch/cart.test.mjs"
    subprocess.run(
        ["node", "--test", test], env={**os.environ, "CARTWHEEL_NODE": f"http://{cluster.nodes[0]}"}, check=True
    )
