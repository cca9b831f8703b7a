"""Runs a sweep on a Ray cluster. The workers must have the `cartwheel` package installed.

Usage: python ray_sweep.py SCENARIO SEEDS OUTPUT.parquet
"""

import sys
from typing import Any

import polars as pl
import ray

import cartwheel


def run_shard(scenario: str, seeds: int, shard: int, shards: int) -> list[dict[str, Any]]:
    return cartwheel.sweep(scenario, seeds=seeds, shard=(shard, shards), threads=1, progress=False)


if __name__ == "__main__":
    scenario, seeds, output = sys.argv[1], int(sys.argv[2]), sys.argv[3]
    ray.init()
    shards = 4 * int(ray.cluster_resources()["CPU"])
    parts = ray.get([ray.remote(run_shard).remote(scenario, seeds, shard + 1, shards) for shard in range(shards)])
    pl.DataFrame([row for part in parts for row in part], infer_schema_length=None).sort("run").write_parquet(output)
