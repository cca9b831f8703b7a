"""Sends all kinds of requests, and records the responses without the parts that differ between clusters."""

import json
import re
import socket
from pathlib import Path

KEY = "/buckets/probe/keys/a"
SET = "/types/sets/buckets/probe/datatypes/s"
JSON = "Content-Type: application/json"
HTTP = [
    ("GET /ping",),
    ("GET /", "", "Accept: application/json"),
    ("GET /ready",),
    ("GET /nothing",),
    (f"GET {KEY}",),
    (f"PUT {KEY}?w=all&returnbody=true", "1", JSON, "X-Riak-Meta-Foo-Bar: x", "X-Riak-Index-n_int: 5"),
    ("PUT /buckets/probe/keys/b?w=all", "2", JSON, "X-Riak-Index-n_int: 6"),
    (f"GET {KEY}?r=all",),
    (f"HEAD {KEY}?r=all",),
    (f"GET {KEY}?r=all", "", "Accept: text/html"),
    (f"GET {KEY}?r=9",),
    (f"PATCH {KEY}",),
    (f"PUT {KEY}", "1", JSON, "If-None-Match: *"),
    (f"PUT {KEY}", "1", JSON, "X-Riak-Vclock: bad"),
    (f"PUT {KEY}", "1", JSON, "Origin: http://shop.example"),
    (f"PUT {KEY}", "1"),
    ("GET /buckets/probe/keys",),
    ("GET /buckets/probe/keys?keys=true",),
    ("GET /buckets/probe/keys?keys=stream",),
    ("GET /buckets/probe-empty/keys?keys=stream",),
    ("GET /riak/probe?keys=true",),
    ("GET /riak/probe?keys=stream",),
    ("GET /buckets/probe/index/n_int/1/9?return_terms=true",),
    ("GET /buckets/probe/index/n_int/1/9?stream=true&max_results=1",),
    ("GET /buckets/probe/index/n_int/7/9?stream=true",),
    ("HEAD /buckets/probe/index/n_int/5",),
    ("GET /buckets/probe/index/n_bad/5",),
    ("GET /types/none/buckets/probe/keys/a",),
    ("GET /types/none/buckets/probe/keys?keys=stream",),
    ("GET /buckets/probe/props",),
    ("PUT /buckets/probe-props/props", '{"props": {"alow_mult": true}}', JSON),
    ("PUT /buckets/probe-props/props", '{"props": {"n_val": 9}}', JSON),
    ("DELETE /buckets/probe-props/props",),
    (f"POST {SET}?w=all", '{"add": "x"}', JSON),
    (f"POST {SET}", '{"remove": "y"}', JSON),
    (f"GET {SET}?r=all&include_context=false",),
    ("POST /buckets/probe-counts/counters/c?returnvalue=true", "3"),
    ("POST /mapred", "{}", JSON),
    ("DELETE /buckets/probe/keys/none",),
]


def message(fields):
    """Encodes short strings and small numbers."""
    encoded = b""
    for number, value in fields.items():
        tag = number << 3 | (0 if isinstance(value, int) else 2)
        encoded += bytes([tag] if tag < 128 else [tag & 127 | 128, tag >> 7])
        encoded += bytes([value]) if isinstance(value, int) else bytes([len(value)]) + value
    return encoded


RANGE = {1: b"probe", 2: b"n_int", 3: 1, 5: b"1", 6: b"9"}
# The message code, the request, and the number of messages in the response.
PB = [
    (1, {}, 1),
    (5, {1: b"mine"}, 1),
    (3, {}, 1),
    (7, {}, 1),
    (9, {1: b"probe", 2: b"none"}, 1),
    (9, {1: b"probe", 2: b"a", 3: 9}, 1),
    (11, {1: b"probe-pb", 2: b"a", 4: message({1: b"value"})}, 1),
    (11, {1: b"probe-pb", 2: b"a", 4: message({1: b"value"}), 10: 1}, 1),
    (13, {1: b"probe-pb", 2: b"a"}, 1),
    (17, {1: b"probe"}, 2),
    (17, {1: b"probe", 3: b"none"}, 1),
    (19, {1: b"probe"}, 1),
    (23, {1: b"{}", 2: b"application/json"}, 1),
    (25, RANGE, 1),
    (25, {**RANGE, 8: 1, 9: 1}, 2),
    (52, {1: b"probe-counts", 2: b"c"}, 1),
    (80, {1: b"probe", 2: b"s", 3: b"sets", 11: 0}, 1),
    (200, {}, 1),
    (255, {}, 1),
    # The second message is the end of the connection.
    (11, {1: b"probe-pb", 2: b"a", 3: b"bad", 4: message({1: b"value"})}, 2),
]


def ask_http(port, line, body="", *headers):
    head = [f"{line} HTTP/1.1", "Host: localhost", "Connection: close", f"Content-Length: {len(body)}", *headers]
    with socket.create_connection(("127.0.0.1", port), timeout=60) as link:
        link.sendall("\r\n".join([*head, "", body]).encode())
        response = link.makefile("rb").read().decode()

    response, dates = re.subn(r"Date: .*\n", "", response)
    assert dates == 1, response
    response = re.sub(r"(X-Riak-Vclock|ETag|Last-Modified): [^\r]+", r"\1: ...", response)
    return re.sub(r"[0-9a-f]{32}", "BOUNDARY", response)


def responses(http, pb):
    found = [[request[0], ask_http(http, *request)] for request in HTTP]
    stats = json.loads(ask_http(http, "GET /stats").split("\r\n\r\n")[1])
    found.append(["GET /stats", stats["riak_kv_version"]])

    with socket.create_connection(("127.0.0.1", pb), timeout=60) as link, link.makefile("rb") as stream:
        for code, fields, count in PB:
            request = bytes([code]) + message(fields)
            link.sendall(len(request).to_bytes(4) + request)
            frames = [stream.read(int.from_bytes(stream.read(4))) for _ in range(count)]
            found.append([repr(request), repr(frames)])
    return found


if __name__ == "__main__":
    from protocol import serve

    visits = {
        "setup": lambda _, *ports: Path("responses.json").write_text(json.dumps(responses(*ports))),
        "read": lambda _, http, __: ask_http(http, f"GET {KEY}"),
    }
    serve(visits, greeting='version 2\ntype sets {"datatype": "set"}')
