//! Property tests of the rules that protect acknowledged writes.
//!
//! They run random histories on a few stores, with fresh and stale contexts, merges, crashes that lose
//! unsynced data, lost keys and lost disks, and compare the result with the ground truth.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use super::{Record, Update, Write};
use crate::io::boundary::Answer;
use crate::model::id::{NodeId, RequestId, StoreId};
use crate::model::time::WallTime;
use crate::model::version::{
    Actor, Context, Dot, Expiry, Policy, Pruning, Siblings, Value, Version, VersionVector,
};

const STORES: u8 = 3;

#[derive(Clone, Debug)]
enum Step {
    /// A client writes to store `at`. Its context is from the last read of store `context`, and can be stale.
    Put {
        at: u8,
        context: u8,
    },
    /// A client reads store `at`, and remembers the context.
    Read {
        at: u8,
    },
    /// Store `to` receives the state of store `from`.
    Merge {
        from: u8,
        to: u8,
    },
    /// Store `at` syncs, so that its data survives a `Crash`.
    Sync {
        at: u8,
    },
    /// Store `at` crashes, and loses what it has not synced.
    Crash {
        at: u8,
    },
    CleanRestart {
        at: u8,
    },
    /// Store `at` loses the key without noticing.
    WipeKey {
        at: u8,
    },
    /// Store `at` gets a new, empty disk.
    WipeDisk {
        at: u8,
    },
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        let at = u8::arbitrary(g) % STORES;
        let other = u8::arbitrary(g) % STORES;
        match u8::arbitrary(g) % 20 {
            0..=6 => Self::Put { at, context: other },
            7..=9 => Self::Read { at },
            10..=14 => Self::Merge { from: other, to: at },
            15..=16 => Self::Sync { at },
            17 => Self::Crash { at },
            18 if bool::arbitrary(g) => Self::CleanRestart { at },
            18 => Self::WipeKey { at },
            _ => Self::WipeDisk { at },
        }
    }
}

#[derive(Default)]
struct Store {
    id: u64,
    boot: u64,
    continuous_since: u64,
    minted: u64,
    record: Option<Record>,
    durable: Option<Record>,
}

/// The stores, and the ground truth about all writes.
#[derive(Default)]
struct World {
    past_entries_max: u32,
    stores: [Store; STORES as usize],
    contexts: [Context; STORES as usize],
    issued: BTreeMap<Dot, RequestId>,
    known_by_client: BTreeMap<RequestId, BTreeSet<RequestId>>,
    /// The writes that the last reader of each store knew.
    known_by_reader: [BTreeSet<RequestId>; STORES as usize],
    writes: u128,
}

impl World {
    fn run(steps: &[Step]) -> Self {
        Self::run_pruning(steps, u32::MAX)
    }

    fn run_pruning(steps: &[Step], past_entries_max: u32) -> Self {
        let mut world = Self {
            past_entries_max,
            ..Self::default()
        };
        for (index, store) in world.stores.iter_mut().enumerate() {
            store.id = index as u64;
        }
        for step in steps {
            world.step(step);
        }
        world
    }

