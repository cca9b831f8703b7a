//! Records the requests and responses of clients, and checks that those of each key are linearizable.
//!
//! The checker is the search of Wing, Gong and Lowe in `todc-utils`, for a register with compare-and-set. Its memory grows with the square
//! of a history, and its time exponentially with the operations that overlap, of which an election leaves hundreds. So it gets pieces.
//!
//! Responses show the version of a record. The operations are sorted by it, and cut into pieces in that order. Each piece must begin with
//! the value that the one before has left, and after all operations before it have begun. Linearizations of the pieces then join into one
//! of the whole history, whatever the versions say. If a piece has none, the history has none that agrees with its versions.

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_check::WriteId;
use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History as Calls};
use todc_utils::specifications::Specification;

use super::store::{Outcome, Request};
use crate::explanation::report::Violations;
use crate::explanation::words::seconds;
use crate::simulator::workload::PutCondition;

const PIECE_OPERATIONS_MAX: usize = 10;

#[derive(Debug, Default)]
pub struct History {
    entries: Vec<Entry>,
    /// The place of each client's latest entry.
    latest: BTreeMap<usize, usize>,
    final_reads: Vec<(usize, Moment, Outcome)>,
    moments: u64,
}

/// A request lasts from its first attempt to its response.
#[derive(Debug)]
struct Entry {
    request: Rc<Request>,
    began: Moment,
    ended: Option<(Moment, Outcome)>,
}

/// Several moments can have the same time, but not the same number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Moment {
    number: u64,
    ns: u64,
}

const NEVER: Moment = Moment { number: u64::MAX - 1, ns: u64::MAX };

#[derive(Clone, Copy, Debug)]
struct Operation {
    /// A final read has none.
    client: Option<usize>,
    step: Step,
    version: u64,
    began: Moment,
    ended: Moment,
}

/// A register holds the id of its last write, if it has had one. A conflict is a `Read`.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// This must be the first step of a piece.
    Resume(Option<WriteId>),
    Read(Option<WriteId>),
    Write(WriteId, PutCondition),
}

struct Register;

impl Specification for Register {
    type State = Option<Option<WriteId>>;
    type Operation = Step;

    fn init() -> Self::State {
        None
    }

    fn apply(step: &Step, state: &Self::State) -> (bool, Self::State) {
        match (*step, *state) {
            (Step::Resume(value), None) => (true, Some(value)),
            (Step::Read(value), Some(present)) => (value == present, *state),
            (Step::Write(write, condition), Some(present)) => (condition.admits(present), Some(Some(write))),
            _ => (false, *state),
        }
    }
}

impl History {
    /// A further attempt of a request changes nothing.
    pub fn begin(&mut self, now_ns: u64, request: &Rc<Request>) {
        if self.latest.get(&request.client).is_none_or(|at| self.entries[*at].request.id != request.id) {
            let began = self.moment(now_ns);
            self.latest.insert(request.client, self.entries.len());
            self.entries.push(Entry { request: Rc::clone(request), began, ended: None });
        }
    }

    pub fn end(&mut self, now_ns: u64, client: usize, outcome: &Outcome) {
        let ended = self.moment(now_ns);
        self.entries[self.latest[&client]].ended = Some((ended, outcome.clone()));
    }

    pub fn add_final_read(&mut self, now_ns: u64, key: usize, outcome: Outcome) {
        let moment = self.moment(now_ns);
        self.final_reads.push((key, moment, outcome));
    }

    fn moment(&mut self, ns: u64) -> Moment {
        self.moments += 1;
        Moment { number: self.moments, ns }
    }

    /// Returns the key and the id of each write, and whether it has written. That is `None` if its client has got no answer.
    pub fn writes(&self) -> impl Iterator<Item = (usize, WriteId, Option<bool>)> {
        self.entries.iter().filter_map(|Entry { request, ended, .. }| {
            Some((request.key, request.put.as_ref()?.write, ended.as_ref().map(|(_, it)| it.has_written)))
        })
    }

    /// Returns the keys whose histories are not linearizable, and the number of all keys that have one.
    pub fn check<'a>(&self, name: impl Fn(usize) -> &'a str) -> (Violations, u64) {
        let mut histories = self.operations();
        let mut violations = Violations::default();
        for (key, operations) in &mut histories {
            operations.sort_by_key(|it| (it.version, matches!(it.step, Step::Read(_)), it.began));
            if let Some(why) = first_violation(operations) {
                violations.add(format!("The history of {} is not linearizable: {why}.", name(*key)));
            }
        }
        (violations, histories.len() as u64)
    }

    /// A write without an answer may take effect at any later time. If nobody has read it, it can be left out.
    fn operations(&self) -> BTreeMap<usize, Vec<Operation>> {
        let outcomes = self.entries.iter().filter_map(|entry| entry.ended.as_ref().map(|(_, it)| it));
        let outcomes = outcomes.chain(self.final_reads.iter().map(|(.., it)| it));
        let versions: BTreeMap<WriteId, u64> =
            outcomes.filter_map(|it| Some((it.write()?, it.version()))).collect();
        let mut histories = BTreeMap::<_, Vec<_>>::new();
        for Entry { request, began, ended } in &self.entries {
            let write = request.put.as_ref().map(|put| (Step::Write(put.write, put.condition), put.write));
            let (step, version, ended) = match (write, ended) {
                (Some((step, _)), Some((ended, it))) if it.has_written => (step, it.version(), *ended),
                (_, Some((ended, it))) => (Step::Read(it.write()), it.version(), *ended),
                (Some((step, write)), None) if versions.contains_key(&write) => {
                    (step, versions[&write], NEVER)
                }
                (_, None) => continue,
            };
            let operation = Operation { client: Some(request.client), step, version, began: *began, ended };
            histories.entry(request.key).or_default().push(operation);
        }
        for (key, moment, outcome) in &self.final_reads {
            let (step, version) = (Step::Read(outcome.write()), outcome.version());
            let operation = Operation { client: None, step, version, began: *moment, ended: *moment };
            histories.entry(*key).or_default().push(operation);
        }
        histories
    }
}

