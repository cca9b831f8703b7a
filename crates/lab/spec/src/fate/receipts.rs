//! What removing one attempt of a request does to its other attempts, even later ones.

use super::removers::removing_parts;
use super::{Fate, Part, removes};
use crate::{Action, Change, History, Id, Seen, Write};

impl History {
    /// Returns whether `id` must be gone because another of its request's `attempts` was removed.
    pub(super) fn is_gone_with_another(&self, id: Id, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> bool {
        let write = &self.writes[id];
        if !write.is_change() {
            return self.is_replaced_put(attempts);
        }

        // An expired data type forgets its requests.
        if self.writes.iter().any(|other| other.expires.is_some()) {
            return false;
        }
        let is_undone_retry = write.attempt > 0
            && (self.is_deleted_change(id, attempts) || self.repeats_removed_change(id, attempts, fate_of));
        is_undone_retry || self.is_removed_add(id, attempts) || self.is_deleted_growth(id, attempts)
    }

    /// **A remove that has seen one attempt of a numbered add, assignment or increment removes them all**, whatever
    /// was built on them.
    ///
    /// That takes the log, and that no attempt was applied on top of another request for its element or register, or
    /// the other way round.
    fn is_removed_add(&self, id: Id, attempts: &[Id]) -> bool {
        let write = &self.writes[id];
        let Action::Change(path, change @ (Change::Add(_) | Change::Assign(_) | Change::Count(_))) =
            &write.action
        else {
            return false;
        };
        let is_rival = |other: Id| {
            let rival = &self.writes[other];
            let is_stacked = |&id: &Id| self.writes[id].base.contains(other) || rival.base.contains(id);
            rival.name != write.name && write_same_part(write, rival) && attempts.iter().any(is_stacked)
        };
        let is_certain = |remove: Id| self.writes[remove].is_certain && !self.has_later_attempt(remove);
        self.logs_requests
            && self.remembers_all(attempts)
            && self
                .ids()
                .all(|other| self.writes[other].is_change() && !is_rival(other))
            && self.removers_of_request(id, Some((path, change))).any(is_certain)
    }

    /// Returns the writes that remove `part` from some attempt of the request of `id`, if that is numbered.
    pub(crate) fn removers_of_request(&self, id: Id, part: Part<'_>) -> impl Iterator<Item = Id> {
        let name = self.writes[id].name;
        let attempts: Seen = self.ids().filter(|&id| self.writes[id].name == name).collect();
        let is_numbered = attempts.ones().any(|id| self.writes[id].attempt > 0);
        self.ids().filter(move |&other| {
            let remove = &self.writes[other];
            is_numbered
                && remove.name != name
                && !remove.seen.is_disjoint(&attempts)
                && removing_parts(remove).any(|removing| removes(removing, part))
        })
    }

    /// **A put or delete that has seen one numbered attempt on a counter or grow-only value removes them all**,
    /// whatever was built on them.
    ///
    /// Except for a counter on its own, that takes the log. No other request may have added the same element.
    fn is_deleted_growth(&self, id: Id, attempts: &[Id]) -> bool {
        let write = &self.writes[id];
        let is_rival = |other: &Write| other.name != write.name && other.action == write.action;
        let is_separable = match &write.action {
            Action::Change(path, Change::Count(_)) => path.is_empty() || self.logs_requests,
            Action::Change(_, Change::Grow(_)) => self.logs_requests && !self.writes.iter().any(is_rival),
            _ => false,
        };
        is_separable && self.remembers_all(attempts) && self.deletes_of(attempts).next().is_some()
    }

    /// Returns whether the value knows all `attempts` of a request, and that they are numbered.
    fn remembers_all(&self, attempts: &[Id]) -> bool {
        let is_remembered = |&id: &Id| {
            self.writes[id].is_certain && self.is_retry_remembered(id, &self.writes_not_before(id))
        };
        self.writes.len() <= self.names_remembered && attempts.iter().any(is_remembered)
    }

    /// **A put or delete that has seen one attempt of a put removes them all**, as long as the key remembers
    /// that attempt. An expired value can no longer be recognized.
    fn is_replaced_put(&self, attempts: &[Id]) -> bool {
        !self.has_one_value
            && attempts.iter().all(|&id| self.writes[id].expires.is_none())
            && self.deletes_of(attempts).next().is_some()
    }

    /// **A put or delete that has seen one attempt of a change removes its numbered retries too**, if it has also
    /// seen the value that they were applied to, and no other change has built on them.
    fn is_deleted_change(&self, retry: Id, attempts: &[Id]) -> bool {
        let base = &self.writes[retry].base;
        let mut deletes = self.deletes_of(attempts);
        deletes.any(|delete| base.is_subset(&delete.seen)) && !self.is_built_on(retry)
    }

    /// **A numbered retry restores nothing that was removed from the value that it is applied to.**
    ///
    /// From the third attempt on, a retry must supersede attempts that its node has not seen. So it does write
    /// an element or register that another request has written too.
    fn repeats_removed_change(&self, retry: Id, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> bool {
        let write = &self.writes[retry];
        let known: Vec<Id> = attempts
            .iter()
            .copied()
            .filter(|&id| write.base.contains(id))
            .collect();
        if !known.iter().any(|&id| self.is_receipt_kept(id))
            || known.iter().any(|&id| fate_of(id) != Fate::Gone)
        {
            return false;
        }

        let mut others = self
            .writes
            .iter()
            .enumerate()
            .filter(|(_, other)| other.name != write.name);
        !others.any(|(id, other)| {
            if write.base.contains(id) {
                return write.attempt > 1 && write_same_part(write, other);
            }
            // The known attempts may be gone only because of a write that is concurrent with the retry.
            let has_seen = |&id: &Id| other.seen.contains(id) || other.base.contains(id);
            let may_remove = removing_parts(other).next().is_some() && known.iter().any(has_seen);
            (may_remove && !other.seen.contains(retry)) || write_same_part(write, other)
        })
    }

    /// Returns the puts and deletes that certainly took effect, and must have the receipt of one of `attempts`.
    fn deletes_of(&self, attempts: &[Id]) -> impl Iterator<Item = &Write> {
        let kept: Vec<Id> = attempts
            .iter()
            .copied()
            .filter(|&id| self.is_receipt_kept(id))
            .collect();
        self.writes.iter().filter(move |write| {
            !write.is_change() && write.is_certain && kept.iter().any(|&id| write.seen.contains(id))
        })
    }

    /// Returns whether a put or delete has seen another attempt of the request of `retry`, but not this one.
    pub(super) fn may_be_deleted_unseen(&self, retry: Id) -> bool {
        let name = self.writes[retry].name;
        let is_attempt = |id: Id| self.writes[id].name == name;
        self.writes.iter().enumerate().any(|(id, delete)| {
            let is_concurrent = !delete.seen.contains(retry) && !self.writes[retry].base.contains(id);
            !delete.is_change() && is_concurrent && delete.seen.ones().any(is_attempt)
        })
    }

    /// Returns whether, in a single-value bucket, another request may have replaced an earlier attempt of the put
    /// `retry`. There, a write also replaces what its client has not seen.
    pub(super) fn may_meet_receipt(&self, retry: Id) -> bool {
        let write = &self.writes[retry];
        let first = self.writes.iter().position(|other| other.name == write.name);
        let first = first.unwrap_or(retry);
        write.action == Action::Put
            && first < retry
            && self.writes[first..].iter().any(|other| other.name != write.name)
    }

    /// Returns whether too few other writes can be later than `id` to displace its receipt.
    fn is_receipt_kept(&self, id: Id) -> bool {
        let write = &self.writes[id];
        let others = self.writes.iter().enumerate().filter(|(other_id, other)| {
            other.name != write.name && other.action != Action::Delete && !write.base.contains(*other_id)
        });
        others.count() < self.receipts_remembered
    }
}

/// Returns whether both writes add the same element, or assign the same register.
fn write_same_part(one: &Write, other: &Write) -> bool {
    one.changes().any(|(path, change)| {
        other.changes().any(|(other_path, other_change)| {
            let is_same = match (change, other_change) {
                (Change::Add(element), Change::Add(other)) => element == other,
                (Change::Assign(_), Change::Assign(_)) => true,
                _ => false,
            };
            is_same && path == other_path
        })
    })
}
