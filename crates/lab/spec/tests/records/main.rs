//! Compares the real records of one key with the specification, in seeded histories that combine all
//! features.
//!
//! A history consists of requests, merges, expiry, restarts and reaping, and is checked after every step. Some
//! histories change only one element or field, so that their requests conflict more often, and some of those
//! consist mostly of retries. Long histories also check that only restarts make an empty key grow.
//!
//! `CARTWHEEL_HISTORIES=FROM..TO` selects other seeds for the short and the longest histories. A failure is
//! shrunk and printed as a list of steps.

mod growth;
mod reading;
mod requests;
mod rules;
mod steps;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;

use cartwheel_core::datatype::Kind;

use self::steps::{Ending, Setup, Source, Step, Subject, What};
use self::world::{Failure, World};

fn run(setup: &Setup, steps: &[Step]) -> Result<(), (usize, Failure)> {
    let mut world = World::new(setup.clone());
    steps
        .iter()
        .enumerate()
        .try_for_each(|(index, step)| world.play(step).map_err(|failure| (index, failure)))
}

/// Removes progressively shorter runs of steps, as long as the history still fails in the same way.
fn shrink(setup: &Setup, mut steps: Vec<Step>, kind: &str) -> Vec<Step> {
    const STEPS_PLAYED_MAX: usize = 40_000;
    let mut played = 0;
    let mut length = steps.len() / 2;
    while length > 0 && played < STEPS_PLAYED_MAX {
        let count_before = steps.len();
        let mut start = 0;
        while start + length <= steps.len() && played < STEPS_PLAYED_MAX {
            let shorter = [&steps[..start], &steps[start + length..]].concat();
            played += shorter.len();
            match run(setup, &shorter) {
                Err((index, failure)) if failure.kind == kind => steps = shorter[..=index].to_vec(),
                _ => start += length,
            }
        }
        if length > 1 || steps.len() == count_before {
            length /= 2;
        }
    }
    steps
}

/// Panics with the shortest example of each kind of failure.
fn check_all(seeds: Range<u64>, generate: fn(u64) -> (Setup, Vec<Step>)) {
    const SHRUNK_MAX: usize = 2;
    let mut failed: BTreeMap<String, Vec<u64>> = BTreeMap::new();
    for seed in seeds {
        let (setup, steps) = generate(seed);
        if let Err((_, failure)) = run(&setup, &steps) {
            failed.entry(failure.kind).or_default().push(seed);
        }
    }
    let mut report = String::new();
    for (kind, seeds) in &failed {
        let shrunk = seeds.iter().take(SHRUNK_MAX).map(|&seed| {
            let (setup, mut steps) = generate(seed);
            steps.truncate(run(&setup, &steps).unwrap_err().0 + 1);
            (seed, shrink(&setup, steps, kind), setup)
        });
        let (seed, steps, setup) = shrunk.min_by_key(|(_, steps, _)| steps.len()).unwrap();
        let text = run(&setup, &steps).unwrap_err().1.text;
        report += &format!(
            "{kind}, in {} seeds. Seed {seed}, {} steps: {text}\n  {setup:?}\n",
            seeds.len(),
            steps.len()
        );
        report.extend(steps.iter().take(40).map(|step| format!("  {step:?}\n")));
    }
    assert!(failed.is_empty(), "\n{report}");
}

fn seeds_or(default: Range<u64>) -> Range<u64> {
    std::env::var("CARTWHEEL_HISTORIES").map_or(default, |text| {
        let (from, to) = text
            .split_once("..")
            .expect("CARTWHEEL_HISTORIES must be FROM..TO");
        from.parse().unwrap()..to.parse().unwrap()
    })
}

#[test]
fn short_histories_follow_the_specification() {
    check_all(seeds_or(0..1_500), steps::short_history);
}

#[test]
fn short_histories_of_one_field_follow_the_specification() {
    check_all(seeds_or(0..1_000), steps::focused_history);
}

#[test]
fn short_histories_of_many_retries_follow_the_specification() {
    check_all(seeds_or(0..1_000), steps::retried_history);
}

#[test]
fn short_histories_with_touches_follow_the_specification() {
    check_all(seeds_or(0..400), steps::renewed_history);
}

#[test]
fn short_histories_of_a_large_deleted_map_follow_the_specification() {
    check_all(seeds_or(0..100), steps::large_map_history);
}

