"""Measures the peak memory of a node while many large sets are changed and read in turn, on three nodes."""

from collections.abc import Iterator

from cluster import start_cluster
from data_types import SET, Value
from meter import peak_memory_bytes
from settings import Settings
from table import Row, show_progress

SETS_PER_REPORT = 250


def rows(settings: Settings) -> Iterator[Row]:
    count, size = settings.scale.large_sets, settings.scale.large_set_size
    values = [Value(SET, f"k{key}", size) for key in range(count)]
    with start_cluster(settings.binary, settings.port) as cluster:
        SET.create_bucket_type(cluster)
        # Each node coordinates one set of each batch.
        nodes = len(cluster.ports)
        for batch in batches(values, nodes, "creating"):
            cluster.send([value.create() for value in batch], nodes)
        for batch in batches(values, nodes, "changing and reading"):
            cluster.send([value.change() for value in batch], nodes)
            for value, response in zip(batch, cluster.send([value.read("all") for value in batch], nodes), strict=True):
                value.check(response)
        peak = max(peak_memory_bytes(pid) for pid in cluster.pids)
    yield Row(f"use {count:,} sets of {size:,}", f"{peak >> 20} MiB peak on a node")


def batches(values: list[Value], size: int, activity: str) -> Iterator[list[Value]]:
    for first in range(0, len(values), size):
        if first % SETS_PER_REPORT < size:
            show_progress(f"memory: {activity} set {first + 1} of {len(values)}")
        yield values[first : first + size]
