"""The blocking and async clients. Both use Riak's HTTP API, and only differ in how they wait."""

from collections.abc import AsyncIterator, Iterable, Iterator
from typing import Any, ClassVar, Self, cast

from . import _addresses as addresses
from . import _bucket_types as bucket_types
from . import _many as many
from . import _operations as operations
from ._attempts import Retries
from ._blocking import blocking, finish
from ._calls import Caller, Style
from ._data_types import AsyncCounter, AsyncHll, AsyncMap, AsyncSet, Counter, Hll, Map, Set
from ._listings import Names, names_of
from ._nodes import Nodes
from ._objects import Term, Values
from ._options import Seconds, seconds_of
from ._real_nodes import RealNodes
from ._requests import Name, index_path, new_request_id
from ._security import File, Security
from ._world import SIMULATED, AsyncWorld, RealWorld, World

PAGE_SIZE = 1000


class _BaseClient:
    _style: ClassVar[Style]

    def __init__(
        self,
        nodes: str | Iterable[str] = "127.0.0.1:8098",
        *,
        timeout: Seconds | None = None,
        attempt_timeout: Seconds | None = None,
        attempts: int = 4,
        backoff: Seconds = 0.05,
        ca_file: File | None = None,
        cert_file: File | None = None,
        key_file: File | None = None,
        user: str | None = None,
        password: str = "",
        _world: World | AsyncWorld | None = None,
    ) -> None:
        names = addresses.split(nodes)
        limit, silence = (None if time is None else seconds_of(time) for time in (timeout, attempt_timeout))
        retries = Retries(limit, silence, attempts, seconds_of(backoff))
        self._real: RealNodes | None = None
        if _world is not None:
            self._caller = Caller(_world, Nodes(len(names)), retries, None)
            return

        self._real = RealNodes(names, Security(ca_file, cert_file, key_file, user, password))
        # A missing file should stop a program at startup, but a simulation does not need the files.
        if SIMULATED.get() is None:
            for host in self._real.hosts:
                host.tls()
        self._caller = Caller(self._real_world(), self._real, retries, self._style)

    @classmethod
    def from_url(cls, url: str, **options: Any) -> Self:
        """Creates a client from a URL such as `https://user:password@n1:8443,n2:8443`, and the usual options.

        The user and the password are percent-decoded, and take precedence over `options`.
        """
        nodes, login = addresses.split_url(url)
        if login:
            options["user"], options["password"] = login[0], login[1] or options.get("password", "")
        return cls(nodes, **options)

    def new_request_id(self) -> str:
        """Returns an ID for a write that the program may retry itself."""
        return new_request_id(self._caller.begin())

    def _real_world(self) -> World | AsyncWorld:
        return RealWorld()

    def _close(self) -> None:
        if self._real and not self._caller.simulated():
            self._real.close()


