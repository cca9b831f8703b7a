//! The words that first scenarios use, which scenario files spell differently or do not have.
//!
//! Advice is given only where its subject is a known key, so a word can have several meanings.

/// Words, and the key that means the same.
pub(super) const SYNONYMS: &[(&[&str], &str)] = &[
    (&["type", "kind"], "of"),
    (&["workload"], "mix"),
    (&["description", "title"], "about"),
    (&["duration", "for", "length", "downtime", "down_for"], "lasts"),
    (&["length", "run_time", "runtime", "time"], "duration"),
    (&["start", "time", "when", "starts", "start_at"], "at"),
    (
        &["nodes", "node", "isolate", "isolated", "minority", "group"],
        "side",
    ),
    (&["target", "victim"], "node"),
    (
        &["num_nodes", "node_count", "size", "servers", "members", "count"],
        "nodes",
    ),
    (&["num_clients", "concurrency", "threads", "users"], "clients"),
    (
        &["num_keys", "key_count", "keyspace", "key_space", "records"],
        "keys",
    ),
    (
        &["num_keys", "key_count", "keyspace", "key_space", "records"],
        "carts",
    ),
    (
        &[
            "ops_per_sec",
            "ops_per_second",
            "requests_per_second",
            "qps",
            "rps",
            "throughput",
        ],
        "rate",
    ),
    (&["think_time"], "think"),
    (&["distribution", "key_distribution"], "popularity"),
    (&["value_size"], "value_bytes"),
    (
        &[
            "read_ratio",
            "read_fraction",
            "read_proportion",
            "read_share",
            "reads",
        ],
        "read",
    ),
    (
        &[
            "packet_loss",
            "drop_rate",
            "loss_rate",
            "drop",
            "drop_probability",
        ],
        "loss",
    ),
    (&["delay"], "latency"),
    (&["delay", "latency"], "by"),
    (&["slowdown", "multiplier"], "factor"),
    (&["interval"], "every"),
    (&["events", "event", "failures", "failure"], "fault"),
    (&["assert", "assertions", "checks", "expectations"], "expect"),
    (&["min_availability"], "availability_min"),
    (&["max_lost_writes"], "lost_writes_max"),
];

const READ_SHARE: &str =
    "a share of reads is `read = 0.9` in [workload.registers], or a `mix` in [workload.ycsb]";

/// Words that have no key with quite their meaning, the key that the advice is about, and the advice.
pub(super) const EXPLANATIONS: &[(&[&str], &str, &str)] = &[
    (
        &["vnodes", "virtual_nodes", "tokens", "num_tokens"],
        "partitions",
        "set `partitions`, the number of virtual nodes in the whole ring",
    ),
    (
        &["quorum", "consistency", "consistency_level", "rw"],
        "w",
        "set `r` for gets, and `w` for puts and deletes",
    ),
    (
        &["timeout"],
        "request_timeout",
        "`request_timeout` limits a request, and `replica_timeout` the wait for one replica",
    ),
    (
        &["siblings", "vector_clocks", "lww", "conflict_resolution"],
        "last_write_wins",
        "keys keep their siblings, unless `last_write_wins = true` or `allow_mult = false`",
    ),
    (
        &["merkle_trees", "aae"],
        "anti_entropy",
        "`anti_entropy` turns the exchange of Merkle trees on or off",
    ),
    (
        &[
            "until",
            "end",
            "heal",
            "heal_at",
            "heal_after",
            "recover_at",
            "recover_after",
            "restart_at",
            "restart_after",
        ],
        "lasts",
        "set `lasts`, the time from the fault's start to its end",
    ),
    (
        &["groups", "sides", "between", "partitions"],
        "side",
        "`side = [1, 2]` cuts those nodes off from all others",
    ),
    (
        &["delay", "by", "latency"],
        "factor",
        "`factor` multiplies the node's latency; the fault `late_link` adds a delay",
    ),
    (
        &[
            "jitter",
            "jitter_ms",
            "min_latency",
            "max_latency",
            "latency_min",
            "latency_max",
        ],
        "latency",
        "give `latency` a distribution, such as `{ uniform = { min = \"1ms\", max = \"5ms\" } }`",
    ),
    (
        &[
            "read",
            "reads",
            "read_ratio",
            "read_fraction",
            "read_proportion",
            "read_share",
            "read_percent",
        ],
        "clients",
        READ_SHARE,
    ),
    (
        &[
            "write",
            "writes",
            "write_ratio",
            "write_fraction",
            "write_proportion",
            "write_percent",
        ],
        "clients",
        READ_SHARE,
    ),
    (
        &["operations", "ops", "num_ops", "total_ops"],
        "clients",
        "a run ends after its `duration`; `rate` sets the visits per second",
    ),
    (
        &["theta", "zipf", "zipfian"],
        "popularity",
        "write `popularity = { zipfian = { theta = 0.99 } }`",
    ),
    (
        &["nodes"],
        "duration",
        "write `nodes = 5` in [cluster]; the nodes are then n1 to n5",
    ),
    (
        &["crash", "kill", "partition", "pause"],
        "fault",
        "each fault is a [[fault]] section, with a line such as `crash = { at = \"1s\", lasts = \"2s\", node = 1 }`",
    ),
    (
        &[
            "no_lost_writes",
            "no_data_loss",
            "converged",
            "converges",
            "convergence",
        ],
        "lost_writes_max",
        "remove it, because every run checks that no write is lost and that the replicas agree",
    ),
];