/// Only about one short history in 30,000 hits this case.
#[test]
fn a_retry_at_a_node_that_has_missed_an_expiry_does_not_bring_the_replaced_value_back() {
    let setup = Setup {
        subject: steps::SUBJECTS[0],
        request_ids_max: 256,
        steps_without_logs: 0,
        retries_max: 32,
    };
    let put = |context, ttl| Step::Write {
        client: 1,
        at: 0,
        what: What::Usual(0),
        context,
        ttl,
    };
    let steps = [
        put(Source::None, None),
        Step::Sync { from: 0, to: 2 },
        put(Source::NewRead, Some(1)),
        Step::Sweep { at: 0 },
        put(Source::None, None),
        Step::Retry { client: 1, at: 2 },
        Step::Sync { from: 2, to: 0 },
        Step::Sync { from: 0, to: 2 },
    ];
    run(&setup, &steps).unwrap();
}

fn check_set(steps: &[Step]) {
    let setup = Setup {
        subject: Subject::DataType(Kind::Set),
        request_ids_max: 256,
        steps_without_logs: 0,
        retries_max: 32,
    };
    run(&setup, steps).unwrap();
}

fn write(at: usize, what: What, context: Source, ttl: Option<u64>) -> Step {
    Step::Write {
        client: 0,
        at,
        what,
        context,
        ttl,
    }
}

const ADD_MILK: What = What::Usual(0);
const ADD_TEA: What = What::Usual(1);
const REMOVE_MILK: What = What::Usual(4);

#[test]
fn a_set_stays_replaced_after_the_plain_value_has_expired() {
    check_set(&[
        write(0, ADD_MILK, Source::None, None),
        Step::Sync { from: 0, to: 1 },
        write(0, What::Put, Source::NewRead, Some(1)),
        write(1, ADD_TEA, Source::None, None),
        write(0, ADD_TEA, Source::None, None),
    ]);
}

#[test]
fn a_deferred_remove_covers_a_generation_that_had_expired_for_its_read() {
    check_set(&[
        write(0, ADD_TEA, Source::None, Some(1)),
        write(0, ADD_MILK, Source::None, Some(1)),
        Step::Read { client: 0, at: 0 },
        write(1, REMOVE_MILK, Source::LastRead, None),
    ]);
}

#[test]
fn the_tombstone_of_a_counter_does_not_grow_with_its_expiries() {
    let setup = Setup {
        subject: Subject::DataType(Kind::Counter),
        request_ids_max: 256,
        steps_without_logs: 0,
        retries_max: 2,
    };
    let round = [
        write(0, What::Usual(0), Source::None, Some(1)),
        write(0, What::Usual(0), Source::None, None),
        Step::Empty { by: Ending::Delete },
    ];
    run(&setup, &round.repeat(200)).unwrap();
}

#[test]
fn a_delete_keeps_the_totals_of_a_retained_tombstone_that_its_read_has_missed() {
    let setup = Setup {
        subject: Subject::DataType(Kind::Counter),
        request_ids_max: 256,
        steps_without_logs: 0,
        retries_max: 32,
    };
    let count = |at| write(at, What::Usual(0), Source::None, None);
    // A read has the counts only in every other step.
    for idle_steps in 0..2 {
        let mut steps = vec![Step::Sweep { at: 0 }; idle_steps];
        steps.extend([
            count(0),
            Step::Read { client: 0, at: 0 },
            count(1),
            Step::Sync { from: 1, to: 0 },
            write(0, What::Delete, Source::NewRead, None),
            count(1),
            Step::Stamp { at: 0 },
            write(0, What::Delete, Source::LastRead, None),
        ]);
        run(&setup, &steps).unwrap();
    }
}

#[test]
fn a_deferred_remove_outlasts_deletes_whose_clients_have_not_seen_the_element() {
    // Node 2 lacks the version with the remove.
    for at in [1, 2] {
        for context in [Source::NewRead, Source::LastRead] {
            check_set(&[
                write(0, ADD_MILK, Source::None, None),
                Step::Read { client: 0, at: 0 },
                write(1, REMOVE_MILK, Source::LastRead, None),
                Step::Read { client: 0, at: 1 },
                write(at, What::Delete, context, None),
                write(1, What::Delete, Source::NewRead, None),
                write(1, What::Delete, Source::NewRead, None),
            ]);
        }
    }
}

