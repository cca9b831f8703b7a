"""cartwheel fuzz -- python3 shop.py [first-sibling | retry]"""

import email
import json
import os
import socket
import sys
import threading
from http.client import HTTPConnection, HTTPException, HTTPMessage

MISTAKE = "".join(sys.argv[1:])
CART = "/buckets/carts/keys/alice"
SALES = "/types/counters/buckets/shop/datatypes/sales"


class RequestError(Exception):
    pass


def send(
    port: int, method: str, path: str, body: object = None, headers: dict[str, str] | None = None
) -> tuple[int, HTTPMessage, bytes]:
    headers = {"Content-Type": "application/json", "Accept": "multipart/mixed, */*;q=0.5", **(headers or {})}
    connection = HTTPConnection("127.0.0.1", port)
    try:
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        response = connection.getresponse()
        content = response.read()
    except (OSError, HTTPException) as error:
        raise RequestError(error) from error
    finally:
        connection.close()

    if response.status >= 400 and response.status != 404:
        raise RequestError(content)
    return response.status, response.headers, content


def read_cart(port: int) -> tuple[list[list[int]], dict[str, str]]:
    """Returns the siblings, and the header that replaces them."""
    status, headers, content = send(port, "GET", CART)
    context = {"X-Riak-Vclock": headers["X-Riak-Vclock"]} if "X-Riak-Vclock" in headers else {}
    if status != 300:
        return [] if status == 404 else [json.loads(content)], context

    message = email.message_from_string(f"Content-Type: {headers['Content-Type']}\n\n{content.decode()}")
    return [json.loads(str(part.get_payload())) for part in message.walk() if not part.is_multipart()], context


class Shop:
    def __init__(self) -> None:
        self.added: set[int] = set()
        self.sales = 0

    def add(self, id: int, port: int) -> None:
        siblings, context = read_cart(port)
        kept = siblings[:1] if MISTAKE == "first-sibling" else siblings
        send(port, "PUT", CART, sorted({id}.union(*kept)), context)
        self.added.add(id)

    def sell(self, id: int, port: int) -> None:
        self.sales += 1
        headers = {} if MISTAKE == "retry" else {"X-Cartwheel-Request-Id": f"{id:032}"}
        try:
            send(port, "POST", SALES, 1, headers)
        except RequestError:
            send(port, "POST", SALES, 1, headers)

    def check(self, _: int, port: int) -> None:
        siblings, _context = read_cart(port)
        assert self.added <= {item for sibling in siblings for item in sibling}, "an item is lost"
        assert json.loads(send(port, "GET", SALES)[2]).get("value", 0) <= self.sales, "a sale counts twice"


def run_visit(control: socket.socket, shop: Shop, id: str, name: str, port: str) -> None:
    try:
        getattr(shop, name)(int(id), int(port))
        line = f"ok {id}"
    except RequestError as error:
        line = f"error {id} {error!r}"
    except Exception as error:  # noqa: BLE001 - anything else fails the test
        line = f"fail {id} {error!r}"
    control.sendall(f"{line}\n".encode())


def main() -> None:
    control = socket.create_connection(("127.0.0.1", int(os.environ["CARTWHEEL_FUZZ_PORT"])))
    control.sendall(b'version 2\ntype counters {"datatype": "counter"}\nvisits add sell check\n')

    shop = Shop()
    for verb, *words in map(str.split, control.makefile()):
        if verb == "reset":
            shop = Shop()
        elif verb == "visit":
            id, name, _seed, _time, port, _pb = words
            # Visits overlap, so each needs a thread.
            threading.Thread(target=run_visit, args=(control, shop, id, name, port), daemon=True).start()


if __name__ == "__main__":
    main()
