//! The `Merged` invariant for arbitrary updates to one data type, including deletes and expiry.
//!
//! The log stores each update under its dot, and never merges values. At the end:
//!
//! - Whatever an acknowledged update added is present, unless a remove or delete had seen it, or it expired
//!   on some node.
//! - It is absent if an acknowledged remove or delete had seen it, or if no live version was built on it.
//! - A counter is removed actor by actor, so an increment that a remove had not seen may preserve its actor's
//!   earlier ones.
//! - Likewise, one unseen update may preserve all of a grow-only value.

mod paths;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use cartwheel_core::datatype::{DataType, Hll, Kind, MergedValue, Mutation, Op, REQUESTS_MAX, State};
use cartwheel_core::id::RequestId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Expiry, Siblings, Value, Version, VersionVector};

use self::paths::{Content, Effects, Part, Path, Witness, in_words};
use super::data_types::lineage::Lineage;

#[derive(Debug, Default)]
pub struct ChangeLog {
    writes: BTreeMap<Dot, LoggedWrite>,
    adds: BTreeMap<Path, Vec<Dot>>,
    increments: BTreeMap<Path, BTreeMap<Dot, i128>>,
    removes: BTreeMap<Path, Vec<(Dot, Witness)>>,
    /// The dots whose content expired on some node. Another node may have renewed it.
    expired: VersionVector,
    lineage: Lineage,
}

#[derive(Debug)]
struct LoggedWrite {
    at_ns: u64,
    request: RequestId,
    seen_by_client: VersionVector,
    seen_by_coordinator: VersionVector,
    is_acked: bool,
    /// Whether a fault destroyed all copies of the write, an operator rolled it back, or it is a plain value
    /// with an expiry.
    may_be_void: bool,
}

impl LoggedWrite {
    fn new(at_ns: u64, request: RequestId, seen_by_client: VersionVector) -> Self {
        Self {
            at_ns,
            request,
            seen_by_client,
            seen_by_coordinator: VersionVector::EMPTY,
            is_acked: false,
            may_be_void: false,
        }
    }

    fn is_certain(&self) -> bool {
        self.is_acked && !self.may_be_void
    }

    fn seen_by(&self, witness: Witness) -> &VersionVector {
        match witness {
            Witness::Client => &self.seen_by_client,
            Witness::Coordinator => &self.seen_by_coordinator,
        }
    }
}

impl ChangeLog {
    /// Records that a coordinator holding `before` created `version` when its clock read `now`.
    pub fn on_change(
        &mut self,
        (at_ns, now): (u64, WallTime),
        before: &Siblings,
        mutation: &Mutation,
        version: &Version,
    ) {
        self.note_expired(&before.expired(now));
        self.lineage.on_version(before, version, now);
        let dot = version.dot;
        let write = LoggedWrite::new(at_ns, version.request, mutation.context.clone().unwrap_or_default().0);
        self.writes.insert(dot, LoggedWrite { seen_by_coordinator: before.context().0, ..write });
        let Effects { added, removed } = Effects::of(mutation);
        added.paths.into_iter().for_each(|path| self.adds.entry(path).or_default().push(dot));
        added
            .sums
            .into_iter()
            .for_each(|(path, amount)| _ = self.increments.entry(path).or_default().insert(dot, amount));
        removed
            .into_iter()
            .for_each(|(path, witness)| self.removes.entry(path).or_default().push((dot, witness)));
    }

    /// Records a delete or a plain value. The causal history of `version` is its client's context.
    pub fn on_put(&mut self, at_ns: u64, version: &Version) {
        let write = LoggedWrite::new(at_ns, version.request, version.past.clone());
        self.writes
            .insert(version.dot, LoggedWrite { may_be_void: version.expiry != Expiry::NEVER, ..write });
        self.removes.entry(Path::new()).or_default().push((version.dot, Witness::Client));
    }

    pub fn on_acknowledged(&mut self, dot: Dot) {
        self.writes.entry(dot).and_modify(|write| write.is_acked = true);
    }

    pub fn on_copies_lost(&mut self, is_held: impl Fn(Dot) -> bool) {
        self.writes.iter_mut().for_each(|(dot, write)| write.may_be_void |= !is_held(*dot));
    }

