//! Drills that a seed draws, and the campaign that runs them.
//!
//! - **The cluster:** a layout of the fixed drills, six nodes in two sites, or three in three. N is 2, 3 or 5.
//!   Its past can have restarts, a changed `ttl` and a raised `n_val`.
//! - **The event:** its severity, a duration of up to ten minutes, and whether its node has clients. Two in five
//!   drills have a pair: overlapping or back-to-back outages, an outage during a join or a recovery, a site cut
//!   off, or all nodes losing power for up to a minute.
//! - **The traffic:** that of the fixed drills, with more false conditions and repeated deletes. Also, up to 48
//!   clients share a set, a counter and a map (`sharing.rs`). A put whose error says that nothing was done must
//!   leave no key.
//!
//! The final state must always be exact. Before that, only the planned faults excuse an answer (`excuses.rs`).
//! With N of 3 or more, a single event excuses no failed call and no wrong answer. A node that was cut off may
//! refuse an attempt until it has heard its peers again (`detection_time`), but the client's retry must succeed.
//!
//! Each seed also runs one of the loads in `loads.rs`.

mod application;
mod budgets;
mod cold_keys;
mod excuses;
mod findings;
mod loads;
mod plan;
mod probes;
mod sharing;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use self::findings::{Failure, Findings};
use self::plan::Plan;
use crate::{check_exemptions, fork, on_every_core, parse_seeds, print, simulate};

fn run(plan: &Plan) -> Findings {
    let findings = Arc::default();
    let result = simulate(&application::new(plan, &findings), plan.scenario(), plan.seed);
    let mut findings: Findings = std::mem::take(&mut findings.lock().unwrap());

    match result {
        Err(cause) => findings.fail(Failure::Checker, cause),
        Ok(report) if !findings.is_verified || !report.missed_faults.is_empty() => {
            let text = format!(
                "the final reads or these faults are missing: {:?}",
                report.missed_faults
            );
            findings.fail(Failure::Incomplete, text);
        }
        Ok(report) => {
            if let Err(text) = check_exemptions(&report, &plan.exemptions()) {
                findings.fail(Failure::Exemption, text);
            }
            budgets::check(plan, &report, &mut findings);
        }
    }

    loads::run(plan.seed, &mut findings);
    findings
}

#[test]
#[ignore = "second tier: slow"]
fn campaign() {
    fork::with_settings(run_campaign);
}

/// With N = 2, gets fail until a restored node has recovered, and this drill restores one during a copy round.
#[test]
#[ignore = "second tier: slow"]
fn a_copy_round_does_not_slow_a_recovery() {
    assert_passes(8_100_756, "event=restore n=2");
}

#[test]
#[ignore = "second tier: slow"]
fn a_dead_node_and_a_paused_one_do_not_use_up_a_calls_attempts() {
    assert_passes(8_100_779, "event=overlap n=5");
}

fn assert_passes(seed: u64, words: &str) {
    let plan = Plan::draw(seed);
    assert!(plan.matches(words), "the seed draws another drill: {plan}");
    let findings = run(&plan);
    assert!(findings.failures.is_empty(), "{findings}");
}

fn run_campaign() {
    let seeds = parse_seeds(&std::env::var("CARTWHEEL_DRILL_SEEDS").unwrap_or_else(|_| "0..20".into()));
    let filter = std::env::var("CARTWHEEL_DRILLS").unwrap_or_default();
    let seeds: Vec<u64> = seeds.filter(|&seed| Plan::draw(seed).matches(&filter)).collect();
    assert!(!seeds.is_empty(), "no seed of the range draws such a drill");
    let count = seeds.len();
    let queue = Mutex::new(seeds.into_iter());
    let results = Mutex::new(BTreeMap::new());

    on_every_core(|| {
        for seed in std::iter::from_fn(|| queue.lock().unwrap().next()) {
            let plan = Plan::draw(seed);
            let findings =
                std::panic::catch_unwind(|| run(&plan)).unwrap_or_else(|panic| Findings::of_panic(&*panic));
            if !findings.failures.is_empty() {
                print(&format!(
                    "FAILED just drawn-drills {seed}..{}{}\n{plan}\n{findings}",
                    seed + 1,
                    fork::arguments("")
                ));
            }

            let mut results = results.lock().unwrap();
            results.insert(seed, findings);
            if results.len() % 100 == 0 {
                print(&format!("{} of {count} drills", results.len()));
            }
        }
    });

    let results = results.into_inner().unwrap();
    let mut seeds_by_kind: BTreeMap<Failure, Vec<u64>> = BTreeMap::new();
    for (seed, findings) in &results {
        for kind in findings.failures.keys() {
            seeds_by_kind.entry(*kind).or_default().push(*seed);
        }
    }
    for (kind, seeds) in seeds_by_kind {
        let examples = &seeds[..seeds.len().min(12)];
        print(&format!("{:5} {kind:?}, such as {examples:?}", seeds.len()));
    }

    let excused: u64 = results.values().map(|findings| findings.excused).sum();
    print(&format!("{excused} failed calls and stale reads were excused"));
    let failed = results
        .values()
        .filter(|findings| !findings.failures.is_empty())
        .count();
    assert!(failed == 0, "{failed} of {} drills failed", results.len());
}
