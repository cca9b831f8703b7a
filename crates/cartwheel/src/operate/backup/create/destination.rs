//! Chooses the folder of a backup, and decides what happens to earlier attempts.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use cartwheel_cli::files::cannot_write;
use cartwheel_cli::output::warn;
use cartwheel_store::{BackupChecker, create_private_directory};

use super::attempt::Attempt;
use super::meter::Meter;
use super::sources::Sources;
use crate::common::backup_folder::{self, MANIFEST, Manifest, State, is_recent};
use crate::common::duration::{age, date, now_ms};
use crate::operate::backup::catalog::{Backup, Catalog};
use crate::operate::backup::retention::{self, Policy};

pub struct Destination {
    /// The backup's folder, or its parent if there is a policy.
    dir: PathBuf,
    policy: Policy,
    /// Whether the backup must share no file with others.
    is_full: bool,
    lock: Option<File>,
    /// The lock on the backup's folder in the parent, which keeps `prune` away from it.
    inner_lock: Option<File>,
    /// The folders that this run has deleted.
    pub deleted: Vec<String>,
}

impl Destination {
    /// Fails if backups would be mixed with other files, which pruning could mistake for part of one.
    pub fn new(dir: &Path, policy: Policy, is_full: bool) -> Result<Self> {
        let path = dir.display();
        let is_backup = Manifest::read(dir)?.is_some();
        if policy.is_set() && is_backup {
            bail!("{path} is a backup; with --keep, name the folder that contains the backups");
        }
        check_is_outside_backups(dir)?;

        if dir.exists() && !is_backup {
            let is_empty = is_unused(dir).map_err(|error| cannot_write(dir, &error))?;
            if !policy.is_set() && !is_empty {
                let example = dir.join(folder_name(now_ms()));
                bail!(
                    "{path} is not empty; name a new folder, such as {}",
                    example.display()
                );
            }
        }

        if policy.is_set()
            && dir
                .metadata()
                .is_ok_and(|folder| folder.uid() != rustix::process::geteuid().as_raw())
        {
            warn(&format!(
                "{path} belongs to another user, whose backups will neither reuse nor prune this one; for the \
                 scheduled job's folder, use `systemctl start cartwheel-backup`"
            ));
        }

        Ok(Self {
            dir: dir.to_owned(),
            policy,
            is_full,
            lock: None,
            inner_lock: None,
            deleted: Vec::new(),
        })
    }

    pub fn open(&mut self, sources: &Sources, meter: &Meter) -> Result<Attempt> {
        if self.lock.is_none() {
            self.lock = Some(create_and_lock(&self.dir)?);
        }
        if self.policy.is_set() {
            self.open_in_parent(sources, meter)
        } else {
            self.open_named(sources, meter)
        }
    }

    /// Returns the backups with which `current` may share files, from the newest.
    pub fn earlier_than(&self, current: &Attempt) -> Result<Vec<Backup>> {
        if !self.policy.is_set() || current.manifest.full {
            return Ok(Vec::new());
        }
        let mut backups = self.catalog(&current.manifest)?.backups;
        backups.retain(|backup| backup.path != current.dir);
        Ok(backups)
    }

    /// Deletes the backups that the policy does not keep, but never `current`. Its manifest gets the damage that is
    /// found in it.
    pub fn rotate(&mut self, current: &mut Attempt, checker: &BackupChecker, meter: &Meter) -> Result<()> {
        if !self.policy.is_set() {
            return Ok(());
        }
        let mut backups = self.catalog(&current.manifest)?.backups;
        backups.retain(|backup| backup.path != current.dir && !backup.protected);
        backups.insert(0, Backup::new(current.dir.clone(), current.manifest.clone()));

        let doomed = retention::choose(
            &mut backups,
            &self.policy,
            retention::surplus,
            |survivor, replaced| {
                survivor.check_before_deleting(Some(&replaced.manifest), &replaced.files(), checker);
            },
        );
        current.manifest = backups[0].manifest.clone();

        for backup in doomed.into_iter().rev().map(|index| &backups[index]) {
            backup_folder::delete(&backup.path)?;
            meter.say(&format!("deleted {}", backup.name));
            self.deleted.push(backup.name.clone());
        }
        Ok(())
    }

