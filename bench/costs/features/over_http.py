"""Riak's HTTP API, through `http.client`. Writes have request IDs."""

import json
import re
from http.client import HTTPConnection, HTTPMessage

from clients import TIMEOUT_SECONDS, new_request_id
from programs import BenchmarkError

from .direct import Direct
from .steps import CLIENT_VERBS, FIRST, INDEX, LAST, Step, weight

JSON = {"Content-Type": "application/json"}


class Http(Direct):
    verbs = CLIENT_VERBS

    def __init__(self, port: int) -> None:
        self.connection = HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_SECONDS)

    def close(self) -> None:
        self.connection.close()

    def execute(self, step: Step) -> int:
        buckets = f"/types/{step.bucket_type}/buckets"
        bucket = f"{buckets}/{step.bucket}"
        key = f"{bucket}/keys/{step.key}"
        match step.verb:
            case "put":
                self.put(key, step, {})
            case "put_if_absent":
                self.put(key, step, {"If-None-Match": "*"})
            case "put_if_unchanged":
                context = self.get(key)[0]
                self.put(key, step, {"X-Riak-Vclock": context, "X-Riak-If-Not-Modified": context})
            case "update":
                self.put(key, step, {"X-Riak-Vclock": self.get(key)[0]})
            case "delete":
                self.write("DELETE", key, {"X-Riak-Vclock": self.get(key)[0]}, "")
            case "change":
                self.write("POST", f"{bucket}/datatypes/{step.key}", JSON, json.dumps(step.change))
            case "set_props":
                self.write("PUT", f"{bucket}/props", JSON, json.dumps({"props": {"ttl": step.ttl}}))
            case "get":
                return self.get(key)[1]
            case "fetch":
                return weight(json.loads(self.read(f"{bucket}/datatypes/{step.key}")[1])["value"])
            case "keys":
                return len(json.loads(self.read(f"{bucket}/keys?keys=true")[1])["keys"])
            case "buckets":
                return len(json.loads(self.read(f"{buckets}?buckets=true")[1])["buckets"])
            case "query":
                return len(json.loads(self.read(f"{bucket}/index/{step.index}/{FIRST}/{LAST}")[1])["keys"])
            case "props":
                return int(json.loads(self.read(f"{bucket}/props")[1])["props"]["ttl"])
        return 0

    def put(self, path: str, step: Step, headers: dict[str, str]) -> None:
        headers |= {"Content-Type": "text/plain"} | {f"X-Riak-Meta-{name}": text for name, text in step.meta.items()}
        if step.terms:
            headers[f"X-Riak-Index-{INDEX}"] = ", ".join(step.terms)
        self.write("PUT", path + (f"?ttl={step.ttl}" if step.ttl else ""), headers, step.value)

    def get(self, path: str) -> tuple[str, int]:
        """Returns the context, and how much was found."""
        headers, body = self.read(path)
        if boundary := headers.get_boundary():
            parts = [part.split(b"\r\n\r\n", 1) for part in body.split(f"\r\n--{boundary}".encode())[1:-1]]
            found = sum(count_metadata(head.decode()) + len(value) for head, value in parts)
        else:
            found = count_metadata("".join(f"\n{name}: {text}" for name, text in headers.items())) + len(body)
        return headers.get("X-Riak-Vclock", ""), found

    def read(self, path: str) -> tuple[HTTPMessage, bytes]:
        self.connection.request("GET", path, headers={"Accept": "multipart/mixed, */*;q=0.5"})
        return self.receive(200, 300, 404)

    def write(self, method: str, path: str, headers: dict[str, str], body: str) -> None:
        self.connection.request(method, path, body.encode(), headers | new_request_id())
        self.receive(204)

    def receive(self, *statuses: int) -> tuple[HTTPMessage, bytes]:
        response = self.connection.getresponse()
        body = response.read()
        if response.status not in statuses:
            raise BenchmarkError(f"{response.status} {body[:200]!r}")
        return response.headers, b"" if response.status == 404 else body


def count_metadata(head: str) -> int:
    return sum(text.count(",") + 1 for text in re.findall(r"(?i)\nx-riak-(?:meta|index)-.*", head))
