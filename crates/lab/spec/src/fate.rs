//! The rules that decide, for each write, whether a read must return it.
//!
//! Start at [`History::fates`]. Each rule is one method, stated in bold in its doc comment. A rule returns
//! [`Fate::Live`] if it has no objection to a write, and the write gets the lowest fate that any rule gives
//! it.
//!
//! For example, one client adds "milk" to a set. Another reads the set and removes "milk", while a third adds
//! it again. The remove had seen only the first add, so that one is `Gone` and the second is `Live`. If the
//! remove timed out, the first add is `Either`.
//!
//! The rules can be read without the submodules: `removers` collects the writes that can remove others, and
//! `retries` and `receipts` work out which attempts of a request a key still remembers.

mod receipts;
mod removers;
mod retries;

use self::removers::Remover;
use crate::{Change, History, Id, Path, Seen, Times, Write};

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

impl History {
    /// Returns a function that gives the fate of each part of each write at time `now`.
    pub(crate) fn fates(&self, now: &Times) -> impl Fn(Id, Part<'_>) -> Fate {
        let withdrawable = self.withdrawable();
        let by_expiry = self.fates_by_expiry(&self.ids().collect(), now, &withdrawable);
        let removers = self.removers(&by_expiry, &withdrawable);

        move |id, part| {
            let own = [
                by_expiry[id],
                Fate::live_if(self.writes[id].is_certain),
                self.fate_by_time(id),
            ];
            let by_removers = removers
                .around(part)
                .map(|remover| self.fate_by_remover(id, part, remover, &withdrawable));
            lowest(own.into_iter().chain(by_removers))
        }
    }

    /// **A write removes only what its client had seen**, and that stays removed.
    ///
    /// The exceptions require a concurrent change to a value that still contained the removed write:
    ///
    /// - A data type that expires forgets its removes. A [withdrawn](Self::withdrawable) attempt counts as
    ///   expired.
    /// - A change does not remove what has expired on its node, and no write can subtract expired increments.
    fn fate_by_remover(&self, id: Id, part: Part<'_>, remover: &Remover<'_>, withdrawable: &Seen) -> Fate {
        if !has_seen(remover.write, remover.part, id) || !removes(remover.part, part) {
            return Fate::Live;
        }

        let can_be_carried = |(_, change): (_, &Change)| {
            let Write { seen, times, .. } = remover.write;
            let had_expired = || self.fates_by_expiry(seen, times, withdrawable)[id] != Fate::Live;
            remover.may_be_forgotten
                || remover.lapsed.contains(id)
                || withdrawable.contains(id)
                || (matches!(change, Change::Count(_)) && had_expired())
        };
        let carries_write = |&other: &Id| self.includes(other, id);
        let may_survive =
            remover.concurrent_changes.iter().any(carries_write) && part.is_some_and(can_be_carried);
        Fate::gone_unless(may_survive || !remover.is_certain)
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
        let must_compete = |other: Id| self.writes[other].is_certain && !self.may_meet_receipt(other);
        let rivals = self
            .ids()
            .map(|other| (other, Fate::live_if(must_compete(other))));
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
    /// node had merged them. Only the `known` writes renew others.
    fn fates_by_expiry(&self, known: &Seen, now: &Times, withdrawable: &Seen) -> Vec<Fate> {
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
        self.renew(known, now, Fate::Live, &mut fates);
        // A change that may not have taken effect may not have ended the earlier ones either.
        let certain = known.ones().filter(|&id| self.writes[id].is_certain).collect();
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
    /// the request may or may not be returned, unless the key still remembers it: see `retries` and `receipts`.
    pub(crate) fn fate_of_request(&self, attempts: &[Id], fate_of: impl Fn(Id) -> Fate) -> Fate {
        if let [only] = attempts {
            return fate_of(*only);
        }

        let must = attempts.iter().all(|&id| fate_of(id) == Fate::Live);
        let may = attempts.iter().any(|&id| {
            self.may_return_attempt(id, attempts, &fate_of)
                && !self.is_gone_with_another(id, attempts, &fate_of)
        });
        Fate::of(must, may)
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
        !write.has_expired(*times.start()) || write.may_live_until > *times.start(),
    )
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
