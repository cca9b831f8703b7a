//! Tests zones, read policies, operation rows, and the measurements of a run.

use std::collections::BTreeSet;
use std::time::Duration;

use cartwheel_core::read_policy::{CustomReadPolicy, PlannedRead, ReadChoice};
use cartwheel_sim::report::Traffic;
use cartwheel_sim::scenario::{Counter, Span};
use cartwheel_sim::trace::{Format, Recording, TraceWriter};
use cartwheel_sim::{Observers, OperationRow, Report, ScenarioFile, swarm};

/// `rest` continues the `[cluster]` section.
fn scenario(seconds: u32, rest: &str) -> ScenarioFile {
    let text = format!("name = 'a'\nabout = ''\nduration = '{seconds}s'\nsettle = '60s'\n[cluster]\n{rest}");
    text.parse().unwrap_or_else(|error| panic!("{error}"))
}

pub fn with_rows<T>(scenario: &ScenarioFile, keep: impl Fn(&OperationRow<'_>) -> T) -> (Report, Vec<T>) {
    let mut rows = Vec::new();
    let mut on_operation = |row: &OperationRow<'_>| rows.push(keep(row));
    let mut observers = Observers::default();
    observers.on_operation = Some(&mut on_operation);
    let report = scenario.run_observed(1, observers);
    assert_eq!(report.verdict, "green", "{report}");
    (report, rows)
}

const CARTS: &str =
    "[workload.cart]\nclients = 6\ncarts = 4\nremove = 0.3\nthink.exponential.mean = '20ms'\n";
const NO_DISKS: &str = "[disk]\nread.fixed.value = '0s'\nwrite.fixed.value = '0s'\nsync.fixed.value = '0s'\n";

#[test]
#[ignore = "second tier: slow"]
fn rows_agree_with_the_metrics_of_the_report() {
    let faults = "[network]\nloss = 0.02\n[[fault]]\ncrash = { at = '1s', lasts = '1s', node = 2 }";
    let scenario = scenario(
        3,
        &format!("nodes = 5\nr = 1\nw = 1\n{CARTS}retries = 0\n{faults}"),
    );
    let (report, rows) = with_rows(&scenario, |row| {
        let is_stale = row.staleness.is_some_and(|staleness| staleness.versions > 0);
        (
            row.kind == "get",
            row.outcome == "ok",
            row.end_us - row.start_us,
            is_stale,
        )
    });
    assert_eq!(report.trace_digest, scenario.run(1).trace_digest);
    let succeeded = rows.iter().filter(|row| row.1).count();
    assert!(succeeded < rows.len());
    assert_eq!(report.availability, succeeded as f64 / rows.len() as f64);
    let stale = rows.iter().filter(|row| row.3).count() as u64;
    assert!(
        stale > 0 && stale == report.count(Counter::StaleReads),
        "{stale}:\n{report}"
    );
    let mut gets: Vec<u64> = rows
        .iter()
        .filter(|row| row.0 && row.1)
        .map(|row| row.2)
        .collect();
    gets.sort_unstable();
    let at_rank = |percent: usize| gets[(gets.len() * percent).div_ceil(100) - 1];
    assert_eq!(
        [50, 99].map(at_rank),
        [report.gets.latency.p50_us, report.gets.latency.p99_us]
    );
}

#[test]
fn a_partition_cuts_clients_off_with_their_zone() {
    let with = |setting: &str| {
        let rest = format!(
            "nodes = 6\n[workload.registers]\nclients = 6\nkeys = 50\nread = 0\n\
            rate = 10\nretries = 3\n{setting}\n[[zone]]\nname = 'east'\nnodes = [1, 2, 3]\n[[zone]]\n\
            name = 'west'\nnodes = [4, 5, 6]\n[[fault]]\n\
            partition = {{ at = '100ms', lasts = '6s', side = [4, 5, 6] }}"
        );
        let (report, rows) = with_rows(&scenario(6, &rest), |row| {
            (row.outcome == "ok" && (200_000..6_000_000).contains(&row.end_us))
                .then(|| (row.zone.map(str::to_owned), row.node > 3))
        });
        let served: BTreeSet<_> = rows.into_iter().flatten().collect();
        assert_eq!(
            served,
            [(Some("east".into()), false), (Some("west".into()), true)].into()
        );
        report
    };
    let sloppy = with("");
    let strict = with("strict = 1");
    assert_eq!(sloppy.availability, 1.0, "{sloppy}");
    assert!(
        strict.availability < 0.9 && strict.count(Counter::ClientMessagesLost) > 0,
        "{strict}"
    );
}

#[test]
fn each_kind_of_message_has_its_own_latency() {
    let kinds = [
        ("latency", 0),
        ("write", 16),
        ("ack", 8),
        ("read", 4),
        ("response", 2),
        ("client", 1),
    ];
    let network = kinds
        .map(|(kind, ms)| format!("{kind}.fixed.value = '{ms}ms'\n"))
        .concat();
    let rest = format!("nodes = 3\n[network]\n{network}{NO_DISKS}{CARTS}");
    let report = scenario(2, &rest).run(1);
    assert_eq!(
        (report.gets.latency.p50_us, report.puts.latency.p50_us),
        (8_000, 26_000)
    );
}

#[test]
fn the_first_ring_has_the_listed_homes() {
    let report = scenario(1, &format!("nodes = 4\nhomes = [[2, 4, 1], [2, 4, 3]]\n{CARTS}")).run(1);
    let copies: Vec<u64> = report.measurements.nodes.iter().map(|node| node.copies).collect();
    assert_eq!(
        (copies[1], copies[3], copies[0] + copies[2]),
        (4, 4, 4),
        "{report}"
    );
    assert_eq!(report.count(Counter::RingChanges), 0);
}

/// A read policy that asks one home and postpones the others forever.
fn stingy(get: &ReadChoice<'_>) -> Vec<PlannedRead> {
    let after = |rank| if rank == 0 { Duration::ZERO } else { Duration::MAX };
    get.homes
        .iter()
        .enumerate()
        .map(|(rank, home)| PlannedRead {
            home: home.node,
            after: after(rank),
        })
        .collect()
}

#[test]
#[ignore = "second tier: slow"]
fn a_read_policy_saves_messages_but_weakens_no_quorum() {
    let faults = "[[fault]]\nslow_node = { at = '1s', lasts = '1s', node = 2, factor = 20 }";
    let with = |policy| {
        scenario(
            3,
            &format!("nodes = 5\nread_policy = '{policy}'\n{CARTS}{faults}"),
        )
    };
    let mut own = with("all_at_once");
    own.custom_read_policy = Some(CustomReadPolicy {
        name: "stingy",
        plan: stingy,
    });
    let [all, hedged, own] = [with("all_at_once"), with("hedged"), own].map(|scenario| {
        let report = scenario.run(1);
        assert!(
            report.expectations_hold && report.count(Counter::StaleReads) == 0,
            "{report}"
        );
        assert_eq!(report.availability, 1.0);
        report.measurements.bytes[&Traffic::Gets] as f64 / report.gets.attempted as f64
    });
    assert!(hedged < 0.8 * all && own < 0.8 * all, "{all} {hedged} {own}");
}

#[test]
#[ignore = "second tier: slow"]
fn a_run_measures_bytes_detection_and_removals() {
    let faults = "[[fault]]\ncrash = { at = '1s', lasts = '12s', node = 2 }";
    let report = scenario(12, &format!("nodes = 5\n{CARTS}{faults}")).run(1);
    let measured = &report.measurements;
    assert_eq!(measured.bytes.values().sum::<u64>(), report.bytes_received);
    for traffic in [
        Traffic::Gets,
        Traffic::Puts,
        Traffic::Hints,
        Traffic::MerkleTrees,
        Traffic::Gossip,
    ] {
        assert!(measured.bytes[&traffic] > 0, "{traffic:?}");
    }
    assert_eq!(measured.bytes[&Traffic::Listings], 0);
    assert!(Some(0) < measured.detect_first_us && measured.detect_first_us <= measured.detect_all_us);
    assert!(
        measured.converge_us > Some(0),
        "the node that was down needs its hints"
    );
    assert!(report.first_attempt_availability() < report.availability);
    assert!((1..report.count(Counter::ItemsRemoved)).contains(&report.count(Counter::RemovalsUndone)));

    let alone = scenario(
        3,
        &format!("nodes = 5\n{}", CARTS.replace("clients = 6", "clients = 1")),
    )
    .run(1);
    assert!(
        alone.count(Counter::ItemsRemoved) > 0 && alone.count(Counter::RemovalsUndone) == 0,
        "{alone}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn forgetting_old_writes_changes_no_verdict() {
    let faults = "[nemesis]\nevery = '2s'\nlasts = '500ms'\ncrash = 1\npartition = 1";
    for setting in ["", "last_write_wins = true"] {
        let whole = scenario(
            16,
            &format!("nodes = 4\n{setting}\n{CARTS}delete = 0.05\n{faults}"),
        );
        let [never, often] = [0, 1_000].map(|ms| {
            ScenarioFile {
                judge_every: Span::from_ms(ms),
                ..whole.clone()
            }
            .run(1)
        });
        assert!(
            never.count(Counter::Checkpoints) == 0 && often.count(Counter::Checkpoints) > 1,
            "{often}"
        );
        let essence = |report: &Report| {
            let results: Vec<_> = report
                .judgement
                .guarantees
                .values()
                .map(|result| result.violations())
                .collect();
            let counts = [Counter::StaleReads, Counter::RemovalsUndone].map(|counter| report.count(counter));
            (
                report.trace_digest.clone(),
                report.acked_writes,
                report.lost_writes,
                results,
                counts,
            )
        };
        assert_eq!(essence(&never), essence(&often));
        assert_eq!(never.lost_writes > 0, !setting.is_empty());
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_trace_in_parts_equals_the_whole_one() {
    let scenario = ScenarioFile {
        duration: Span::from_ms(3_000),
        ..swarm::scenario(3)
    };
    let (_, recording) = scenario.run_recorded(3);
    for format in [Format::JsonLines, Format::Shiviz] {
        let mut whole = Vec::new();
        let mut streamed = Vec::new();
        let mut writer = TraceWriter::new(format);
        let mut parts = 0;
        recording.write(format, &mut whole).unwrap();
        let mut on_recording = |part: Recording| {
            writer.write(&part, &mut streamed).unwrap();
            parts += 1;
        };
        let mut observers = Observers::default();
        observers.on_recording = Some(&mut on_recording);
        scenario.run_observed(3, observers);
        writer.finish(&mut streamed).unwrap();
        let [whole, streamed] = [whole, streamed].map(|bytes| String::from_utf8(bytes).unwrap());
        for (expected, line) in whole.lines().zip(streamed.lines()) {
            assert_eq!(line, expected);
        }
        assert!(parts > 1 && whole == streamed, "{format:?} in {parts} parts");
    }
}
