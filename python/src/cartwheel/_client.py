"""Implements the client. It uses Riak's HTTP API."""

import json
import os
import ssl
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Self, TypeVar
from urllib.parse import unquote_plus

from ._calls import Caller
from ._data_types import Counter, Hll, Map, Set
from ._errors import Denied, Error, QuorumUnmet
from ._objects import Content, Object, Term, header_value, headers_of, object_of
from ._requests import (
    READ_OPTIONS,
    WRITE_OPTIONS,
    Name,
    bucket_path,
    buckets_path,
    new_request_id,
    query_of,
    segment,
    write,
    write_object,
)
from ._world import PING, RealWorld, Request, World

T = TypeVar("T")
File = str | os.PathLike[str]

PAGE_SIZE = 1000


class Client:
    """Distributes requests over the nodes of one cluster, and uses the others if one fails. Threads can share it.

    A node is `HOST:PORT` or a URL, with its port for HTTP. `timeout` limits a request with all its `attempts`, and
    `attempt_timeout` each of them, in seconds. `backoff` is the first pause between two attempts. `ca_file` turns TLS
    on. A user logs in with a `password`, or with `cert_file` and `key_file`.

    Methods take Riak's options by name, such as `r=2`, `w="all"` or `sloppy_quorum=False`. They raise `Error`.
    """

    def __init__(
        self,
        nodes: str | Iterable[str] = "127.0.0.1:8098",
        *,
        timeout: float = 30.0,
        attempt_timeout: float = 10.0,
        attempts: int = 4,
        backoff: float = 0.05,
        ca_file: File | None = None,
        cert_file: File | None = None,
        key_file: File | None = None,
        user: str | None = None,
        password: str = "",
        _world: World | None = None,
    ) -> None:
        names = [nodes] if isinstance(nodes, str) else list(nodes)
        if _world is None:
            tls = ssl.create_default_context(cafile=ca_file) if ca_file or cert_file else None
            if tls and cert_file:
                tls.load_cert_chain(cert_file, key_file)
            _world = RealWorld(names, tls, None if user is None else (user, password))
        self._caller = Caller(_world, len(names), timeout, attempt_timeout, attempts, backoff)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self._caller.world.close()

    def ping(self) -> None:
        """Succeeds as soon as any node responds."""
        self._caller.call(PING, "read")

    def new_request_id(self) -> str:
        """Returns a name for a write that the program may repeat itself."""
        return new_request_id(self._caller)

    def get(self, bucket: Name, key: Name, *, bucket_type: Name | None = None, **options: Any) -> Object:
        """Returns all values of a key, and their context. A key that does not exist has no values."""
        path = f"{bucket_path(bucket_type, bucket)}/keys/{segment(key)}{query_of(options, READ_OPTIONS)}"
        return object_of(self._caller.call(Request("GET", path, {"Accept": "multipart/mixed, */*;q=0.5"}), "read"))

    def put(
        self,
        bucket: Name,
        key: Name | None,
        value: Any,
        context: str | None = None,
        *,
        bucket_type: Name | None = None,
        content_type: str | None = None,
        meta: Mapping[str, str] | None = None,
        indexes: Mapping[str, Term | Sequence[Term]] | None = None,
        if_none_match: bool = False,
        if_not_modified: bool = False,
        request_id: str | None = None,
        **options: Any,
    ) -> Name:
        """Stores bytes, a string, a `Content`, or anything else as JSON. It returns the key, or a new one for `None`.

        The write replaces the values of the read whose `context` it has. All other values stay, as siblings.
        With `ttl`, the value expires after that many whole seconds, or never if it is 0.
        """
        content = Content.of(value)
        if content_type or meta or indexes:
            content = replace(
                content,
                content_type=content_type or content.content_type,
                meta=meta or content.meta,
                indexes=indexes or content.indexes,
            )
        headers = headers_of(content)
        if context:
            headers["X-Riak-Vclock"] = header_value(context)
        if if_not_modified and context:
            headers["X-Riak-If-Not-Modified"] = headers["X-Riak-Vclock"]
        elif if_not_modified or if_none_match:
            headers["If-None-Match"] = "*"
        method, end = ("POST", "") if key is None else ("PUT", f"/{segment(key)}")
        path = f"{bucket_path(bucket_type, bucket)}/keys{end}{query_of(options, WRITE_OPTIONS)}"
        response = write_object(self._caller, Request(method, path, headers, content.value), request_id)
        return unquote_plus(response.headers["location"].rpartition("/")[2]) if key is None else key

    def delete(
        self,
        bucket: Name,
        key: Name,
        context: str | None = None,
        *,
        bucket_type: Name | None = None,
        request_id: str | None = None,
        **options: Any,
    ) -> None:
        """Deletes the values of the read whose `context` it has. Without one, it reads first."""
        path = f"{bucket_path(bucket_type, bucket)}/keys/{segment(key)}{query_of(options, WRITE_OPTIONS)}"
        if context is None:
            try:
                found = self._read_for_delete(bucket, key, bucket_type)
            except Denied:
                # Then the node reads. A second attempt would read again, and could delete a later write.
                write(self._caller, Request("DELETE", path, {}), request_id, "write once")
                return
            context = found.context if found.contents else ""
        if context:
            write_object(self._caller, Request("DELETE", path, {"X-Riak-Vclock": header_value(context)}), request_id)

    def _read_for_delete(self, bucket: Name, key: Name, bucket_type: Name | None) -> Object:
        """A delete is a write, so one copy is enough while R nodes cannot be reached."""
        try:
            return self.get(bucket, key, bucket_type=bucket_type, fill="never")
        except QuorumUnmet:
            return self.get(bucket, key, bucket_type=bucket_type, fill="never", r=1, notfound_ok=False)

    def update(
        self,
        bucket: Name,
        key: Name,
        merge: Callable[[list[bytes]], T],
        *,
        bucket_type: Name | None = None,
        ttl: int | None = None,
    ) -> T:
        """Passes all values of a key to `merge`, replaces them by its result, and returns that.

        Concurrent updates become siblings, so `merge` must use all the values that it gets. If a write may have been
        done, the update does not start again, because `merge` would then be applied to its own result. The new
        value has metadata and index entries only if `merge` returns them, in a `Content`.
        """
        found = self.get(bucket, key, bucket_type=bucket_type, fill="with_siblings")
        value = merge(found.values)
        self.put(bucket, key, value, found.context, bucket_type=bucket_type, ttl=ttl)
        return value

    def update_json(
        self,
        bucket: Name,
        key: Name,
        merge: Callable[[list[Any]], T],
        *,
        bucket_type: Name | None = None,
        ttl: int | None = None,
    ) -> T:
        """Works like `update`, for values in JSON."""
        found = self.get(bucket, key, bucket_type=bucket_type, fill="with_siblings")
        value = merge(found.json_values)
        self.put(bucket, key, Content.json(value), found.context, bucket_type=bucket_type, ttl=ttl)
        return value

    def counter(self, bucket: Name, key: Name, *, bucket_type: Name) -> Counter:
        return Counter(self._caller, _data_type_path(bucket_type, bucket, key))

    def set(self, bucket: Name, key: Name, *, bucket_type: Name) -> Set:
        return Set(self._caller, _data_type_path(bucket_type, bucket, key))

    def map(self, bucket: Name, key: Name, *, bucket_type: Name) -> Map:
        return Map(self._caller, _data_type_path(bucket_type, bucket, key))

    def hll(self, bucket: Name, key: Name, *, bucket_type: Name) -> Hll:
        return Hll(self._caller, _data_type_path(bucket_type, bucket, key))

    def keys(self, bucket: Name, *, bucket_type: Name | None = None) -> list[str]:
        """Lists all keys of a bucket, up to 64 MiB of them. `query(bucket, "$bucket", "_")` reads them in pages."""
        return list(self._read_json(f"{bucket_path(bucket_type, bucket)}/keys?keys=true")["keys"])

    def buckets(self, *, bucket_type: Name | None = None) -> list[str]:
        return list(self._read_json(f"{buckets_path(bucket_type)}?buckets=true")["buckets"])

    def query(
        self,
        bucket: Name,
        index: str,
        term: Term,
        to: Term | None = None,
        *,
        bucket_type: Name | None = None,
        term_regex: str | None = None,
    ) -> Iterator[str]:
        """Yields the keys that have `term` in an index, or a term from there up to and including `to`."""
        terms = "".join(f"/{segment(str(it))}" for it in (term, to) if it is not None)
        path = f"{bucket_path(bucket_type, bucket)}/index/{segment(index)}{terms}"
        options = {"max_results": PAGE_SIZE, "term_regex": term_regex}
        while True:
            page = self._read_json(path + query_of(options))
            yield from page["keys"]
            if "continuation" not in page:
                return
            options["continuation"] = page["continuation"]

    def props(self, bucket: Name, *, bucket_type: Name | None = None) -> dict[str, Any]:
        return dict(self._read_json(f"{bucket_path(bucket_type, bucket)}/props")["props"])

    def set_props(self, bucket: Name, props: Mapping[str, Any], *, bucket_type: Name | None = None) -> None:
        content = Content.json({"props": dict(props)})
        request = Request("PUT", f"{bucket_path(bucket_type, bucket)}/props", headers_of(content), content.value)
        self._caller.call(request, "write")

    def _read_json(self, path: str) -> Any:
        found = json.loads(self._caller.call(Request("GET", path, {}), "read").body)
        if "error" in found:
            raise Error(f"the listing has failed: {found['error']}")
        return found


def _data_type_path(bucket_type: Name, bucket: Name, key: Name) -> str:
    return f"{bucket_path(bucket_type, bucket)}/datatypes/{segment(key)}"
