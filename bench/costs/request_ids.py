"""Compares an update of a data type with a request ID and without one, on a busy key whose log of requests is full."""

from collections.abc import Iterator
from dataclasses import replace

from cluster import Cluster, start_cluster
from data_types import COUNTER, GSET, HLL, MAP, SET, Value, check_values
from meter import cpu_seconds
from settings import Settings
from table import Row, paired_ratio, show_progress

GOAL = 1.5
SIZE = 10
CLIENTS = 12
ROUNDS = 4


def rows(settings: Settings) -> Iterator[Row]:
    updates = settings.scale.log_filling_updates
    with start_cluster(settings.binary, settings.port) as cluster:
        for data_type in (COUNTER, SET, GSET, HLL, MAP):
            show_progress(f"ids: {data_type.name}")
            data_type.create_bucket_type(cluster)
            plain, named = values = [Value(data_type, key, SIZE) for key in ("plain", "named")]
            cluster.send([replace(plain.create(), has_id=False), named.create()])

            # The log of some types keeps only the last seconds, so each key is filled just before it is measured.
            without = costs(cluster, plain, updates, has_id=False)
            with_id = costs(cluster, named, updates, has_id=True)
            check_values(cluster, values)

            figure = f"{sum(with_id) / ROUNDS * 1e3:.2f} ms of CPU, {sum(without) / ROUNDS * 1e3:.2f} without"
            yield Row(f"update a {data_type.name} with an ID", figure, paired_ratio(with_id, without), at_most=GOAL)


def costs(cluster: Cluster, value: Value, filling: int, *, has_id: bool) -> list[float]:
    """Returns the CPU seconds of an update in each round, after `filling` updates."""
    seconds = []
    with cluster.connect(CLIENTS) as clients:
        for count in [filling] + [filling // 8] * ROUNDS:
            before = cpu_seconds(cluster.pids)
            clients.send([replace(value.change("all"), has_id=has_id) for _ in range(count)])
            seconds.append((cpu_seconds(cluster.pids) - before) / count)
    return seconds[1:]
