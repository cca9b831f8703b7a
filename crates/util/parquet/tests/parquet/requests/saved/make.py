"""Writes the files in this folder. Each valid request file has the rows of `expected` in ../main.rs."""

from datetime import UTC, datetime, timedelta
from decimal import Decimal

import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq

times = [timedelta(milliseconds=ms) for ms in (0, 1250, 2125)]
dates = [datetime(2024, 3, 1, tzinfo=UTC) + time for time in times]
rest = {"key": ["7", "12", "7"], "kind": ["put", "get", "delete"], "size": [1200, None, None]}

frame = pl.DataFrame({"tags": [[1], [], [2, 3]], "time": times, **rest})
frame.cast({"key": pl.UInt64, "kind": pl.Categorical}).write_parquet("polars-durations.parquet")
pd.DataFrame({"time": dates, **rest}, index=[5, 3, 9]).to_parquet("pandas-timestamps.parquet", compression="gzip")

seconds = pa.table({"time": [Decimal(time // timedelta(milliseconds=1)) / 1000 for time in times], **rest})
pq.write_table(seconds, "arrow-decimals.parquet", compression="lz4", row_group_size=2)
pq.write_table(seconds, "brotli.parquet", compression="brotli")
pq.write_table(pa.table({"time": dates, **rest}), "arrow-int96.parquet", use_deprecated_int96_timestamps=True)
pq.write_table(pa.table({"time": pa.array(times, pa.duration("ms")), **rest}), "arrow-milliseconds.parquet")
pq.write_table(pa.table({"time": times, **rest, "kind": ["put", "scan", "get"]}), "bad-row.parquet")
