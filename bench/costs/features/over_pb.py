"""Riak's protocol buffers API, as Riak's clients use it: writes have no request IDs, and return no value.

The numbers are the message codes and fields of crates/server/riak/src/pb.
"""

import socket
from collections import defaultdict
from typing import Any

from clients import TIMEOUT_SECONDS
from programs import BenchmarkError

from .direct import Direct
from .steps import CLIENT_VERBS, FIRST, INDEX, LAST, Step

GET, PUT, DELETE, BUCKETS, KEYS, PROPS, SET_PROPS, QUERY, FETCH, CHANGE = 9, 11, 13, 15, 17, 19, 21, 25, 80, 82
DATA_TYPES = {"counter": 1, "set": 2, "map": 3, "hll": 4, "gset": 5}
FIELD_TYPES = {"counter": 1, "set": 2, "register": 3, "flag": 4, "map": 5}

# The values of each field, by its number.
Message = dict[int, Any]


class ProtocolBuffers(Direct):
    verbs = CLIENT_VERBS

    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.responses = self.socket.makefile("rb")

    def close(self) -> None:
        self.responses.close()
        self.socket.close()

    def execute(self, step: Step) -> int:
        kind, bucket, key = step.bucket_type, step.bucket, step.key
        match step.verb:
            case "put":
                self.put(step, {})
            case "put_if_absent":
                self.put(step, {10: 1})
            case "put_if_unchanged":
                self.put(step, {3: self.get(step)[2], 9: 1})
            case "update":
                self.put(step, {3: self.get(step)[2]})
            case "delete":
                self.call(DELETE, {1: bucket, 2: key, 4: self.get(step)[2], 13: kind})
            case "change":
                self.call(CHANGE, {1: bucket, 2: key, 3: kind, 5: {DATA_TYPES[kind]: operation(kind, step.change)}})
            case "set_props":
                self.call(SET_PROPS, {1: bucket, 2: {1001: step.ttl}, 3: kind})
            case "get":
                return sum(len(one[1][0]) + len(one[9]) + len(one[10]) for one in map(decode, self.get(step)[1]))
            case "fetch":
                value = decode(self.call(FETCH, {1: bucket, 2: key, 3: kind})[3][0])
                return int(sum(value[1]) // 2 + len(value[2]) + map_weight(value[3]) + sum(value[4]) + len(value[5]))
            case "keys":
                return self.count(KEYS, {1: bucket, 3: kind}, done=2)
            case "buckets":
                return self.count(BUCKETS, {2: 1, 3: kind}, done=2)
            case "query":
                return self.count(QUERY, {1: bucket, 2: step.index, 3: 1, 5: FIRST, 6: LAST, 8: 1, 12: kind}, done=4)
            case "props":
                return int(decode(self.call(PROPS, {1: bucket, 2: kind})[1][0])[1001][0])
        return 0

    def get(self, step: Step) -> Message:
        return self.call(GET, {1: step.bucket, 2: step.key, 13: step.bucket_type})

    def put(self, step: Step, options: Message) -> None:
        meta = [{1: name, 2: text} for name, text in step.meta.items()]
        content = {1: step.value, 2: "text/plain", 9: meta, 10: [{1: INDEX, 2: term} for term in step.terms]}
        self.call(PUT, {1: step.bucket, 2: step.key, 4: content, 16: step.bucket_type, 1001: step.ttl or []} | options)

    def count(self, code: int, request: Message, done: int) -> int:
        parts = [self.call(code, request)]
        while not any(parts[-1][done]):
            parts.append(self.receive(code))
        return sum(len(part[1]) for part in parts)

    def call(self, code: int, request: Message) -> Message:
        frame = bytes([code]) + encode(request)
        self.socket.sendall(len(frame).to_bytes(4) + frame)
        return self.receive(code)

    def receive(self, code: int) -> Message:
        frame = self.responses.read(int.from_bytes(self.responses.read(4)))
        if frame[:1] != bytes([code + 1]):
            raise BenchmarkError(f"the response to message {code} is {frame[:200]!r}")
        return decode(frame[1:])


def operation(kind: str, change: Any) -> Any:
    """Converts an operation from Riak's JSON format."""
    match kind:
        case "counter":
            # This is the zigzag encoding of a positive number.
            return {1: 2 * (change if isinstance(change, int) else change["increment"])}
        case "register":
            return change
        case "flag":
            return 1 if change == "enable" else 2
        case "map":
            updates = []
            for name, inner in change.get("update", {}).items():
                inner_kind = name.rpartition("_")[2]
                updates.append({1: map_field(name), 1 + FIELD_TYPES[inner_kind]: operation(inner_kind, inner)})
            return {1: [map_field(name) for name in change.get("remove", [])], 2: updates}
    return {1: change.get("add_all", []), 2: change.get("remove_all", [])}


def map_field(name: str) -> Message:
    stem, _, kind = name.rpartition("_")
    return {1: stem, 2: FIELD_TYPES[kind]}


def map_weight(entries: list[bytes]) -> int:
    return sum(
        sum(entry[2]) // 2 + len(entry[3]) + sum(map(len, entry[4])) + sum(entry[5]) + map_weight(entry[6])
        for entry in map(decode, entries)
    )


def encode(message: Message) -> bytes:
    parts = []
    for number, values in message.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                parts += [varint(number << 3), varint(value)]
            else:
                data = encode(value) if isinstance(value, dict) else value.encode() if isinstance(value, str) else value
                parts += [varint(number << 3 | 2), varint(len(data)), data]
    return b"".join(parts)


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def decode(data: bytes) -> Message:
    message: Message = defaultdict(list)
    at = 0
    while at < len(data):
        tag, at = read_varint(data, at)
        number, at = read_varint(data, at)
        if tag & 7 == 2:
            message[tag >> 3].append(data[at : at + number])
            at += number
        else:
            message[tag >> 3].append(number)
    return message


def read_varint(data: bytes, at: int) -> tuple[int, int]:
    if data[at] < 128:
        return data[at], at + 1
    rest, end = read_varint(data, at + 1)
    return data[at] & 127 | rest << 7, end
