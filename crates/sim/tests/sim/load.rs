//! Tests the metrics that clients experience, and the scenario keys that shape the load.

use cartwheel_sim::report::Traffic;
use cartwheel_sim::scenario::{Counter, ListedRequest, RequestFile, RequestKind, Span};
use cartwheel_sim::{Observers, OperationRow, Report, ScenarioFile};

fn scenario(seconds: u32, tables: &str) -> ScenarioFile {
    let text = format!(
        "name = 'a'\nabout = ''\nduration = '{seconds}s'\nsettle = '60s'\n[cluster]\nnodes = 5\n{tables}"
    );
    ScenarioFile::parse("a.toml", &text).unwrap_or_else(|error| panic!("{error}"))
}

fn rows<T>(scenario: &ScenarioFile, take: impl Fn(&OperationRow<'_>) -> T) -> (Report, Vec<T>) {
    let mut rows = Vec::new();
    let mut keep = |row: &OperationRow<'_>| rows.push(take(row));
    let mut observers = Observers::default();
    observers.on_operation = Some(&mut keep);
    let report = scenario.run_observed(1, observers);
    assert_eq!(report.verdict, "green", "{report}");
    (report, rows)
}

const WEAK: &str = "r = 1\nw = 1\nreplica_timeout = '500ms'\n[network]\npublished = 'lnkd-disk'\n";
const OVERLOADED: &str = "[workload.counters]\nclients = 10\nkeys = 2\nread = 0.8\nrate = 9000";

#[test]
#[ignore = "second tier: slow"]
fn the_session_guarantees_are_counted_as_the_rows_show_them_also_if_visits_wait() {
    let (report, rows) = rows(&scenario(1, &format!("{WEAK}{OVERLOADED}")), |row| {
        (
            (row.client, row.key.to_owned()),
            row.write,
            row.returned.iter().max().copied(),
            row.staleness,
        )
    });
    let mut written = std::collections::BTreeMap::new();
    let mut read = std::collections::BTreeMap::new();
    let mut own_misses = 0;
    let mut steps_back = 0;
    for (session, write, newest, staleness) in rows {
        written.extend(write.map(|write| (session.clone(), write)));
        let Some(staleness) = staleness else { continue };
        // A write can only have seen writes with lower numbers.
        if newest < written.get(&session).copied() {
            assert!(staleness.own_writes > 0 && staleness.versions >= staleness.own_writes);
            own_misses += 1;
        }
        if newest < read.insert(session, newest).flatten() {
            assert!(staleness.own_reads > 0);
            steps_back += 1;
        }
    }
    let measured = &report.measurements;
    assert!(
        own_misses > 0 && measured.read_your_writes_violations >= Some(own_misses),
        "{report}"
    );
    assert!(
        steps_back > 0 && measured.monotonic_reads_violations >= Some(steps_back),
        "{report}"
    );
    assert!(Some(report.count(Counter::StaleReads)) > measured.read_your_writes_violations);
    let strong = scenario(1, &format!("r = 3\n{OVERLOADED}")).run(1).measurements;
    assert_eq!(
        [
            strong.read_your_writes_violations,
            strong.monotonic_reads_violations
        ],
        [Some(0); 2]
    );
}

#[test]
#[ignore = "second tier: slow"]
fn waits_and_missed_visits_count_alike_in_an_open_loop_and_in_its_listed_visits() {
    let open = scenario(2, "[workload.cart]\nclients = 2\ncarts = 10\nrate = 2000");
    let (report, taken) = rows(&open, |row| {
        (row.outcome, row.latency_us, row.sent_us - row.start_us)
    });
    let count = |outcome| taken.iter().filter(|row| row.0 == outcome).count() as u64;
    assert!(count("missed") > 500 && count("missed") == report.count(Counter::MissedVisits));
    assert_eq!(report.availability, count("ok") as f64 / taken.len() as f64);
    assert_eq!(
        report.measurements.visits - report.measurements.visits_succeeded,
        count("missed")
    );
    assert!(report.gets.latency.p99_us > 1_000_000 && taken.iter().all(|(_, took, waited)| took >= waited));
    let again = open.run_and_spell_out(1).1.run(1);
    assert_eq!(
        (again.trace_digest, again.gets, again.availability),
        (report.trace_digest, report.gets, report.availability)
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_seed_gives_an_open_loop_the_same_visits_whatever_the_cluster_does() {
    let [usual, others @ ..] = [
        "",
        "replication = 'leader'",
        "w = 3\n[workload]\nrouting = 'ring'",
    ]
    .map(|keys| {
        let tables = format!("{keys}\n[workload.cart]\nclients = 8\ncarts = 3\nremove = 0.3\nrate = 200");
        let (_, rows) = rows(&scenario(2, &tables), |row| {
            (row.kind == "get").then(|| (row.start_us, row.key.to_owned()))
        });
        std::collections::BTreeSet::from_iter(rows.into_iter().flatten())
    });
    assert!(usual.len() > 300 && others.iter().all(|other| *other == usual));
}

#[test]
fn neither_a_long_backoff_nor_a_very_slow_disk_outlasts_the_faults() {
    let workload = "[workload.cart]\nclients = 8\ncarts = 8\nrate = 50\n[[fault]]\nkill = \
         { at = '1s', lasts = '1s', node = 1 }";
    for keys in [
        "[workload]\nbackoff = '10m'",
        "[disk]\nslow = [{ node = 2, factor = 10_000 }, { node = 3, factor = 10_000 }]",
    ] {
        let (report, _) = rows(&scenario(4, &format!("{keys}\n{workload}")), |_| ());
        assert!(
            report.first_attempt_availability() < 1.0 && report.simulated_ns < 20_000_000_000,
            "{report}"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_healthy_run_misses_no_visit_of_its_last_moment() {
    let busy = scenario(1, "[workload.cart]\nclients = 14\ncarts = 200\nrate = 1500");
    let (report, late) = rows(&busy, |row| row.start_us < 1_000_000 && row.sent_us > 1_000_000);
    assert!(late.contains(&true) && report.availability == 1.0, "{report}");
}

#[test]
fn sticky_clients_leave_their_node_only_if_it_fails() {
    let tables = "[workload]\nrouting = 'sticky'\n[workload.cart]\nclients = 5\ncarts = 5\nrate = 100\n\
                  [[fault]]\nkill = { at = '1s', lasts = '200ms', node = 2 }";
    let (_, mut routes) = rows(&scenario(2, tables), |row| (row.client, row.end_us, row.node));
    routes.sort_unstable();
    routes.dedup_by_key(|(client, _, node)| (*client, *node));
    let routes: Vec<_> = routes.iter().map(|(client, _, node)| (*client, *node)).collect();
    assert_eq!(routes, [(1, 1), (2, 2), (2, 3), (3, 3), (4, 4), (5, 5)]);
}

#[test]
#[ignore = "second tier: slow"]
fn clients_that_know_the_ring_save_the_forwards() {
    let [random, ring] = ["random", "ring"].map(|routing| {
        scenario(
            2,
            &format!(
                "[workload]\nrouting = '{routing}'\n[workload.cart]\nclients = 9\ncarts = 50\nrate = 200"
            ),
        )
        .run(1)
    });
    assert!(
        random.count(Counter::Forwards) > 100 && ring.count(Counter::Forwards) == 0,
        "{ring}"
    );
    assert!(ring.puts.latency.p95_us < random.puts.latency.p95_us);
}

#[test]
fn a_backoff_outlasts_an_outage_that_quick_retries_do_not() {
    let [quick, patient] = ["", "backoff = '100ms'"].map(|backoff| {
        let faults = (1..=5)
            .map(|node| format!("[[fault]]\nkill = {{ at = '1s', lasts = '300ms', node = {node} }}\n"));
        let workload = "[workload.registers]\nclients = 50\nkeys = 50\nrate = 100\nretries = 9\n";
        rows(
            &scenario(
                2,
                &format!("[workload]\n{backoff}\n{workload}{}", String::from_iter(faults)),
            ),
            |_| (),
        )
        .0
    });
    assert!(
        quick.availability < 0.9 && patient.availability == 1.0,
        "{quick}\n{patient}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn sizes_a_changing_rate_and_a_slow_disk_show_in_the_metrics() {
    let run = |keys: &str| {
        let workload = "[workload.registers]\nclients = 50\nkeys = 900\nread = 0\nrate = 100";
        rows(&scenario(2, &format!("w = 3\n{keys}\n{workload}")), |row| {
            (row.start_us / 1_000_000, row.latency_us)
        })
    };
    let (plain, _) = run("");
    let (large, _) = run("[workload]\nvalue_bytes = 10_000");
    let per_put = large.measurements.bytes[&Traffic::Puts] / large.puts.succeeded;
    assert!(
        (20_000..35_000).contains(&per_put),
        "two copies and sometimes a forward: {per_put}"
    );
    let (_, rising) = run("[workload]\nrate_changes = [{ at = '1s', rate = 500 }]");
    let [before, after] = [0, 1].map(|second| rising.iter().filter(|row| row.0 == second).count());
    assert!(
        (70..130).contains(&before) && (430..570).contains(&after),
        "{before} {after}"
    );
    let (_, slow) = run("[disk]\nslow = [{ node = 2, factor = 15, at = '1s' }]");
    let [before, after] = [0, 1].map(|second| {
        slow.iter()
            .filter(|row| row.0 == second && row.1 > 25_000)
            .count()
    });
    assert!(before == 0 && after > 30, "{before} {after}");
    let (hot, _) = rows(
        &scenario(1, "[workload.registers]\nclients = 5\nkeys = 1\nrate = 100"),
        |_| (),
    );
    assert!(plain.measurements.imbalance < Some(1.2) && hot.measurements.imbalance > Some(1.6));
    assert_eq!(hot.measurements.out_of_balance, Some(1.0));
}

#[test]
#[ignore = "second tier: slow"]
fn each_row_of_a_file_is_one_request() {
    use RequestKind::{Delete, Get, Put};
    let listed = [
        (Put, "a"),
        (Put, "b c"),
        (Put, "a"),
        (Get, "a"),
        (Delete, "a"),
        (Get, "b c"),
        (Get, "late"),
    ];
    let file = RequestFile::scan("a.csv", move || {
        let row = |((kind, key), line): ((_, &str), u64)| {
            Ok(ListedRequest::new(
                Span::from_ms(150 * line),
                key.into(),
                kind,
                Some(5_000),
                line,
            ))
        };
        Ok(Box::new(listed.into_iter().zip(1..).map(row)))
    });
    let mut scenario = scenario(1, "[workload]\nfile = 'a.csv'\n[workload.registers]\nclients = 2");
    assert!(scenario.run(1).unfinished[0].starts_with("a.csv was not read"));
    scenario.set_requests(file.unwrap()).unwrap();
    let (report, rows) = rows(&scenario, |row| {
        format!(
            "{} {} {} {:?}",
            row.start_us / 1_000,
            row.kind,
            row.key,
            row.returned
        )
    });
    let played = [
        "150 put registers/a [WriteId(1)]",
        "300 put registers/b c [WriteId(2)]",
        "450 put registers/a [WriteId(3)]",
        "600 get registers/a [WriteId(3)]",
        "750 delete registers/a [WriteId(4)]",
        "900 get registers/b c [WriteId(2)]",
    ];
    assert_eq!(rows, played);
    assert!(
        report.measurements.requests_after_duration == Some(1)
            && report.measurements.bytes[&Traffic::Puts] > 30_000
    );
    let explicit = scenario.run_and_spell_out(1).1;
    assert_eq!(explicit.check_copy(&explicit.to_file(), &report), Ok(()));
}

#[test]
#[ignore = "second tier: slow"]
fn the_final_reads_do_not_swamp_slow_disks() {
    let tables = "partitions = 8\nanti_entropy_interval = '5s'\nrequest_timeout = '5s'\n\
                  replica_timeout = '500ms'\nstorage_wait_max = '0s'\n[disk]\n\
                  read = { fixed = { value = '60ms' } }\ndevice = { scanned = '1us', kib = '1us' }\n\
                  [workload.registers]\nclients = 50\nkeys = 5_000\nread = 0\nrate = 100";
    let report = scenario(20, tables).run(1);
    assert!(
        report.expectations_hold && report.simulated_ns > 90_000_000_000,
        "{report}"
    );
    assert_eq!(report.count(Counter::Suspicions), 0, "{report}");
}
