"""The binaries to measure, and the size of each workload."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Scale:
    # The first size is the small baseline for the others.
    set_sizes: tuple[int, ...]
    map_sizes: tuple[int, ...]
    expiry_counts: tuple[int, ...]
    node_counts: tuple[int, ...]
    backup_key_counts: tuple[int, int]
    pruned_backups: int
    changes: int
    # Stop after this long, even if fewer than `changes` have completed.
    change_seconds_max: float
    # Nodes count as idle after using little CPU for this long.
    rest_seconds: float
    ttl_seconds_min: int
    swarm_rounds: int
    seeds_per_round: int
    put_seconds: int
    cluster_pairs: int
    rounds_per_pair: int
    small_keys: int
    large_sets: int
    large_set_size: int
    # Each of three nodes logs its latest 256 requests.
    log_filling_updates: int
    # Whether `features` runs each case only once, at a tiny size.
    is_quick: bool


FULL = Scale(
    set_sizes=(10, 10_000, 100_000),
    map_sizes=(10, 10_000),
    expiry_counts=(10_000, 100_000),
    node_counts=(100, 1_000),
    backup_key_counts=(30_000, 300_000),
    pruned_backups=300,
    changes=2_000,
    change_seconds_max=20,
    rest_seconds=2,
    ttl_seconds_min=4,
    swarm_rounds=6,
    seeds_per_round=50,
    put_seconds=20,
    cluster_pairs=4,
    rounds_per_pair=10,
    small_keys=480,
    large_sets=1_000,
    large_set_size=10_000,
    log_filling_updates=864,
    is_quick=False,
)

QUICK = Scale(
    set_sizes=(10, 1_000),
    map_sizes=(10, 100),
    expiry_counts=(100, 1_000),
    node_counts=(100, 100),
    backup_key_counts=(200, 2_000),
    pruned_backups=20,
    changes=20,
    change_seconds_max=2,
    rest_seconds=0.2,
    ttl_seconds_min=2,
    swarm_rounds=2,
    seeds_per_round=2,
    put_seconds=1,
    cluster_pairs=1,
    rounds_per_pair=2,
    small_keys=24,
    large_sets=6,
    large_set_size=1_000,
    log_filling_updates=24,
    is_quick=True,
)


@dataclass(frozen=True)
class Settings:
    binary: Path
    baseline: Path | None
    port: int
    scale: Scale
    # What `features` measures. Empty means all.
    features: Sequence[str] = ()
    interfaces: Sequence[str] = ()

    @property
    def second_port(self) -> int:
        """Returns the first port of a cluster that runs beside the one at `port`."""
        return self.port + 102
