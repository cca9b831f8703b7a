//! A delete or remove takes exactly the increments that its client had read.

use cartwheel_core::datatype::{
    DataType, Field, FieldKind, FieldOp, FieldValue, INHERITED_TOTALS_MAX, MapOp, MergedValue, Op, Refusal,
    State,
};
use cartwheel_core::id::RequestId;
use cartwheel_core::{Answer, ClientError, ClientOp, Quorum, WriteOptions};

use crate::lab::TestCluster;
use crate::{LONG, SHORT};

#[derive(Clone, Copy, Debug)]
enum Subject {
    Counter,
    Field,
}

struct Story {
    cluster: TestCluster,
    subject: Subject,
    has_ids: bool,
    requests: u128,
}

impl Story {
    fn each() -> impl Iterator<Item = Self> {
        let kinds = [Subject::Counter, Subject::Field].into_iter();
        kinds.flat_map(|subject| [true, false].map(|has_ids| Self::new(subject, has_ids)))
    }

    fn new(subject: Subject, has_ids: bool) -> Self {
        let mut cluster = TestCluster::new(3);
        cluster.advance(LONG);
        Self {
            cluster,
            subject,
            has_ids,
            requests: 0,
        }
    }

    fn run(&mut self, node: u64, op: ClientOp) -> Result<Answer, ClientError> {
        self.requests += 1;
        let id = if self.has_ids {
            RequestId(self.requests)
        } else {
            RequestId::anonymous(self.requests << 8)
        };
        let call = self.cluster.ask(node, id.0, op);
        while self.cluster.reply(call).is_none() {
            self.cluster.advance(SHORT);
        }
        self.cluster.reply(call).unwrap().clone()
    }

    fn update(&mut self, node: u64, op: Op, read: Option<&Answer>) -> Result<Answer, ClientError> {
        let options = WriteOptions {
            w: Quorum::One,
            ..WriteOptions::default()
        };
        let context = read.map(Answer::context);
        self.run(node, ClientOp::Update { op, context, options })
    }

    fn add(&mut self, node: u64, amount: i64) {
        let op = match self.subject {
            Subject::Counter => Op::Counter(amount),
            Subject::Field => increment("n", amount),
        };
        self.update(node, op, None).unwrap();
    }

    fn read(&mut self, node: u64) -> Answer {
        let call = self.cluster.get(node, Quorum::Default);
        self.cluster.advance(SHORT);
        self.cluster.reply(call).unwrap().clone().unwrap()
    }

    /// Sends only the context of `read`, as a client does.
    fn remove(&mut self, node: u64, read: &Answer) -> Result<Answer, ClientError> {
        if let Subject::Field = self.subject {
            return self.update(node, removal("n"), Some(read));
        }
        let mut delete = read.delete(WriteOptions::default());
        if let ClientOp::Put { options, .. } = &mut delete {
            options.read_counts = None;
        }
        self.run(node, delete)
    }

    fn value(&mut self) -> std::sync::Arc<DataType> {
        self.cluster.cut.clear();
        self.cluster.advance(LONG);
        MergedValue::of_any(&self.read(1).siblings).unwrap()
    }

    fn count(&mut self) -> i128 {
        match self.value().state() {
            State::Counter(counter) => counter.value(),
            State::Map(map) => match &map.0[&field("n")].value {
                FieldValue::Counter(counter) => counter.value(),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        }
    }
}

fn field(name: &str) -> Field {
    Field {
        name: name.to_owned().into(),
        kind: FieldKind::Counter,
    }
}

fn increment(name: &str, amount: i64) -> Op {
    Op::Map(MapOp {
        updates: vec![(field(name).name, FieldOp::Counter(amount))],
        ..MapOp::default()
    })
}

fn removal(name: &str) -> Op {
    Op::Map(MapOp {
        removes: vec![field(name)],
        ..MapOp::default()
    })
}

#[test]
fn increments_since_the_read_are_all_that_is_left() {
    for mut story in Story::each() {
        story.add(1, 10);
        let read = story.read(1);
        story.add(1, 3);
        story.add(1, -4);
        story.remove(2, &read).unwrap();
        assert_eq!(story.count(), -1, "{:?}", story.subject);
    }
}

#[test]
fn a_node_that_counts_on_through_two_deletes_keeps_only_its_new_increments() {
    for mut story in Story::each() {
        story.add(3, 1_000);
        story.cluster.cut.insert(3);
        for _ in 0..2 {
            story.add(1, 500);
            let read = story.read(1);
            story.remove(1, &read).unwrap();
            for _ in 0..20 {
                story.add(3, 1);
            }
        }
        assert_eq!(story.count(), 40, "{:?}", story.subject);
        story.add(3, 1);
        assert_eq!(story.count(), 41, "{:?}", story.subject);
    }
}

#[test]
fn a_context_that_is_too_old_is_refused_but_a_nodes_own_read_is_not() {
    for subject in [Subject::Counter, Subject::Field] {
        let mut story = Story::new(subject, false);
        story.add(1, 1_000);
        let read = story.read(1);
        for _ in 0..20 {
            story.add(1, 1);
        }
        assert_eq!(
            story.remove(2, &read),
            Err(ClientError::Refused(Refusal::Changed))
        );
        assert_eq!(story.count(), 1_020);
        story.run(2, read.delete(WriteOptions::default())).unwrap();
        assert_eq!(story.count(), 20);
    }
}

#[test]
fn a_node_that_lacks_what_was_read_does_not_remove_by_dots_alone() {
    for mut story in Story::each() {
        story.cluster.cut.insert(3);
        story.add(3, 10);
        let call = story.cluster.get(3, Quorum::One);
        story.cluster.advance(LONG);
        let read = story.cluster.reply(call).unwrap().clone().unwrap();
        story.add(3, 1);
        assert_eq!(story.remove(1, &read), Err(ClientError::Refused(Refusal::Unseen)));
        assert_eq!(story.count(), 11);
    }
}

#[test]
fn a_map_forgets_the_totals_that_their_node_has_subtracted_and_limits_the_others() {
    let totals = |story: &mut Story| {
        story
            .value()
            .removed_counts()
            .totals()
            .map_or(0, |all| all.dots().len())
    };
    let mut story = Story::new(Subject::Field, false);
    let names: Vec<String> = (0..INHERITED_TOTALS_MAX + 50)
        .map(|number| format!("c{number}"))
        .collect();

    let updates = names.iter().map(|name| (field(name).name, FieldOp::Counter(1)));
    for chunk in updates.collect::<Vec<_>>().chunks(25) {
        let op = MapOp {
            updates: chunk.to_vec(),
            ..MapOp::default()
        };
        story.update(3, Op::Map(op), None).unwrap();
    }
    let op = MapOp {
        removes: names.iter().map(|name| field(name)).collect(),
        ..MapOp::default()
    };
    story.update(1, Op::Map(op), None).unwrap();
    assert_eq!(totals(&mut story), names.len());

    story.add(1, 1);
    assert!((INHERITED_TOTALS_MAX - 25..=INHERITED_TOTALS_MAX).contains(&totals(&mut story)));
    story.add(3, 1);
    assert_eq!(totals(&mut story), 0);
}
