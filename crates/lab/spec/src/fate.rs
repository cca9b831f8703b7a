//! The rules that decide, for each write, whether a read must return it.
//!
//! Start at [`History::fates`]. Each rule is one method, stated in bold in its doc comment. A rule returns
//! [`Fate::Live`] if it has no objection to a write, and the write gets the lowest fate that any rule gives
//! it.
//!
//! For example, one client adds "milk" to a set. Another reads the set and removes "milk", while a third adds
//! it again. The remove had seen only the first add, so that one is `Gone` and the second is `Live`. If the
//! remove timed out, the first add is `Either`.

use std::collections::BTreeMap;

use crate::{Action, Change, History, Id, Path, Seen, Times, Write};

/// Whether a read of all replicas returns a write. The order is `Gone < Either < Live`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// The read must not return the write.
    Gone,
    /// Both outcomes are allowed, for example because the result depends on message order.
    Either,
    /// The read must return the write.
    Live,
}

impl Fate {
    /// Returns the fate of a write that `must` be returned, or else `may` be returned.
    pub(crate) fn of(must: bool, may: bool) -> Self {
        match (must, may) {
            (true, _) => Self::Live,
            (false, true) => Self::Either,
            (false, false) => Self::Gone,
        }
    }

    pub(crate) fn live_if(is_certain: bool) -> Self {
        if is_certain { Self::Live } else { Self::Either }
    }

    fn gone_unless(may_survive: bool) -> Self {
        if may_survive { Self::Either } else { Self::Gone }
    }
}

/// One of the changes of a write, or `None` for a put or delete.
pub(crate) type Part<'a> = Option<(&'a Path, &'a Change)>;

/// A part of a write that can remove or replace others, with what is needed to decide how far its effect
/// reaches.
struct Remover<'a> {
    write: &'a Write,
    part: Part<'a>,
    is_certain: bool,
    /// The data type changes that are concurrent with `write`.
    concurrent_changes: Vec<Id>,
    /// The deletes and puts whose clients had seen `write`.
    deletes: Vec<Id>,
    /// Whether an expiry may have erased the key's record of the removal.
    may_be_forgotten: bool,
}

impl History {
    /// Returns a function that gives the fate of each part of each write at time `now`.
    pub(crate) fn fates(&self, now: &Times) -> impl Fn(Id, Part<'_>) -> Fate {
        let withdrawable = self.withdrawable();
        let by_expiry = self.fates_by_expiry(now, &withdrawable);
        let retries: Vec<Id> = self.ids().filter(|&id| self.writes[id].attempt > 0).collect();
        let superseded: Vec<bool> = self
            .ids()
            .map(|id| self.is_superseded_change(id, &retries))
            .collect();

        let mut removers: BTreeMap<&[String], Vec<Remover<'_>>> = BTreeMap::new();
        for (id, write) in self.writes.iter().enumerate() {
            for part in removing_parts(write) {
                let remover = self.remover(id, part, now, &superseded, &withdrawable);
                removers.entry(path_of(part)).or_default().push(remover);
            }
        }

        move |id, part| {
            let own = [
                by_expiry[id],
                Fate::live_if(self.writes[id].is_certain),
                self.fate_by_time(id),
            ];

            // A part can only be removed at its own path, or at one that encloses it.
            let path = path_of(part);
            let enclosing = (0..=path.len())
                .filter_map(|length| removers.get(&path[..length]))
                .flatten();
            let by_removers =
                enclosing.map(|remover| self.fate_by_remover(id, part, remover, withdrawable.contains(id)));
            lowest(own.into_iter().chain(by_removers))
        }
    }

    /// **A write removes only what its client had seen**, and that stays removed.
    ///
    /// There are two exceptions, both of which require a concurrent change to a value that still contained
    /// the removed write:
    ///
    /// - Increments and grow-only elements cannot be told apart once merged, so they can survive along with
    ///   that change.
    /// - A data type that expires forgets its removes. A [withdrawn](Self::withdrawable) attempt counts as
    ///   expired.
    fn fate_by_remover(&self, id: Id, part: Part<'_>, remover: &Remover<'_>, is_withdrawable: bool) -> Fate {
        if !has_seen(remover.write, remover.part, id) || !removes(remover.part, part) {
            return Fate::Live;
        }

        let can_be_carried = part.is_some_and(|(_, change)| {
            remover.may_be_forgotten
                || is_withdrawable
                || matches!(change, Change::Count(_) | Change::Grow(_))
        });
        let carries_write = |&other: &Id| self.includes(other, id);
        let may_survive = can_be_carried && remover.concurrent_changes.iter().any(carries_write);

        // A remove that reaches a node before the write it removes is stored in the value, and is lost if
        // that value is deleted.
        let is_cancelled = !remover.write.base.contains(id)
            && remover
                .deletes
                .iter()
                .any(|&delete| !self.writes[delete].seen.contains(id));
        Fate::gone_unless(may_survive || is_cancelled || !remover.is_certain)
    }

