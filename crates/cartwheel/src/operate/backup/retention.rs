//! Decides which backups to delete. All lists are sorted newest first.

use super::catalog::Backup;
use crate::common::backup_folder::{State, is_recent};

/// Returns the later usable backups of the same cluster, except for protected ones.
pub fn successors<'a>(backups: &'a [Backup], of: &'a Backup) -> impl Iterator<Item = &'a Backup> {
    backups.iter().filter(move |other| {
        let is_same_cluster = other.cluster == of.cluster && other.identity == of.identity;
        other.usable && !other.protected && other.began_ms > of.began_ms && is_same_cluster
    })
}

/// Returns what `backup prune` deletes: everything that is older than `keep` usable backups of its cluster,
/// and abandoned attempts from which nothing can be read. The last backup before a loss of data stays.
pub fn obsolete(backups: &[Backup], keep: usize) -> Vec<&Backup> {
    let mut obsolete = Vec::new();
    for backup in backups {
        if backup.protected || is_last_without_loss(backups, backup) {
            continue;
        }

        let successors = successors(backups, backup).count();
        let is_abandoned = is_unreadable(backup) && (successors > 0 || !is_recent(backup.began_ms));
        if successors >= keep || is_abandoned {
            obsolete.push(backup);
        }
    }
    obsolete
}

/// Returns what `backup create --keep` deletes, so that at most `places` of one cluster's `backups` remain.
/// The least valuable come first.
///
/// A backup that is not usable stays only while no usable one needs its place. Otherwise it would take the
/// room for the next backup, on a volume that has only one to spare.
pub fn surplus(backups: &[Backup], places: usize) -> Vec<&Backup> {
    let (mut surplus, mut ranked): (Vec<_>, Vec<_>) =
        backups.iter().partition(|backup| is_unreadable(backup));
    ranked.sort_by_key(|backup| !backup.usable);
    surplus.extend(ranked.into_iter().skip(places).rev());
    surplus
}

/// Returns the index of the newest backup that would stay in place of one of the `doomed`, and is only assumed to
/// be usable.
pub fn unverified_survivor(backups: &[Backup], doomed: &[&Backup]) -> Option<usize> {
    let mut survivors = Vec::new();
    for backup in doomed.iter().filter(|backup| backup.has_values) {
        survivors.extend(successors(backups, backup));
    }

    let is_among = |backup: &Backup, list: &[&Backup]| list.iter().any(|other| other.name == backup.name);
    backups
        .iter()
        .position(|backup| !backup.is_verified && is_among(backup, &survivors) && !is_among(backup, doomed))
}

/// Returns the index of the newest usable backup from before a loss of data.
pub fn last_before_loss(backups: &[Backup]) -> Option<usize> {
    backups
        .iter()
        .position(|backup| backup.usable && !backup.follows_loss)
}

/// Returns whether `backup` is its cluster's newest usable one that does not follow a loss of data.
fn is_last_without_loss(backups: &[Backup], backup: &Backup) -> bool {
    backup.usable && !backup.follows_loss && successors(backups, backup).all(|later| later.follows_loss)
}

fn is_unreadable(backup: &Backup) -> bool {
    backup.state == State::Unfinished && !backup.has_values
}

#[cfg(test)]
mod tests {
    use State::{Damaged, Insufficient, Unfinished, Usable};

    use super::*;
    use crate::common::duration::now_ms;

    /// Returns one backup for each night, named after its age in days.
    fn nights(states: &[State]) -> Vec<Backup> {
        let mut backups = Vec::new();
        for (age, state) in (0u64..).zip(states) {
            let mut backup = Backup::on_nodes(&age.to_string(), "shop", now_ms() - age * 86_400_000);
            backup.state = *state;
            backup.usable = *state == Usable;
            backup.has_values = *state != Unfinished;
            backups.push(backup);
        }
        backups
    }

    fn names<'a>(backups: &[&'a Backup]) -> Vec<&'a str> {
        backups.iter().map(|backup| backup.name.as_str()).collect()
    }

    #[test]
    fn prune_keeps_what_can_be_read_or_resumed() {
        let backups = nights(&[
            Unfinished,
            Unfinished,
            Usable,
            Insufficient,
            Damaged,
            Usable,
            Usable,
        ]);
        assert_eq!(names(&obsolete(&backups, 2)), ["1", "6"]);
    }

    #[test]
    fn the_last_backup_before_a_loss_stays() {
        let mut backups = nights(&[Usable; 4]);
        backups[0].follows_loss = true;
        backups[1].follows_loss = true;
        assert_eq!(names(&obsolete(&backups, 1)), ["1", "3"]);
        assert_eq!(last_before_loss(&backups), Some(2));
    }

    #[test]
    fn a_protected_backup_stays_and_takes_no_place() {
        let mut backups = nights(&[Usable; 5]);
        backups[0].protected = true;
        backups[4].protected = true;
        assert_eq!(names(&obsolete(&backups, 2)), ["3"]);
    }

    #[test]
    fn only_the_backups_that_displace_another_are_verified() {
        let mut backups = nights(&[Usable; 4]);
        assert_eq!(unverified_survivor(&backups, &obsolete(&backups, 4)), None);

        let mut verified = Vec::new();
        while let Some(index) = unverified_survivor(&backups, &obsolete(&backups, 2)) {
            verified.push(index);
            let is_corrupt = index == 1;
            backups[index].on_verified(if is_corrupt {
                Err(anyhow::anyhow!("a flipped bit"))
            } else {
                Ok(())
            });
        }
        assert_eq!(verified, [0, 1, 2]);
        assert_eq!(names(&obsolete(&backups, 2)), ["3"]);
    }

    #[test]
    fn unusable_backups_never_displace_usable_ones() {
        let backups = nights(&[Insufficient, Unfinished, Damaged, Usable, Usable]);
        assert_eq!(names(&surplus(&backups, 9)), ["1"]);
        assert_eq!(names(&surplus(&backups, 3)), ["1", "2"]);
        assert_eq!(names(&surplus(&backups, 1)), ["1", "2", "0", "4"]);
    }
}