    /// Records the expired versions in `state`. The `Expires` oracle checks whether they were due.
    pub fn note_expired(&mut self, state: &Siblings) {
        for version in state.versions().iter().filter(|version| version.has_expired()) {
            self.expired.join(&version.past);
            self.expired.insert(version.dot);
        }
    }

    pub fn has_expired(&self) -> bool {
        !self.expired.is_empty()
    }

    pub fn cases(&self) -> usize {
        self.writes.values().filter(|write| write.is_certain()).count()
    }

    /// Returns each way in which the final `state` is wrong, as the end of a sentence about the key.
    pub fn check(&mut self, state: &Siblings, undone: &[RangeInclusive<u64>]) -> Vec<String> {
        self.note_expired(state);
        for write in self.writes.values_mut() {
            write.may_be_void |= undone.iter().any(|period| period.contains(&write.at_ns));
        }
        let expected = Expected::of(self, state);
        let value = MergedValue::of_any(state);
        let shown = value.as_ref().map(|value| Content::of(value.state())).unwrap_or_default();
        let mut problems = match value.as_deref().map(DataType::state) {
            Some(State::Hll(hll)) => Vec::from_iter(expected.check_hll(hll)),
            Some(State::GSet(_)) => expected.check_paths(&shown, |_, dot| expected.living.contains(&dot)),
            _ => expected.check_paths(&shown, |path, dot| expected.may_show(path, dot)),
        };
        let sum_of = |path| shown.sums.get(path).copied().unwrap_or(0);
        problems.extend(self.increments.keys().filter_map(|path| expected.check_sum(path, sum_of(path))));
        let is_back = |version: &&Version| {
            matches!(version.value, Value::DataType(_)) && !expected.may_show(&[], version.dot)
        };
        let back = state.versions().iter().filter(is_back);
        problems.extend(back.map(|version| {
            format!("has the version {}, which an acknowledged delete had seen", version.dot)
        }));
        problems
    }
}

/// All removes of one path.
#[derive(Default)]
struct Removes<'a> {
    seen_by_any: VersionVector,
    /// The removes that must still be in effect at the end.
    lasting: Vec<(Dot, &'a VersionVector)>,
    seen_by_lasting: VersionVector,
}

struct Expected<'a> {
    log: &'a ChangeLog,
    removes: BTreeMap<&'a [Part], Removes<'a>>,
    /// The updates that the final versions were built on.
    living: BTreeSet<Dot>,
}

impl<'a> Expected<'a> {
    fn of(log: &'a ChangeLog, state: &Siblings) -> Self {
        let [_, living] = log.lineage.mortal_and_living([state].into_iter());
        let mut expected = Self { log, removes: BTreeMap::new(), living };
        for (path, all) in &log.removes {
            let mut removes = Removes::default();
            for (dot, witness) in all {
                let seen = log.writes[dot].seen_by(*witness);
                removes.seen_by_any.join(seen);
                // A deferred remove is stored in the value, and is deleted with it. Deletes have the empty
                // path, which sorts first, so they are all known by now.
                if expected.must_show(&[], *dot) {
                    removes.seen_by_lasting.join(seen);
                    removes.lasting.push((*dot, seen));
                }
            }
            expected.removes.insert(path, removes);
        }
        expected
    }

