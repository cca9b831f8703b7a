//! The file `backup.json`, which says what a backup folder contains.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::files::cannot_write;
use cartwheel_cli::output::{counted, shell_path};
use cartwheel_core::Quorum;
use cartwheel_store::{Store, replace_file, size_of_tree};
use serde::{Deserialize, Serialize};

use super::{Redundancy, member_folder};
use crate::common::duration::{date, now_ms};

pub const MANIFEST: &str = "backup.json";
/// In format 1, each member has an engine instead of layers.
pub const FORMAT: u32 = 2;

/// How long after it began an unfinished backup can be resumed. With nightly backups, a retry in the same
/// night continues the attempt, whereas the next night's run starts afresh.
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
    /// Whether files have been removed or truncated since the member was copied.
    #[serde(skip)]
    pub is_damaged: bool,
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
    /// Files have been lost since the backup was made.
    Damaged,
    /// The backup has every write that a majority had acknowledged when it began.
    Usable,
}

pub fn is_recent(began_ms: u64) -> bool {
    now_ms()
        .checked_sub(began_ms)
        .is_some_and(|age| Duration::from_millis(age) < RESUME_WINDOW)
}

impl Manifest {
    /// Reads the manifest of `dir`, and checks the sizes of its members. Returns `None` if there is none.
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
        if !(1..=FORMAT).contains(&manifest.cartwheel_backup) || !has_members {
            bail!("{} is damaged, or from a later release", path.display());
        }

        for (name, member) in &mut manifest.members {
            let Some(copied) = member.copied else { continue };
            let folder = member_folder(dir, name);
            member.is_damaged = size_of_tree(&folder) < copied.bytes;

            // Release 0.1.3 does not record the redundancy.
            if manifest.redundancy.is_none()
                && let Ok(Some(cluster)) = Store::saved_cluster(&folder)
            {
                manifest.redundancy = Some(Redundancy::of(&cluster, Quorum::Majority));
            }
        }
        Ok(Some(manifest))
    }

    pub fn write(&self, dir: &Path) -> Result<()> {
        let path = dir.join(MANIFEST);
        let text = serde_json::to_string_pretty(self).expect("a manifest serializes to JSON") + "\n";
        replace_file(&path, text.as_bytes()).map_err(|error| cannot_write(&path, &error))
    }

    pub fn state(&self) -> State {
        let absent = self.names(|member| member.late || member.copied.is_none());
        if self.members.values().any(|member| member.is_damaged) {
            State::Damaged
        } else if self.unfinished || self.present().is_empty() {
            State::Unfinished
        } else if self.missing().is_empty() || self.tolerates(absent.len()) {
            State::Usable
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
        self.names(|member| member.copied.is_some() && !member.is_damaged)
    }

    /// Returns the members that the backup lacks, in whole or in part.
    pub fn missing(&self) -> Vec<String> {
        self.names(|member| member.copied.is_none() || member.is_damaged)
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
        let absent =
            self.names(|member| member.damaged_records > 0 || member.late || member.copied.is_none());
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
        let missing = self.missing();
        let late = self.names(|member| member.late && member.copied.is_some());

        let mut reasons = Vec::new();
        if !missing.is_empty() {
            reasons.push(format!("lacks {}", missing.join(", ")));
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
            .writes_at_risk(missing.len() + late.len());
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
            State::Damaged => {
                let damaged = self.names(|member| member.is_damaged).join(", ");
                format!("files of {damaged} have been lost")
            }
        };

        let mut advice = "use another backup".to_owned();
        if self.state() == State::Unfinished {
            advice.insert_str(0, "resume it with `backup create`, or ");
        }
        let present = self.present();
        if !present.is_empty() {
            advice += ", or read what this one has with `cartwheel export salvaged.jsonl";
            for name in present {
                advice += &format!(" --from-backup {}", shell_path(&member_folder(dir, &name)));
            }
            advice += "`; `restore` accepts those folders too";
        }
        bail!("{} is incomplete: {why}; {advice}", shell_path(dir))
    }
}
