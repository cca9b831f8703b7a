//! Chooses the earlier files that a backup shares, and those of them that it checks.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;
use cartwheel_store::EarlierBackup;

use super::meter::Meter;
use super::order::Order;
use super::sources::Sources;
use crate::common::backup_folder::member_folder;
use crate::operate::backup::catalog::Backup;

/// Frequent backups take turns to read the shared files within this time. A nightly one reads them all.
const REREAD_PERIOD_MS: u64 = 20 * 3_600_000;
/// A member of up to this size is read every time.
const ALWAYS_REREAD_BYTES: u64 = 8 << 20;

/// The newest earlier copy of a member.
pub struct Shared {
    backup: PathBuf,
    began_ms: u64,
    is_small: bool,
    pub files: EarlierBackup,
}

impl Shared {
    /// Returns whether the turn of `partition` lies between this copy and `now_ms`.
    pub fn is_due(&self, partition: Partition, partitions: u32, now_ms: u64) -> bool {
        let turn_ms = REREAD_PERIOD_MS * u64::from(partition.0) / u64::from(partitions);
        let periods = |time_ms: u64| (time_ms + REREAD_PERIOD_MS - turn_ms) / REREAD_PERIOD_MS;
        self.is_small || periods(now_ms) != periods(self.began_ms)
    }
}

#[derive(Default)]
pub struct Sharing(BTreeMap<String, Shared>);

impl Sharing {
    /// Finds the present and recent members in `backups`, which are sorted newest first.
    pub fn find(backups: &[Backup], sources: &Sources, meter: &Meter) -> Self {
        let last_usable = backups.iter().find(|backup| backup.usable);
        let recent = last_usable
            .into_iter()
            .flat_map(|backup| backup.manifest.members.keys());
        let mut members = BTreeMap::new();
        for name in BTreeSet::from_iter(sources.available.keys().chain(recent)) {
            let found = backups.iter().find_map(|backup| open(backup, name, meter));
            // The trees ignore what a record keeps for its own node, which is only valid in the history that wrote it.
            let found = found.filter(|found| {
                sources
                    .cluster
                    .may_follow(&found.files.cluster, NodeId::from_name(name))
            });
            members.extend(found.map(|found| (name.clone(), found)));
        }

        let has_same_store = |(name, shared): (&String, &Shared)| {
            let source = sources.available.get(name);
            source.is_some_and(|source| shared.files.is_from_store_of(&source.header))
        };
        if members.iter().any(has_same_store) {
            Self(members)
        } else {
            Self::default()
        }
    }

    /// Returns the backups that files come from, for a message.
    pub fn backups(&self) -> String {
        let paths = BTreeSet::from_iter(self.0.values().map(|shared| shared.backup.to_string_lossy()));
        Vec::from_iter(paths).join(" and ")
    }

    /// Returns for each of the members `names` the copy of a partition from which to start. That is its own, or after a
    /// ring change that of a former home.
    pub fn starts(
        &self,
        names: &[String],
        partition: Partition,
        tokens: &RangeInclusive<u64>,
        order: &Order,
    ) -> Vec<Option<&Shared>> {
        let records = |shared: Option<&Shared>| shared.map_or(0, |shared| shared.files.records_in(tokens));
        let former_homes = self.0.iter().filter(|(name, _)| !order.is_home(name, partition));
        let mut lenders = Vec::from_iter(former_homes.map(|(_, shared)| shared));
        lenders.sort_by_key(|lender| records(Some(lender)));

        let start = |name: &String| {
            let own = self.0.get(name);
            let is_better = |lender: &mut &Shared| {
                order.is_home(name, partition) && records(Some(lender)) > 2 * records(own)
            };
            lenders.pop_if(is_better).or(own)
        };
        names.iter().map(start).collect()
    }
}

fn open(backup: &Backup, name: &str, meter: &Meter) -> Option<Shared> {
    backup.manifest.members.get(name)?.copied?;
    let files = EarlierBackup::open(&member_folder(&backup.path, name))
        .inspect_err(|damage| meter.say(&format!("warning: {damage}; this backup has a fresh copy")))
        .ok()??;
    Some(Shared {
        backup: backup.path.clone(),
        began_ms: backup.began_ms,
        is_small: files.file_bytes() <= ALWAYS_REREAD_BYTES,
        files,
    })
}
