//! Translates the writes to a data type into a history of the [specification](cartwheel_spec).

use std::collections::BTreeMap;

use cartwheel_core::datatype::Op;
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::Write;
use cartwheel_core::version::{
    Actor, Context, Dot, Expiry, RECEIPTS_MAX, RETRIES_MIN, Siblings, Value, Version, VersionVector,
};
use cartwheel_spec::{Action, History, Seen, Time};

use super::paths;
use crate::scenario::file::ScenarioFile;

/// One execution of a request, identified by the dot it was given.
#[derive(Clone, Debug)]
pub struct Execution {
    /// The position among all executions in the run.
    pub number: usize,
    pub dot: Dot,
    pub request: RequestId,
    attempt: u32,
    /// The versions that the coordinator of an update had, or that the client of a put or delete had seen.
    base: VersionVector,
    earliest: Time,
    latest: Time,
    pub expiry: Expiry,
    /// Whether this may count in addition to other executions of its request, for a reason that the history
    /// does not show, such as updates that the run has since forgotten.
    pub may_count_again: bool,
}

impl Execution {
    /// Describes the execution in which a coordinator holding `before` created `version` for `write`.
    pub fn new(number: usize, write: &Write, before: &Siblings, version: &Version) -> Self {
        // If clocks are compared, an update carries its coordinator's time.
        let written_at = write.written_at.0;
        let applied_at = write.expiry_cutoff.map_or(written_at, |time| time.0);

        // An assignment is ordered after its coordinator's earlier ones, and another node's clock may have
        // expired a value.
        let latest_known = version.dot.counter.max(latest_expiry(before));

        Self {
            number,
            dot: version.dot,
            request: version.request,
            attempt: u32::try_from(write.context.0.attempt_of(write.request)).unwrap_or(u32::MAX),
            base: if let Value::DataType(_) = version.value {
                before.context().0
            } else {
                version.past.clone()
            },
            earliest: written_at.min(applied_at),
            latest: written_at.max(applied_at).max(latest_known),
            expiry: version.expiry,
            may_count_again: false,
        }
    }

    /// Adds this update and its base to `dots`.
    pub fn add_to(&self, dots: &mut VersionVector) {
        dots.join(&self.base);
        dots.insert(self.dot);
    }

    /// Returns whether the base includes `version`, or a write that it has built on.
    pub fn has_seen_part_of(&self, version: &Version) -> bool {
        let mut dots = version.past.entries().iter().chain([&version.dot]);
        dots.any(|dot| self.base.counter(dot.actor) > 0)
    }

    /// Returns whether this update's tombstone may have been reaped, leaving no trace of it or its base in
    /// `known`.
    pub fn may_be_reaped(&self, known: &VersionVector) -> bool {
        self.expiry != Expiry::NEVER && !self.base.entries().iter().any(|dot| known.contains(*dot))
    }
}

fn latest_expiry(state: &Siblings) -> Time {
    let expired = state.versions().iter().filter(|version| version.has_expired());
    expired.map(|version| version.expiry.0.0).max().unwrap_or(0)
}

/// Returns the latest time that the nodes may have reached when they ended up in `state`. Another oracle
/// checks their clocks.
pub fn end_time(state: &Siblings) -> Time {
    let values = state
        .versions()
        .iter()
        .filter(|version| matches!(version.value, Value::DataType(_)));
    let first_expiry = values
        .map(|version| version.expiry)
        .min()
        .unwrap_or(Expiry::NEVER);
    first_expiry.0.0.saturating_sub(1).max(latest_expiry(state))
}

/// Builds a history from executions, which must be added in order.
pub struct HistoryBuilder {
    pub history: History,
    /// The writes of each actor, and the index of each by its counter.
    by_actor: BTreeMap<Actor, (Seen, BTreeMap<u64, usize>)>,
}

impl HistoryBuilder {
    /// `settings` is an empty history.
    pub fn new(settings: &History) -> Self {
        Self {
            history: settings.clone(),
            by_actor: BTreeMap::new(),
        }
    }

    /// Adds an update with its client's context, or a delete if `update` is `None`.
    pub fn add(&mut self, execution: &Execution, update: Option<(&Op, Option<&Context>)>, is_certain: bool) {
        let id = self.history.writes().len();
        let action = update.map_or(Action::Delete, |(op, context)| paths::action(op, context));
        let mut write = cartwheel_spec::Write::new(execution.request.0, action, execution.earliest);
        write.times = execution.earliest..=execution.latest;
        write.attempt = execution.attempt;
        write.is_certain = is_certain;
        write.expires = execution.expiry.time().map(|time| time.0);
        write.base = self.seen_in(&execution.base);
        write.seen = match update {
            Some((_, Some(context))) => self.seen_in(&context.0),
            _ => write.base.clone(),
        };

        // The specification treats writes with the same name as retries. A made-up name, counted down from
        // the largest, lets this one count separately.
        if execution.may_count_again {
            write.name = u128::MAX - id as u128;
            write.is_certain = false;
        }

        self.history.push(write);
        let (writes, by_counter) = self.by_actor.entry(execution.dot.actor).or_default();
        writes.grow_and_insert(id);
        by_counter.insert(execution.dot.counter, id);
    }

    fn seen_in(&self, vector: &VersionVector) -> Seen {
        let mut seen = Seen::with_capacity(self.history.writes().len());
        for dot in vector.entries() {
            if let Some((writes, by_counter)) = self.by_actor.get(&dot.actor)
                && let Some((_, last)) = by_counter.range(..=dot.counter).next_back()
            {
                let mut covered = writes.clone();
                covered.remove_range(last + 1..);
                seen.union_with(&covered);
            }
        }
        seen
    }
}

/// Returns an empty history with the limits of `scenario`.
pub fn settings(scenario: &ScenarioFile) -> History {
    let limits = scenario.cluster.record_limits();
    let mut settings = History::default();
    settings.names_remembered = limits.request_ids_max;
    settings.retries_remembered = limits.retries_max.min(RETRIES_MIN);
    settings.receipts_remembered = RECEIPTS_MAX;
    settings
}
