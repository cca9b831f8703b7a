//! The backups in a folder, and what is known about their files.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};

use anyhow::Result;
use cartwheel_cli::output::{print_progress, spinner, warn};
use cartwheel_cli::table::Table;
use cartwheel_store::{BackupChecker, FileId, Reads, size_of_tree};
use indicatif::HumanBytes;
use serde::Serialize;

use super::retention::{self, Policy};
use crate::common::backup_folder::{self, MANIFEST, Manifest, Member, State, member_folder};
use crate::common::duration::{age, date};

/// How much `backup list` reads to check checksums.
const LIST_BYTES_MAX: u64 = 256 << 20;

#[derive(Serialize)]
pub struct Backup {
    pub name: String,
    cluster: String,
    #[serde(skip)]
    pub path: PathBuf,
    #[serde(skip)]
    pub manifest: Manifest,
    pub began_ms: u64,
    ended_ms: Option<u64>,
    bytes: u64,
    /// Whether the backup has all members.
    complete: bool,
    pub usable: bool,
    pub protected: bool,
    /// Whether this command has checked the checksums of all its files.
    verified: bool,
    #[serde(skip)]
    pub state: State,
    /// The members that the backup lacks, or whose files are damaged.
    missing: Vec<String>,
    /// Which writes a usable backup may lack, and why.
    caveat: Option<String>,
}

impl Backup {
    pub fn new(path: PathBuf, manifest: Manifest) -> Self {
        let state = manifest.state();
        let usable = state == State::Usable;
        let missing = manifest.missing();
        let copied = manifest.members.values().filter_map(|member| member.copied);
        Self {
            name: path.display().to_string(),
            cluster: manifest.cluster.clone(),
            bytes: if usable {
                copied.map(|copied| copied.bytes).sum()
            } else {
                size_of_tree(&path)
            },
            protected: backup_folder::is_protected(&path),
            verified: false,
            path,
            complete: usable && missing.is_empty(),
            usable,
            state,
            missing,
            caveat: if usable { manifest.caveat() } else { None },
            began_ms: manifest.began_ms,
            ended_ms: manifest.ended_ms,
            manifest,
        }
    }

    /// Returns whether any member is finished, so that values may be read from it.
    pub fn has_values(&self) -> bool {
        self.manifest
            .members
            .values()
            .any(|member| member.copied.is_some())
    }

    pub fn is_in_use(&self) -> bool {
        backup_folder::lock(&self.path).is_err()
    }

    fn check(&mut self, checker: &BackupChecker, reads: &mut Reads<'_>) {
        let mut manifest = self.manifest.clone();
        let verified = manifest.check(&self.path, checker, reads) == 0;
        *self = Self {
            verified,
            ..Self::new(self.path.clone(), manifest)
        };
    }

    /// Checks this backup before it stays in place of an older one.
    ///
    /// The files that it shares with that one, `replaced`, need no reading, because their damage would affect both
    /// alike. That no longer holds if this one lacks a member that the other has.
    pub fn check_before_deleting(
        &mut self,
        replaced: Option<&Manifest>,
        shared: &HashSet<FileId>,
        checker: &BackupChecker,
    ) {
        if self.verified {
            return;
        }
        let _bar = spinner("verifying a backup");
        self.check(checker, &mut |file| !shared.contains(&file.id));

        let excused = replaced
            .map(|replaced| replaced.names(Member::is_absent))
            .unwrap_or_default();
        if !self.verified
            && self
                .manifest
                .names(Member::is_absent)
                .iter()
                .any(|name| !excused.contains(name))
        {
            self.check(checker, &mut |_| true);
        }

        if !self.manifest.damaged().is_empty() {
            let verdict = if self.usable {
                "is still usable"
            } else {
                "does not count as a backup"
            };
            warn(&format!(
                "{} is damaged, and {verdict}: {}",
                self.name,
                self.manifest.damage()
            ));
        }
    }

    /// Returns the files that a later backup may share.
    pub fn files(&self) -> HashSet<FileId> {
        let members = self.manifest.members.keys();
        members
            .flat_map(|name| FileId::all_in(&member_folder(&self.path, name)))
            .collect()
    }

