//! Exhaustive search of all schedules of small stories, up to a few deviations.
//!
//! The simulator samples large runs. This search instead runs the real core through *all* schedules up to a
//! bound, and so finds the fewest faults that cause a failure. `docs/design/exact-limits.md` has the results.
//!
//! A *story* is a few actions on one key. It runs as *steps*: a node reads a request, applies an update, syncs,
//! sends a message or responds. Steps run in order unless the schedule inserts a *deviation*:
//!
//! - A message is lost, overtaken, or held until the faults end. A response is lost.
//! - A disk hangs. A node is paused, killed, restarted, cut off from its peers, or loses power.
//! - One clock jumps a day ahead or back, and stays wrong.
//!
//! All but overtaking count as faults. They last until the story ends, or until an attempt fails with fewer than
//! two healthy nodes. Then the cluster heals, and a client reads through each node. Clients follow the Rust
//! client's retry rule, and with one fault they must succeed. Some stories also run with clients that never
//! retry. A node that resumes from a pause drops abandoned requests.
//!
//! The tests try one deviation at every step, and up to two at the steps that decide who learns of a write.
//! `CARTWHEEL_DEVIATIONS=3` allows one more.
//!
//! The search omits ring changes, lost disks, maps and buckets that keep no siblings. Gossip, failure detection
//! and tree comparisons fail only with their node. The ring has eight partitions.

mod client;
mod deviation;
mod judge;
mod machine;
mod search;
mod story;
mod world;

use std::time::Duration;

use cartwheel_core::bucket::Datatype;
use cartwheel_core::flaw::Flaw;
use cartwheel_core::retry::RetryPolicy;

use self::deviation::Placement;
use self::judge::{Exemption, Guarantee, Verdict};
use self::search::search;
use self::story::Action::*;
use self::story::Line::*;
use self::story::Story;

const PUTS: Story = Story::new(
    "puts",
    3,
    &[Then(1, Put("milk")), Together(2, Put("eggs")), Then(3, Get)],
);
const RACE: Story = Story::new("race", 4, &[Then(2, Create("ann")), Together(4, Create("bob"))]);
const RETURN: Story = Story::new(
    "return",
    3,
    &[
        Given(1, Put("milk")),
        Then(1, Replace("eggs")),
        Recover,
        Then(1, Put("tea")),
    ],
);
const DELETE: Story = Story::new("delete", 3, &[Then(1, Put("milk")), Then(2, Delete)]);
const LATE_DELETE: Story = Story::new(
    "late delete",
    3,
    &[Given(1, Put("milk")), Then(1, Delete), Meanwhile(2, Put("eggs"))],
);
const FORWARD: Story = Story::new("forward", 4, &[Then(4, Put("milk")), Then(2, Delete)]);
const REAPING: Story = Story::new(
    "reaping",
    4,
    &[
        Then(1, Put("milk")),
        Given(2, Delete),
        Wait(Duration::from_secs(35)),
    ],
);
/// n2 sends its write to n3 last, and n3 is where the client retries.
const RETRY: Story = Story::new("retry", 3, &[Then(2, Put("milk")), Meanwhile(1, Delete)]);
const RETRY_REPLACED: Story = Story::new(
    "retry, replaced",
    3,
    &[Then(2, Put("milk")), Meanwhile(1, Replace("eggs"))],
);
const RETRIED_INCREMENT: Story = Story::new(
    "retried increment",
    3,
    &[Then(2, Increment("1")), Meanwhile(1, Delete)],
)
.of(Datatype::Counter);
const RETRIED_ADD: Story = Story::new(
    "retried add",
    3,
    &[Then(2, Add("milk")), Meanwhile(1, Remove("milk"))],
)
.of(Datatype::Set);
const COUNTER: Story = Story::new(
    "counter",
    3,
    &[Then(1, Increment("1")), Meanwhile(2, Increment("10"))],
)
.of(Datatype::Counter);
const DELETED_COUNTER: Story =
    Story::new("deleted counter", 3, &[Then(1, Increment("1")), Given(2, Delete)]).of(Datatype::Counter);
const SET: Story = Story::new("set", 3, &[Then(1, Add("milk")), Then(2, Remove("milk"))]).of(Datatype::Set);
const SET_RACE: Story = Story::new(
    "set race",
    3,
    &[
        Given(3, Add("eggs")),
        Then(1, Add("milk")),
        Together(2, Remove("eggs")),
    ],
)
.of(Datatype::Set);
const EXPIRY: Story = Story::new(
    "expiry",
    3,
    &[
        Then(1, PutFor("milk", 3_600)),
        Together(2, PutFor("eggs", 2)),
        Wait(Duration::from_secs(3)),
        Given(3, Get),
    ],
);

