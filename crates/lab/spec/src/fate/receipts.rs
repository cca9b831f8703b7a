//! What removing one attempt of a request does to its other attempts, even later ones.

use super::Fate;
use super::removers::removing_parts;
use crate::{Action, Change, History, Id, Write};

impl History {
    /// Returns whether `id` must be gone because another of its request's `attempts` was removed.
    pub(super) fn is_gone_with_another(&self, id: Id, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> bool {
        let write = &self.writes[id];
        if !write.is_change() {
            return self.is_replaced_put(attempts);
        }

        // An expired data type forgets its requests.
        write.attempt > 0
            && self.writes.iter().all(|other| other.expires.is_none())
            && (self.is_deleted_change(id, attempts) || self.repeats_removed_change(id, attempts, fate_of))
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