    fn describe_state(&self) -> String {
        let missing = self.missing.join(", ");
        match (self.state, &self.caveat) {
            (State::Usable, None) => "complete".to_owned(),
            (State::Usable, Some(caveat)) if self.complete => format!("complete, but {caveat}"),
            (State::Usable, Some(caveat)) => format!("usable, but {caveat}"),
            (State::Unfinished, _) => format!("lacks {missing} (unfinished)"),
            (State::Insufficient, _) => format!("lacks {missing} (incomplete)"),
            (State::Damaged, _) => format!("lacks {missing} (damaged)"),
        }
    }
}

pub struct Catalog {
    /// Newest first.
    pub backups: Vec<Backup>,
    /// The number of folders whose manifests could not be read.
    pub unreadable: usize,
}

impl Catalog {
    /// Finds the backups in `dir`, which may be one itself. Only their manifests are read.
    pub fn of_folder(dir: &Path) -> Result<Self> {
        let folders = if dir.join(MANIFEST).exists() {
            vec![dir.to_owned()]
        } else {
            backup_folder::subfolders(dir)?
        };

        let mut backups = Vec::new();
        let mut unreadable = 0;
        for path in folders.into_iter().filter(|path| !path.ends_with("lost+found")) {
            match Manifest::read(&path) {
                Ok(Some(manifest)) => backups.push(Backup::new(path, manifest)),
                Ok(None) if path.join("identity").exists() => {
                    print_progress(&format!(
                        "cartwheel: skipping {}, which belongs to one node",
                        path.display()
                    ));
                }
                Ok(None) => backup_folder::check_no_members(&path).unwrap_or_else(|why| warn(&why)),
                Err(why) => {
                    warn(&why);
                    unreadable += 1;
                }
            }
        }
        backups.sort_by_key(|backup| std::cmp::Reverse(backup.began_ms));
        Ok(Self { backups, unreadable })
    }

    /// Checks the sizes of all files, and the checksums of the newest.
    pub fn check_newest(&mut self) {
        let checker = BackupChecker::default();
        let bar = spinner("{pos} backups checked");
        let mut left = LIST_BYTES_MAX;
        for backup in &mut self.backups {
            backup.check(&checker, &mut |file| {
                left.checked_sub(file.bytes)
                    .inspect(|rest| left = *rest)
                    .is_some()
            });
            bar.inc(1);
        }
    }

    pub fn table(&self) -> String {
        let mut table = Table::new(["backup", "cluster", "began", "age", "size", "state"]);
        for backup in &self.backups {
            let protection = if backup.protected { "; protected" } else { "" };
            table.row(&[
                &backup.name,
                &backup.cluster,
                &date(backup.began_ms),
                &age(backup.began_ms),
                &HumanBytes(backup.bytes),
                &(backup.describe_state() + protection),
            ]);
        }

        if table.is_empty() {
            "there are no backups".into()
        } else if self.backups.iter().all(|backup| backup.verified) {
            table.to_string()
        } else {
            format!(
                "{table}\nOf some files, only the size was checked. `cartwheel backup verify` reads a whole backup."
            )
        }
    }

    /// Returns what `backup prune` deletes, newest first.
    pub fn into_obsolete(self, policy: &Policy) -> Vec<Backup> {
        let mut clusters: BTreeMap<_, Vec<Backup>> = BTreeMap::new();
        for backup in self.backups.into_iter().filter(|backup| !backup.protected) {
            let cluster = (backup.cluster.clone(), backup.manifest.identity.clone());
            clusters.entry(cluster).or_default().push(backup);
        }

        let checker = BackupChecker::default();
        let mut obsolete = Vec::new();
        for mut backups in clusters.into_values() {
            let doomed = retention::choose(&mut backups, policy, retention::obsolete, |survivor, _| {
                survivor.check_before_deleting(None, &HashSet::new(), &checker);
            });
            let numbered = backups.into_iter().enumerate();
            obsolete.extend(numbered.filter_map(|(index, backup)| doomed.contains(&index).then_some(backup)));
        }
        obsolete.sort_by_key(|backup| std::cmp::Reverse(backup.began_ms));
        obsolete
    }
}