    fn remover<'a>(
        &'a self,
        id: Id,
        part: Part<'a>,
        now: &Times,
        superseded: &[bool],
        withdrawable: &Seen,
    ) -> Remover<'a> {
        let write = &self.writes[id];
        let concurrent_changes = self
            .ids()
            .filter(|&other| self.is_concurrent_change(id, part, other) && !superseded[other])
            .collect();
        let deletes = self
            .ids()
            .filter(|&other| !self.writes[other].is_change() && self.writes[other].seen.contains(id))
            .collect();

        Remover {
            write,
            part,
            is_certain: write.is_certain && !withdrawable.contains(id),
            concurrent_changes,
            deletes,
            may_be_forgotten: self.may_forget_removal(write, now),
        }
    }

    /// Returns whether `other` is a change that neither precedes nor follows `part` of write `id`.
    fn is_concurrent_change(&self, id: Id, part: Part<'_>, other: Id) -> bool {
        let write = &self.writes[id];
        let is_before = has_seen(write, part, other) && write.base.contains(other);
        let is_after = self.includes(other, id);
        !is_before && !is_after && self.writes[other].is_change()
    }

    /// Returns whether an expiry may have erased the record of what `write` removed.
    ///
    /// A delete is still remembered after later changes expire, but not after a plain value that replaced it
    /// expires.
    fn may_forget_removal(&self, write: &Write, now: &Times) -> bool {
        self.writes
            .iter()
            .any(|other| other.has_expired(*now.end()) && (write.is_change() || other.action == Action::Put))
    }

    /// Returns whether `later` is write `id` itself, or was applied on top of it.
    fn includes(&self, later: Id, id: Id) -> bool {
        later == id || self.writes[later].base.contains(id)
    }

    /// **A single-value bucket returns the latest write.**
    fn fate_by_time(&self, id: Id) -> Fate {
        if !self.has_one_value {
            return Fate::Live;
        }
        let rivals = self
            .ids()
            .map(|other| (other, Fate::live_if(self.writes[other].is_certain)));
        self.fate_among(id, rivals)
    }

    /// Returns the fate of write `id` if only the latest among it and its `rivals` is returned.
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

    /// **A plain value expires at its own time. A data type expires as a whole, when its last change does.**
    ///
    /// A change therefore lives as long as any later change that was applied on top of it before it expired.
    /// Concurrent changes may each expire at their own time or with the last of them, depending on whether a
    /// node had merged them.
    fn fates_by_expiry(&self, now: &Times, withdrawable: &Seen) -> Vec<Fate> {
        let mut fates = vec![Fate::Live; self.writes.len()];
        if self.writes.iter().all(|write| write.expires.is_none()) {
            return fates;
        }

        // A change counts as expired until one of the steps below renews it.
        for (fate, write) in fates.iter_mut().zip(&self.writes) {
            *fate = if write.is_change() {
                Fate::Gone
            } else {
                fate_at(write, now)
            };
        }

        // The last changes live until their own expiry.
        self.renew(&self.ids().collect(), now, Fate::Live, &mut fates);
        // A change that may not have taken effect may not have ended the earlier ones either.
        let certain = self.ids().filter(|&id| self.writes[id].is_certain).collect();
        self.renew(&certain, now, Fate::Either, &mut fates);

        // From the newest to the oldest, each change passes its fate on to those that it was applied to.
        for id in self.ids().rev().filter(|&id| self.writes[id].is_change()) {
            let write = &self.writes[id];
            let fate = fates[id].min(Fate::live_if(write.is_certain && !withdrawable.contains(id)));
            self.renew(&write.base, &write.times, fate, &mut fates);
        }
        fates
    }

    /// Raises the last changes in `base` to `fate`, unless they had already expired at `times`.
    ///
    /// If one had expired but a concurrent one had not, it is raised at most to `Either`, because a node may
    /// have merged the two.
    fn renew(&self, base: &Seen, times: &Times, fate: Fate, fates: &mut [Fate]) {
        let last = self.last_changes(base);
        let is_one_alive = last
            .iter()
            .any(|&id| fate_at(&self.writes[id], times) != Fate::Gone);
        for id in last {
            let own = fate_at(&self.writes[id], times).max(Fate::gone_unless(is_one_alive));
            fates[id] = fates[id].max(own.min(fate));
        }
    }

    /// Returns the changes in `writes` that no other change in `writes` was applied on top of.
    fn last_changes(&self, writes: &Seen) -> Vec<Id> {
        let mut left = writes.clone();
        let mut last = Vec::new();
        while let Some(id) = left.maximum() {
            left.remove(id);
            if self.writes[id].is_change() {
                left.difference_with(&self.writes[id].base);
                last.push(id);
            }
        }
        last
    }

    /// **A request takes effect once, however often it is sent.**
    ///
    /// Returns the fate of the request whose executions are `attempts`. If only some of them were removed,
    /// the request may or may not be returned. However, a numbered retry of a put supersedes its earlier
    /// attempts for as long as the key remembers that retry.
    pub(crate) fn fate_of_request(&self, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> Fate {
        if let [only] = attempts {
            return fate_of(*only);
        }

        let must = attempts.iter().all(|&id| fate_of(id) == Fate::Live);
        let may = attempts
            .iter()
            .any(|&id| self.may_return_attempt(id, attempts, &fate_of));
        Fate::of(must, may)
    }

    /// Returns whether a read may return `id`, which is one of a request's `attempts`.
    fn may_return_attempt(&self, id: Id, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> bool {
        let mut later_puts = attempts
            .iter()
            .filter(|&&retry| {
                let retry = &self.writes[retry];
                retry.attempt > self.writes[id].attempt && retry.action == Action::Put
            })
            .peekable();

        if later_puts.peek().is_some() {
            !later_puts.any(|&retry| self.is_retry_remembered(retry, &self.writes_not_before(retry)))
        } else {
            fate_of(id) != Fate::Gone
                && !self.is_superseded_change(id, attempts)
                && !self.is_superseded_add(id, attempts)
        }
    }

    /// **An attempt of a change may be withdrawn** if some write includes its numbered retry and everything
    /// that the attempt was applied to, but not the attempt itself.
    ///
    /// For example, an add times out on one node, and its retry is applied to the same value on another. The
    /// first attempt then contributes nothing that the retry lacks.
    ///
    /// A withdrawn attempt extends no time to live, removes nothing, and wins against no other assignment.
    /// The same goes for a retry that is applied on top of an earlier attempt, because it only needs to
    /// record its number. Returns the writes of both kinds.
    pub(crate) fn withdrawable(&self) -> Seen {
        let mut found = Seen::with_capacity(self.writes.len());
        for retry in self.ids() {
            let Write { name, attempt, .. } = self.writes[retry];
            if attempt == 0 || !self.writes[retry].is_change() {
                continue;
            }

            for (id, earlier) in self.writes.iter().enumerate() {
                if earlier.name != name || earlier.attempt >= attempt {
                    continue;
                }
                if self.may_be_withdrawn(id, retry) {
                    found.insert(id);
                } else if self.includes(retry, id) && earlier.attempt + 1 < attempt {
                    found.insert(retry);
                }
            }
        }
        found
    }

    /// Returns whether some write includes `retry` and the content that attempt `id` was applied to, but not
    /// that attempt.
    fn may_be_withdrawn(&self, id: Id, retry: Id) -> bool {
        let content = self.undeleted_changes(&self.writes[id].base);
        self.ids().any(|holder| {
            self.includes(holder, retry)
                && !self.includes(holder, id)
                && content.ones().all(|change| self.includes(holder, change))
        })
    }

    /// Returns the changes in `writes` that no put or delete in `writes` had seen.
    fn undeleted_changes(&self, writes: &Seen) -> Seen {
        let mut changes: Seen = writes.ones().filter(|&id| self.writes[id].is_change()).collect();
        for delete in writes.ones().filter(|&id| !self.writes[id].is_change()) {
            changes.difference_with(&self.writes[delete].seen);
        }
        changes
    }

    /// **A numbered retry of a change supersedes an attempt that was applied to the same value**, unless
    /// another change has built on that attempt.
    fn is_superseded_change(&self, id: Id, retries: &[Id]) -> bool {
        self.writes[id].is_change()
            && retries
                .iter()
                .any(|&retry| self.is_retry_on_same_value(retry, id))
            && !self.is_built_on(id)
    }

    /// Returns whether `retry` is a later attempt of write `id` that certainly took effect on the same value,
    /// and is still remembered.
    fn is_retry_on_same_value(&self, retry: Id, id: Id) -> bool {
        let write = &self.writes[id];
        let later = &self.writes[retry];
        later.name == write.name
            && later.attempt > write.attempt
            && later.is_certain
            && later.base.ones().eq(write.base.ones())
            && self.is_retry_remembered(retry, &self.writes_not_before(retry))
    }

    /// **A numbered retry of an add supersedes an earlier attempt, whatever was built on it**, provided that
    /// the retry had seen all adds of that element which the attempt had seen.
    ///
    /// That takes a log of the requests, which is bounded, and which an expiry erases.
    fn is_superseded_add(&self, id: Id, attempts: &[Id]) -> bool {
        let write = &self.writes[id];
        let is_logged = self.logs_requests
            && self.writes.len() <= self.names_remembered
            && self.writes.iter().all(|other| other.expires.is_none());
        if !is_logged || !matches!(write.action, Action::Change(_, Change::Add(_))) {
            return false;
        }

        let Some(&last) = attempts.iter().max_by_key(|&&other| self.writes[other].attempt) else {
            return false;
        };
        let retry = &self.writes[last];
        let mut overwritten = write
            .base
            .ones()
            .filter(|&other| self.writes[other].action == write.action);
        retry.attempt > write.attempt
            && retry.is_certain
            && overwritten.all(|other| retry.base.contains(other))
            && self.is_retry_remembered(last, &self.writes_not_before(last))
    }

    /// Returns whether the request of write `id` has a later numbered attempt, which can take its place.
    pub(crate) fn has_later_attempt(&self, id: Id) -> bool {
        let Write { name, attempt, .. } = self.writes[id];
        self.writes
            .iter()
            .any(|other| other.name == name && other.attempt > attempt)
    }

    fn is_built_on(&self, id: Id) -> bool {
        self.writes
            .iter()
            .any(|other| other.is_change() && other.base.contains(id))
    }

    /// **A counter recognises a retry, within limits.**
    ///
    /// Returns whether `retry` may be counted in addition to an earlier attempt of the same request.
    pub fn may_count_again(&self, retry: Id) -> bool {
        let mut earlier = (0..retry).filter(|&id| self.writes[id].name == self.writes[retry].name);
        earlier.any(|first| self.may_count_twice(first, retry) || self.may_count_twice(retry, first))
    }

    /// Returns whether the coordinator of `one` may forget the request ID before it learns of `other`.
    fn may_count_twice(&self, one: Id, other: Id) -> bool {
        if self.writes.len() <= self.names_remembered {
            return false;
        }
        let between = self.writes_between(one, other);

        // Nodes remember a request ID for longer once they have a numbered attempt. A node with only the
        // first attempt does not know to do so.
        let is_kept_longer =
            self.is_retry_remembered(one, &between) || self.is_retry_remembered(other, &between);
        let displacing = between.iter().filter(|&&id| {
            self.writes[id].base.contains(one) && !(is_kept_longer && self.follows_numbered(id, [one, other]))
        });
        displacing.count() >= self.names_remembered
    }

    fn follows_numbered(&self, id: Id, attempts: [Id; 2]) -> bool {
        attempts
            .iter()
            .any(|&write| self.writes[write].attempt > 0 && self.writes[id].base.contains(write))
    }

    /// Returns whether `retry` is numbered and cannot have been evicted by the numbered retries in `between`.
    fn is_retry_remembered(&self, retry: Id, between: &[Id]) -> bool {
        let retries = between.iter().filter(|&&id| self.writes[id].attempt > 0);
        self.writes[retry].attempt > 0 && retries.count() < self.retries_remembered
    }

    fn writes_not_before(&self, write: Id) -> Vec<Id> {
        self.ids()
            .filter(|&id| id != write && !self.writes[write].base.contains(id))
            .collect()
    }

    /// Returns the other writes that neither precede both `one` and `other`, nor follow their meeting.
    fn writes_between(&self, one: Id, other: Id) -> Vec<Id> {
        let both = [one, other];
        let mut before_revival = self.writes_before_revival(one, other);
        before_revival.union_with(&self.writes_before_revival(other, one));

        let is_before = |id: Id| both.iter().all(|&attempt| self.writes[attempt].base.contains(id));
        let is_after = |id: Id| both.iter().all(|&attempt| self.writes[id].base.contains(attempt));
        self.ids()
            .filter(|&id| !both.contains(&id) && !is_before(id))
            .filter(|&id| !is_after(id) || before_revival.contains(id))
            .collect()
    }

    /// Returns the writes up to those that find `attempt` removed, or withdrawn in favour of the `other`
    /// attempt, and that lack a concurrent change which brings it back.
    ///
    /// The nodes of these writes see no increment that is counted twice, so they let its request ID age. The two
    /// attempts meet only when that change arrives.
    fn writes_before_revival(&self, attempt: Id, other: Id) -> Seen {
        let is_earlier = self.writes[attempt].attempt < self.writes[other].attempt;
        let ends_attempt = |id: Id| {
            let write = &self.writes[id];
            let is_whole = |part: Part<'_>| part.is_none_or(|(_, change)| *change == Change::RemoveField);
            let withdraws = id == other && is_earlier && self.may_be_withdrawn(attempt, other);
            withdraws || (write.seen.contains(attempt) && removing_parts(write).any(is_whole))
        };

        let mut found = Seen::new();
        for end in self.ids().filter(|&id| ends_attempt(id)) {
            let revivals: Seen = self
                .ids()
                .filter(|&id| self.writes[id].is_change() && self.writes[id].base.contains(attempt))
                .filter(|&id| !self.includes(id, end))
                .collect();
            for (id, write) in self.writes.iter().enumerate() {
                if self.includes(id, end) && !revivals.is_subset(&write.base) {
                    found.union_with(&write.base);
                    found.grow_and_insert(id);
                }
            }
        }
        found
    }
}

/// Returns the minimum, or `Live` if there are no fates. Stops at the first `Gone`.
fn lowest(fates: impl Iterator<Item = Fate>) -> Fate {
    let mut lowest = Fate::Live;
    for fate in fates {
        if fate == Fate::Gone {
            return Fate::Gone;
        }
        lowest = lowest.min(fate);
    }
    lowest
}

/// Returns the fate of `write` at `times`, considering only its own expiry.
fn fate_at(write: &Write, times: &Times) -> Fate {
    Fate::of(
        !write.has_expired(*times.end()),
        !write.has_expired(*times.start()),
    )
}

fn path_of(part: Part<'_>) -> &[String] {
    part.map_or(&[], |(path, _)| path)
}

/// Returns the parts of `write` that can remove others. A put or delete is one such part.
fn removing_parts(write: &Write) -> impl Iterator<Item = Part<'_>> {
    let changes = write.changes().filter(|(_, change)| can_remove(change)).map(Some);
    let whole: Option<Part<'_>> = if write.is_change() { None } else { Some(None) };
    changes.chain(whole)
}

fn can_remove(change: &Change) -> bool {
    !matches!(change, Change::Add(_) | Change::Grow(_) | Change::Count(_))
}

/// Returns whether `part` of `write` had seen `other`. An assignment has also seen the value that it was
/// applied to.
fn has_seen(write: &Write, part: Part<'_>, other: Id) -> bool {
    let is_assignment = matches!(part, Some((_, Change::Assign(_))));
    write.seen.contains(other) || (is_assignment && write.base.contains(other))
}

/// Returns whether `remover` removes `part`, provided that its client had seen it.
fn removes(remover: Part<'_>, part: Part<'_>) -> bool {
    // A put or delete removes everything, and no change removes a plain value.
    let Some((path, removal)) = remover else {
        return true;
    };

    let Some((written, change)) = part else {
        return false;
    };
    match (removal, change) {
        (Change::RemoveField, _) => written.starts_with(path),
        (Change::Remove(removed), Change::Add(added)) => written == path && removed == added,
        (Change::Assign(_), Change::Assign(_)) => written == path,
        _ => false,
    }
}