const ENDS_BY_ITSELF: &str = "a fault ends by itself: remove this one, and give the earlier one `lasts`";

/// Kinds of fault or workload that do not exist, one that does, and the advice.
pub(super) const VARIANTS: &[(&[&str], &str, &str)] = &[
    (
        &[
            "heal",
            "recover",
            "resume",
            "reconnect",
            "heal_partition",
            "start",
            "up",
        ],
        "crash",
        ENDS_BY_ITSELF,
    ),
    (
        &["down", "stop", "fail", "node_down", "node_crash", "crash_node"],
        "crash",
        "did you mean `crash`?",
    ),
    (
        &["slow_disk", "disk_slow", "disk_latency", "disk_stall", "slow_io"],
        "crash",
        "a slow disk is `slow = [{ at = \"5s\", lasts = \"8s\", node = \"n2\", factor = 20 }]` under `[disk]`",
    ),
    (
        &["isolate", "split", "network_partition", "netsplit", "split_brain"],
        "crash",
        "did you mean `partition`?",
    ),
    (
        &[
            "slow",
            "delay",
            "latency",
            "latency_spike",
            "slow_link",
            "slow_network",
            "link_delay",
            "delay_link",
        ],
        "crash",
        "`slow_node` multiplies a node's latency, and `late_link = { from = 1, to = 2, by = \"50ms\" }` adds a delay",
    ),
    (
        &["disk_loss", "disk_failure", "lose_disk", "wipe"],
        "crash",
        "`wipe_disk` gives a node an empty disk",
    ),
    (&["add_node"], "crash", "did you mean `join`?"),
    (&["remove_node", "decommission"], "crash", "did you mean `leave`?"),
    (&["clock_skew"], "crash", "did you mean `clock_jump`?"),
    (
        &["kv", "key_value", "read_write"],
        "registers",
        "did you mean `registers`?",
    ),
    (&["zipf"], "zipfian", "did you mean `zipfian`?"),
    (&["constant"], "fixed", "did you mean `fixed`?"),
];

/// Keys that mean something else in each section, or than their name suggests, so that moving one is no repair.
pub(super) const AMBIGUOUS: &[&str] = &[
    "read", "write", "ack", "response", "client", "sync", "slow", "every", "lasts", "delete", "file",
    "reset", "tick",
];

/// What a refusal lists in place of a long list of keys.
pub(super) const USUAL: &[&str] = &[
    "duration",
    "seed",
    "cluster",
    "network",
    "workload",
    "fault",
    "nemesis",
    "expect",
    "nodes",
    "n",
    "r",
    "w",
    "partitions",
    "hints",
    "read_repair",
    "anti_entropy",
    "last_write_wins",
    "request_timeout",
    "latency",
    "loss",
    "clients",
    "keys",
    "carts",
    "think",
    "rate",
    "read",
    "mix",
    "of",
    "popularity",
    "value_bytes",
    "every",
    "lasts",
    "crash",
    "kill",
    "pause",
    "partition",
    "one_way",
    "slow_node",
    "late_link",
    "wipe_disk",
    "clock_jump",
    "join",
    "leave",
];

/// Returns the advice for `word`, if its subject is among the `known` keys.
pub(super) fn find(
    table: &[(&[&str], &str, &'static str)],
    word: &str,
    known: &[&str],
) -> Option<&'static str> {
    let (.., advice) = table
        .iter()
        .find(|(words, subject, _)| words.contains(&word) && known.contains(subject))?;
    Some(advice)
}
