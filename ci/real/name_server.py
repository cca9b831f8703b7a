"""A DNS server for the machines of machines.py."""

import re
import socket
import struct
import threading

from machines import SWITCH

HEADER_BYTES = 12
TYPE_A = b"\0\1"
NO_ERROR = 0x8180
NO_SUCH_NAME = 0x8183


def respond(query: bytes, addresses: dict[str, str]) -> bytes:
    end = query.index(0, HEADER_BYTES)
    name = re.sub(rb"[\0-\x1f]", b".", query[HEADER_BYTES + 1 : end]).decode().lower()
    address = addresses.get(name)

    record = b""
    if address and query[end + 1 : end + 3] == TYPE_A:
        # A pointer to the question's name, the type, the class, a second to live, and the length.
        record = struct.pack(">HHHIH", 0xC000 + HEADER_BYTES, 1, 1, 1, 4) + socket.inet_aton(address)
    header = struct.pack(">5H", NO_ERROR if address else NO_SUCH_NAME, 1, bool(record), 0, 0)
    return query[:2] + header + query[HEADER_BYTES : end + 5] + record


def serve(addresses: dict[str, str]) -> None:
    """Answers from `addresses`, which may change, until the process ends."""
    server = socket.socket(type=socket.SOCK_DGRAM)
    server.bind((SWITCH, 53))

    def answer() -> None:
        while True:
            query, sender = server.recvfrom(512)
            server.sendto(respond(query, addresses), sender)

    threading.Thread(target=answer, daemon=True).start()
