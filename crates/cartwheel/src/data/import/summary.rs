//! What an import has done.

use anyhow::{Result, bail};
use cartwheel_node::data::{ImportOutcome, ReplaceOutcome, UserBytes};
use serde::Serialize;

use crate::common::output::counted;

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
    /// Empty unless the output is JSON.
    pub keys: Vec<ListedKey>,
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
    pub fn add_replaced(&mut self, outcome: &ReplaceOutcome) -> Result<Option<&'static str>> {
        let more = self.replacing.get_or_insert_default();
        let (count, name) = match outcome {
            ReplaceOutcome::Created if more.rollback => {
                (&mut self.undeleted, more.dry_run.then_some("undeleted"))
            }
            ReplaceOutcome::Created => (&mut self.imported, None),
            ReplaceOutcome::Replaced => (&mut more.replaced, more.dry_run.then_some("replaced")),
            ReplaceOutcome::Unchanged => (&mut self.unchanged, None),
            ReplaceOutcome::Earlier => (&mut more.earlier, None),
            ReplaceOutcome::Later => (&mut more.later, Some("later")),
            ReplaceOutcome::Missing => (&mut self.deleted, Some("deleted")),
            ReplaceOutcome::Expired => (&mut self.expired, None),
            ReplaceOutcome::Failed(_) => (&mut more.failed, Some("failed")),
            ReplaceOutcome::Refused(why) => bail!("{why}"),
        };
        *count += 1;
        Ok(name)
    }

    pub fn keys(&self) -> usize {
        let more =
            self.replacing.as_ref().map_or(0, |more| more.replaced + more.earlier + more.later + more.failed);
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
            lines.push(format!("{verb} {}{replaced}", counted(self.imported + more.replaced, "key")));
        }
        let when = if more.rollback { "at an unknown time" } else { "since the export" };
        let others = [
            (self.unchanged, "already present"),
            (self.outdated, "superseded by later writes, which were kept"),
            (more.earlier, "last written before --since, and kept"),
            (more.later, "last written after --until, and kept"),
            (self.deleted, &format!("deleted {when}; use --undelete to restore them")),
            (if more.rollback { 0 } else { self.undeleted }, "undeleted"),
            (self.expired, "expired since the export"),
            (more.not_in_file, "not in the file, and kept"),
            (more.failed, "failed, for the reasons above"),
        ];
        let others = others.iter().filter(|(count, _)| *count > 0);
        lines.extend(others.map(|(count, what)| format!("{} {what}", counted(*count, "key"))));
        if self.props_set > 0 {
            lines.push(format!("buckets and bucket types whose properties were set: {}", self.props_set));
        }
        lines.join("\n")
    }
}
