"""Compares one change of a large set or map with one change of a small one, on three nodes."""

import time
from collections.abc import Iterator

from cluster import Cluster, start_cluster
from data_types import MAP, SET, DataType, Value, check_values
from meter import Cost, Meter
from settings import Scale, Settings
from table import Row, ratio, show_progress

GOAL = 10


def sets(settings: Settings) -> Iterator[Row]:
    return rows(settings, SET, settings.scale.set_sizes, "add to a set")


def maps(settings: Settings) -> Iterator[Row]:
    return rows(settings, MAP, settings.scale.map_sizes, "change a field of a map")


def rows(settings: Settings, data_type: DataType, sizes: tuple[int, ...], what: str) -> Iterator[Row]:
    with start_cluster(settings.binary, settings.port) as cluster:
        data_type.create_bucket_type(cluster)
        meter = Meter(cluster.pids, settings.scale.rest_seconds)
        costs = [cost_of_change(cluster, meter, settings.scale, data_type, size) for size in sizes]
    for unit, factor, amounts in [
        ("ms of CPU", 1e3, [cost.cpu_seconds for cost in costs]),
        ("kB written", 1e-3, [cost.written_bytes for cost in costs]),
    ]:
        yield Row(f"{what} of {sizes[0]:,}", f"{amounts[0] * factor:.2f} {unit}")
        for size, amount in zip(sizes[1:], amounts[1:], strict=True):
            yield Row(f"{what} of {size:,}", f"{amount * factor:.2f} {unit}", ratio(amount, amounts[0]), at_most=GOAL)


def cost_of_change(cluster: Cluster, meter: Meter, scale: Scale, data_type: DataType, size: int) -> Cost:
    show_progress(f"{data_type.name}: changes at a size of {size:,}")
    # Spread the adds over several small sets, so that each at most doubles in size.
    keys = max(1, scale.changes // size) if data_type is SET else 1
    values = [Value(data_type, f"{size}-{index}", size) for index in range(keys)]
    cluster.send([value.create() for value in values])
    meter.wait_for_rest()

    def change() -> int:
        count, deadline = 0, time.monotonic() + scale.change_seconds_max
        with cluster.connect(1) as client:
            while count < scale.changes and (count == 0 or time.monotonic() < deadline):
                client.send([values[count % len(values)].change("all")])
                count += 1
        return count

    cost = meter.measure(change)
    check_values(cluster, values)
    return cost
