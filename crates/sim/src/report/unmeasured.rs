//! Why a run has no value for a figure.

/// The beginnings of figures' names, each with the reason why such a figure can be missing.
const REASONS: [(&[&str], &str); 19] = [
    (
        &["final_availability"],
        "the last tenth of `duration` had fewer than ten requests",
    ),
    (
        &["availability", "first_attempt_availability", "gap_us"],
        "no request was sent",
    ),
    (&["get_"], "no get succeeded"),
    (&["put_"], "no put succeeded"),
    (&["clock_entries"], "no get returned a vector clock"),
    (
        &["lost_writes"],
        "no plain write was acknowledged; `kept_broken` covers data types",
    ),
    (
        &[
            "stale_reads",
            "false_conflicts",
            "read_your_writes",
            "monotonic_reads",
        ],
        "it is not measured for data types",
    ),
    (&["throughput_per_s"], "the warm-up took the whole run"),
    (&["first_loss_us"], "no write was lost"),
    (&["converge_us"], "the replicas never agreed"),
    (
        &["detect_first_us"],
        "no node was stopped for long enough that another suspected it",
    ),
    (
        &["detect_all_us"],
        "no node was stopped for long enough that all members suspected it",
    ),
    (
        &["spread_us"],
        "no change of properties or weights reached all members",
    ),
    (&["ring_change_us"], "no ring change ended"),
    (&["settle_needed_us"], "the run is not red for lack of time"),
    (&["elections"], "only the leader-based design has elections"),
    (&["false_suspicions"], "only the leaderless design suspects nodes"),
    (&["imbalance", "out_of_balance"], "no disk was used"),
    (&["node_"], "no member is left"),
];

/// Returns why the figure `name`, which is a column of a sweep, has no value in some run.
pub fn why_unmeasured(name: &str) -> &'static str {
    if name.ends_with("_broken") {
        return "the check had no case, or is off; `sim run --details` says which";
    }
    for (beginnings, reason) in REASONS {
        if beginnings.iter().any(|beginning| name.starts_with(beginning)) {
            return reason;
        }
    }
    "the run took no sample of it"
}