    fn removes_of(&self, path: &[Part]) -> impl Iterator<Item = &Removes<'a>> {
        (0..=path.len()).filter_map(|length| self.removes.get(&path[..length]))
    }

    fn may_be_gone(&self, path: &[Part], dot: Dot) -> bool {
        self.log.expired.contains(dot)
            || self.removes_of(path).any(|removes| removes.seen_by_any.contains(dot))
    }

    fn must_show(&self, path: &[Part], dot: Dot) -> bool {
        self.log.writes[&dot].is_certain() && !self.may_be_gone(path, dot)
    }

    /// A coordinator cannot remove what has already expired in its own copy.
    fn may_show(&self, path: &[Part], dot: Dot) -> bool {
        let is_removed = self.removes_of(path).any(|removes| removes.seen_by_lasting.contains(dot));
        self.living.contains(&dot) && (!is_removed || self.log.expired.contains(dot))
    }

    fn check_paths(&self, shown: &Content, may_show: impl Fn(&[Part], Dot) -> bool) -> Vec<String> {
        let adds = |path: &Path| self.log.adds.get(path).into_iter().flatten().copied();
        let absent = self.log.adds.keys().filter(|path| !shown.paths.contains(*path));
        let lost = absent.filter(|path| adds(path).any(|dot| self.must_show(path, dot)));
        let lost =
            lost.map(|path| format!("lacks {}, which was acknowledged and never removed", in_words(path)));
        let back = shown.paths.iter().filter(|path| !adds(path).any(|dot| may_show(path, dot)));
        lost.chain(back.map(|path| format!("has {}, which was removed or never added", in_words(path))))
            .collect()
    }

    fn check_hll(&self, shown: &Hll) -> Option<String> {
        let any_dot = *self.living.first()?;
        let registers_of = |counts: &dyn Fn(Dot) -> bool| {
            let added = self.log.adds.iter().filter(|(_, dots)| dots.iter().any(|dot| counts(*dot)));
            let adds = added.filter_map(|(path, _)| {
                if let [Part::Value(element)] = &path[..] { Some(element.clone()) } else { None }
            });
            let op = Op::Hll { precision: shown.precision(), adds: adds.collect() };
            let mut value = DataType::new(Kind::Hll);
            value.apply(&Mutation { op, context: None }, any_dot, RequestId(0)).ok()?;
            if let State::Hll(hll) = value.state() { Some(hll.registers().to_vec()) } else { None }
        };
        let least = registers_of(&|dot| self.must_show(&[], dot))?;
        let most = registers_of(&|dot| self.living.contains(&dot))?;
        let fits = |(index, register)| (least[index]..=most[index]).contains(register);
        (!shown.registers().iter().enumerate().all(fits))
            .then(|| "does not count the elements that were added".into())
    }

    /// Returns the increments that were permanently removed.
    fn removed_increments(&self, path: &Path) -> VersionVector {
        let mut removed = VersionVector::EMPTY;
        for (remove, seen) in self.removes_of(path).flat_map(|removes| &removes.lasting) {
            for last in seen.entries() {
                let unseen =
                    self.log.increments[path].range(*last..).map(|(dot, _)| dot).find(|dot| *dot != last);
                let restarts_count =
                    |dot: &Dot| dot == remove || self.log.writes[dot].seen_by_coordinator.contains(*remove);
                if unseen.filter(|dot| dot.actor == last.actor).is_none_or(restarts_count) {
                    removed.insert(*last);
                }
            }
        }
        removed
    }

    fn check_sum(&self, path: &Path, sum: i128) -> Option<String> {
        let increments = &self.log.increments[path];
        let mut by_request: BTreeMap<RequestId, Vec<Dot>> = BTreeMap::new();
        increments
            .keys()
            .for_each(|dot| by_request.entry(self.log.writes[dot].request).or_default().push(*dot));
        let removed = self.removed_increments(path);
        let may_count = |dot: &&Dot| {
            self.living.contains(*dot) && (!removed.contains(**dot) || self.log.expired.contains(**dot))
        };
        let mut required = 0;
        let mut optional = Vec::new();
        for dots in by_request.values() {
            let amount = increments[&dots[0]];
            let is_intact = dots.iter().all(|dot| increments[dot] == amount && !self.may_be_gone(path, *dot));
            let must_count = is_intact && dots.iter().any(|dot| self.must_show(path, *dot));
            required += if must_count { amount } else { 0 };
            // A counter recognizes a retry as long as it remembers the request.
            let times_max = if is_intact && increments.len() <= REQUESTS_MAX { 1 } else { dots.len() };
            optional.extend(
                dots.iter()
                    .filter(may_count)
                    .take(times_max)
                    .skip(must_count.into())
                    .map(|dot| increments[dot]),
            );
        }
        let [least, most] = [i128::min, i128::max]
            .map(|bound| required + optional.iter().map(|amount| bound(*amount, 0)).sum::<i128>());
        (!(least..=most).contains(&sum))
            .then(|| format!("shows {sum} as {}, but the increments allow {least} to {most}", in_words(path)))
    }
}