    fn open_named(&mut self, sources: &Sources, meter: &Meter) -> Result<Attempt> {
        let fresh = Attempt::new(&self.dir, sources);
        let Some(earlier) = Manifest::read_checked(&self.dir)? else {
            return Ok(fresh);
        };

        check_may_replace(&self.dir, &earlier, &fresh.manifest)?;
        if earlier.state() == State::Insufficient {
            check_improves_on(&self.dir, sources)?;
        }

        if let Some(attempt) = resume(&self.dir, earlier.clone(), sources, meter) {
            return Ok(attempt);
        }

        if earlier.present().is_empty() {
            for name in earlier.members.keys() {
                backup_folder::remove_member(&self.dir, name)?;
            }
        } else {
            let aside = self.set_aside(&earlier)?;
            meter.say(&format!("the earlier attempt is now {}", aside.display()));
        }
        Ok(fresh)
    }

    /// Moves an attempt out of the way, because its finished members may have the last copies of old values.
    fn set_aside(&mut self, earlier: &Manifest) -> Result<PathBuf> {
        let dir: PathBuf = self.dir.components().collect();
        let aside = dir.with_added_extension(folder_name(earlier.began_ms));
        if dir.file_name().is_none() || dir.is_symlink() || fs::rename(&dir, &aside).is_err() {
            bail!(
                "{} has an earlier attempt that cannot be moved; name a new folder",
                self.dir.display()
            );
        }

        self.lock = Some(create_and_lock(&self.dir)?);
        Ok(aside)
    }

    fn open_in_parent(&mut self, sources: &Sources, meter: &Meter) -> Result<Attempt> {
        self.inner_lock = None;
        self.remove_unused_folders()?;

        let fresh = sources.manifest();
        let catalog = self.catalog(&fresh)?;
        if let Some(latest) = catalog.backups.iter().find(|backup| is_recent(backup.began_ms)) {
            if latest.state == State::Insufficient {
                check_improves_on(&latest.path, sources)?;
            }
            if latest.state == State::Unfinished && (latest.manifest.full || !self.is_full) {
                let lock = backup_folder::lock(&latest.path)?;
                if let Some(earlier) = Manifest::read_checked(&latest.path)?
                    && let Some(mut attempt) = resume(&latest.path, earlier, sources, meter)
                {
                    self.inner_lock = Some(lock);
                    self.make_room(&mut attempt, meter);
                    return Ok(attempt);
                }
            }
        }

        let mut attempt = Attempt::new(&self.free_name(fresh.began_ms), sources);
        attempt.manifest.full = self.is_full;
        self.make_room(&mut attempt, meter);
        self.inner_lock = Some(create_and_lock(&attempt.dir)?);
        Ok(attempt)
    }

    /// Deletes what earlier runs have left behind. A failure must not prevent the new backup.
    fn make_room(&mut self, attempt: &mut Attempt, meter: &Meter) {
        if let Err(why) = self.rotate(attempt, &BackupChecker::default(), meter) {
            meter.say(&format!("warning: {why}"));
        }
    }

    /// Returns the backups of the cluster of `manifest`, except those that are locked.
    fn catalog(&self, manifest: &Manifest) -> Result<Catalog> {
        let mut catalog = Catalog::of_folder(&self.dir)?;
        catalog.backups.retain(|backup| {
            let Manifest {
                cluster, identity, ..
            } = &backup.manifest;
            let was_forming = identity.is_none() && !backup.has_values();
            let is_own = *cluster == manifest.cluster && (*identity == manifest.identity || was_forming);
            is_own && !backup.is_in_use()
        });
        Ok(catalog)
    }

