"""Encodes requests, and parses responses with llhttp.

Complete HTTP clients cost several times as much CPU time, time each read separately, and reject the headers of values
that a node accepts.
"""

from httptools import HttpParserCallbackError, HttpParserError, HttpParserUpgrade, HttpResponseParser

from ._messages import Request, Response, merged

HEAD_BYTES_MAX = 256 << 20
"""Protocol buffers can store as much metadata as fits into a message, and HTTP returns all of it as headers."""


def header_lines(headers: dict[str, str]) -> str:
    return "".join([f"{name}: {value}\r\n" for name, value in headers.items()])


def encode(request: Request, common_lines: str) -> bytes:
    """The path must be quoted, and the headers checked, as `segment` and `header_value` do."""
    method, body = request.method, request.body
    length = f"Content-Length: {len(body)}\r\n" if method in ("PUT", "POST") else ""
    head = f"{method} {request.path} HTTP/1.1\r\n{common_lines}{header_lines(request.headers)}{length}\r\n"
    return head.encode("latin-1") + body


class Parser:
    """The responses of one connection. llhttp calls the methods whose names start with `on_`."""

    def __init__(self) -> None:
        self._fields: list[tuple[str, str]] = []
        self._chunks: list[bytes] = []
        self._head: tuple[int, dict[str, str]] | None = None
        self._head_bytes = 0
        self._response: Response | None = None
        self.is_reusable = True
        """Whether the server keeps the connection open, and has sent nothing after the response."""
        self.on_body = self._chunks.append
        self._parser = HttpResponseParser(self)

    def feed(self, data: bytes) -> Response | None:
        """Returns the response once it is complete. Empty `data` means that the connection was closed."""
        if not data:
            return self._at_close()
        try:
            self._parser.feed_data(data)
        except HttpParserCallbackError as error:
            # A signal handler has raised, as for Ctrl-C.
            raise (error.__context__ or error) from None
        except (HttpParserError, HttpParserUpgrade) as error:
            self.is_reusable = False
            if self._response is None:
                raise ConnectionError(f"the response is not valid HTTP: {error}") from None

        response, self._response = self._response, None
        if response is None and self._head is None:
            self._head_bytes += len(data)
            if self._head_bytes > HEAD_BYTES_MAX:
                raise ConnectionError(f"the response has more than {HEAD_BYTES_MAX} bytes of headers")
        return response

    def on_message_begin(self) -> None:
        if self._response:
            self.is_reusable = False

    def on_header(self, name: bytes, value: bytes) -> None:
        self._fields.append((name.decode(), value.rstrip(b" \t").decode("latin-1")))

    def on_headers_complete(self) -> None:
        self._head = self._parser.get_status_code(), merged(self._fields)

    def on_message_complete(self) -> None:
        assert self._head
        status, headers = self._head
        if status >= 200 and self._response is None:
            self._response = Response(status, headers, b"".join(self._chunks))
            self.is_reusable = self._parser.should_keep_alive()
        self._head, self._head_bytes = None, 0
        self._fields.clear()
        self._chunks.clear()

    def _at_close(self) -> Response:
        self.is_reusable = False
        if self._head is None:
            raise ConnectionError("the connection was closed without a response")
        status, headers = self._head
        if "content-length" in headers or "transfer-encoding" in headers:
            raise ConnectionError("the connection was closed in the middle of the response")
        if status == 200:
            raise ConnectionError("the response has no length, so it may be truncated")
        return Response(status, headers, b"".join(self._chunks))
