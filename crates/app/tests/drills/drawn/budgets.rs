//! What a drawn drill may cost, by `docs/use/data-types.md` and `docs/measurements.md`.
//!
//! The budgets limit the final size of the shared keys, the bytes that writes send between nodes, the bytes that
//! journals take for data types, the latency after the event, and the time to converge. The latency during an
//! event is left to `just costs`.

use cartwheel_sim::Report;
use cartwheel_sim::report::Traffic;

use super::findings::{Failure, Findings};
use super::plan::{Plan, TAIL_MS};

/// The size of a logged request, and of each of its amounts.
const REQUEST_BYTES: u64 = 24;
const AMOUNT_BYTES: u64 = 2;
const RETRIES_BYTES: u64 = 2_500;
/// The size of an actor's entry in a clock or a counter, or of an element with its dot.
const ENTRY_BYTES: u64 = 40;
/// The mean size of a write to a worker's key, rounded up.
const WRITE_BYTES: u64 = 1_000;
/// The time over which latencies are compared, before the event and at the end of the traffic.
const SAMPLE_MS: u64 = 5_000;

/// Returns the size limit of a data type. An update pays for one request ID, however many fields it changes.
pub fn stored_bytes_max(plan: &Plan, parts: u64, counters: u64, updates: u64) -> u64 {
    let actors = plan.nodes + 1 + plan.stops;
    let entries = parts + actors * (1 + counters);
    RETRIES_BYTES + ENTRY_BYTES * entries + (REQUEST_BYTES + AMOUNT_BYTES * counters) * updates
}

pub fn check(plan: &Plan, report: &Report, findings: &mut Findings) {
    let sent = report.measurements.bytes[&Traffic::Puts];
    let journaled = report
        .measurements
        .data_type_journal_bytes
        .expect("the drill has data types");
    let written_max = plan.n * (findings.updated_bytes_max + WRITE_BYTES * report.acked_writes);
    if sent.max(journaled) > written_max {
        findings.fail(
            Failure::BytesWritten,
            format!("{sent} bytes sent and {journaled} journaled, the budget for each is {written_max}"),
        );
    }

    // A calm change of a data type can take two round trips to another site, even if the sample has few such.
    let distant_ms = 4 * plan.layout.distance_ms;
    let before_ms = latency_ms(report, plan.event_ms.start).expect("a calm cluster answers");
    let after_ms = latency_ms(report, plan.event_ms.end + TAIL_MS);
    if after_ms.is_none_or(|ms| ms > 2 * before_ms.max(distant_ms) + 10) {
        findings.fail(
            Failure::SlowAfterwards,
            format!("{after_ms:?} ms, and {before_ms} before the event"),
        );
    }

    // Only anti-entropy spreads the writes of a coordinator that stopped, or those beyond a low `n_val`.
    let needs_round = plan.stops > 0 || plan.raises_n_val;
    let catch_up_s_max = if needs_round { 75 * (plan.n - 1) } else { 8 };
    let catch_up_s = report.measurements.converge_us.map(|us| us / 1_000_000);
    if catch_up_s.is_none_or(|seconds| seconds > catch_up_s_max) {
        findings.fail(
            Failure::SlowCatchUp,
            format!("{catch_up_s:?} s, the budget is {catch_up_s_max}"),
        );
    }
}

/// Returns the median of the timeline's p99 latencies just before `end_ms`. One p99 of so few would be noise.
fn latency_ms(report: &Report, end_ms: u64) -> Option<u64> {
    let sample = report
        .timeline
        .iter()
        .filter(|entry| (end_ms - SAMPLE_MS..end_ms).contains(&entry.from_ms));
    let mut latencies_us: Vec<_> = sample.filter_map(|entry| entry.p99_us).collect();
    latencies_us.sort_unstable();
    latencies_us.get(latencies_us.len() / 2).map(|us| us / 1_000)
}