#[test]
fn a_delete_covers_an_attempt_on_which_another_update_has_built() {
    for kind in [Kind::Counter, Kind::GSet, Kind::Set, Kind::Map, Kind::Hll] {
        for (deleted_at, built_at) in [(0, 1), (1, 0)] {
            let setup = Setup {
                subject: Subject::DataType(kind),
                request_ids_max: 256,
                steps_without_logs: 0,
                retries_max: 32,
            };
            let add = Step::Write {
                client: 1,
                at: 0,
                what: ADD_MILK,
                context: Source::None,
                ttl: None,
            };
            let steps = [
                add,
                Step::Retry { client: 1, at: 1 },
                write(built_at, ADD_TEA, Source::None, None),
                write(deleted_at, What::Delete, Source::NewRead, None),
            ];
            run(&setup, &steps).unwrap_or_else(|failure| panic!("{kind:?}: {failure:?}"));
        }
    }
}

/// Runs the short history of `seed`. The tests below name seeds whose cases are too rare for the default range.
fn check_seed(seed: u64) {
    check_all(seed..seed + 1, steps::short_history);
}

#[test]
fn a_blind_write_does_not_delete_what_expired_on_its_node_and_was_renewed_on_another() {
    check_seed(17_910);
    check_seed(79_494);
}

#[test]
fn a_remove_covers_content_that_had_expired_for_its_read_and_was_renewed_since() {
    check_seed(27_020);
    check_seed(84_199);
}

#[test]
fn a_counter_remembers_a_retry_that_it_knows_only_from_a_delete() {
    check_seed(18_670);
}

#[test]
fn a_retry_that_stands_for_another_add_is_not_withdrawn() {
    check_seed(130_318);
    check_all(179_271..179_272, steps::focused_history);
    check_all(4_421..4_422, steps::retried_history);
}

#[test]
fn a_remove_of_a_retried_increment_keeps_an_increment_that_only_its_retries_have_seen() {
    check_all(15_075..15_076, steps::retried_history);
}

#[test]
fn a_removed_add_whose_retry_overwrites_another_retried_add_does_not_take_that_along() {
    let setup = Setup {
        subject: Subject::DataType(Kind::Set),
        request_ids_max: 256,
        steps_without_logs: 0,
        retries_max: 32,
    };
    let add = |client, at| Step::Write {
        client,
        at,
        what: ADD_MILK,
        context: Source::None,
        ttl: None,
    };
    let steps = [
        add(1, 0),
        write(0, REMOVE_MILK, Source::NewRead, None),
        Step::Sync { from: 0, to: 1 },
        add(2, 0),
        Step::Retry { client: 2, at: 1 },
        // Only a third attempt writes the element again.
        Step::Retry { client: 1, at: 1 },
        Step::Retry { client: 1, at: 1 },
        Step::Sync { from: 0, to: 1 },
        Step::Sync { from: 1, to: 0 },
    ];
    run(&setup, &steps).unwrap();
}

#[test]
fn expired_values_do_not_pile_up_beside_content_that_stays() {
    const TTL: u64 = 20;
    let write = |what, ttl| write(0, what, Source::None, ttl);
    for subject in steps::SUBJECTS {
        for long_ttl in [None, Some(100 * TTL)] {
            let mut world = World::new(Setup {
                subject,
                request_ids_max: 256,
                steps_without_logs: 0,
                retries_max: 32,
            });
            world.play(&write(What::Usual(0), long_ttl)).unwrap();
            for _ in 0..2 * TTL {
                world.play(&write(What::Put, Some(TTL))).unwrap();
                world.play(&Step::Sweep { at: 0 }).unwrap();
            }
            let expired = world
                .state(0)
                .versions()
                .iter()
                .filter(|version| version.has_expired())
                .count();
            assert!(expired <= 1, "{expired} tombstones beside {subject:?}");
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn histories_of_3_000_steps_follow_the_specification_and_do_not_grow() {
    check_all(0..steps::SUBJECTS.len() as u64, |seed| {
        steps::long_history(seed, 3_000)
    });
}

#[test]
#[ignore = "slow: runs in the second test tier"]
fn histories_of_100_000_steps_follow_the_specification_and_do_not_grow() {
    // These seeds give a set and a map. `just ci-full` runs all subjects.
    check_all(seeds_or(4..6), |seed| steps::long_history(seed, 100_000));
}
