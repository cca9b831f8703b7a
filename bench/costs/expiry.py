"""Compares the CPU time per expired value for few and for many values, on one node."""

import time
from collections.abc import Iterator

from clients import TIMEOUT_SECONDS
from cluster import Cluster, start_cluster
from meter import Meter
from programs import BenchmarkError
from settings import Settings
from table import Row, ratio, show_progress

GOAL = 1.5
# The initial TTL is long enough if the node stores at least this many values per second.
PUTS_PER_SECOND = 10_000
# Tombstone sweeps run every few seconds, so only the longer measurement would include them.
NO_SWEEPS = "reap_after_ms = 0"


def rows(settings: Settings) -> Iterator[Row]:
    few, many = settings.scale.expiry_counts
    reference = cpu_seconds_per_value(settings, few)
    yield Row(f"expire one of {few:,} values", f"{reference * 1e6:.1f} µs of CPU")
    cost = cpu_seconds_per_value(settings, many)
    yield Row(f"expire one of {many:,} values", f"{cost * 1e6:.1f} µs of CPU", ratio(cost, reference), at_most=GOAL)


def cpu_seconds_per_value(settings: Settings, count: int) -> float:
    ttl = settings.scale.ttl_seconds_min + count // PUTS_PER_SECOND
    while (cost := attempt(settings, count, ttl)) is None:
        ttl *= 2
    return cost


def attempt(settings: Settings, count: int, ttl: int) -> float | None:
    """Returns None if values started to expire before the node had stored them all and become idle."""
    show_progress(f"expiry: {count:,} values with a TTL of {ttl} s")
    with start_cluster(settings.binary, settings.port, nodes=1, config=NO_SWEEPS) as cluster:
        cluster.create_bucket_type("sessions", ttl=ttl)
        meter = Meter(cluster.pids, settings.scale.rest_seconds)
        first_expiry = time.monotonic() + ttl
        records = ["--type", "sessions", "--records", count, "--value-size", 8, "--load-time-max", "1h"]
        one_read = ["--workload", "read", "--operations", 1, "--warmup", "0s"]
        cluster.bench(cluster.pb_target, *records, *one_read, "--clients", 200)
        meter.wait_for_rest()
        keys = cluster.metric("cartwheel_keys")
        if time.monotonic() >= first_expiry:
            return None
        if keys != count:
            raise BenchmarkError(f"the node has {keys:.0f} keys instead of {count}")
        time.sleep(max(0, first_expiry - time.monotonic()))
        return meter.measure(lambda: wait_for_expiry(cluster, count, ttl)).cpu_seconds


def wait_for_expiry(cluster: Cluster, count: int, ttl: int) -> int:
    left, last_progress = float(count), time.monotonic()
    while left > 0:
        time.sleep(1)
        if (keys := cluster.metric("cartwheel_keys")) < left:
            left, last_progress = keys, time.monotonic()
        elif time.monotonic() > last_progress + ttl + TIMEOUT_SECONDS:
            raise BenchmarkError(f"{left:.0f} of {count} values did not expire")
    if (tombstones := cluster.metric("cartwheel_tombstones")) != count:
        raise BenchmarkError(f"{count} values left {tombstones:.0f} tombstones")
    return count
