//! Property tests for buckets that show one value, and for last-write-wins.
//!
//! They run random histories on a few stores, and check that a store never shows a write if it also has a
//! later write whose client had read it. This must hold whatever the clocks say, and however late a second
//! node coordinates a forwarded write.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use super::{Record, Update, Write};
use crate::io::boundary::Answer;
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Expiry, Policy, Pruning, Siblings, Value};

const STORES: usize = 3;

#[derive(Clone, Debug)]
enum Step {
    /// The client reads from store `at`.
    Read { client: usize, at: usize },
    /// The client writes to store `at` with the context of its last read. The clock of the receiving node
    /// reads `clock`.
    Put {
        client: usize,
        at: usize,
        clock: u8,
        is_forwarded: bool,
    },
    /// A forwarded write is coordinated once more, by store `at`.
    RepeatForwarded { write: usize, at: usize },
    /// Store `to` receives the state of store `from`.
    Merge { from: usize, to: usize },
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        let kind = u8::arbitrary(g) % 8;
        let clock = u8::arbitrary(g) % 8;
        let write = usize::arbitrary(g);
        let [client, at] = [0; 2].map(|_: usize| usize::arbitrary(g) % STORES);
        match kind {
            0 | 1 => Self::Read { client, at },
            2..=4 => Self::Put {
                client,
                at,
                clock: clock + 2,
                is_forwarded: bool::arbitrary(g),
            },
            5 => Self::RepeatForwarded { write, at },
            _ => Self::Merge { from: client, to: at },
        }
    }
}

#[derive(Clone, Default)]
struct LastRead {
    context: Context,
    /// All writes that the client read, or that the clients of these writes had read.
    known: BTreeSet<RequestId>,
}

struct World {
    policy: Policy,
    records: [Record; STORES],
    clients: [LastRead; STORES],
    forwarded: Vec<Write>,
    /// For each write, the writes that its client had seen.
    known: BTreeMap<RequestId, BTreeSet<RequestId>>,
    mints: u64,
}

impl World {
    /// Returns whether the property held after each step.
    fn run(policy: Policy, steps: &[Step]) -> bool {
        let (records, clients) = Default::default();
        let mut world = Self {
            policy,
            records,
            clients,
            forwarded: Vec::new(),
            known: BTreeMap::new(),
            mints: 0,
        };
        steps.iter().all(|step| world.step(step))
    }

    fn step(&mut self, step: &Step) -> bool {
        match *step {
            Step::Read { client, at } => {
                let answer = Answer::new(&self.records[at].siblings, self.policy, None, Vec::new());
                let known = requests(&answer.siblings)
                    .flat_map(|read| self.known[&read].iter().copied().chain([read]));
                self.clients[client] = LastRead {
                    known: known.collect(),
                    context: answer.context(),
                };
                true
            }
            Step::Put {
                client,
                at,
                clock,
                is_forwarded,
            } => {
                let LastRead { context, known } = self.clients[client].clone();
                let request = RequestId(self.known.len() as u128);
                self.known.insert(request, known);
                let written_at = context.write_time(WallTime(clock.into()));
                let write = Write {
                    request,
                    context,
                    value: Value::Tombstone.into(),
                    written_at,
                    expiry: Expiry::NEVER,
                    was_forwarded: is_forwarded,
                    expiry_cutoff: None,
                    read_counts: None,
                    is_exact: false,
                    condition: None,
                    keeps_expiry: false,
                };
                if is_forwarded {
                    self.forwarded.push(write.clone());
                }
                self.coordinate(at, &write)
            }
            Step::RepeatForwarded { write, at } => {
                let count = self.forwarded.len().max(1);
                self.forwarded
                    .get(write % count)
                    .cloned()
                    .is_none_or(|write| self.coordinate(at, &write))
            }
            Step::Merge { from, to } => {
                let siblings = self.records[from].siblings.clone();
                let received = requests(&siblings).collect();
                self.apply(
                    to,
                    received,
                    &Update::Merge {
                        siblings,
                        hint_home: None,
                        policy: self.policy,
                        writer: None,
                    },
                )
            }
        }
    }

    fn coordinate(&mut self, at: usize, write: &Write) -> bool {
        self.mints += 1;
        let new_actor = Actor {
            node: NodeId(at as u64),
            store: StoreId(1),
            boot: 1,
            sequence: self.mints,
        };
        let update = Update::Coordinate {
            earlier_dot: None,
            new_actor,
            continuous_since: 1,
            past_entries_max: 100,
            pruning: Pruning::Always,
            hint_home: None,
            policy: self.policy,
            flaw: None,
            write: Arc::new(write.clone()),
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        self.apply(at, [write.request].into(), &update)
    }

    /// Applies an update to store `at`. Returns whether the property holds: no write that the store shows had
    /// been seen by the client of another write that the store had or `received`.
    fn apply(&mut self, at: usize, mut received: BTreeSet<RequestId>, update: &Update) -> bool {
        received.extend(requests(&self.records[at].siblings));
        let (record, change) = update
            .apply(Some(&self.records[at]))
            .expect("the update is valid");
        self.records[at] = record.expect("nothing is deleted here");
        let shown: Vec<RequestId> = requests(&change.siblings.visible(self.policy)).collect();
        received
            .iter()
            .all(|write| shown.iter().all(|shown| !self.known[write].contains(shown)))
    }
}

fn requests(siblings: &Siblings) -> impl Iterator<Item = RequestId> {
    siblings.versions().iter().map(|version| version.request)
}

cartwheel_laws::laws! {
    fn a_bucket_with_one_value_never_shows_a_superseded_write(steps: Vec<Step>) -> bool {
        World::run(Policy::OneValue, &steps)
    }

    fn last_write_wins_never_shows_a_superseded_write(steps: Vec<Step>) -> bool {
        World::run(Policy::LastWriteWins, &steps)
    }
}

/// The client has read nothing, and the node's clock is behind. The write still counts as later than the
/// stored versions.
#[test]
fn a_write_that_was_not_forwarded_replaces_all_versions_whatever_the_clock() {
    let (records, clients) = Default::default();
    let policy = Policy::OneValue;
    let mut world = World {
        policy,
        records,
        clients,
        forwarded: Vec::new(),
        known: BTreeMap::new(),
        mints: 0,
    };
    let put = |clock, is_forwarded| Step::Put {
        client: 0,
        at: 0,
        clock,
        is_forwarded,
    };
    world.step(&put(9, false));
    world.step(&put(5, false));
    let held = |world: &World| requests(&world.records[0].siblings).collect::<Vec<_>>();
    assert_eq!(held(&world), [RequestId(1)]);
    assert_eq!(
        world.records[0].siblings.latest_time(),
        Some(WallTime(10)),
        "it is later than what it replaced"
    );
    world.step(&put(7, true));
    assert_eq!(
        held(&world),
        [RequestId(1), RequestId(2)],
        "a forwarded write may be outdated"
    );
    let shown = world.records[0].siblings.visible(policy);
    assert!(requests(&shown).eq([RequestId(1)]));
}
