"""Writes the Parquet files in this folder."""

import uuid
from datetime import date, datetime, time
from decimal import Decimal

import pyarrow as pa
import pyarrow.parquet as pq

point = pa.struct([("x", pa.int32()), ("tags", pa.list_(pa.string()))])
nested = {
    "lists": pa.array([[[1, None], [], None], None, []], pa.list_(pa.list_(pa.int64()))),
    "points": pa.array([[{"x": 1, "tags": ["a", "b"]}, None], [{"x": None, "tags": None}], None], pa.list_(point)),
    "names": pa.array([[("a", [1, 2]), ("b", None)], [], None], pa.map_(pa.string(), pa.list_(pa.int8()))),
    "numbers": pa.array([[(1, "one")], None, []], pa.map_(pa.int32(), pa.string())),
}
pq.write_table(pa.table(nested), "nested.parquet", row_group_size=2)

types = {
    "unsigned": pa.array([2**64 - 1], pa.uint64()),
    "decimal": pa.array([Decimal("-0.050")], pa.decimal128(30, 3)),
    "single": pa.array([0.1], pa.float32()),
    "nan": [float("nan")],
    "date": [date(1, 1, 1)],
    "time": [time(23, 59, 59, 1)],
    "utc": pa.array([-1], pa.timestamp("ns", "UTC")),
    "local": [datetime(9999, 12, 31)],
    "bytes": [b"\xff\n"],
    "uuid": pa.array([uuid.UUID(int=1).bytes], pa.uuid()),
    "json": pa.array(['{"a": 1.10}'], pa.json_()),
}
pq.write_table(pa.table(types), "types.parquet")
pq.write_table(pa.table({"local": types["local"]}), "int96.parquet", use_deprecated_int96_timestamps=True)

unlisted = {
    "id": [7],
    "day": pa.array([86_400], pa.duration("s")),
    "tensor": pa.ExtensionArray.from_storage(pa.bool8(), pa.array([1], pa.int8())),
}
pq.write_table(pa.table(unlisted), "unlisted.parquet")
