//! The file `backup.json`, which says what a backup folder contains.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::cannot_write;
use cartwheel_cli::output::{counted, shell_path};
use cartwheel_core::Quorum;
use cartwheel_store::{BackupChecker, Reads, Store, VerifiedBackup, replace_file, size_of_tree};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::{Redundancy, member_folder};
use crate::common::duration::{date, now_ms};

pub const MANIFEST: &str = "backup.json";
/// In format 1, each member has an engine instead of layers. In format 2, the layers do not list their leaves.
pub const FORMAT: u32 = 3;
const CHECKSUM: &str = "checksum";

/// How long after it began an unfinished backup can be resumed. It is short enough for a nightly job to start afresh.
const RESUME_WINDOW: Duration = Duration::from_hours(12);

#[derive(Clone, Serialize, Deserialize)]
pub struct Manifest {
    pub cartwheel_backup: u32,
    pub cluster: String,
    pub identity: Option<String>,
    /// The ring under which all members were copied. During a ring change, the ring that it leads to.
    pub ring: String,
    pub riak_defaults: bool,
    /// Milliseconds since the Unix epoch. The backup has the writes that were acknowledged by then.
    pub began_ms: u64,
    /// When the last record had been copied. Release 0.1.3 does not record it.
    #[serde(default)]
    pub ended_ms: Option<u64>,
    /// Whether members may still be added.
    #[serde(default)]
    pub unfinished: bool,
    #[serde(default)]
    pub redundancy: Option<Redundancy>,
    /// The number of partitions that had lost data, which no operator had accepted yet.
    #[serde(default)]
    pub lost_partitions: usize,
    /// Whether the backup was made with `--full`.
    #[serde(default)]
    pub full: bool,
    /// The time of the last erasure before the backup began, or 0.
    #[serde(default)]
    pub erased_ms: u64,
    pub members: BTreeMap<String, Member>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Member {
    /// `None` until the member's backup is finished and verified.
    pub copied: Option<Copied>,
    /// Whether the others were copied without waiting for this member.
    pub late: bool,
    /// The number of records that the member could not read.
    #[serde(default)]
    pub damaged_records: u64,
    /// What a check has found wrong with its files.
    #[serde(skip)]
    pub damage: Option<String>,
}

impl Member {
    /// Returns whether the backup cannot count on this member's copy of a write.
    pub fn is_absent(&self) -> bool {
        self.late || self.copied.is_none() || self.damage.is_some()
    }

    /// Takes the result of checking the `folder` of this member, which is called `name`.
    pub fn on_checked(&mut self, name: &str, folder: &Path, result: Result<&VerifiedBackup, String>) {
        let expected = self.copied.map(|copied| copied.records);
        self.damage = match result {
            Ok(found)
                if found.owner.node == name && found.records.is_none_or(|count| Some(count) == expected) =>
            {
                None
            }
            Ok(_) => Some(format!("{} does not belong to this backup", folder.display())),
            Err(why) => Some(why),
        };
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct Copied {
    pub records: u64,
    pub bytes: u64,
}

/// What a backup folder is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Copying is in progress, or was interrupted.
    Unfinished,
    /// Too many members are missing, so acknowledged writes may be missing too.
    Insufficient,
    /// Too many members are missing, some of them because their files have been lost or damaged since.
    Damaged,
    /// The backup has every write that a majority had acknowledged when it began.
    Usable,
}

pub fn is_recent(began_ms: u64) -> bool {
    now_ms()
        .checked_sub(began_ms)
        .is_some_and(|age| Duration::from_millis(age) < RESUME_WINDOW)
}

fn checksum(other_fields: &Value) -> u32 {
    crc32c::crc32c(other_fields.to_string().as_bytes())
}

/// Before format 3, there is none.
fn has_right_checksum(manifest: &[u8]) -> bool {
    let mut json: Map<String, Value> = serde_json::from_slice(manifest).unwrap_or_default();
    json.remove(CHECKSUM)
        .is_none_or(|stated| stated == checksum(&json.into()))
}

impl Manifest {
    /// Reads the manifest of `dir`, but no other file. Returns `None` if there is none.
    pub fn read(dir: &Path) -> Result<Option<Self>> {
        let path = dir.join(MANIFEST);
        let bytes = match cartwheel_node::bounded_file::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            Err(error) => bail!("{}: cannot read: {error}", path.display()),
        };

