"""Compares gets, and changes of small data types, with those of the baseline.

One cluster per binary runs at the same time, and they get short bursts in turn, so a slowdown of the machine
affects both. This is repeated with several pairs of clusters, because processes of one binary vary slightly."""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from functools import partial

from clients import Clients
from cluster import Cluster, start_cluster
from data_types import COUNTER, MAP, SET, Value, check_values
from instructions import can_count_instructions, count_instructions
from meter import cpu_seconds
from programs import BenchmarkError
from settings import Settings
from table import Row, paired_ratio, show_progress

GOAL = 1.05
SIZE = 10
CLIENTS = 48
# A plain get costs so little that a burst needs more of them.
GETS_PER_KEY = 5
# Time for the third replica to finish a request after the client has its response.
AFTERMATH_SECONDS = 0.02

# Returns the number of requests sent.
Burst = Callable[[], int]
# Maps (burst name, unit) to the cost per request in each round.
Samples = defaultdict[tuple[str, str], list[float]]


class Load:
    def __init__(self, cluster: Cluster, clients: Clients, keys: int) -> None:
        self.cluster = cluster
        self.clients = clients
        self.keys = keys
        self.values: dict[str, list[Value]] = {}
        for data_type in (COUNTER, SET, MAP):
            data_type.create_bucket_type(cluster)
            self.values[data_type.name] = [Value(data_type, f"k{key}", SIZE) for key in range(keys)]
            cluster.send([value.create() for value in self.values[data_type.name]], CLIENTS)
        self.get_plain_values()

    def bursts(self) -> dict[str, Burst]:
        return {
            "get a value of 1 KiB": partial(self.get_plain_values, "--no-load"),
            "get a small set": partial(self.get, "set"),
            "get a small map": partial(self.get, "map"),
            "increment a counter": partial(self.change, "counter"),
            "add to a small set": partial(self.change, "set"),
            "change a field of a small map": partial(self.change, "map"),
        }

    def get_plain_values(self, *options: str) -> int:
        records = ["--bucket", "plain", "--records", self.keys, "--keys", "uniform", *options]
        load = ["--workload", "read", "--clients", CLIENTS, "--operations", GETS_PER_KEY * self.keys]
        report = self.cluster.bench(self.cluster.pb_target, *records, *load, "--warmup", "0s", "--duration", "1h")
        if report["missing"]:
            raise BenchmarkError(f"{report['missing']} gets found nothing")
        return int(report["operations"])

    def get(self, name: str) -> int:
        return len(self.clients.send([value.read() for value in self.values[name]]))

    def change(self, name: str) -> int:
        return len(self.clients.send([value.change() for value in self.values[name]]))

    def measure(self, name: str, samples: Samples) -> None:
        requests = 0

        def burst() -> None:
            nonlocal requests
            before = cpu_seconds(self.cluster.pids)
            requests = self.bursts()[name]()
            time.sleep(AFTERMATH_SECONDS)
            samples[name, "µs of CPU"].append((cpu_seconds(self.cluster.pids) - before) * 1e6 / requests)

        if can_count_instructions():
            instructions = count_instructions(self.cluster.pids, burst)
            samples[name, "instructions"].append(instructions / requests)
        else:
            burst()

    def check(self) -> None:
        for values in self.values.values():
            check_values(self.cluster, values)


def rows(settings: Settings) -> Iterator[Row]:
    if settings.baseline is None:
        yield Row("gets, and changes of small data types", "needs --baseline", at_most=GOAL)
        return
    scale = settings.scale
    ours: Samples = defaultdict(list)
    theirs: Samples = defaultdict(list)
    for pair in range(scale.cluster_pairs):
        show_progress(f"small: pair {pair + 1} of {scale.cluster_pairs}")
        with (
            start_cluster(settings.binary, settings.port) as cluster,
            start_cluster(settings.baseline, settings.second_port) as baseline,
            cluster.connect(CLIENTS) as our_clients,
            baseline.connect(CLIENTS) as their_clients,
        ):
            our_load = Load(cluster, our_clients, scale.small_keys)
            their_load = Load(baseline, their_clients, scale.small_keys)
            measure_pair([(our_load, ours), (their_load, theirs)], scale.rounds_per_pair)
    for (name, unit), costs in ours.items():
        references = theirs[name, unit]
        figure = f"{statistics.mean(costs):,.0f} {unit}, baseline {statistics.mean(references):,.0f}"
        yield Row(name, figure, paired_ratio(costs, references), at_most=GOAL)


def measure_pair(sides: list[tuple[Load, Samples]], rounds: int) -> None:
    names = list(sides[0][0].bursts())
    for index in range(rounds):
        for name in names:
            for load, samples in sides[:: -1 if index % 2 else 1]:
                load.measure(name, samples)
    for load, _ in sides:
        load.check()
