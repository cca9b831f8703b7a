use cartwheel_core::datatype::{DataType, Kind, Mutation, Op, SetOp};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Expiry, Policy};

use super::*;
use crate::oracles::test_history::{dot, key, siblings, version};

/// The time at which the values with a TTL expire.
const DUE: WallTime = WallTime(100);

/// The updates of one set, and the oracle that has seen them.
struct Set {
    oracle: DataTypeOracle,
    changes: Vec<(Change, Key)>,
}

impl Set {
    fn new() -> Self {
        let oracle = DataTypeOracle {
            lineage: Some(Lineage::default()),
            ..DataTypeOracle::default()
        };
        Self {
            oracle,
            changes: Vec::new(),
        }
    }

    /// Applies `op` to `before` at time `now`, and returns the new state.
    fn update(&mut self, before: &Siblings, op: SetOp, now: WallTime, expiry: Expiry) -> Siblings {
        let number = self.changes.len() as u64 + 1;
        let request = RequestId(number.into());
        let mutation = Mutation {
            op: Op::Set(op),
            context: None,
        };
        let mut value = MergedValue::of_any(&before.expired(now))
            .map_or_else(|| DataType::new(Kind::Set), |merged| (*merged).clone());
        value.apply(&mutation, dot(number, 1), request).unwrap();
        let created = Version {
            value: Value::DataType(value.into()),
            expiry,
            ..version(dot(number, 1), before.context().0.entries(), request.0)
        };

        let change = Change {
            key: KeyIndex::FIRST,
            request,
            op: mutation.op.clone(),
            context: None,
            is_acked: true,
        };
        self.changes.push((change, key()));
        let write = Write {
            request,
            context: Context::EMPTY,
            value: WriteContent::Changed(mutation.into()),
            written_at: now,
            expiry,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        self.oracle.on_dot_issued(request, &write, before, &created);
        let lineage = self.oracle.lineage.as_mut().unwrap();
        lineage.on_version(before, &created, now);
        siblings(&[created])
    }
}

fn add(element: &'static str) -> SetOp {
    SetOp {
        adds: vec![element.into()],
        removes: Vec::new(),
    }
}

fn remove(element: &'static str) -> SetOp {
    SetOp {
        adds: Vec::new(),
        removes: vec![element.into()],
    }
}

#[test]
fn a_remove_is_excused_only_if_it_followed_an_expiry_and_another_node_has_renewed_the_add() {
    let is_excused = |added_again_at, is_renewed| {
        let mut set = Set::new();
        let first = set.update(&Siblings::default(), add("milk"), WallTime(1), Expiry(DUE));
        let second = set.update(&first, add("milk"), added_again_at, Expiry::NEVER);
        let mut last = vec![set.update(&second, remove("milk"), DUE, Expiry::NEVER)];
        if is_renewed {
            last.push(set.update(&first, add("tea"), WallTime(2), Expiry::NEVER));
        }

        set.oracle.find_expired(last.iter(), &set.changes);
        set.oracle.expired.contains(&RequestId(3))
    };

    assert!(is_excused(DUE, true));
    assert!(!is_excused(DUE, false));
    assert!(!is_excused(WallTime(2), true));
}

#[test]
fn a_stale_disk_may_bring_back_only_its_own_elements_of_a_value_that_had_a_ttl() {
    let violations = |expiry, kept: Option<usize>| {
        let mut set = Set::new();
        let empty = Siblings::default();
        let tea = set.update(&empty, add("tea"), WallTime(1), Expiry::NEVER);
        let milk = set.update(&tea, add("milk"), WallTime(2), Expiry::NEVER);
        let removed = set.update(&milk, remove("milk"), WallTime(3), Expiry::NEVER);
        set.update(&removed, add("rice"), WallTime(4), expiry);
        if let Some(kept) = kept {
            set.oracle.on_old_version_kept(&[&tea, &milk][kept].versions()[0]);
        }

        let mut findings = Findings::new(Policy::KeepSiblings);
        let changes = set.changes.iter().map(|(change, _)| change);
        set.oracle.check_key(&key(), &milk, changes, &mut findings);
        let examples = findings.examples(Invariant::Merged).iter();
        examples.filter(|example| example.contains("milk")).count()
    };

    assert_eq!(violations(Expiry(DUE), Some(1)), 0);
    assert_eq!(violations(Expiry(DUE), Some(0)), 1);
    assert_eq!(violations(Expiry(DUE), None), 1);
    assert_eq!(violations(Expiry::NEVER, Some(1)), 1);
}