    /// Removes the folders of runs that were killed just before they wrote a manifest, or just after they
    /// deleted one.
    fn remove_unused_folders(&self) -> Result<()> {
        for folder in backup_folder::subfolders(&self.dir)? {
            let name = folder.file_name().unwrap_or_default().to_string_lossy();
            let is_own = chrono::NaiveDateTime::parse_and_remainder(&name, "%Y-%m-%dT%H%M%SZ").is_ok();
            if is_own && is_unused(&folder).unwrap_or(false) {
                backup_folder::delete(&folder)?;
            }
        }
        Ok(())
    }

    fn free_name(&self, began_ms: u64) -> PathBuf {
        let name = folder_name(began_ms);
        let mut path = self.dir.join(&name);
        let mut number = 1;
        while path.exists() {
            number += 1;
            path = self.dir.join(format!("{name}-{number}"));
        }
        path
    }
}

/// Pruning the outer backup would delete the inner one.
fn check_is_outside_backups(dir: &Path) -> Result<()> {
    let path = dir.display();
    let existing_ancestor = std::path::absolute(dir)?
        .ancestors()
        .skip(1)
        .find_map(|outer| outer.canonicalize().ok());
    for outer in existing_ancestor.unwrap_or_default().ancestors() {
        if matches!(Manifest::read(outer), Ok(Some(_))) {
            bail!(
                "{path} is inside the backup {}; name a folder beside it",
                outer.display()
            );
        }
    }
    Ok(())
}

fn check_may_replace(dir: &Path, earlier: &Manifest, fresh: &Manifest) -> Result<()> {
    let dir = dir.display();
    let has_other_identity = earlier.identity.is_some() && earlier.identity != fresh.identity;
    if earlier.cluster != fresh.cluster || has_other_identity {
        bail!("{dir} is a backup of another cluster; name a new folder");
    }
    if earlier.state() == State::Usable {
        let kind = earlier.complete_or_usable();
        bail!("{dir} is already a {kind} backup; name a new folder");
    }
    if earlier.state() == State::Damaged {
        bail!("{dir} is a damaged backup, which today's data cannot replace; name a new folder");
    }
    Ok(())
}

/// Resumes the attempt in `dir` if that is possible, and tells the user either way.
fn resume(dir: &Path, earlier: Manifest, sources: &Sources, meter: &Meter) -> Option<Attempt> {
    match Attempt::resume(dir, earlier, sources) {
        Ok(attempt) => {
            let began = age(attempt.manifest.began_ms);
            meter.say(&format!("continuing the backup that began {began}"));
            Some(attempt)
        }
        Err(why) => {
            meter.say(&format!(
                "copying all members again; the earlier attempt cannot be resumed: {why}"
            ));
            None
        }
    }
}

/// Fails if a new attempt would be as unusable as the one in `dir`. Retries would otherwise fill the disk.
fn check_improves_on(dir: &Path, sources: &Sources) -> Result<()> {
    if !sources.suffice() {
        bail!(
            "a new backup would lack {}, so the incomplete one in {} stays; bring members back, and run the \
             same command again",
            sources.absent(),
            dir.display()
        );
    }
    Ok(())
}

/// Formats a time without colons, which some file systems reject and `scp` takes for a host.
fn folder_name(ms: u64) -> String {
    date(ms).replace(':', "")
}

fn create_and_lock(dir: &Path) -> Result<File> {
    create_private_directory(dir).map_err(|error| cannot_write(dir, &error))?;
    backup_folder::lock(dir)
}

/// Returns whether `dir` is empty, apart from `lost+found` and a half-written manifest.
fn is_unused(dir: &Path) -> std::io::Result<bool> {
    for entry in dir.read_dir()? {
        let name = entry?.file_name();
        if name != "lost+found" && *name != *format!("{MANIFEST}.tmp") {
            return Ok(false);
        }
    }
    Ok(true)
}