class Client(_BaseClient):
    """A client that spreads requests over the nodes of one cluster, and fails over if one goes down.

    Threads and forked processes can share it. Each node is `HOST:PORT` or a URL, using its HTTP port. `nodes` is a list,
    or a string with commas. A name with several addresses is several nodes.

    `timeout` limits a whole call, in seconds or as a `timedelta`. The default is 30 s, plus the time during which bytes
    flow. Each request is tried up to `attempts` times, with delays that start at `backoff`. A failure to connect does not
    count while some node has not been tried. An attempt is abandoned if no byte is transferred for `attempt_timeout`;
    the default is 10 s, except at the last node, or a single node's retry.

    `ca_file` enables TLS. A user authenticates with a `password`, or with `cert_file` and `key_file`. New connections
    use these files as they are then.

    Methods take Riak's options as keyword arguments, such as `r=2` or `w="all"`, as well as their own `timeout`. They
    raise `Error` on failure.
    """

    _style = "blocking"

    ping = blocking(operations.ping)
    get = blocking(operations.get)
    exists = blocking(operations.exists)
    put = blocking(operations.put)
    delete = blocking(operations.delete)
    touch = blocking(operations.touch)
    get_many = blocking(many.get_many)
    put_many = blocking(many.put_many)
    delete_many = blocking(many.delete_many)
    update = blocking(operations.update)
    update_json = blocking(operations.update_json)
    keys = blocking(operations.keys)
    buckets = blocking(operations.buckets)
    props = blocking(operations.props)
    set_props = blocking(operations.set_props)
    create_bucket_type = blocking(bucket_types.create_bucket_type)

    def counter(self, bucket: Name, key: Name, *, bucket_type: Name) -> Counter:
        return Counter(self._caller, bucket_type, bucket, key)

    def set(self, bucket: Name, key: Name, *, bucket_type: Name) -> Set:
        return Set(self._caller, bucket_type, bucket, key)

    def map(self, bucket: Name, key: Name, *, bucket_type: Name) -> Map:
        return Map(self._caller, bucket_type, bucket, key)

    def hll(self, bucket: Name, key: Name, *, bucket_type: Name) -> Hll:
        return Hll(self._caller, bucket_type, bucket, key)

    def query(
        self,
        bucket: Name,
        index: str,
        term: Term,
        to: Term | None = None,
        *,
        bucket_type: Name | None = None,
        term_regex: str | None = None,
        pr: int | str | None = None,
        timeout: Seconds | None = None,
    ) -> Iterator[str]:
        """Yields the keys whose index value is `term`, or in the inclusive range from `term` to `to`."""
        pages = _Pages(self, index_path(bucket_type, bucket, index, term, to), term_regex, pr, timeout)
        while pages.has_more:
            yield from finish(pages.next())

    def query_pages(
        self,
        bucket: Name,
        index: str,
        term: Term,
        to: Term | None = None,
        *,
        bucket_type: Name | None = None,
        term_regex: str | None = None,
        pr: int | str | None = None,
        timeout: Seconds | None = None,
    ) -> Iterator[Names]:
        """Like `query`, but yields lists of keys, each of which says whether it `is_partial`."""
        pages = _Pages(self, index_path(bucket_type, bucket, index, term, to), term_regex, pr, timeout)
        while pages.has_more:
            yield finish(pages.next())

    def close(self) -> None:
        """Closes the connections. A later call opens new ones."""
        self._close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class AsyncClient(_BaseClient):
    """Like `Client`, but for asyncio. It is not bound to an event loop, so a module can create it at import time.

    A write whose task is cancelled may still have been applied.
    """

    _style = "async"

    ping = operations.ping
    get = operations.get
    exists = operations.exists
    put = operations.put
    delete = operations.delete
    touch = operations.touch
    get_many = many.get_many
    put_many = many.put_many
    delete_many = many.delete_many
    update = cast(operations.AsyncUpdate[Values[bytes]], operations.update)
    update_json = cast(operations.AsyncUpdate[Values[Any]], operations.update_json)
    keys = operations.keys
    buckets = operations.buckets
    props = operations.props
    set_props = operations.set_props
    create_bucket_type = bucket_types.create_bucket_type

    def counter(self, bucket: Name, key: Name, *, bucket_type: Name) -> AsyncCounter:
        return AsyncCounter(self._caller, bucket_type, bucket, key)

    def set(self, bucket: Name, key: Name, *, bucket_type: Name) -> AsyncSet:
        return AsyncSet(self._caller, bucket_type, bucket, key)

    def map(self, bucket: Name, key: Name, *, bucket_type: Name) -> AsyncMap:
        return AsyncMap(self._caller, bucket_type, bucket, key)

    def hll(self, bucket: Name, key: Name, *, bucket_type: Name) -> AsyncHll:
        return AsyncHll(self._caller, bucket_type, bucket, key)

    async def query(
        self,
        bucket: Name,
        index: str,
        term: Term,
        to: Term | None = None,
        *,
        bucket_type: Name | None = None,
        term_regex: str | None = None,
        pr: int | str | None = None,
        timeout: Seconds | None = None,
    ) -> AsyncIterator[str]:
        """Yields the keys whose index value is `term`, or in the inclusive range from `term` to `to`."""
        pages = _Pages(self, index_path(bucket_type, bucket, index, term, to), term_regex, pr, timeout)
        while pages.has_more:
            for key in await pages.next():
                yield key

    async def query_pages(
        self,
        bucket: Name,
        index: str,
        term: Term,
        to: Term | None = None,
        *,
        bucket_type: Name | None = None,
        term_regex: str | None = None,
        pr: int | str | None = None,
        timeout: Seconds | None = None,
    ) -> AsyncIterator[Names]:
        """Like `query`, but yields lists of keys, each of which says whether it `is_partial`."""
        pages = _Pages(self, index_path(bucket_type, bucket, index, term, to), term_regex, pr, timeout)
        while pages.has_more:
            yield await pages.next()

    async def close(self) -> None:
        """Closes the connections. A later call opens new ones."""
        self._close()

    aclose = close

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _real_world(self) -> AsyncWorld:
        # Imported here, so that programs that do not use this client do not pay for importing asyncio.
        from ._async_world import RealAsyncWorld

        return RealAsyncWorld()


class _Pages:
    """The pages of a query. Each gets the full timeout, because the program decides when to read it."""

    def __init__(
        self, client: _BaseClient, path: str, term_regex: str | None, pr: int | str | None, timeout: Seconds | None
    ) -> None:
        self._client, self._path = client, path
        self._options = {"max_results": PAGE_SIZE, "term_regex": term_regex, "pr": pr, "timeout": timeout}
        self.has_more = True

    async def next(self) -> Names:
        page = await operations.listing(self._client, self._path, "keys", self._options)
        self._options["continuation"] = page.get("continuation")
        self.has_more = bool(self._options["continuation"])
        return names_of(page, "keys")
