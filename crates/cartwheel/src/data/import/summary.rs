//! What an import has done.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use cartwheel_cli::output::counted;
use cartwheel_cli::table::Table;
use cartwheel_node::data::{ImportOutcome, KeyLine, ReplaceOutcome, UserBytes};
use serde::{Serialize, Serializer};

use super::users::CopiedUsers;
use super::window::Period;
use crate::data::names::{Bucket, bucket_name};

/// The counts that a rollback has for each bucket.
const ROLLBACK_COUNTS: [&str; 10] = [
    "replaced",
    "merged",
    "undeleted",
    "unchanged",
    "earlier",
    "later",
    "deleted",
    "expired",
    "failed",
    "not_in_file",
];

/// The results of an import, in which each key of the file is counted once.
#[derive(Default, Serialize)]
pub struct Summary {
    imported: usize,
    pub unchanged: usize,
    /// The `unchanged` keys that a failed attempt of their batch may have written.
    #[serde(skip)]
    pub maybe_written: usize,
    outdated: usize,
    deleted: usize,
    undeleted: usize,
    expired: usize,
    #[serde(flatten)]
    pub replacing: Option<Replacing>,
    /// The number of bucket types and buckets whose properties were set from the file.
    pub props_set: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<CopiedUsers>,
    pub warnings: Vec<String>,
    /// Whether the source of the file is known to have lost keys.
    #[serde(skip)]
    pub has_lost_data: bool,
    /// Why the import stopped early.
    pub error: Option<String>,
}

/// The additional results of rollbacks and of plain imports.
#[derive(Default, Serialize)]
pub struct Replacing {
    pub rollback: bool,
    pub dry_run: bool,
    pub keep_both: bool,
    pub replaced: usize,
    pub merged: usize,
    pub earlier: usize,
    pub later: usize,
    pub failed: usize,
    /// The rows that equal another.
    pub duplicate_rows: usize,
    /// The rows that `--repeated-key` has left out.
    pub superseded_rows: usize,
    /// The rows that were set aside.
    pub rejected: usize,
    #[serde(skip)]
    pub rejects_file: String,
    /// The keys that only the cluster has.
    pub not_in_file: usize,
    /// Those of them that have a version from the window.
    pub not_in_file_in_window: usize,
    /// Why the file may not undo all writes of the window.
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
        for bucket in self.buckets.values() {
            let mut row = vec![bucket_name(&bucket.bucket_type, &bucket.bucket)];
            row.extend(columns.iter().map(|name| bucket.counts[name].to_string()));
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
    /// Counts a merged key. Fails if the line was refused.
    pub fn add_merged(&mut self, outcome: ImportOutcome) -> Result<()> {
        match outcome {
            ImportOutcome::Imported => self.imported += 1,
            ImportOutcome::Unchanged => self.unchanged += 1,
            ImportOutcome::Outdated => self.outdated += 1,
            ImportOutcome::Deleted => self.deleted += 1,
            ImportOutcome::Undeleted => self.undeleted += 1,
            ImportOutcome::Expired => self.expired += 1,
            ImportOutcome::Refused(why) => bail!(why),
        }
        Ok(())
    }

    /// Counts a key of a rollback or a plain import, and returns the name of the count if the key should be
    /// listed. Fails if the line was refused.
    pub fn add_replaced(&mut self, line: &KeyLine, outcome: &ReplaceOutcome) -> Result<Option<&'static str>> {
        let replacing = self.replacing.get_or_insert_default();
        let (count, name, is_listed) = match outcome {
            ReplaceOutcome::Created if replacing.rollback => {
                (&mut self.undeleted, "undeleted", replacing.dry_run)
            }
            ReplaceOutcome::Created => (&mut self.imported, "imported", false),
            ReplaceOutcome::Replaced => (&mut replacing.replaced, "replaced", replacing.dry_run),
            ReplaceOutcome::Merged => (&mut replacing.merged, "merged", replacing.dry_run),
            ReplaceOutcome::Unchanged => (&mut self.unchanged, "unchanged", false),
            ReplaceOutcome::Earlier => (&mut replacing.earlier, "earlier", false),
            ReplaceOutcome::Later => (&mut replacing.later, "later", true),
            ReplaceOutcome::Missing => (&mut self.deleted, "deleted", true),
            ReplaceOutcome::Expired => (&mut self.expired, "expired", false),
            ReplaceOutcome::Failed(_) => (&mut replacing.failed, "failed", true),
            ReplaceOutcome::Refused(why) => bail!("{why}"),
        };

        *count += 1;
        if replacing.rollback {
            replacing.count_in_bucket(line, name);
        }
        Ok(is_listed.then_some(name))
    }

