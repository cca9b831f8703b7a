use cartwheel_core::Config;
use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::ring::Ring;
use cartwheel_core::version::{Actor, Dot};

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

    fn plan(&self, file: &Siblings) -> (ReplaceOutcome, Vec<ClientOp>) {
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
            held: &Answer::new(&self.state, self.policy, None, Vec::new()),
            props: &EffectiveProps {
                policy: self.policy,
                ..defaults
            },
            now: WallTime(300),
        }
        .plan()
    }

    fn apply(&mut self, first_time: u64, writes: &[ClientOp]) {
        for (time, write) in (first_time..).zip(writes.to_vec()) {
            match write {
                ClientOp::Put { context, value, .. } => self.put(time, value, context),
                ClientOp::Merge { siblings, .. } => self.state = self.state.merge(&siblings, self.policy),
                other => panic!("{other:?}"),
            }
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
        let (outcome, writes) = key.plan(&file);
        assert_eq!(outcome, ReplaceOutcome::Replaced);
        key.overwrite(301, "good");
        key.apply(302, &writes);
        key.assert_has(if policy == Policy::KeepSiblings {
            &["good", "old"]
        } else {
            &["good"]
        });
        assert_eq!(key.plan(&file), (ReplaceOutcome::Later, Vec::new()));
    }
}

#[test]
fn a_rollback_that_stops_between_two_siblings_is_completed() {
    for bad in ["bad", "milk"] {
        let mut key = Key::new(Policy::KeepSiblings);
        key.add_sibling(1, "milk");
        key.add_sibling(2, "tea");
        let file = key.state.clone();
        key.overwrite(150, bad);
        key.apply(300, &key.plan(&file).1[..1]);
        key.apply(400, &key.plan(&file).1);
        key.assert_has(&["milk", "tea"]);
        assert_eq!(key.plan(&file), (ReplaceOutcome::Unchanged, Vec::new()));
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
    key.apply(300, &key.plan(&file).1);
    key.assert_has(&["good"]);
    assert_eq!(key.plan(&file).1, []);
}

#[test]
fn a_key_without_a_tombstone_is_not_known_to_be_in_the_window() {
    let mut exported = Key::new(Policy::KeepSiblings);
    exported.overwrite(1, "old");
    assert_eq!(
        Key::new(Policy::KeepSiblings).plan(&exported.state),
        (ReplaceOutcome::Missing, Vec::new())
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

cartwheel_laws::laws! {
    fn the_lines_of_a_key_have_the_result_that_they_would_have_one_by_one(
        stored: Option<u8>,
        lines: Vec<u8>,
        is_rollback: bool,
        keeps_siblings: bool
    ) -> bool {
        let policy = if keeps_siblings { Policy::KeepSiblings } else { Policy::OneValue };
        let key_with = |number: Option<u8>, time| {
            let mut key = Key::new(policy);
            if let Some(number) = number {
                let value = ["1", "2", "text"][usize::from(number % 3)];
                let content_type = (number % 2 == 0).then(|| "application/json".into());
                let content = Content { value: value.into(), content_type, ..Content::default() };
                key.put(time, content.to_value(), Context::default());
            }
            key
        };
        let files = Vec::from_iter(lines.iter().take(8).map(|line| key_with(Some(*line), 1).state));

        let window = is_rollback.then_some(Window { since_us: 100, until_us: 200 });
        let request = ReplaceRequest { plain: true, window, undelete: true, ..ReplaceRequest::default() };
        let defaults = Config::new(NodeId(1), Ring::new(&[NodeId(1)], 8, 1).unwrap()).effective_props();
        let import = |lines_per_request| {
            let mut key = key_with(stored, 150);
            let mut outcomes = Vec::new();
            for (files, time) in files.chunks(lines_per_request).zip(300..) {
                let mut lines = LinesOfKey {
                    request: &request,
                    files: files.iter().collect(),
                    held: &Answer::new(&key.state, policy, None, Vec::new()),
                    props: &EffectiveProps { policy, ..defaults },
                    now: WallTime(time),
                    outcomes: Vec::new(),
                };
                let writes = lines.plan();
                assert!(writes.len() <= 1);
                key.apply(time, &writes);
                outcomes.append(&mut lines.outcomes);
            }
            let values = key.state.visible(policy).versions().iter().map(|version| version.value.clone()).collect::<Vec<_>>();
            (outcomes, values)
        };
        import(files.len().max(1)) == import(1)
    }
}
