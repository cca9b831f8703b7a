use cartwheel_core::Config;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Actor, Context, Dot};

use super::*;

/// A key whose bad deploy lasts from time 100 to 200.
struct Key {
    state: Siblings,
    policy: Policy,
}

impl Key {
    fn new(policy: Policy) -> Self {
        Self {
            state: Siblings::default(),
            policy,
        }
    }

    fn put(&mut self, time: u64, value: Value, context: Context) {
        let actor = Actor {
            node: NodeId(time),
            store: StoreId(1),
            boot: 1,
            sequence: 0,
        };
        let version = Version {
            dot: Dot { actor, counter: 1 },
            past: context.0,
            request: RequestId(time.into()),
            written_at: WallTime(time),
            value,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        };
        self.state = self.state.with(version, self.policy);
    }

    fn overwrite(&mut self, time: u64, value: &'static str) {
        self.put(time, Value::Data(value.into()), self.state.context());
    }

    fn add_sibling(&mut self, time: u64, value: &'static str) {
        self.put(time, Value::Data(value.into()), Context::default());
    }

    fn plan(&self, file: &Siblings) -> (ReplaceOutcome, Option<Write>) {
        let defaults = Config::new(NodeId(1), Ring::new(&[NodeId(1)], 8, 1).unwrap()).effective_props();
        Replacement {
            request: &ReplaceRequest {
                window: Some(Window {
                    since_us: 100,
                    until_us: 200,
                }),
                ..ReplaceRequest::default()
            },
            file,
            fingerprint: 7,
            held: &Answer::new(&self.state, self.policy, None, Vec::new()),
            props: &EffectiveProps {
                policy: self.policy,
                ..defaults
            },
            now: WallTime(300),
        }
        .plan()
    }

    fn apply(&mut self, time: u64, write: Option<Write>) {
        match write.expect("a write") {
            Write::Create(state) | Write::Revive(state) => self.state = self.state.merge(&state, self.policy),
            Write::Replace(op) => match *op {
                ClientOp::Put { context, value, .. } => self.put(time, value, context),
                ClientOp::Merge { siblings, .. } => self.state = self.state.merge(&siblings, self.policy),
                other => panic!("{other:?}"),
            },
        }
    }

    fn assert_has(&self, expected: &[&'static str]) {
        let values: Vec<_> = self
            .state
            .visible(self.policy)
            .versions()
            .iter()
            .map(|version| version.value.clone())
            .collect();
        assert_eq!(
            values,
            Vec::from_iter(expected.iter().map(|value| Value::Data((*value).into())))
        );
    }
}

#[test]
fn a_write_between_the_get_and_the_rollback_survives_in_every_bucket() {
    for policy in [Policy::KeepSiblings, Policy::OneValue, Policy::LastWriteWins] {
        let mut key = Key::new(policy);
        key.overwrite(1, "old");
        let file = key.state.clone();
        key.overwrite(150, "bad");
        let (outcome, write) = key.plan(&file);
        assert_eq!(outcome, ReplaceOutcome::Replaced);
        key.overwrite(301, "good");
        key.apply(302, write);
        key.assert_has(if policy == Policy::KeepSiblings {
            &["good", "old"]
        } else {
            &["good"]
        });
        assert_eq!(key.plan(&file), (ReplaceOutcome::Later, None));
    }
}

#[test]
fn siblings_are_restored_by_one_write_that_can_be_repeated() {
    for bad in ["bad", "milk"] {
        let mut key = Key::new(Policy::KeepSiblings);
        key.add_sibling(1, "milk");
        key.add_sibling(2, "tea");
        let file = key.state.clone();
        key.overwrite(150, bad);
        let [hidden, repeated] = [key.plan(&file).1, key.plan(&file).1];
        key.apply(300, repeated);
        key.apply(400, hidden);
        key.assert_has(&["milk", "tea"]);
        assert_eq!(key.plan(&file), (ReplaceOutcome::Unchanged, None));
    }
}

#[test]
fn a_good_sibling_from_before_the_window_stays() {
    let mut key = Key::new(Policy::KeepSiblings);
    key.overwrite(1, "old");
    let file = key.state.clone();
    key.overwrite(50, "good");
    assert_eq!(key.plan(&file).0, ReplaceOutcome::Earlier);
    key.add_sibling(150, "bad");
    key.apply(300, key.plan(&file).1);
    key.assert_has(&["good"]);
    assert_eq!(key.plan(&file).1, None);
}

#[test]
fn a_key_without_a_tombstone_is_not_known_to_be_in_the_window() {
    let mut exported = Key::new(Policy::KeepSiblings);
    exported.overwrite(1, "old");
    assert_eq!(
        Key::new(Policy::KeepSiblings).plan(&exported.state),
        (ReplaceOutcome::Missing, None)
    );
}

#[test]
fn a_bad_write_over_a_value_that_has_since_expired_is_reported() {
    let mut key = Key::new(Policy::KeepSiblings);
    key.overwrite(1, "old");
    let file = Siblings::from_versions(vec![Version {
        expiry: Expiry(WallTime(250)),
        ..key.state.versions()[0].clone()
    }]);
    assert_eq!(key.plan(&file).0, ReplaceOutcome::Expired);
    key.overwrite(150, "bad");
    assert!(matches!(key.plan(&file).0, ReplaceOutcome::Failed(_)));
}
