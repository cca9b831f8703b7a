//! Decides for each write whether the key must show it.

use crate::{Action, Change, History, Id, Seen, Times, Write};

/// Whether a read of all replicas shows a write. A write has the lowest fate that any rule gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// The read must not show the write.
    Gone,
    /// Both are right.
    Either,
    /// The read must show the write.
    Live,
}

impl Fate {
    fn of(must: bool, may: bool) -> Self {
        match (must, may) {
            (true, _) => Self::Live,
            (false, true) => Self::Either,
            (false, false) => Self::Gone,
        }
    }
}

/// A write that can take others away.
struct Remover<'a> {
    write: &'a Write,
    concurrent_changes: Vec<Id>,
    /// The deletes and puts that have seen it.
    deletes: Vec<Id>,
    may_be_forgotten: bool,
}

impl History {
    /// Returns the fate of each write at the time `now`.
    pub fn fates(&self, now: &Times) -> Vec<Fate> {
        let by_expiry = self.fates_by_expiry(now);
        let removers = self.ids().filter(|&id| can_remove(&self.writes[id]));
        let removers: Vec<Remover<'_>> = removers.map(|id| self.remover(id, now)).collect();
        let fate = |id: Id| {
            let own = [by_expiry[id], Fate::of(self.writes[id].is_certain, true), self.fate_by_time(id)];
            let by_removers = removers.iter().map(|remover| self.fate_by_remover(id, remover));
            lowest(own.into_iter().chain(by_removers))
        };
        self.ids().map(fate).collect()
    }

    /// **A write removes only what its client had seen**, and that stays removed.
    ///
    /// There are two exceptions, and both need a concurrent change of a value that still had the write. Counts and elements
    /// that only grow cannot be told apart, so they can survive with that change. And a data type that expires forgets its removes.
    fn fate_by_remover(&self, id: Id, remover: &Remover<'_>) -> Fate {
        let write = &self.writes[id];
        if !remover.write.seen.contains(id) || !removes(remover.write, write) {
            return Fate::Live;
        }
        let can_be_carried = write.change().is_some_and(|(_, change)| {
            remover.may_be_forgotten || matches!(change, Change::Count(_) | Change::Grow(_))
        });
        let carries_it = |&other: &Id| other == id || self.writes[other].base.contains(id);
        let may_survive = can_be_carried && remover.concurrent_changes.iter().any(carries_it);
        // A remove that has reached its node before the write waits in the value, and goes with that.
        let is_cancelled = !remover.write.base.contains(id)
            && remover.deletes.iter().any(|&delete| !self.writes[delete].seen.contains(id));
        Fate::of(false, may_survive || is_cancelled || !remover.write.is_certain)
    }

