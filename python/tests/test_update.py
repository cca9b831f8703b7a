"""Tests that reads and updates lose nothing silently."""

import gzip
import time
from dataclasses import replace

import pytest

from cartwheel import Client, Content, Link, Refused, Siblings
from conftest import Cluster

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


def test_an_update_keeps_the_metadata_of_all_siblings(client):
    client.put("kept", "k", 1, indexes={"user_bin": "ann", "n_int": 1}, meta={"schema": "2"}, ttl=600, w="all")
    client.put("kept", "k", 2, indexes={"user_bin": "bob"}, ttl=3600, w="all")
    latest = max(content.expires for content in client.get("kept", "k").contents)
    client.update_json("kept", "k", lambda _: Content.json(3, indexes={"n_int": 3}), w="all")
    [content] = client.get("kept", "k").contents
    assert (sorted(content.indexes["user_bin"]), content.indexes["n_int"]) == (["ann", "bob"], [3])
    assert content.meta == {"schema": "2"} and content.expires == latest


def test_a_busy_key_expires(client: Client) -> None:
    client.put("kept", "busy", 1, ttl=1, w="all")
    deadline = time.monotonic() + 10
    while client.update_json("kept", "busy", len):
        assert time.monotonic() < deadline


def test_an_update_drops_only_what_it_is_asked_to(client: Client) -> None:
    client.put("dropped", "k", 1, indexes={"user_bin": "ann", "n_int": 1}, meta={"a": "b"}, ttl=600, w="all")
    client.update_json("dropped", "k", lambda _: Content.json(1, indexes={"n_int": []}, meta={}), w="all")
    assert client.get("dropped", "k").contents == [Content.json(1, indexes={"user_bin": ["ann"]})]
    client.update_json("dropped", "k", sum, keep_metadata=False, w="all")
    [content] = client.get("dropped", "k").contents
    assert (content, content.expires) == (Content.json(1), None)


def test_a_function_that_returns_nothing_writes_nothing(client: Client) -> None:
    client.put("carts", "none", ["milk"], w="all")
    for update in (client.update, client.update_json):
        with pytest.raises(TypeError, match=r"Content.json\(None\)"):
            update("carts", "none", list.clear)
    assert client.get("carts", "none").json() == ["milk"]
    client.update_json("carts", "none", lambda _: Content.json(None), w="all")
    assert client.get("carts", "none").value == b"null"


def test_updates_and_a_put_of_what_was_read_change_only_the_value(client: Client) -> None:
    content_type, links = "application/vnd.shop+json; charset=utf-16", (Link("a b", "c/+\udcff", "next"),)
    content = Content(gzip.compress("1".encode("utf-16")), content_type, content_encoding="gzip", links=links)
    for _ in range(2):
        client.put("kept", "all", content, ttl=600, w="all")
    latest = max(sibling.expires for sibling in client.get("kept", "all").contents if sibling.expires)

    client.update_json("kept", "all", sum, w="all")
    client.update("kept", "all", lambda values: Content(values[0], meta={"a": "b"}), w="all")
    with pytest.raises(ValueError, match="content encoding, gzip"):
        client.update("kept", "all", lambda values: gzip.decompress(values[0]))
    found = client.get("kept", "all")
    client.put("kept", "all", found.contents[0], found.context, w="all")

    [after] = client.get("kept", "all").contents
    assert (after.text, after.expires) == ("2", latest)
    assert after == replace(content, value=after.value, meta={"a": "b"})


def test_a_function_settles_what_siblings_disagree_on(client: Client) -> None:
    for owner in ("ann", "bob"):
        client.put("kept", "owned", 1, meta={"owner": owner}, w="all")
    with pytest.raises(Siblings, match=r'"owner".*keep_metadata=False'):
        client.update_json("kept", "owned", sum)
    client.update_json("kept", "owned", lambda old: Content.json(sum(old), meta={"Owner": "both"}), w="all")
    assert client.get("kept", "owned").contents == [Content.json(2, meta={"owner": "both"})]


def test_a_value_that_expires_during_its_update_stays_expired(client: Client) -> None:
    def slowly(old: list[int]) -> int:
        time.sleep(2.1)
        return old[0] + 1

    client.put("kept", "late", 1, ttl=2, w="all")
    client.update_json("kept", "late", slowly, w="all")
    assert not client.get("kept", "late").is_found


def test_metadata_that_http_cannot_carry_is_not_written_back(client: Client, cluster: Cluster) -> None:
    # Clients join repeated headers, which a node stores as two fields.
    cluster.run("put", "kept", "twice", "1", "--meta=tag=a", "--meta=tag=b", "-w", "all")
    found = client.get("kept", "twice")
    with pytest.raises(ValueError, match="keep_metadata=False"):
        client.update_json("kept", "twice", sum)
    with pytest.raises(ValueError, match="HTTP cannot carry"):
        client.put("kept", "twice", found.contents[0], found.context)
    assert client.get("kept", "twice") == found


def test_a_misspelt_property_is_refused(client: Client) -> None:
    with pytest.raises(Refused, match="did you mean ttl"):
        client.set_props("misspelt", {"tll": 60})


def test_empty_indexes_clear_those_of_a_content(client):
    client.put("cleared", "k", Content.json(1, indexes={"n_int": 1}, meta={"a": "b"}), indexes={}, w="all")
    assert client.get("cleared", "k").contents == [Content.json(1, meta={"a": "b"})]


def test_a_read_shows_a_concurrent_delete(client):
    client.put("ended", "k", 1, w="all")
    found = client.get("ended", "k")
    client.delete("ended", "k", found.context, w="all")
    client.put("ended", "k", 2, found.context, w="all")
    assert client.get("ended", "k").has_concurrent_delete and not found.has_concurrent_delete


def test_an_update_renews_a_key_only_on_request(cluster):
    # One node, because the others learn of the property later.
    with Client(cluster.nodes[0]) as client:
        client.set_props("renewed", {"ttl": 3600})
        client.put("renewed", "k", 1, ttl=60, w="all")
        [before] = client.get("renewed", "k").contents
        client.update_json("renewed", "k", sum, w="all")
        assert client.get("renewed", "k").contents[0].expires == before.expires
        client.update_json("renewed", "k", sum, ttl=3600, w="all")
        [content] = client.get("renewed", "k").contents
    assert content.expires.timestamp() > time.time() + 600


def test_an_update_of_a_permanent_sibling_does_not_expire(client):
    client.put("kept", "mixed", 1, w="all")
    client.put("kept", "mixed", 2, ttl=600, w="all")
    client.update_json("kept", "mixed", sum, w="all")
    assert [content.expires for content in client.get("kept", "mixed").contents] == [None]
