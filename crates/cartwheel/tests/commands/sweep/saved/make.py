"""Writes the tables in this folder, with other types than a sweep gives its columns."""

import pandas as pd
import polars as pl

columns = {
    "r": [1, 2],
    "seed": [7, 7],
    "verdict": ["green", "red"],
    "as_expected": [True, False],
    "availability": [0.1, 1.0],
    "lost_writes": [None, 12],
    "missed_faults": [None, None],
}
frame = pl.DataFrame({"run": [0, 1], **columns}).with_row_index()
frame.cast({"r": pl.UInt8, "seed": pl.Int32, "availability": pl.Float32}).write_parquet("polars.parquet")
table = pd.DataFrame(columns, index=pd.RangeIndex(2, 4, name="run"))
table.astype({"r": "float64", "verdict": "category"}).to_parquet("pandas.parquet")