    fn state(&self, at: u8) -> Siblings {
        self.stores[usize::from(at)]
            .record
            .as_ref()
            .map(|record| record.siblings.clone())
            .unwrap_or_default()
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Put { at, context } => self.put(at, context),
            Step::Read { at } => {
                self.contexts[usize::from(at)] = self.state(at).context();
                self.known_by_reader[usize::from(at)] = self.known_writes(&self.state(at));
            }
            Step::Merge { from, to } => {
                let update = Update::Merge {
                    siblings: self.state(from),
                    hint_home: None,
                    policy: Policy::KeepSiblings,
                    writer: None,
                };
                self.apply(to, &update);
            }
            Step::Sync { at } => {
                let store = &mut self.stores[usize::from(at)];
                store.durable.clone_from(&store.record);
            }
            Step::Crash { at } => {
                let store = &mut self.stores[usize::from(at)];
                store.record.clone_from(&store.durable);
                store.reboot();
                store.continuous_since = store.boot;
            }
            Step::CleanRestart { at } => {
                let store = &mut self.stores[usize::from(at)];
                store.durable.clone_from(&store.record);
                store.reboot();
            }
            Step::WipeKey { at } => {
                let store = &mut self.stores[usize::from(at)];
                store.record = None;
                store.durable = None;
            }
            Step::WipeDisk { at } => {
                let id = self.stores[usize::from(at)].id + 16;
                self.stores[usize::from(at)] = Store {
                    id,
                    ..Store::default()
                };
            }
        }
    }

    fn put(&mut self, at: u8, context: u8) {
        self.writes += 1;
        let request = RequestId(self.writes);
        let store = &mut self.stores[usize::from(at)];
        store.minted += 1;
        let update = Update::Coordinate {
            write: Arc::new(Write {
                request,
                context: self.contexts[usize::from(context)].clone(),
                value: Value::Tombstone.into(),
                written_at: WallTime(0),
                expiry: Expiry::NEVER,
                was_forwarded: false,
                expiry_cutoff: None,
                read_counts: None,
                is_exact: false,
                condition: None,
                keeps_expiry: false,
            }),
            earlier_dot: None,
            new_actor: Actor {
                node: NodeId(u64::from(at)),
                store: StoreId(store.id),
                boot: store.boot,
                sequence: store.minted,
            },
            continuous_since: store.continuous_since,
            past_entries_max: self.past_entries_max,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: None,
        };
        self.known_by_client
            .insert(request, self.known_by_reader[usize::from(context)].clone());
        let dot = self.apply(at, &update).expect("a coordinated write has a dot");
        assert_eq!(self.issued.insert(dot, request), None, "{dot:?} names two writes");
        assert!(
            self.state(at).by_request(request).is_some(),
            "a new write is stored"
        );
    }

    fn apply(&mut self, at: u8, update: &Update) -> Option<Dot> {
        let store = &mut self.stores[usize::from(at)];
        let (record, change) = update.apply(store.record.as_ref()).expect("the update is valid");
        store.record = record;
        change.dot
    }

    /// Returns all writes that a reader of `state` knows, directly or through other writes.
    fn known_writes(&self, state: &Siblings) -> BTreeSet<RequestId> {
        let mut known = BTreeSet::new();
        for version in state.versions() {
            known.insert(version.request);
            known.extend(self.known_by_client[&version.request].iter().copied());
        }
        known
    }

    fn contained_writes(&self, vector: &VersionVector) -> BTreeSet<RequestId> {
        self.issued
            .iter()
            .filter(|(dot, _)| vector.contains(**dot))
            .map(|(_, &request)| request)
            .collect()
    }
}

impl Store {
    fn reboot(&mut self) {
        self.boot += 1;
        self.minted = 0;
    }
}

fn merge(a: &Siblings, b: &Siblings) -> Siblings {
    a.merge(b, Policy::KeepSiblings)
}