        let mut manifest: Self = serde_json::from_slice(&bytes)
            .map_err(|error| anyhow!("{} is damaged, or from a later release: {error}", path.display()))?;
        let has_members = !manifest.members.is_empty() && !manifest.members.contains_key("");
        if !(1..=FORMAT).contains(&manifest.cartwheel_backup) || !has_members || !has_right_checksum(&bytes) {
            bail!("{} is damaged, or from a later release", path.display());
        }

        // Release 0.1.3 does not record the redundancy.
        if manifest.redundancy.is_none() {
            let mut folders = manifest
                .present()
                .into_iter()
                .map(|name| member_folder(dir, &name));
            let cluster = folders.find_map(|folder| Store::saved_cluster(&folder).ok()?);
            manifest.redundancy = cluster.map(|cluster| Redundancy::of(&cluster, Quorum::Majority));
        }
        Ok(Some(manifest))
    }

    /// Like [`Self::read`], but also finds the members whose files are missing or have another size.
    pub fn read_checked(dir: &Path) -> Result<Option<Self>> {
        let mut manifest = Self::read(dir)?;
        if let Some(manifest) = &mut manifest {
            manifest.check(dir, &BackupChecker::default(), &mut |_| false);
        }
        Ok(manifest)
    }

    /// Finds the damaged members of the backup in `dir`. Returns the size of the files that it has not read.
    pub fn check(&mut self, dir: &Path, checker: &BackupChecker, reads: &mut Reads<'_>) -> u64 {
        let mut unread_bytes = 0;
        for (name, member) in &mut self.members {
            let Some(copied) = member.copied else { continue };
            let folder = member_folder(dir, name);
            // Only format 3 records the size of each file.
            let result = if self.cartwheel_backup < 3 && size_of_tree(&folder) < copied.bytes {
                Err(format!("files of {} have been lost", folder.display()))
            } else {
                checker.check(&folder, reads).map_err(|why| why.to_string())
            };
            unread_bytes += result.as_ref().map_or(0, |found| found.unread_bytes);
            member.on_checked(name, &folder, result.as_ref().map_err(String::clone));
        }
        unread_bytes
    }

    pub fn is_of_same_cluster(&self, other: &Self) -> bool {
        let identities = self.identity.as_ref().zip(other.identity.as_ref());
        self.cluster == other.cluster && identities.is_none_or(|(own, other)| own == other)
    }

    pub fn write(&self, dir: &Path) -> Result<()> {
        let path = dir.join(MANIFEST);
        let mut json = serde_json::to_value(self).expect("a manifest serializes to JSON");
        json[CHECKSUM] = checksum(&json).into();
        let text = format!("{json:#}\n");
        replace_file(&path, text.as_bytes()).map_err(|error| cannot_write(&path, &error))
    }

    pub fn state(&self) -> State {
        let is_unfinished = self.unfinished || self.present().is_empty();
        if !is_unfinished
            && (self.missing().is_empty() || self.tolerates(self.names(Member::is_absent).len()))
        {
            State::Usable
        } else if !self.damaged().is_empty() {
            State::Damaged
        } else if is_unfinished {
            State::Unfinished
        } else {
            State::Insufficient
        }
    }

    /// Returns whether the backup is usable if `absent` members are missing or late.
    pub fn tolerates(&self, absent: usize) -> bool {
        match &self.redundancy {
            Some(redundancy) => redundancy.tolerates(absent),
            None => absent == 0,
        }
    }

    /// Returns the word for a usable backup in messages, which depends on whether it has all members.
    pub fn complete_or_usable(&self) -> &'static str {
        if self.missing().is_empty() {
            "complete"
        } else {
            "usable"
        }
    }

    /// Returns the members whose backups can be read.
    pub fn present(&self) -> Vec<String> {
        self.names(|member| member.copied.is_some() && member.damage.is_none())
    }

    /// Returns the members that the backup lacks, in whole or in part.
    pub fn missing(&self) -> Vec<String> {
        self.names(|member| member.copied.is_none() || member.damage.is_some())
    }

    pub fn damaged(&self) -> Vec<String> {
        self.names(|member| member.damage.is_some())
    }

