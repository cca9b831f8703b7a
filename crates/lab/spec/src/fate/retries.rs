//! What a retry does to the earlier attempts of its request, and how long a key remembers it.

use super::removers::removing_parts;
use super::{Fate, Part};
use crate::{Action, Change, History, Id, Seen, Write};

impl History {
    /// Returns whether a read may return `id`, which is one of a request's `attempts`.
    pub(super) fn may_return_attempt(&self, id: Id, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> bool {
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

            if self.may_be_deleted_unseen(retry) {
                found.insert(retry);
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
    pub(super) fn is_superseded_change(&self, id: Id, retries: &[Id]) -> bool {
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

    pub(super) fn is_built_on(&self, id: Id) -> bool {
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
        let may_forget = |&id: &Id| {
            self.writes[id].base.contains(one) && !(is_kept_longer && self.follows_numbered(id, [one, other]))
        };

        // A node that has lost `one` with its disk counts on without it. When it gets that back, its later
        // requests displace it all the same.
        let displacing = |forgetting: &Id| {
            between
                .iter()
                .filter(|&&id| self.includes(*forgetting, id))
                .count()
        };
        let built_on = between.iter().filter(|id| may_forget(id));
        built_on.clone().count() >= self.names_remembered
            || built_on
                .map(displacing)
                .any(|count| count >= self.names_remembered)
    }

    fn follows_numbered(&self, id: Id, attempts: [Id; 2]) -> bool {
        attempts
            .iter()
            .any(|&write| self.writes[write].attempt > 0 && self.writes[id].base.contains(write))
    }

    /// Returns whether `retry` is numbered and cannot have been evicted by the numbered retries in `between`.
    pub(super) fn is_retry_remembered(&self, retry: Id, between: &[Id]) -> bool {
        let retries = between.iter().filter(|&&id| self.writes[id].attempt > 0);
        self.writes[retry].attempt > 0 && retries.count() < self.retries_remembered
    }

    pub(super) fn writes_not_before(&self, write: Id) -> Vec<Id> {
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
