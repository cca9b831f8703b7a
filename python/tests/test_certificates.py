"""Runs the `files` cases of conformance/connections.toml, and others about TLS."""

import codecs
import contextlib
import shutil
import socket
import ssl
import subprocess
import tomllib
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from clients import both_clients, server, value

import cartwheel
from cartwheel._command import binary

CASES = tomllib.loads((Path(__file__).parents[2] / "conformance/connections.toml").read_text())["files"]
FILES = {"ca_file": "ca.pem", "cert_file": "shop.pem", "key_file": "shop.key"}

Connect = Callable[..., cartwheel.Client]


@pytest.fixture(autouse=True)
def authorities(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes the folders `old` and `new` with the files of two authorities, and gives the client the old ones."""
    monkeypatch.chdir(tmp_path)
    for name in ("old", "new"):
        for words in (f"authority {name}", f"node n1 --ca {name} --host localhost", f"client shop --ca {name}"):
            output = [] if "authority" in words else ["-o", f"{name}/{words.split()[1]}"]
            subprocess.run([binary(), "cert", *words.split(), *output], check=True, capture_output=True)
    install("old/ca.pem", "old/shop/shop.pem", "old/shop/shop.key")


def install(*files: str) -> None:
    for file in files:
        shutil.copy(file, ".")


@contextlib.contextmanager
def node(own: str, trusted: str) -> Iterator[tuple[str, ssl.SSLContext]]:
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{trusted}/ca.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    tls.load_cert_chain(f"{own}/n1/n1.pem", f"{own}/n1/n1.key")
    with server(lambda key: [value(key)], tls) as address:
        yield address.replace("127.0.0.1", "localhost"), tls


@both_clients
@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_the_client_follows_the_table(connect: Connect, case: dict[str, Any]) -> None:
    with node("old", "new" if case["change"] == "certificate" else "old") as (address, tls):
        client = connect(address, **FILES, backoff=0)
        if case["change"] == "certificate":
            with pytest.raises((cartwheel.Denied, cartwheel.Broken)):
                client.get("b", "k")
            install("new/shop/shop.pem", "new/shop/shop.key")
        elif case["change"] == "authority":
            client.get("b", "k")
            tls.load_cert_chain("new/n1/n1.pem", "new/n1/n1.key")
            install("new/ca.pem")
        else:
            assert case["change"] == "half"
            install("new/shop/shop.key")
        client.close()
        assert client.get("b", "k").value == b"k"


@pytest.mark.parametrize("file", FILES.values())
def test_the_last_good_files_serve_while_one_is_empty_or_missing(file: str) -> None:
    with node("old", "old") as (address, _):
        client = cartwheel.Client(address, **FILES, attempts=1)
        for damage in (lambda path: path.write_text(""), Path.unlink):
            damage(Path(file))
            client.close()
            assert client.get("b", "k").value == b"k"


def test_files_may_have_a_byte_order_mark() -> None:
    Path("ca.pem").write_bytes(Path("new/ca.pem").read_bytes() + codecs.BOM_UTF8 + Path("old/ca.pem").read_bytes())
    for file in map(Path, FILES.values()):
        file.write_bytes(codecs.BOM_UTF8 + file.read_bytes())
    with node("old", "old") as (address, _):
        assert cartwheel.Client(address, **FILES).get("b", "k").value == b"k"


def test_an_encrypted_key_is_refused_without_a_prompt() -> None:
    subprocess.run(
        ["openssl", "pkey", "-in", "old/shop/shop.key", "-aes128", "-passout", "pass:word", "-out", "shop.key"],
        check=True,
    )
    with pytest.raises(ValueError, match=r"shop\.key is encrypted"):
        cartwheel.Client("localhost:8443", **FILES)


@both_clients
def test_a_failed_handshake_moves_on_to_the_next_node(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    with node("new", "old") as (untrusted, _), node("old", "old") as (good, _):
        assert connect([untrusted, good], **FILES).get("b", "k").value == b"k"
        with pytest.raises(cartwheel.Denied, match="certificate verify failed") as caught:
            connect(untrusted, **FILES, backoff=0).put("b", "k", "v")
        assert not caught.value.may_be_done

        ports = [int(address.partition(":")[2]) for address in (good, untrusted)]
        found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.0.1", port)) for port in ports]
        monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: found)
        client = connect("localhost:8443", **FILES, attempts=1)
        assert [client.get("b", "k").value for _ in range(3)] == [b"k"] * 3