    pub fn add_not_in_file(&mut self, line: &KeyLine, written: Option<Period>) {
        let replacing = self.replacing.get_or_insert_default();
        replacing.not_in_file += 1;
        replacing.count_in_bucket(line, "not_in_file");
        if written.is_some_and(Period::touches_window) {
            replacing.not_in_file_in_window += 1;
        }
    }

    pub fn warn_of_repeated_batches(&mut self) {
        if self.maybe_written > 0 {
            self.warnings.push(format!(
                "some batches were sent again, so this run may have written {} that it counts as already present",
                counted(self.maybe_written, "key")
            ));
        }
    }

    pub fn keys(&self) -> usize {
        let replacing = self.replacing.as_ref().map_or(0, |replacing| {
            replacing.replaced + replacing.merged + replacing.earlier + replacing.later + replacing.failed
        });
        self.imported
            + self.unchanged
            + self.outdated
            + self.deleted
            + self.undeleted
            + self.expired
            + replacing
    }

    pub fn text(&self) -> String {
        let none = Replacing::default();
        let replacing = self.replacing.as_ref().unwrap_or(&none);

        let mut lines = vec![self.headline(replacing)];
        lines.extend(self.other_outcomes(replacing));
        for (rows, why) in [
            (replacing.duplicate_rows, "equal to another"),
            (replacing.superseded_rows, "left out by --repeated-key"),
        ] {
            if rows > 0 {
                lines.push(format!("{} {why}", counted(rows, "row")));
            }
        }
        if replacing.rejected > 0 {
            let verb = if replacing.dry_run { "would be set" } else { "set" };
            let rows = counted(replacing.rejected, "row");
            lines.push(format!("{rows} {verb} aside in {}", replacing.rejects_file));
        }
        if self.props_set > 0 {
            lines.push(format!(
                "buckets and bucket types whose properties were set: {}",
                self.props_set
            ));
        }
        if let Some(users) = &self.users {
            lines.push(users.text());
        }
        if !replacing.buckets.is_empty() {
            lines.push(format!("\n{}", replacing.bucket_table()));
        }
        let written_again = replacing.later + if replacing.dry_run { replacing.replaced } else { 0 };
        if replacing.rollback && !replacing.keep_both && written_again > 0 {
            lines.push(
                "\nIf good writes have followed the damage, as after a deleted bucket, add --keep-both.\n\
                 Keys then keep their current values, and get the file's as siblings."
                    .into(),
            );
        }
        lines.join("\n")
    }

    fn headline(&self, replacing: &Replacing) -> String {
        let replaced = replacing.replaced;
        if replacing.rollback {
            let verb = if replacing.dry_run { "would roll" } else { "rolled" };
            let undeleted = self.undeleted;
            let merged = replacing.merged;
            let keys = counted(replaced + merged + undeleted, "key");
            if replacing.keep_both {
                return format!(
                    "{verb} back {keys}: {merged} merged with newer values, {undeleted} that had been deleted"
                );
            }
            return format!("{verb} back {keys}: {replaced} overwritten, {undeleted} that had been deleted");
        }

        let verb = if replacing.dry_run {
            "would import"
        } else {
            "imported"
        };
        let keys = counted(self.imported + replaced, "key");
        if replaced > 0 {
            format!("{verb} {keys}, of which {replaced} had another value")
        } else {
            format!("{verb} {keys}")
        }
    }

    /// Returns a line for each outcome that has occurred and is not in the headline.
    fn other_outcomes(&self, replacing: &Replacing) -> Vec<String> {
        let when = if replacing.rollback {
            "at an unknown time"
        } else {
            "since the export"
        };
        let deleted = format!("deleted {when}; use --undelete to restore them");
        let in_window = replacing.not_in_file_in_window;
        let not_in_file = format!("not in the file, and kept; {in_window} written in the window");

        let others = [
            (self.unchanged, "already present"),
            (self.outdated, "superseded by later writes, which were kept"),
            (replacing.earlier, "last written before --since, and kept"),
            (replacing.later, "last written after --until, and kept"),
            (self.deleted, &deleted),
            (if replacing.rollback { 0 } else { self.undeleted }, "undeleted"),
            (self.expired, "expired since the export"),
            (replacing.not_in_file, &not_in_file),
            (replacing.failed, "failed, for the reasons above"),
        ];
        others
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, what)| format!("{} {what}", counted(*count, "key")))
            .collect()
    }
}
