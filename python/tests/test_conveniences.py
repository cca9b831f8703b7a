"""Tests the forms of addresses, options, values and errors that users of other clients expect."""

import inspect
import traceback
from datetime import UTC, datetime, timedelta

import pytest

import cartwheel

SECRET = "hunter" + "2"


def test_the_signatures_have_the_options():
    assert {"r", "pr", "timeout"} <= inspect.signature(cartwheel.Client().get).parameters.keys()
    assert {"w", "ttl"} <= inspect.signature(cartwheel.AsyncClient.put).parameters.keys()
    assert "r" not in inspect.signature(cartwheel.Counter.increment).parameters


def test_one_value_is_read_as_text_or_json(client):
    missing = client.get("single", "k")
    assert (bool(missing), missing.is_found, missing.text, missing.json(), missing.json({})) == (
        True,
        False,
        None,
        None,
        {},
    )

    client.put("single", "k", '"é"'.encode("latin-1"), content_type="text/plain; charset=latin-1")
    found = client.get("single", "k")
    assert (found.is_found, found.text, found.json()) == (True, '"é"', "é")

    client.put("single", "k", 2)
    with pytest.raises(cartwheel.Siblings):
        client.get("single", "k", r="all").json()


@pytest.mark.parametrize("bucket_type", ["counters", "default"])
def test_an_increment_can_return_the_new_value(client, bucket_type):
    counter = client.counter("returning", "k", bucket_type=bucket_type)
    assert counter.increment(2) is None
    assert counter.increment_and_fetch(3) == 5


def test_times_can_be_timedeltas(client):
    client.put("timed", "k", "x", ttl=timedelta(hours=1), timeout=timedelta(seconds=20))
    expires = client.get("timed", "k").contents[0].expires
    assert timedelta(minutes=58) < expires - datetime.now(UTC) < timedelta(minutes=62)
    with pytest.raises(ValueError, match="positive time"):
        client.put("timed", "k", "x", ttl=timedelta(0))


def test_addresses_can_be_one_string(cluster):
    for client in (
        cartwheel.Client(", ".join(cluster.nodes)),
        cartwheel.Client.from_url(f"http://{','.join(cluster.nodes)}"),
        cartwheel.Client.from_url(",".join(f"http://{node}/" for node in cluster.nodes)),
    ):
        with client:
            client.ping()
            assert len(client._real.hosts) == 3


def test_a_url_gives_the_login():
    client = cartwheel.Client.from_url("https://sh%6Fp:a,b@c%2F@n1:8443,n2")
    assert [host.name for host in client._real.hosts] == ["https://n1:8443", "https://n2"]
    assert (client._real.hosts[0].security.user, client._real.hosts[0].security.password) == ("shop", "a,b@c/")


@pytest.mark.parametrize("create", [cartwheel.Client, cartwheel.Client.from_url])
@pytest.mark.parametrize(
    "url",
    ["http://u:%s@a:1", "ftp://u:%s@a", "u:%s@a:port", "https://u:%s", "https://u:x,%s@a/path", "https://u:%s/@["],
)
def test_no_error_repeats_a_password(create, url):
    with pytest.raises(ValueError) as caught:
        create(url % SECRET)
    assert SECRET not in "".join(traceback.format_exception(caught.value))


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda client: client.get("b", "k", r=7), "r=7: must be in 1..=3, the number of replicas"),
        (lambda client: client.put("b", "k", "x", w=1, pw=4), "pw=4: must be in 1..=3, the number of replicas"),
        (
            lambda client: client.set("b", "none", bucket_type="sets").remove("té"),
            "cannot remove 'té', which the set does not have",
        ),
        (
            lambda client: client.map("b", "none", bucket_type="maps").update(remove="age_counter"),
            "cannot remove the field 'age_counter', which the map does not have",
        ),
        (lambda client: list(client.query("b", "age", 1)), "the index name 'age' must end with _bin or _int"),
        (lambda client: list(client.query("b", "age_int", "x")), "the index 'age_int' cannot have the term 'x'"),
        (lambda client: client.set_props("b", {"n_val": "x"}), "the property n_val: not integer"),
    ],
)
def test_errors_are_plain_text(client, call, message):
    with pytest.raises(cartwheel.Refused) as caught:
        call(client)
    assert str(caught.value) == message


def test_text_is_stored_in_the_charset_that_its_type_names(client):
    client.put("charsets", "k", "é", content_type="text/plain; charset=latin-1", ttl=60.0)
    found = client.get("charsets", "k")
    assert (found.value, found.text) == (b"\xe9", "é")


def test_a_url_from_a_variable_that_is_not_set_is_refused():
    with pytest.raises(TypeError, match="is its variable set"):
        cartwheel.Client.from_url(None)