cartwheel_laws::laws! {
    /// No acknowledged write is lost: a write can only replace versions that its client had read.
    fn a_context_contains_only_writes_that_the_client_knows(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        (0..STORES).all(|at| {
            let state = world.state(at);
            world.contained_writes(&state.context().0).is_subset(&world.known_writes(&state))
        })
    }

    /// A merge creates no false siblings.
    fn a_context_contains_all_writes_that_the_client_knows(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        (0..STORES).all(|at| {
            let state = world.state(at);
            world.known_writes(&state).is_subset(&world.contained_writes(&state.context().0))
        })
    }

    fn a_merge_loses_only_superseded_writes(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let a = world.state(0);
        let b = world.state(1);
        let known = world.known_writes(&merge(&a, &b));
        world.known_writes(&a).union(&world.known_writes(&b)).all(|request| known.contains(request))
    }

    /// Pruning can bring back a version that the client had read. It never adds a write to a context, so it
    /// loses nothing.
    fn pruning_adds_no_writes_to_a_context(steps: Vec<Step>, past_entries_max: u8) -> bool {
        let world = World::run_pruning(&steps, u32::from(past_entries_max % 4));
        (0..STORES).all(|at| {
            let state = world.state(at);
            world.contained_writes(&state.context().0).is_subset(&world.known_writes(&state))
        })
    }

    fn merge_is_commutative(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        merge(&world.state(0), &world.state(1)) == merge(&world.state(1), &world.state(0))
    }

    fn merge_is_associative(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let [a, b, c] = [0, 1, 2].map(|at| world.state(at));
        merge(&merge(&a, &b), &c) == merge(&a, &merge(&b, &c))
    }

    fn merge_is_idempotent(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let a = world.state(0);
        let b = world.state(1);
        merge(&a, &a) == a && merge(&merge(&a, &b), &b) == merge(&a, &b)
    }

    fn no_sibling_supersedes_another(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let merged = merge(&merge(&world.state(0), &world.state(1)), &world.state(2));
        merged.versions().iter().all(|a| merged.versions().iter().all(|b| !a.past.contains(b.dot)))
            && Siblings::from_versions(merged.versions().to_vec()) == merged
    }

    fn equal_states_have_equal_digests_and_only_those(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let a = world.state(0);
        let b = world.state(1);
        (a == b) == (a.digest() == b.digest())
    }

    /// The context also covers the hidden versions.
    fn a_bucket_with_one_value_shows_the_latest_with_the_context_of_all(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let state = merge(&world.state(0), &world.state(1));
        let answer = Answer::new(&state, Policy::OneValue, None, Vec::new());
        let rank = |version: &Version| (version.written_at, version.dot);
        let latest = state.versions().iter().max_by_key(|version| rank(version));
        answer.siblings.versions().iter().eq(latest) && answer.context() == state.context()
    }

    /// In a bucket that shows one value, a write replaces exactly the versions that its coordinator has.
    fn a_write_to_a_bucket_with_one_value_replaces_exactly_the_stored_versions(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let here = world.state(0);
        let elsewhere = world.state(1);
        let new_actor = Actor { node: NodeId(9), store: StoreId(9), boot: 1, sequence: 1 };
        let write = Write {
            request: RequestId(u128::MAX),
            context: Context::EMPTY,
            value: Value::Tombstone.into(),
            written_at: WallTime(0),
            expiry: Expiry::NEVER,
was_forwarded: false,
expiry_cutoff: None,
read_counts: None,
is_exact: false,
condition: None,
keeps_expiry: false,
};
        let earlier_dot = None;
        let hint_home = None;
        let policy = Policy::OneValue;
        let flaw = None;
        let update = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot,
            new_actor,
            continuous_since: 1,
            past_entries_max: 1_000,
            pruning: Pruning::Always,
            hint_home,
            policy,
            flaw,
bytes_max: None,
kept_ids: None,
writer: None,
};
        let before = Record { siblings: here.clone(), ..Record::default() };
        let (_, change) = update.apply(Some(&before)).expect("the update is valid");
        let merged = merge(&change.siblings, &elsewhere);
        let expected = merge(&here, &elsewhere).versions().len();
        let is_unknown = |version: &&Version| !here.context().0.contains(version.dot);
        change.siblings.versions().len() == 1
            && merged.versions().len() == 1 + elsewhere.versions().iter().filter(is_unknown).count()
            && merged.versions().len() <= 1 + expected
    }

    /// Last-write-wins is also commutative, associative and idempotent. It differs in that it ignores
    /// causality.
    ///
    /// A causal history cannot contain later dots of its own actor. So if a version wins against one that
    /// covers such a dot, the length of the final winner's history depends on the order of the merges. The
    /// winner itself does not.
    fn last_write_wins_is_a_semilattice(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let [a, b, c] = [0, 1, 2].map(|at| world.state(at));
        let lww = |x: &Siblings, y: &Siblings| x.merge(y, Policy::LastWriteWins);
        let one =
            |x: &Siblings| lww(x, &Siblings::from_versions(x.versions().iter().take(1).cloned().collect()));
        let a = one(&a);
        let b = one(&b);
        let c = one(&c);
        let left = lww(&lww(&a, &b), &c);
        let right = lww(&a, &lww(&b, &c));
        let known = [&a, &b, &c].map(|state| state.context().0);
        let is_outdated = |version: &Version| {
            known.iter().any(|known| known.counter(version.dot.actor) > version.dot.counter)
        };
        let winner =
            |state: &Siblings| state.versions().first().map(|version| (version.dot, version.value.clone()));
        let is_associative =
            if [lww(&a, &b), lww(&b, &c)].iter().flat_map(Siblings::versions).any(is_outdated) {
                winner(&left) == winner(&right) && lww(&left, &right) == lww(&right, &left)
            } else {
                left == right
            };
        lww(&a, &b) == lww(&b, &a) && is_associative && lww(&a, &a) == a
    }
}
