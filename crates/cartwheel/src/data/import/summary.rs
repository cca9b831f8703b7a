//! What an import has done.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use cartwheel_node::data::{ImportOutcome, KeyLine, ReplaceOutcome, UserBytes};
use serde::{Serialize, Serializer};

use super::window::Period;
use crate::common::output::counted;
use crate::common::table::Table;
use crate::data::names::{Bucket, bucket_name};

/// The counts that a rollback has for each bucket.
const ROLLBACK_COUNTS: [&str; 9] = [
    "replaced",
    "undeleted",
    "unchanged",
    "earlier",
    "later",
    "deleted",
    "expired",
    "failed",
    "not_in_file",
];

/// Each key of the file is counted once.
#[derive(Default, Serialize)]
pub struct Summary {
    imported: usize,
    unchanged: usize,
    outdated: usize,
    deleted: usize,
    undeleted: usize,
    expired: usize,
    #[serde(flatten)]
    pub replacing: Option<Replacing>,
    /// The number of bucket types and buckets whose properties were set from the file.
    pub props_set: usize,
    pub warnings: Vec<String>,
    /// Why the import stopped early.
    pub error: Option<String>,
}

/// The additional results of rollbacks and of plain imports.
#[derive(Default, Serialize)]
pub struct Replacing {
    pub rollback: bool,
    pub dry_run: bool,
    pub replaced: usize,
    pub earlier: usize,
    pub later: usize,
    pub failed: usize,
    /// The keys that only the cluster has.
    pub not_in_file: usize,
    /// Those of them that have a version from the window.
    pub not_in_file_in_window: usize,
    /// Why the file cannot undo all writes of the window.
    pub too_recent: Option<String>,
    /// Empty unless this is a rollback.
    #[serde(serialize_with = "serialize_values")]
    pub buckets: BTreeMap<Bucket, BucketCounts>,
    /// Empty unless the output is JSON.
    pub keys: Vec<ListedKey>,
}

#[derive(Serialize)]
pub struct BucketCounts {
    #[serde(rename = "type")]
    bucket_type: UserBytes,
    bucket: UserBytes,
    #[serde(flatten)]
    counts: BTreeMap<&'static str, usize>,
}

fn serialize_values<S: Serializer>(
    buckets: &BTreeMap<Bucket, BucketCounts>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(buckets.values())
}

impl Replacing {
    pub fn has_failed(&self) -> bool {
        self.failed > 0 || self.too_recent.is_some()
    }

    fn count_in_bucket(&mut self, line: &KeyLine, name: &'static str) {
        let bucket = Bucket {
            bucket_type: line.bucket_type.clone(),
            name: line.bucket.clone(),
        };
        let entry = self.buckets.entry(bucket).or_insert_with(|| BucketCounts {
            bucket_type: line.bucket_type.clone(),
            bucket: line.bucket.clone(),
            counts: ROLLBACK_COUNTS.map(|name| (name, 0)).into(),
        });
        *entry.counts.entry(name).or_default() += 1;
    }

    /// Returns the counts of each bucket, without the columns that are zero throughout.
    fn bucket_table(&self) -> Table {
        let mut columns = ROLLBACK_COUNTS.to_vec();
        columns.retain(|name| self.buckets.values().any(|bucket| bucket.counts[name] > 0));

        let mut table = Table::new(["bucket"].iter().chain(&columns).copied());
        for BucketCounts {
            bucket_type,
            bucket,
            counts,
        } in self.buckets.values()
        {
            let mut row = vec![bucket_name(bucket_type, bucket)];
            row.extend(columns.iter().map(|name| counts[name].to_string()));
            table.push(row);
        }
        table
    }
}

/// A key that the output names.
#[derive(Serialize)]
pub struct ListedKey {
    #[serde(rename = "type")]
    pub bucket_type: UserBytes,
    pub bucket: UserBytes,
    pub key: UserBytes,
    /// The name of the count that includes this key.
    pub outcome: &'static str,
    pub reason: Option<String>,
    /// When the versions of a key that is not in the file were written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written: Option<Period>,
    /// The time of the latest of those versions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_at: Option<String>,
}

impl ListedKey {
    pub fn new(line: &KeyLine, outcome: &'static str) -> Self {
        Self {
            bucket_type: line.bucket_type.clone(),
            bucket: line.bucket.clone(),
            key: line.key.clone(),
            outcome,
            reason: None,
            written: None,
            written_at: None,
        }
    }
}

