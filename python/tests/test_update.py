"""Tests that reads and updates lose nothing silently."""

import time

import pytest

from cartwheel import Client, Content

pytestmark = pytest.mark.filterwarnings("error::UserWarning")


def test_an_update_keeps_the_metadata_of_all_siblings_on_request(client):
    client.put("kept", "k", 1, indexes={"user_bin": "ann", "n_int": 1}, meta={"schema": "2"}, ttl=600, w="all")
    client.put("kept", "k", 2, indexes={"user_bin": "bob"}, ttl=3600, w="all")
    latest = max(content.expires for content in client.get("kept", "k").contents)
    client.update_json("kept", "k", lambda _: Content.json(3, indexes={"n_int": 3}), keep_metadata=True, w="all")
    [content] = client.get("kept", "k").contents
    assert (sorted(content.indexes["user_bin"]), content.indexes["n_int"]) == (["ann", "bob"], [3])
    assert content.meta == {"schema": "2"} and content.expires == latest


def test_a_busy_key_expires(client: Client) -> None:
    client.put("kept", "busy", 1, ttl=1, w="all")
    deadline = time.monotonic() + 10
    while client.update_json("kept", "busy", len, keep_metadata=True):
        assert time.monotonic() < deadline


def test_an_update_warns_before_it_drops_anything_unasked(client):
    client.put("dropped", "k", 1, indexes={"user_bin": "ann"}, ttl=600, w="all")
    with pytest.raises(UserWarning, match="index entries and expiry"):
        client.update_json("dropped", "k", sum)
    with pytest.warns(UserWarning, match="returned None") as caught:
        client.update_json("dropped", "other", list.sort)
    assert caught[0].filename == __file__
    assert client.get("dropped", "k").contents[0].indexes
    client.update_json("dropped", "k", sum, keep_metadata=False, w="all")
    assert client.get("dropped", "k").contents == [Content.json(1)]


def test_empty_indexes_clear_those_of_a_content(client):
    client.put("cleared", "k", Content.json(1, indexes={"n_int": 1}, meta={"a": "b"}), indexes={}, w="all")
    assert client.get("cleared", "k").contents == [Content.json(1, meta={"a": "b"})]


def test_a_read_shows_a_concurrent_delete(client):
    client.put("ended", "k", 1, w="all")
    found = client.get("ended", "k")
    client.delete("ended", "k", found.context, w="all")
    client.put("ended", "k", 2, found.context, w="all")
    assert client.get("ended", "k").has_concurrent_delete and not found.has_concurrent_delete


def test_an_update_renews_a_key_in_a_bucket_with_a_ttl(cluster):
    # One node, because the others learn of the property later.
    with Client(cluster.nodes[0]) as client:
        client.set_props("renewed", {"ttl": 3600})
        client.put("renewed", "k", 1, ttl=60, w="all")
        client.update_json("renewed", "k", sum, keep_metadata=True, w="all")
        [content] = client.get("renewed", "k").contents
    assert content.expires.timestamp() > time.time() + 600


def test_an_update_of_a_permanent_sibling_does_not_expire(client):
    client.put("kept", "mixed", 1, w="all")
    client.put("kept", "mixed", 2, ttl=600, w="all")
    client.update_json("kept", "mixed", sum, keep_metadata=True, w="all")
    assert [content.expires for content in client.get("kept", "mixed").contents] == [None]
