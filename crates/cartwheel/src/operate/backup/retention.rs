//! Decides which backups to delete. Each list has those of one cluster that are not protected, newest first.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::time::Duration;

use super::catalog::Backup;
use crate::common::backup_folder::{State, is_recent};
use crate::common::duration::now_ms;

const DAY_MS: u64 = 86_400_000;

/// Positions in a list of backups.
pub type Doomed = BTreeSet<usize>;

/// The options have restic's names. A later one overrides an earlier one, so that it can follow a service's own.
#[derive(Clone, Copy, Default, clap::Args)]
#[group(id = "retention", multiple = true)]
pub struct Policy {
    /// Keep the newest N usable backups.
    #[arg(long, visible_alias = "keep-last", value_name = "N", value_parser = count, overrides_with = "keep")]
    keep: Option<NonZeroUsize>,
    /// Keep all backups that began within this time before the newest usable one, such as 1d or 36h.
    #[arg(long, value_name = "DURATION", value_parser = duration, overrides_with = "keep_within")]
    keep_within: Option<Duration>,
    /// Keep the last usable backup of each of the last N days (UTC) that have one.
    #[arg(long, value_name = "N", value_parser = count, overrides_with = "keep_daily")]
    keep_daily: Option<NonZeroUsize>,
}

fn count(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse()
        .map_err(|_| "expected 1 or more; the last usable backup is never deleted")
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let mut units = text.split(|letter: char| !letter.is_alphabetic());
    if units.any(|unit| unit == "m") {
        return Err("m means months to restic, and minutes elsewhere; write min or months");
    }
    humantime::parse_duration(text).map_err(|_| "expected a duration with its unit, such as 1d or 36h")
}

impl Policy {
    pub fn is_set(&self) -> bool {
        self.keep.is_some() || self.keep_within.is_some() || self.keep_daily.is_some()
    }

    fn last(&self) -> usize {
        self.keep.map_or(1, NonZeroUsize::get)
    }

    /// Returns for each backup whether its time keeps it.
    fn held(&self, backups: &[Backup]) -> Vec<bool> {
        // A backup from a clock that was ahead must not make all others look old.
        let newest = backups.iter().find(|backup| backup.usable);
        let newest_ms = newest.map_or(0, |backup| backup.began_ms.min(now_ms()));
        let mut days = BTreeSet::new();

        let is_held = |backup: &Backup| {
            let age = Duration::from_millis(newest_ms.saturating_sub(backup.began_ms));
            let has_day_left = days.len() < self.keep_daily.map_or(0, NonZeroUsize::get);
            let is_daily = backup.usable && has_day_left && days.insert(backup.began_ms / DAY_MS);
            is_daily
                || self
                    .keep_within
                    .is_some_and(|within| age <= within && !is_unreadable(backup))
        };
        backups.iter().map(is_held).collect()
    }
}

/// Returns what `backup prune` deletes: what no option keeps, and abandoned attempts from which nothing can be read.
/// The last backup before a loss of data stays.
pub fn obsolete(backups: &[Backup], policy: &Policy) -> Doomed {
    let held = policy.held(backups);
    let last_good = last_before_loss(backups);
    let mut doomed = Doomed::new();
    let mut successors = 0;
    for (index, backup) in backups.iter().enumerate() {
        let is_abandoned = is_unreadable(backup) && (successors > 0 || !is_recent(backup.began_ms));
        if is_abandoned || (successors >= policy.last() && !held[index] && Some(index) != last_good) {
            doomed.insert(index);
        }
        successors += usize::from(backup.usable);
    }
    doomed
}

/// Returns what `backup create` deletes. The first backup is its own, which takes a place once it is usable.
///
/// A backup that is not usable stays only while no usable one needs its place. Otherwise it would take the
/// room for the next backup, on a volume that has only one to spare.
pub fn surplus(backups: &[Backup], policy: &Policy) -> Doomed {
    let current = &backups[0];
    let mut places = policy.last() - usize::from(current.usable);

    // While the cluster reports lost data, the last backup from before the loss may have the only copies.
    let last_good = last_before_loss(backups).filter(|_| current.manifest.loss().is_some());
    places = places.saturating_sub(usize::from(last_good.is_some()));

    let others = (1..backups.len()).filter(|index| Some(*index) != last_good);
    let (mut doomed, mut ranked): (Vec<_>, Vec<_>) =
        others.partition(|index| is_unreadable(&backups[*index]));
    ranked.sort_by_key(|index| !backups[*index].usable);

    let held = policy.held(backups);
    doomed.extend(ranked.into_iter().skip(places).filter(|index| !held[*index]));
    doomed.into_iter().collect()
}

/// Returns what the `rule` deletes, after it has had each backup checked that stays in place of another. A backup
/// can rot, and must not then displace a good one. `check` gets that backup, and the oldest that it replaces.
pub fn choose(
    backups: &mut [Backup],
    policy: &Policy,
    rule: fn(&[Backup], &Policy) -> Doomed,
    mut check: impl FnMut(&mut Backup, &Backup),
) -> Doomed {
    loop {
        let doomed = rule(backups, policy);
        let mut is_settled = true;
        for positions in replacements(backups, &doomed, policy) {
            let [survivor, replaced] = backups
                .get_disjoint_mut(positions)
                .expect("two backups of the list");
            check(survivor, replaced);
            is_settled &= survivor.usable;
        }
        if is_settled {
            return doomed;
        }
    }
}