    fn remover(&self, id: Id, now: &Times) -> Remover<'_> {
        let write = &self.writes[id];
        let is_concurrent = |&other: &Id| {
            let is_before = write.seen.contains(other) && write.base.contains(other);
            let is_after = other == id || self.writes[other].base.contains(id);
            !is_before && !is_after && self.writes[other].change().is_some()
        };
        // A delete outlasts the changes that expire after it, but not a plain value that has replaced it.
        let forgets = |other: &Write| {
            other.is_due(*now.end()) && (write.change().is_some() || other.action == Action::Put)
        };
        let concurrent_changes = self.ids().filter(is_concurrent).collect();
        let deletes_it =
            |&other: &Id| self.writes[other].change().is_none() && self.writes[other].seen.contains(id);
        let deletes = self.ids().filter(deletes_it).collect();
        Remover { write, concurrent_changes, deletes, may_be_forgotten: self.writes.iter().any(forgets) }
    }

    /// **A bucket with one value shows the latest write.**
    fn fate_by_time(&self, id: Id) -> Fate {
        if !self.has_one_value {
            return Fate::Live;
        }
        self.fate_among(id, self.ids().map(|other| (other, Fate::of(self.writes[other].is_certain, true))))
    }

    /// Returns the fate of a write if only the latest of it and its `rivals` is shown.
    pub(crate) fn fate_among(&self, id: Id, rivals: impl Iterator<Item = (Id, Fate)>) -> Fate {
        let times = &self.writes[id].times;
        let against = |(rival, fate): (Id, Fate)| {
            let rival_times = &self.writes[rival].times;
            let may_lose = fate != Fate::Gone && rival_times.end() >= times.start();
            let must_lose = fate == Fate::Live && rival_times.start() > times.end();
            Fate::of(!may_lose, !must_lose)
        };
        lowest(rivals.filter(|&(rival, _)| rival != id).map(against))
    }

    /// **A value expires by its own time. A data type expires as a whole, by the time of its last change.**
    ///
    /// So a change lives as long as a later one that was applied to it in time. Of concurrent changes, each may expire by
    /// its own time or with the last of them, depending on whether a node had them both.
    fn fates_by_expiry(&self, now: &Times) -> Vec<Fate> {
        let mut fates = vec![Fate::Live; self.writes.len()];
        if self.writes.iter().all(|write| write.expires.is_none()) {
            return fates;
        }
        for (fate, write) in fates.iter_mut().zip(&self.writes) {
            *fate = if write.change().is_some() { Fate::Gone } else { fate_at(write, now) };
        }
        self.renew(&self.ids().collect(), now, Fate::Live, &mut fates);
        for id in self.ids().rev().filter(|&id| self.writes[id].change().is_some()) {
            let write = &self.writes[id];
            self.renew(&write.base, &write.times, fates[id], &mut fates);
        }
        fates
    }

    /// Passes `fate` on to the last changes in `base`, as far as they had not expired at `time`.
    fn renew(&self, base: &Seen, times: &Times, fate: Fate, fates: &mut [Fate]) {
        let last = self.last_changes(base);
        let is_one_alive = last.iter().any(|&id| fate_at(&self.writes[id], times) != Fate::Gone);
        for id in last {
            let own = fate_at(&self.writes[id], times).max(Fate::of(false, is_one_alive));
            fates[id] = fates[id].max(own.min(fate));
        }
    }

    /// Returns those of the changes in `writes` to which no other one of them was applied.
    fn last_changes(&self, writes: &Seen) -> Vec<Id> {
        let mut left = writes.clone();
        let mut last = Vec::new();
        while let Some(id) = left.maximum() {
            left.remove(id);
            if self.writes[id].change().is_some() {
                left.difference_with(&self.writes[id].base);
                last.push(id);
            }
        }
        last
    }

    /// **A request takes effect once, however often it is sent.** Returns the fate of the request that has made the writes
    /// `attempts`.
    ///
    /// If only some attempts were removed, the request may be shown. But a numbered retry of a put stands for its earlier
    /// attempts, as long as the key remembers it.
    pub(crate) fn fate_of_request(&self, attempts: &[Id], fates: &[Fate]) -> Fate {
        let retries_of = |id: Id| {
            let is_later = move |retry: &&Id| self.writes[**retry].attempt > self.writes[id].attempt;
            attempts.iter().filter(is_later).filter(|&&retry| self.writes[retry].action == Action::Put)
        };
        let is_safe = |id: Id| fates[id] == Fate::Live;
        let may_be_shown = |id: Id| match retries_of(id).next() {
            None => fates[id] != Fate::Gone,
            Some(_) => {
                !retries_of(id).any(|&retry| self.is_retry_remembered(retry, &self.writes_not_before(retry)))
            }
        };
        Fate::of(attempts.iter().copied().all(is_safe), attempts.iter().copied().any(may_be_shown))
    }

    /// **A counter recognises a retry within limits.** Returns whether `retry` may be counted beside an earlier write of its request.
    pub fn may_count_again(&self, retry: Id) -> bool {
        let mut earlier = (0..retry).filter(|&id| self.writes[id].name == self.writes[retry].name);
        earlier.any(|first| self.may_count_twice(first, retry) || self.may_count_twice(retry, first))
    }

    /// Returns whether the coordinator of `one` may forget its name before it has heard of `other`.
    fn may_count_twice(&self, one: Id, other: Id) -> bool {
        let between = self.writes_between(one, other);
        // Nodes keep a name for long once they have a numbered attempt. A node with only the first attempt cannot know that.
        let has_number = |id: Id| {
            [one, other].iter().any(|&it| self.writes[it].attempt > 0 && self.writes[id].base.contains(it))
        };
        let is_kept_longer =
            self.is_retry_remembered(one, &between) || self.is_retry_remembered(other, &between);
        let displaces =
            |&&id: &&Id| self.writes[id].base.contains(one) && !(is_kept_longer && has_number(id));
        between.iter().filter(displaces).count() >= self.names_remembered
    }

    fn is_retry_remembered(&self, retry: Id, between: &[Id]) -> bool {
        let retries = between.iter().filter(|&&id| self.writes[id].attempt > 0);
        self.writes[retry].attempt > 0 && retries.count() < self.retries_remembered
    }

    fn writes_not_before(&self, write: Id) -> Vec<Id> {
        self.ids().filter(|&id| id != write && !self.writes[write].base.contains(id)).collect()
    }

    /// Returns the writes that came neither before nor after both `one` and `other`.
    fn writes_between(&self, one: Id, other: Id) -> Vec<Id> {
        let both = [one, other];
        let is_before = |id: Id| both.iter().all(|&attempt| self.writes[attempt].base.contains(id));
        let is_after = |id: Id| both.iter().all(|&attempt| self.writes[id].base.contains(attempt));
        self.ids().filter(|&id| !both.contains(&id) && !is_before(id) && !is_after(id)).collect()
    }
}

fn lowest(mut fates: impl Iterator<Item = Fate>) -> Fate {
    let unless_gone = |lowest: Fate, fate| (fate != Fate::Gone).then(|| lowest.min(fate));
    fates.try_fold(Fate::Live, unless_gone).unwrap_or(Fate::Gone)
}

fn fate_at(write: &Write, times: &Times) -> Fate {
    Fate::of(!write.is_due(*times.end()), !write.is_due(*times.start()))
}

fn can_remove(write: &Write) -> bool {
    !matches!(write.change(), Some((_, Change::Add(_) | Change::Grow(_) | Change::Count(_))))
}

/// Returns whether `remover` takes `write` away if its client has seen it.
fn removes(remover: &Write, write: &Write) -> bool {
    let Some((path, removal)) = remover.change() else { return true };
    let Some((written, change)) = write.change() else { return false };
    match (removal, change) {
        (Change::RemoveField, _) => written.starts_with(path),
        (Change::Remove(removed), Change::Add(added)) => written == path && removed == added,
        (Change::Assign(_), Change::Assign(_)) => written == path,
        _ => false,
    }
}