/// `operations` are sorted by their versions.
fn first_violation(operations: &[Operation]) -> Option<String> {
    let (mut value, mut begun, mut checked) = (None, Moment::default(), 0);
    for piece in operations.chunks(PIECE_OPERATIONS_MAX) {
        let written = |it: &Operation| if let Step::Write(write, _) = it.step { Some(write) } else { None };
        let last_value = piece.iter().rev().find_map(written).or(value);
        let frame =
            [(Step::Resume(value), begun.number, NEVER.number), (Step::Read(last_value), u64::MAX, u64::MAX)];
        let steps = piece.iter().map(|it| (it.step, it.began.number, it.ended.number)).chain(frame);
        checked += piece.len();
        if !is_linearizable(steps) {
            return Some(explain(&operations[..checked], piece));
        }
        (value, begun) = (last_value, piece.iter().map(|it| it.began).fold(begun, Moment::max));
    }
    None
}

/// Each step has the numbers of the moments at which it began and ended.
fn is_linearizable(steps: impl Iterator<Item = (Step, u64, u64)>) -> bool {
    let ends = |(process, (step, began, ended))| {
        [(began, process, Action::Call(step)), (ended, process, Action::Response(step))]
    };
    let mut actions: Vec<_> = steps.enumerate().flat_map(ends).collect();
    actions.sort_by_key(|(moment, _, action)| (*moment, matches!(action, Action::Response(_))));
    let actions = actions.into_iter().map(|(_, process, action)| (process, action)).collect();
    WGLChecker::<Register>::is_linearizable(Calls::from_actions(actions))
}

/// `piece` is the end of `operations`, and has no linearization.
fn explain(operations: &[Operation], piece: &[Operation]) -> String {
    let mut last_begun = &operations[0];
    for operation in operations {
        if operation.ended < last_begun.began {
            let (began, ended) = (seconds(last_begun.began.ns), seconds(operation.ended.ns));
            return format!(
                "{} in a request that began at {began}, although {} in one that had ended at {ended}",
                last_begun.describe(),
                operation.describe()
            );
        }
        last_begun = std::cmp::max_by_key(last_begun, operation, |it| it.began);
    }
    let (first, last) = (piece[0].version, piece[piece.len() - 1].version);
    format!("no order of the requests for its versions {first} to {last} gives their responses")
}

impl Operation {
    fn describe(&self) -> String {
        let who = self.client.map_or("the final read".into(), |client| format!("client {}", client + 1));
        match self.step {
            Step::Write(write, _) => format!("{who} wrote version {} ({write})", self.version),
            Step::Read(Some(write)) => format!("{who} got version {} ({write})", self.version),
            Step::Read(None) | Step::Resume(_) => format!("{who} found no value"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(step: Step, version: u64, [began, ended]: [u64; 2]) -> Operation {
        let [began, ended] = [began, ended].map(|number| Moment { number, ns: number * 1_000_000 });
        Operation { client: Some(0), step, version, began, ended }
    }

    fn write(version: u64, span: [u64; 2]) -> Operation {
        let condition = PutCondition::Replaces((version > 1).then(|| WriteId(version - 1)));
        operation(Step::Write(WriteId(version), condition), version, span)
    }

    fn read(version: u64, span: [u64; 2]) -> Operation {
        operation(Step::Read(Some(WriteId(version))), version, span)
    }

    #[test]
    fn a_stale_read_is_found_wherever_the_history_is_cut() {
        for stale in 1..30 {
            let with_read = |span| {
                let mut operations: Vec<_> = (1..=30).map(|it| write(it, [10 * it, 10 * it + 5])).collect();
                operations.insert(stale as usize, read(stale, span));
                first_violation(&operations)
            };
            assert_eq!(with_read([10 * stale + 14, 1_000]), None, "the read overlaps the next write");
            let why = with_read([10 * stale + 16, 1_000]).unwrap();
            assert!(
                why.starts_with(&format!("client 1 got version {stale} (w{stale}) in a request")),
                "{why}"
            );
        }
    }

    #[test]
    fn two_puts_cannot_replace_the_same_value() {
        let rival = operation(Step::Write(WriteId(9), PutCondition::Replaces(Some(WriteId(1)))), 3, [4, 7]);
        let why = first_violation(&[write(1, [1, 2]), write(2, [3, 6]), rival]).unwrap();
        assert_eq!(why, "no order of the requests for its versions 1 to 3 gives their responses");
    }

    #[test]
    fn a_read_cannot_return_what_nobody_has_written() {
        assert!(first_violation(&[write(1, [1, 2]), read(2, [3, 4])]).is_some());
    }

    #[test]
    fn thousands_of_operations_may_overlap() {
        let of_version = |it: u64| [write(it, [2 * it, 100_000]), read(it, [2 * it + 1, 100_000])];
        assert_eq!(first_violation(&Vec::from_iter((1..2_000).flat_map(of_version))), None);
    }
}