/// Returns the survivors that take the place of a doomed backup, each with the oldest of those: the next survivor
/// after each, and all that `--keep` counts.
fn replacements(backups: &[Backup], doomed: &Doomed, policy: &Policy) -> Vec<[usize; 2]> {
    let lost = BTreeSet::from_iter(
        doomed
            .iter()
            .copied()
            .filter(|index| backups[*index].has_values()),
    );
    let survivors =
        Vec::from_iter((0..backups.len()).filter(|index| backups[*index].usable && !doomed.contains(index)));
    let counted = policy.keep.map_or(0, NonZeroUsize::get);

    let pairs = survivors.iter().enumerate().filter_map(|(rank, &survivor)| {
        let older = survivors.get(rank + 1).filter(|_| rank >= counted);
        let replaced = lost
            .range(survivor..*older.unwrap_or(&backups.len()))
            .next_back()?;
        Some([survivor, *replaced])
    });
    pairs.collect()
}

fn last_before_loss(backups: &[Backup]) -> Option<usize> {
    backups
        .iter()
        .position(|backup| backup.usable && backup.manifest.loss().is_none())
}

fn is_unreadable(backup: &Backup) -> bool {
    backup.state == State::Unfinished && !backup.has_values()
}

#[cfg(test)]
mod tests {
    use State::{Damaged, Insufficient, Unfinished, Usable};
    use serde_json::json;

    use super::*;

    /// Returns backups that are `hours` apart, of which the newest began in the last hour of yesterday.
    fn series(hours: u64, states: &[State]) -> Vec<Backup> {
        let newest_ms = now_ms() / DAY_MS * DAY_MS - 1;
        let backup = |(age, state): (u64, &State)| {
            let copied = (*state != Unfinished).then(|| json!({ "records": 1, "bytes": 1 }));
            let manifest = json!({
                "cartwheel_backup": 3, "cluster": "shop", "ring": "", "riak_defaults": false,
                "began_ms": newest_ms - age * hours * 3_600_000,
                "members": { "n1": { "copied": copied, "late": false } },
            });
            let mut backup = Backup::new("missing".into(), serde_json::from_value(manifest).unwrap());
            backup.state = *state;
            backup.usable = *state == Usable;
            backup
        };
        (0..).zip(states).map(backup).collect()
    }

    fn keep(count: usize) -> Policy {
        Policy {
            keep: NonZeroUsize::new(count),
            ..Policy::default()
        }
    }

    fn schedule() -> Policy {
        Policy {
            keep: None,
            keep_within: Some(Duration::from_hours(24)),
            keep_daily: NonZeroUsize::new(7),
        }
    }

    #[test]
    fn prune_keeps_what_can_be_read_or_resumed() {
        let mut backups = series(
            24,
            &[
                Unfinished,
                Unfinished,
                Usable,
                Insufficient,
                Damaged,
                Usable,
                Usable,
            ],
        );
        backups[0].began_ms = now_ms();
        assert_eq!(obsolete(&backups, &keep(2)), [1, 6].into());
    }

    #[test]
    fn the_last_backup_before_a_loss_stays() {
        let mut backups = series(24, &[Usable; 4]);
        backups[0].manifest.lost_partitions = 1;
        backups[1].manifest.lost_partitions = 1;
        for rule in [obsolete, surplus] {
            assert_eq!(rule(&backups, &keep(1)), [1, 3].into());
        }
    }

    #[test]
    fn the_schedule_keeps_a_day_of_all_backups_and_a_week_of_daily_ones() {
        let backups = series(1, &[Usable; 300]);
        let expected = BTreeSet::from_iter((0..=24).chain((2..7).map(|day| day * 24)));
        for rule in [obsolete, surplus] {
            let doomed = rule(&backups, &schedule());
            assert_eq!(
                BTreeSet::from_iter((0..300).filter(|index| !doomed.contains(index))),
                expected
            );
        }
    }

    #[test]
    fn only_the_backups_that_displace_another_are_checked() {
        let checked = |policy: Policy, hours, count, corrupt: usize| {
            let mut backups = series(hours, &vec![Usable; count]);
            let times = Vec::from_iter(backups.iter().map(|backup| backup.began_ms));
            let mut checked = BTreeSet::new();
            let doomed = choose(&mut backups, &policy, obsolete, |survivor, _| {
                checked.extend(times.iter().position(|time| *time == survivor.began_ms));
                survivor.usable = survivor.began_ms != times[corrupt];
            });
            (Vec::from_iter(checked), Vec::from_iter(doomed))
        };
        assert_eq!(checked(keep(4), 24, 4, 1), (vec![], vec![]));
        assert_eq!(checked(keep(2), 24, 4, 1), (vec![0, 1, 2], vec![3]));
        assert_eq!(checked(schedule(), 1, 26, 0), (vec![24], vec![25]));
        assert_eq!(checked(schedule(), 1, 26, 24), (vec![24], vec![]));
    }

    #[test]
    fn unusable_backups_never_displace_usable_ones() {
        let backups = series(
            24,
            &[Unfinished, Insufficient, Unfinished, Damaged, Usable, Usable],
        );
        assert_eq!(surplus(&backups, &keep(9)), [2].into());
        assert_eq!(surplus(&backups, &keep(3)), [2, 3].into());
        assert_eq!(surplus(&backups, &keep(1)), [1, 2, 3, 5].into());
    }
}
