//! Tests that each metric means what the manual says, and means the same in both designs.

use cartwheel_sim::report::Service;
use cartwheel_sim::scenario::Counter;
use cartwheel_sim::{Report, ScenarioFile};

fn run(duration: &str, rest: &str) -> Report {
    format!("name = 'a'\nabout = ''\nduration = '{duration}'\nsettle = '60s'\n{rest}")
        .parse::<ScenarioFile>()
        .unwrap()
        .run(1)
}

#[test]
fn a_write_that_a_later_put_overwrites_is_not_lost() {
    let lost = |judge_every| {
        let clients = "workload.registers = \
             { clients = 5, keys = 2, read = 0, strict = 1, think.exponential.mean = '200ms' }";
        let slow = "network.latency.fixed.value = '20ms'";
        run(
            "12s",
            &format!(
                "judge_every = '{judge_every}'\ncluster = {{ nodes = 3, last_write_wins = true }}\n{slow}\n\
             {clients}"
            ),
        )
        .lost_writes
    };
    assert!(
        lost("0s") <= 8,
        "only the last write of a client to a key can be lost"
    );
    assert_eq!(lost("1s"), lost("0s"));
}

#[test]
fn a_put_that_loses_to_a_later_write_has_still_overwritten_earlier_ones() {
    let report = run(
        "3s",
        "cluster = { nodes = 3, r = 1, w = 1, last_write_wins = true }
        workload.cart = { clients = 2, carts = 1, rate = 1 }
        fault = [{ partition = { at = '100ms', lasts = '2s', side = [1] } }]
        visit = [
            { at = '200ms', client = 1, cart = 0, does = 'add_blindly', write.node = 2 },
            { at = '300ms', client = 1, cart = 0, does = 'add_blindly', write.node = 2 },
            { at = '900ms', client = 2, cart = 0, does = 'add', read.node = 1, write.node = 1 },
        ]",
    );
    assert_eq!((report.acked_writes, report.lost_writes), (3, 1), "{report}");
}

#[test]
fn a_put_that_is_lost_overwrites_nothing() {
    let clock_ahead = "{ clock_jump = { at = '0s', node = 2, by_ms = 60000 } }";
    let lost_disk = "{ partition = { at = '500ms', lasts = '12s', side = [1] } },
        { wipe_disk = { at = '11s', lasts = '100ms', node = 1 } }";
    let put = |(at_ms, node)| {
        format!("{{ at = '{at_ms}ms', client = 1, cart = 0, does = 'add_blindly', write.node = {node} }}")
    };
    let visits = [(200, 2), (300, 2), (600, 1), (700, 1), (800, 1)]
        .map(put)
        .join(", ");
    for faults in [clock_ahead, lost_disk] {
        for judge_every in ["0s", "1s"] {
            let text = format!(
                "judge_every = '{judge_every}'\nfault = [{faults}]\nvisit = [{visits}]
                cluster = {{ nodes = 3, w = 1, last_write_wins = true }}
                workload.registers = {{ clients = 1, keys = 1, rate = 1 }}"
            );
            let report = run("12s", &text);
            assert_eq!((report.acked_writes, report.lost_writes), (5, 3), "{report}");
        }
    }
}