impl Summary {
    /// Fails if the line was refused.
    pub fn add_merged(&mut self, outcome: ImportOutcome) -> Result<()> {
        *match outcome {
            ImportOutcome::Imported => &mut self.imported,
            ImportOutcome::Unchanged => &mut self.unchanged,
            ImportOutcome::Outdated => &mut self.outdated,
            ImportOutcome::Deleted => &mut self.deleted,
            ImportOutcome::Undeleted => &mut self.undeleted,
            ImportOutcome::Expired => &mut self.expired,
            ImportOutcome::Refused(why) => bail!(why),
        } += 1;
        Ok(())
    }

    /// Fails if the line was refused. Returns the name of the count if the key should be listed.
    pub fn add_replaced(&mut self, line: &KeyLine, outcome: &ReplaceOutcome) -> Result<Option<&'static str>> {
        let more = self.replacing.get_or_insert_default();
        let (count, name, is_listed) = match outcome {
            ReplaceOutcome::Created if more.rollback => (&mut self.undeleted, "undeleted", more.dry_run),
            ReplaceOutcome::Created => (&mut self.imported, "imported", false),
            ReplaceOutcome::Replaced => (&mut more.replaced, "replaced", more.dry_run),
            ReplaceOutcome::Unchanged => (&mut self.unchanged, "unchanged", false),
            ReplaceOutcome::Earlier => (&mut more.earlier, "earlier", false),
            ReplaceOutcome::Later => (&mut more.later, "later", true),
            ReplaceOutcome::Missing => (&mut self.deleted, "deleted", true),
            ReplaceOutcome::Expired => (&mut self.expired, "expired", false),
            ReplaceOutcome::Failed(_) => (&mut more.failed, "failed", true),
            ReplaceOutcome::Refused(why) => bail!("{why}"),
        };

        *count += 1;
        if more.rollback {
            more.count_in_bucket(line, name);
        }
        Ok(is_listed.then_some(name))
    }

    pub fn add_not_in_file(&mut self, line: &KeyLine, written: Option<Period>) {
        let more = self.replacing.get_or_insert_default();
        more.not_in_file += 1;
        more.count_in_bucket(line, "not_in_file");
        if written.is_some_and(Period::touches_window) {
            more.not_in_file_in_window += 1;
        }
    }

    pub fn keys(&self) -> usize {
        let more = self
            .replacing
            .as_ref()
            .map_or(0, |more| more.replaced + more.earlier + more.later + more.failed);
        self.imported + self.unchanged + self.outdated + self.deleted + self.undeleted + self.expired + more
    }

    pub fn text(&self) -> String {
        let none = Replacing::default();
        let more = self.replacing.as_ref().unwrap_or(&none);
        let mut lines = Vec::new();
        if more.rollback {
            let verb = if more.dry_run { "would roll" } else { "rolled" };
            let keys = counted(more.replaced + self.undeleted, "key");
            lines.push(format!(
                "{verb} back {keys}: {} overwritten, {} deleted",
                more.replaced, self.undeleted
            ));
        } else {
            let verb = if more.dry_run { "would import" } else { "imported" };
            let replaced = if more.replaced > 0 {
                format!(", of which {} had another value", more.replaced)
            } else {
                String::new()
            };
            lines.push(format!(
                "{verb} {}{replaced}",
                counted(self.imported + more.replaced, "key")
            ));
        }
        let when = if more.rollback {
            "at an unknown time"
        } else {
            "since the export"
        };
        let others = [
            (self.unchanged, "already present"),
            (self.outdated, "superseded by later writes, which were kept"),
            (more.earlier, "last written before --since, and kept"),
            (more.later, "last written after --until, and kept"),
            (
                self.deleted,
                &format!("deleted {when}; use --undelete to restore them"),
            ),
            (if more.rollback { 0 } else { self.undeleted }, "undeleted"),
            (self.expired, "expired since the export"),
            (
                more.not_in_file,
                &format!(
                    "not in the file, and kept; {} written in the window",
                    more.not_in_file_in_window
                ),
            ),
            (more.failed, "failed, for the reasons above"),
        ];
        let others = others.iter().filter(|(count, _)| *count > 0);
        lines.extend(others.map(|(count, what)| format!("{} {what}", counted(*count, "key"))));
        if self.props_set > 0 {
            lines.push(format!(
                "buckets and bucket types whose properties were set: {}",
                self.props_set
            ));
        }
        if !more.buckets.is_empty() {
            lines.push(format!("\n{}", more.bucket_table()));
        }
        lines.join("\n")
    }
}
