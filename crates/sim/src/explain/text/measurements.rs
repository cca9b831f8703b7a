//! Rows for the measurements of a run.

use super::row;
use crate::report::unmeasured::why_unmeasured;
use crate::report::{Measurements, NodeLoad, Quantiles, Report, Requests, percent};
use crate::scenario::counter::Counter;
use crate::util::words::{join, milliseconds, plural, seconds};

/// Returns the availability and latency rows.
pub(super) fn service(report: &Report) -> Vec<String> {
    let mut availability = percent(report.availability);
    if !report.availability.is_nan() {
        let requests = plural(report.operations(), "request", "requests");
        let first = percent(report.first_attempt_availability());
        availability += &format!(" of {requests}, {first} on the first attempt");
    }
    let mut rows = vec![row("availability", availability)];

    if let missed @ 1.. = report.count(Counter::MissedVisits) {
        let visits = plural(missed, "visit", "visits");
        rows.push(row(
            "",
            format!("the failures include {visits} that busy clients never started"),
        ));
    }
    if let Some(left @ 1..) = report.measurements.requests_after_duration {
        let requests = plural(left, "request", "requests");
        rows.push(row(
            "",
            format!("`duration` ended the run before {requests} in the file"),
        ));
    }

    rows.push(row("latency", latency("get", &report.gets)));
    rows.push(row("", latency("put", &report.puts)));
    rows.extend(busy_clients(
        report.measurements.queued_visits,
        report.measurements.visits,
    ));
    rows
}

/// Returns a warning if the figures measure the clients' queue, and not only the store.
pub fn busy_clients(queued_visits: u64, visits: u64) -> Option<String> {
    let text = format!(
        "TOO FEW: {queued_visits} of {visits} visits found every client busy, and the \
         figures include their wait; remove or raise `clients`, or raise `clients_max`"
    );
    (queued_visits > 0).then(|| row("clients", text))
}

/// Returns the rows for the price of availability: stale reads, siblings and hints.
pub(super) fn trade(report: &Report) -> Vec<String> {
    let gets = report.gets.succeeded;
    let stale = report.count(Counter::StaleReads);
    let stale = if gets == 0 {
        "unknown, because no get succeeded".into()
    } else if report.measurements.read_your_writes_violations.is_none() {
        "not measured for data types".into()
    } else {
        let share = percent(stale as f64 / gets as f64);
        format!(
            "{stale} of {} ({share}) missed an acknowledged write",
            plural(gets, "get", "gets")
        )
    };
    let mut rows = vec![row("stale reads", stale)];

    // The leader-based design, which alone counts elections, has neither siblings nor hints.
    if report.measurements.elections.is_none() {
        rows.push(row("siblings", siblings(report)));
        rows.push(row("hints", hints(report)));
    }
    rows
}

/// Returns a row for each figure that changed code has reported.
pub(super) fn experiment(report: &Report) -> Vec<String> {
    let mut rows = Vec::new();
    for (name, value) in &report.measurements.experiment {
        let label = if rows.is_empty() { "experiment" } else { "" };
        rows.push(match value {
            Some(value) => row(label, format!("{name} {}", (value * 1e3).round() / 1e3)),
            None => row(label, format!("{name} unknown, because it has no sample")),
        });
    }
    rows
}

fn siblings(report: &Report) -> String {
    match report.count(Counter::SiblingReads) {
        0 => "no read returned several versions".into(),
        reads => format!(
            "{} returned several versions, at most {}",
            plural(reads, "read", "reads"),
            report.siblings_max
        ),
    }
}

pub(super) fn details(report: &Report) -> Vec<String> {
    [load(report), mechanisms(report), anomalies(report), costs(report)].concat()
}

fn load(report: &Report) -> Vec<String> {
    let Measurements {
        visits,
        visits_succeeded,
        ..
    } = report.measurements;
    let events = plural(report.events, "event", "events");
    let mut rows = vec![
        row("simulated", format!("{}, {events}", seconds(report.simulated_ns))),
        row(
            "requests",
            format!(
                "{}, {}",
                requests("get", &report.gets),
                requests("put", &report.puts)
            ),
        ),
    ];

    if let further @ 1.. = report.acked_writes.saturating_sub(report.puts.succeeded) {
        let writes = plural(further, "write", "writes");
        rows.push(row("", format!("and {writes} outside the measured load")));
    }
    if visits > 0 {
        rows.push(row("visits", format!("{visits_succeeded} of {visits} succeeded")));
    }
    rows
}

fn mechanisms(report: &Report) -> Vec<String> {
    // Only runs of the leader-based design count elections.
    if let Some(elections) = report.measurements.elections {
        let elections = plural(elections, "new election", "new elections");
        let conflicts = plural(report.measurements.conflicts, "retry", "retries");
        return vec![row(
            "leaders",
            format!("{elections}; {conflicts} of a put after a conflict"),
        )];
    }

    let repairs = [
        (Counter::ReadRepairs, "read repair"),
        (Counter::AntiEntropyRepairs, "anti-entropy repair"),
        (Counter::SloppyWrites, "sloppy write"),
        (Counter::Forwards, "forward"),
        (Counter::ReadsResent, "resent read"),
        (Counter::Suspicions, "suspicion"),
    ];
    let repairs = repairs.map(|(counter, noun)| plural(report.count(counter), noun, &format!("{noun}s")));

    vec![row("repairs", repairs.join(", "))]
}