/// Asserts that no schedule violates a guarantee, and that a single fault needs no exemption.
#[expect(clippy::print_stdout, reason = "the docs take their counts from this output")]
fn check(story: Story) {
    let max: usize = std::env::var("CARTWHEEL_DEVIATIONS").map_or(2, |text| text.parse().unwrap());
    for (what, story, placement, max) in [
        ("main steps", story, Placement::MainSteps, max),
        ("every step", story, Placement::EveryStep, max - 1),
    ] {
        let report = search(story, placement, max);
        println!("{}, {what}: {report}", story.name);
        for (&(verdict, faults), finding) in &report.findings {
            assert!(
                matches!(verdict, Verdict::Exempt(_)) && faults > 1,
                "{verdict:?} with {faults} fault(s):\n{}",
                finding.shortest
            );
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn concurrent_puts_are_all_kept() {
    check(PUTS);
}

#[test]
#[ignore = "second tier: slow"]
fn one_conditional_put_wins() {
    check(RACE);
    check(RACE.by_riak_clients());
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_returns_loses_no_write() {
    check(RETURN);
}

#[test]
#[ignore = "second tier: slow"]
fn a_deleted_value_stays_deleted() {
    check(DELETE);
    check(DELETE.by_riak_clients());
}

#[test]
#[ignore = "second tier: slow"]
fn a_retried_delete_spares_a_later_put() {
    check(LATE_DELETE);
}

#[test]
#[ignore = "second tier: slow"]
fn a_forwarded_put_stays_deleted() {
    check(FORWARD);
    check(FORWARD.by_riak_clients());
}

#[test]
#[ignore = "second tier: slow"]
fn a_reaped_key_stays_deleted() {
    check(REAPING);
}

#[test]
#[ignore = "second tier: slow"]
fn a_retried_put_stays_deleted_or_replaced() {
    check(RETRY);
    check(RETRY_REPLACED);
}

#[test]
#[ignore = "second tier: slow"]
fn a_retried_increment_stays_deleted() {
    check(RETRIED_INCREMENT);
}

#[test]
#[ignore = "second tier: slow"]
fn a_retried_add_stays_removed() {
    check(RETRIED_ADD);
}

#[test]
#[ignore = "second tier: slow"]
fn an_increment_counts_once() {
    check(COUNTER);
}

#[test]
#[ignore = "second tier: slow"]
fn a_deleted_counter_stays_deleted() {
    check(DELETED_COUNTER);
}

#[test]
#[ignore = "second tier: slow"]
fn a_removed_element_stays_removed() {
    check(SET);
}

#[test]
#[ignore = "second tier: slow"]
fn a_concurrent_add_and_remove_both_take_effect() {
    check(SET_RACE);
}

#[test]
#[ignore = "second tier: slow"]
fn values_expire_on_time() {
    check(EXPIRY);
}

#[test]
#[ignore = "second tier: slow"]
fn no_single_fault_lets_a_retry_undo_another_clients_delete() {
    for story in [RETRY, RETRIED_INCREMENT, RETRIED_ADD] {
        let report = search(story, Placement::EveryStep, 1);
        let finding = report.findings.values().next();
        assert_eq!(finding.map(|finding| &finding.shortest), None, "{}", story.name);
    }
}

/// Returns the verdict and the fault count of the shortest failing schedule.
fn first_failure(story: Story) -> Option<(Verdict, usize)> {
    search(story, Placement::MainSteps, 2).findings.into_keys().next()
}

#[test]
#[ignore = "second tier: slow"]
fn one_fault_brings_a_removed_element_back_if_attempts_have_no_numbers() {
    let story = Story {
        retries: RetryPolicy::Named,
        ..RETRIED_ADD
    };
    let report = search(story, Placement::EveryStep, 1);
    assert_eq!(
        report.findings.into_keys().next(),
        Some((Verdict::Exempt(Exemption::RepeatedAdd), 1))
    );
}

#[test]
#[ignore = "second tier: slow"]
fn the_search_finds_planted_bugs() {
    for (flaw, story, guarantee, faults) in [
        (Flaw::ExpiryTakesSiblings, EXPIRY, Guarantee::Kept, 0),
        (Flaw::ConditionOnlyRead, RACE, Guarantee::OneWinner, 0),
        (Flaw::AmnesiaReusesActor, RETURN, Guarantee::Kept, 1),
        (Flaw::WCountsPartitions, PUTS, Guarantee::AllShown, 1),
        (
            Flaw::HungDiskPassesPutOn,
            DELETE.by_riak_clients(),
            Guarantee::StaysDeleted,
            1,
        ),
        (
            Flaw::RetryNewCoordinator,
            Story::new("forwarded increment", 4, &[Then(4, Increment("1"))]).of(Datatype::Counter),
            Guarantee::Once,
            1,
        ),
        (
            Flaw::ForwardWithoutHandshake,
            FORWARD.by_riak_clients(),
            Guarantee::StaysDeleted,
            2,
        ),
        (
            Flaw::RepairTreatsMissingAsStale,
            REAPING,
            Guarantee::StaysDeleted,
            2,
        ),
    ] {
        let found = first_failure(Story {
            flaw: Some(flaw),
            ..story
        });
        assert_eq!(found, Some((Verdict::Broken(guarantee), faults)), "{flaw}");
    }
}