    /// Says what is wrong with the files of the damaged members.
    pub fn damage(&self) -> String {
        Vec::from_iter(
            self.members
                .values()
                .filter_map(|member| member.damage.as_deref()),
        )
        .join("; ")
    }

    /// Returns the members that match `filter`.
    pub fn names(&self, filter: impl Fn(&Member) -> bool) -> Vec<String> {
        self.members
            .iter()
            .filter(|(_, member)| filter(member))
            .map(|(name, _)| name.clone())
            .collect()
    }

    /// Says why an earlier backup may have writes that this one lacks, whatever their quorum.
    pub fn loss(&self) -> Option<String> {
        if self.lost_partitions > 0 {
            let partitions = counted(self.lost_partitions, "partition");
            return Some(format!("was made after {partitions} had lost data"));
        }

        // For the key of a damaged record, its member is as good as absent.
        let damaged = self.names(|member| member.damaged_records > 0);
        let absent = self.names(|member| member.damaged_records > 0 || member.is_absent());
        if damaged.is_empty() || self.tolerates(absent.len()) {
            return None;
        }
        Some(format!(
            "may have no good copy of the damaged records of {}",
            damaged.join(", ")
        ))
    }

    /// Says which writes a usable backup may lack, and why. Returns `None` if it has all of them.
    pub fn caveat(&self) -> Option<String> {
        let mut caveats = Vec::from_iter(self.caveat_about_members());
        caveats.extend(self.loss());

        if caveats.is_empty() {
            None
        } else {
            Some(caveats.join(", and "))
        }
    }

    fn caveat_about_members(&self) -> Option<String> {
        let missing = self.names(|member| member.copied.is_none());
        let damaged = self.damaged();
        let late = self.names(|member| member.late && member.copied.is_some() && member.damage.is_none());

        let mut reasons = Vec::new();
        if !missing.is_empty() {
            reasons.push(format!("lacks {}", missing.join(", ")));
        }
        if !damaged.is_empty() {
            reasons.push(format!("has damaged files of {}", damaged.join(", ")));
        }
        if !late.is_empty() {
            reasons.push(format!("got {} only after an outage", late.join(", ")));
        }
        if reasons.is_empty() {
            return None;
        }

        let risk = self
            .redundancy
            .as_ref()?
            .writes_at_risk(missing.len() + damaged.len() + late.len());
        Some(format!("{}, so {risk}", reasons.join(" and ")))
    }

    /// Says when copying began and ended.
    pub fn period(&self) -> String {
        match self.ended_ms {
            // Rounded up, so that the period contains every write in the backup.
            Some(ended_ms) => {
                let ended = date(ended_ms.saturating_add(999));
                format!("began at {} and ended by {ended}", date(self.began_ms))
            }
            None => format!("began at {}", date(self.began_ms)),
        }
    }

    /// Fails unless the backup in `dir` is usable. The error says what can still be read.
    pub fn check_usable(&self, dir: &Path) -> Result<()> {
        let missing = self.missing().join(", ");
        let why = match self.state() {
            State::Usable => return Ok(()),
            State::Unfinished => format!("the copying that {} has not finished", self.period()),
            State::Insufficient => format!("it lacks {missing}, so acknowledged writes may be missing"),
            State::Damaged => self.damage(),
        };

        let mut advice = "use another backup".to_owned();
        if self.state() == State::Unfinished {
            advice.insert_str(0, "resume it with `backup create`, or ");
        }
        let readable = self.names(|member| member.copied.is_some());
        if !readable.is_empty() {
            advice += &format!(
                ", or {}; `restore` accepts intact folders too",
                salvage_advice(dir, &readable)
            );
        }
        bail!("{} is incomplete: {why}; {advice}", shell_path(dir))
    }
}

/// Says how to read the `members` of the backup in `dir`, although they may lack writes.
pub fn salvage_advice(dir: &Path, members: &[String]) -> String {
    let folders = members.iter().map(|name| member_folder(dir, name));
    let options = folders
        .filter(|folder| folder.exists())
        .map(|folder| format!(" --from-backup {}", shell_path(&folder)));
    format!(
        "read what this one has with `cartwheel export salvaged.jsonl{}`",
        String::from_iter(options)
    )
}