fn hints(report: &Report) -> String {
    let stored = report.count(Counter::HintsStored);
    let delivered = report.count(Counter::HintsDelivered);
    let refused = match report.count(Counter::HintsRefused) {
        0 => String::new(),
        refused => format!(", {refused} refused"),
    };
    let left = report.hints_left;
    let replaced = if stored > delivered + left {
        ", others were replaced or lost with a disk"
    } else {
        ""
    };
    format!("{stored} stored, {delivered} delivered{refused}, {left} left{replaced}")
}

fn anomalies(report: &Report) -> Vec<String> {
    let measured = &report.measurements;
    let mut rows = Vec::new();
    if !report.has_data_types {
        let stale = report.count(Counter::StaleReads);
        let conflicts = report.count(Counter::FalseConflicts);
        rows.push(row(
            "gets",
            format!("{stale} stale, {conflicts} with a false conflict"),
        ));
    }

    if let Some(writes) = measured.read_your_writes_violations
        && let Some(reads) = measured.monotonic_reads_violations
    {
        let gets = plural(writes, "get", "gets");
        rows.push(row(
            "sessions",
            format!("{gets} violated read-your-writes, {reads} violated monotonic reads"),
        ));
    }

    if let removed @ 1.. = report.count(Counter::ItemsRemoved) {
        let undone = report.count(Counter::RemovalsUndone);
        let items = plural(removed, "removed item", "removed items");
        rows.push(row(
            "removals",
            format!("{undone} of {items} came back with a union of siblings"),
        ));
    }
    rows
}

fn costs(report: &Report) -> Vec<String> {
    let measured = &report.measurements;
    let mut rows = Vec::new();
    if let Some(mean) = measured.clock_entries_mean {
        let max = measured.clock_entries_max;
        rows.push(row(
            "vector clocks",
            format!("{mean:.1} entries on average, at most {max}"),
        ));
    }

    if report.bytes_received > 0 {
        let bytes = measured.bytes.iter().filter(|(_, bytes)| **bytes > 0);
        let bytes = bytes.map(|(traffic, bytes)| {
            let kilobytes = bytes.div_ceil(1_000);
            let purpose = traffic.name().replace('_', " ");
            format!("{kilobytes} kB for {purpose}")
        });
        rows.push(row("received", join(bytes, ", ")));
    }

    let nodes = &measured.nodes;
    let ranges = [
        range(nodes, |node| node.copies, "copy", "copies"),
        range(
            nodes,
            |node| node.client_requests,
            "client request",
            "client requests",
        ),
        range(
            nodes,
            |node| node.disk_requests,
            "read or update",
            "reads and updates",
        ),
    ];
    rows.push(row("each node", ranges.join(", ")));

    let times = [
        (measured.gap_us, "at most without service for a key"),
        (measured.converge_us, "to converge"),
        (measured.detect_first_us, "until a node suspects a stopped one"),
        (measured.detect_all_us, "until all do"),
        (measured.spread_us, "until all know a change"),
    ];
    let times = times
        .iter()
        .filter_map(|(us, what)| Some(format!("{} {what}", seconds((*us)? * 1_000))));
    let times = join(times, ", ");
    if !times.is_empty() {
        rows.push(row("times", times));
    }

    for (name, us) in [
        ("converge_us", measured.converge_us),
        ("detect_first_us", measured.detect_first_us),
        ("detect_all_us", measured.detect_all_us),
        ("spread_us", measured.spread_us),
        ("ring_change_us", measured.ring_change_us),
    ] {
        // The leader-based design, which alone counts elections, has none of these mechanisms.
        if us.is_none() && measured.elections.is_none() {
            rows.push(row("not measured", format!("{name}: {}", why_unmeasured(name))));
        }
    }
    rows
}

/// Describes the range of `count` among the members, such as `3 to 5 copies`.
fn range(nodes: &[NodeLoad], count: fn(&NodeLoad) -> u64, one: &str, many: &str) -> String {
    let counts = nodes.iter().filter(|node| node.is_member).map(count);
    let min = counts.clone().min().unwrap_or(0);
    let max = counts.max().unwrap_or(0);
    if min == max {
        plural(max, one, many)
    } else {
        format!("{min} to {max} {many}")
    }
}

fn requests(kind: &str, requests: &Requests) -> String {
    format!(
        "{} ({} failed)",
        plural(requests.attempted, kind, &format!("{kind}s")),
        requests.failed.total()
    )
}

fn latency(kind: &str, requests: &Requests) -> String {
    match (requests.attempted, requests.succeeded) {
        (0, _) => format!("{kind} unknown, because none was sent"),
        (_, 0) => format!("{kind} unknown, because none succeeded"),
        _ => {
            let Quantiles {
                p50_us,
                p99_us,
                p999_us,
                ..
            } = requests.latency;
            let [p50, p99, p999] = [p50_us, p99_us, p999_us].map(milliseconds);
            format!("{kind} p50 {p50}, p99 {p99}, p99.9 {p999}")
        }
    }
}