#[test]
fn no_put_succeeds_while_all_syncs_fail() {
    let faults = [1, 2, 3]
        .map(|node| format!("{{ sync_errors = {{ at = '0s', lasts = '2s', node = {node} }} }}"))
        .join(", ");
    let clients =
        "workload.registers = { clients = 1, keys = 1, read = 0, retries = 0, think.fixed.value = '50ms' }";
    let report = run("1s", &format!("cluster.nodes = 3\n{clients}\nfault = [{faults}]"));
    assert!(
        report.puts.attempted > 0 && report.puts.succeeded == 0,
        "{report}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_collapse_after_a_load_spike_is_detected() {
    let recovers = |wait_max| {
        let text = format!(
            "cluster = {{ nodes = 5, storage_wait_max = '{wait_max}' }}
            [disk]
            read.fixed.value = '4ms'
            write.fixed.value = '4ms'
            device = {{ scanned = '20us', kib = '1us' }}
            [workload]
            rate_changes = [{{ at = '5s', rate = 900 }}, {{ at = '8s', rate = 300 }}]
            registers = {{ clients = 2000, keys = 2000, read = 0.9, rate = 300, retries = 0 }}"
        );
        let result = &run("14s", &text).judgement.service[&Service::Recovers];
        (result.cases(), result.violations())
    };
    assert_eq!([recovers("0s"), recovers("200ms")], [(1, 1), (1, 0)]);
}

#[test]
fn the_leader_design_supports_link_faults() {
    let report = run(
        "2s",
        "cluster = { nodes = 3, replication = 'leader' }
        workload.registers = { clients = 2, keys = 2, rate = 50 }
        fault = [
            { slow_node = { at = '100ms', lasts = '300ms', node = 1, factor = 20 } },
            { drop_acks = { at = '500ms', lasts = '300ms', from = [2, 3], to = [1] } },
            { late_link = { at = '1s', lasts = '300ms', from = [1], to = [2], percent = 50, by = '100ms' } },
        ]",
    );
    let counts =
        [Counter::SlowNodes, Counter::AckDrops, Counter::LateLinks].map(|counter| report.count(counter));
    assert!(counts == [1; 3] && report.expectations_hold, "{report}");
}

const LONG_TAIL: &str = "network.latency.pareto = { min = '1ms', alpha = 1.2, max = '300ms' }
    workload.ycsb = { mix = 'a', clients = 50, keys = 20, rate = 200 }";

#[test]
fn both_designs_wait_for_earlier_messages_or_neither_does() {
    let medians = |ordered| {
        ["leaderless", "leader"].map(|design| {
            let rest = format!(
                "cluster = {{ nodes = 3, replication = '{design}' }}\nnetwork.ordered = {ordered}\n\
                 {LONG_TAIL}"
            );
            run("1s", &rest).puts.latency.p50_us
        })
    };
    let [unordered, ordered] = [false, true].map(medians);
    assert!(unordered[1] < 2 * unordered[0], "{unordered:?}");
    assert!(
        ordered[0] > unordered[0] && ordered[1] > unordered[1],
        "{ordered:?} {unordered:?}"
    );
}

#[test]
fn a_confirmed_read_takes_a_round_trip_and_no_sync() {
    let slowest_get_us = |reads, faults| {
        let rest = format!(
            "cluster = {{ nodes = 3, replication = 'leader', leader_reads = '{reads}' }}
            network.latency.fixed.value = '1ms'
            disk = {{ read.fixed.value = '0s', write.fixed.value = '0s', sync.fixed.value = '10ms' }}
            workload.registers = {{ clients = 1, keys = 1, rate = 1 }}
            visit = [{{ at = '10ms', client = 1, key = 0, does = 'read', read = {{ node = 1 }} }}]
            fault = [{faults}]"
        );
        run("1s", &rest).gets.latency.max_us
    };
    assert_eq!(
        ["local", "confirmed", "log"].map(|reads| slowest_get_us(reads, "")),
        [2_000, 4_000, 14_000]
    );
    let stall = "{ disk_stall = { at = '0s', lasts = '100ms', node = 1, what = 'syncs' } }";
    assert_eq!(slowest_get_us("confirmed", stall), 4_000);
    assert!(slowest_get_us("log", stall) > 90_000);
}

#[test]
fn a_deposed_leader_gets_no_confirmation() {
    let is_linearizable = |reads| {
        let rest = format!(
            "cluster = {{ nodes = 3, replication = 'leader', leader_reads = '{reads}' }}
            workload.cart = {{ clients = 6, carts = 2, think.exponential.mean = '20ms' }}
            fault = [{{ partition = {{ at = '500ms', lasts = '2s', side = [1] }} }}]"
        );
        run("3s", &rest).oracles[Report::LINEARIZABLE].violations() == 0
    };
    assert_eq!(["confirmed", "local"].map(is_linearizable), [true, false]);
}

#[test]
fn only_the_suspicion_of_a_reachable_node_is_false() {
    let suspicions = |fault| {
        let rest = format!(
            "cluster.nodes = 4\nworkload.registers = {{ clients = 20, keys = 20, rate = 60 }}\nfault = \
             [{{ {fault} }}]"
        );
        let report = run("2s", &rest);
        (
            report.count(Counter::Suspicions),
            report.measurements.false_suspicions.unwrap(),
        )
    };
    let (all, wrong) = suspicions("slow_node = { at = '0s', lasts = '2s', node = 1, factor = 2000 }");
    assert!(all > 0 && wrong == all, "{wrong} of {all}");
    for fault in [
        "crash = { at = '0s', lasts = '1500ms', node = 1 }",
        "partition = { at = '0s', lasts = '1500ms', side = [1] }",
    ] {
        let (all, wrong) = suspicions(fault);
        assert!(all > 0 && wrong == 0, "{fault}: {wrong} of {all}");
    }
}

#[test]
fn a_seed_decides_which_keys_a_fault_hits_if_homes_are_shuffled() {
    let copies_of_n1 = |shuffles, seed| {
        let text = format!(
            "name = 'a'\nabout = ''\nduration = '100ms'\nsettle = '60s'
            cluster = {{ nodes = 6, homes = [[1, 2, 3], [4, 5, 6]], shuffle_homes = {shuffles} }}
            workload.registers = {{ clients = 1, keys = 1, read = 0, think.fixed.value = '20ms' }}"
        );
        text.parse::<ScenarioFile>().unwrap().run(seed).measurements.nodes[0].copies
    };
    let varies = |shuffles| (1..8).any(|seed| copies_of_n1(shuffles, seed) != copies_of_n1(shuffles, 0));
    assert_eq!([false, true].map(varies), [false, true]);
}

#[test]
fn a_get_after_a_reaped_delete_is_not_stale() {
    let report = run(
        "3s",
        "cluster = { nodes = 3, last_write_wins = true, reap_after = '50ms' }
        workload.registers = { clients = 1, keys = 20, read = 0.7, delete = 0.1, think.exponential.mean = '5ms' }",
    );
    assert!(
        report.count(Counter::TombstonesReaped) > 0 && report.count(Counter::StaleReads) == 0,
        "{report}"
    );
}
