//! One attempt at a backup, which can outlast interruptions and restarts of the command.
//!
//! All members are copied partition by partition, in the [order](super::order) in which records move. A member
//! that misses its turn is *late*. Its copy of a write may have moved to a member that was already read, so it
//! counts against the backup's redundancy even if it is copied afterwards.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::output::counted;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::MemberStatus;
use cartwheel_core::ring::Partition;
use cartwheel_node::backups::PageRequest;
use cartwheel_node::data::UserBytes;
use cartwheel_store::{BackupChecker, Download, DownloadError, RangePlan, VerifiedDownload, size_of_tree};

use super::meter::Meter;
use super::order::Order;
use super::sharing::Sharing;
use super::sources::{Finder, Sources};
use crate::common::backup_folder::{self, Copied, Manifest, State, is_recent, member_folder};
use crate::common::duration::{age, now_ms};
use crate::common::source::tokens_of;

/// How often a long backup checks that the ring still has the same target.
const RING_CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// The number of members that are verified at a time.
const VERIFICATIONS_MAX: usize = 4;

pub struct Attempt {
    pub dir: PathBuf,
    pub manifest: Manifest,
    pub sharing: Sharing,
    /// For each member, the size of the shared files that this run has not read.
    pub unread_bytes: BTreeMap<String, u64>,
    downloads: BTreeMap<String, Download>,
}

/// Why copying has stopped early.
pub enum Interruption {
    MemberFailed {
        name: String,
        why: String,
    },
    /// The ring has a new target, a member has returned or restarted, or nobody responds.
    ClusterChanged,
    /// This machine has failed, so a retry would not help.
    Local(anyhow::Error),
}

impl From<anyhow::Error> for Interruption {
    fn from(error: anyhow::Error) -> Self {
        Self::Local(error)
    }
}

impl Attempt {
    pub fn new(dir: &Path, sources: &Sources) -> Self {
        let mut manifest = sources.manifest();
        for (name, member) in &mut manifest.members {
            member.late = sources.errors.contains_key(name);
        }
        Self {
            dir: dir.to_owned(),
            manifest,
            sharing: Sharing::default(),
            unread_bytes: BTreeMap::new(),
            downloads: BTreeMap::new(),
        }
    }

    /// Continues the attempt in `dir`. The error says why that is impossible or unsafe.
    pub fn resume(dir: &Path, mut manifest: Manifest, sources: &Sources) -> Result<Self> {
        let fresh = sources.manifest();
        check_can_resume(&manifest, &fresh)?;

        let mut downloads = BTreeMap::new();
        for (name, member) in &mut manifest.members {
            if member.copied.is_some() {
                continue;
            }
            match reopen_download(dir, name, sources) {
                Some(download) => _ = downloads.insert(name.clone(), download),
                None => member.late = true,
            }
        }

        manifest.unfinished = true;

        // Starting afresh is better than an unusable result, but only if enough members are available now.
        let late = manifest.names(|member| member.late);
        if !manifest.tolerates(late.len()) && sources.suffice() {
            bail!("it has missed {}", late.join(", "));
        }
        Ok(Self {
            dir: dir.to_owned(),
            manifest,
            sharing: Sharing::default(),
            unread_bytes: BTreeMap::new(),
            downloads,
        })
    }

    /// Copies what the folder still lacks of the available members.
    pub fn copy(
        &mut self,
        sources: &mut Sources,
        finder: &mut Finder,
        checker: &BackupChecker,
        meter: &Meter,
    ) -> Result<(), Interruption> {
        // Record the late members before copying the others, so that they still count as late after a crash.
        self.manifest.write(&self.dir)?;
        self.start_downloads(sources)?;

        let order = sources.order();
        let partitions = order.target.partitions();
        let mut last_check = Instant::now();
        for partition in (0..partitions).map(Partition) {
            meter.set_activity(format!("copying partition {} of {partitions}", partition.0 + 1));
            self.copy_partition(partition, &order, sources, finder, checker, meter)?;

            if last_check.elapsed() >= RING_CHECK_INTERVAL {
                check_unchanged(sources, finder)?;
                last_check = Instant::now();
            }
        }

        self.manifest.ended_ms = Some(now_ms());
        check_unchanged(sources, finder)
    }

    /// Verifies the copied members, and closes the backup for good.
    pub fn finish(&mut self, checker: &BackupChecker, meter: &Meter) -> Result<()> {
        for name in self.manifest.missing() {
            if !self.downloads.contains_key(&name) {
                backup_folder::remove_member(&self.dir, &name)?;
            }
        }

        let mut results = self.verify_downloads(checker, meter);
        while let Some((name, result)) = results.pop_first() {
            let folder = member_folder(&self.dir, &name);
            let verified = result
                .and_then(VerifiedDownload::finish)
                .map_err(|error| anyhow!("{}: {error}", folder.display()))?;
            if verified.damaged_records > 0 {
                let damaged = counted(verified.damaged_records as usize, "damaged record");
                meter.say(&format!("warning: {name} has {damaged}"));
            }

            let copied = Copied {
                records: verified.records.unwrap_or(0),
                bytes: size_of_tree(&folder),
            };
            self.unread_bytes.insert(name.clone(), verified.unread_bytes);
            let member = self.manifest.members.entry(name).or_default();
            member.copied = Some(copied);
            member.damaged_records = verified.damaged_records;
            // The last member is recorded below, in the same write that marks the backup as finished.
            if !results.is_empty() {
                self.manifest.write(&self.dir)?;
            }
        }

        self.manifest.unfinished = false;
        self.manifest.write(&self.dir)
    }

    fn verify_downloads(
        &mut self,
        checker: &BackupChecker,
        meter: &Meter,
    ) -> BTreeMap<String, Result<VerifiedDownload, DownloadError>> {
        let mut results = BTreeMap::new();
        while !self.downloads.is_empty() {
            thread::scope(|scope| {
                let downloads = std::iter::from_fn(|| self.downloads.pop_first()).take(VERIFICATIONS_MAX);
                let threads =
                    downloads.map(|(name, download)| (name, scope.spawn(|| download.verify(checker))));
                for (name, thread) in Vec::from_iter(threads) {
                    meter.set_activity(format!("verifying {name}"));
                    results.insert(name, thread.join().expect("a verification does not panic"));
                }
            });
        }
        results
    }

    fn start_downloads(&mut self, sources: &Sources) -> Result<(), Interruption> {
        for name in self.manifest.missing() {
            if let Some(source) = sources.available.get(&name)
                && !self.downloads.contains_key(&name)
            {
                backup_folder::remove_member(&self.dir, &name)?;
                let download = Download::start(&member_folder(&self.dir, &name), &source.header)
                    .map_err(|error| self.interruption(&name, error))?;
                self.downloads.insert(name, download);
            }
        }
        Ok(())
    }

    fn copy_partition(
        &mut self,
        partition: Partition,
        order: &Order,
        sources: &mut Sources,
        finder: &Finder,
        checker: &BackupChecker,
        meter: &Meter,
    ) -> Result<(), Interruption> {
        let tokens = tokens_of(partition, &sources.cluster.ring);
        let mut names: Vec<String> = self.downloads.keys().cloned().collect();
        order.sort(partition, &mut names);
        let erased_ms = sources.erased_ms;
        let partitions = order.target.partitions();

        for (name, shared) in names
            .iter()
            .zip(self.sharing.starts(&names, partition, &tokens, order))
        {
            let download = self
                .downloads
                .get_mut(name)
                .expect("the names are those of the downloads");
            // Only a member that has left has a download but no source.
            let Some(source) = sources.available.get_mut(name).filter(|_| !download.has(&tokens)) else {
                continue;
            };

            let boot = download.source.clone();
            let mut fetch = |after: &[u8], question: Option<Vec<u8>>| {
                // JSON has the question in base64.
                let sent = question.as_ref().map_or(0, |question| question.len() / 3 * 4);
                let request = PageRequest {
                    source: boot.clone(),
                    tokens: tokens.clone(),
                    after: after.into(),
                    question: question.map(UserBytes),
                };
                let page = finder.runtime.block_on(source.page(&request));
                page.inspect(|page| meter.add((sent + page.len()) as u64))
                    .map_err(|error| error.to_string())
            };
            let plan = RangePlan {
                tokens: tokens.clone(),
                erased_ms,
                earlier: shared.map(|shared| &shared.files),
                rereads: shared
                    .is_some_and(|shared| shared.is_due(partition, partitions, self.manifest.began_ms)),
                checker,
            };
            match download.add(&plan, &mut fetch) {
                Ok(None) => {}
                Ok(Some(damage)) => meter.say(&format!(
                    "warning: {damage}; this backup has a fresh copy, but earlier ones share that file"
                )),
                Err(error) => return Err(self.interruption(name, error)),
            }
        }
        Ok(())
    }

    fn interruption(&self, name: &str, error: DownloadError) -> Interruption {
        match error {
            DownloadError::Source(why) => Interruption::MemberFailed {
                name: name.to_owned(),
                why,
            },
            error => {
                let folder = member_folder(&self.dir, name);
                Interruption::Local(anyhow!("cannot write {}: {error}", folder.display()))
            }
        }
    }
}

fn check_can_resume(earlier: &Manifest, fresh: &Manifest) -> Result<()> {
    if earlier.state() != State::Unfinished {
        bail!("it lacks {}", earlier.missing().join(", "));
    }
    if !is_recent(earlier.began_ms) {
        bail!("it began {}", age(earlier.began_ms));
    }
    if earlier.cartwheel_backup != fresh.cartwheel_backup {
        bail!("an earlier release began it");
    }
    if earlier.erased_ms != fresh.erased_ms {
        bail!("keys have been erased since");
    }
    if earlier.identity != fresh.identity {
        bail!("the cluster was still forming");
    }
    if earlier.lost_partitions != fresh.lost_partitions {
        bail!("data has been lost or recovered since");
    }
    let has_new_member = fresh
        .members
        .keys()
        .any(|name| !earlier.members.contains_key(name));
    if earlier.ring != fresh.ring || has_new_member {
        bail!("the ring has changed");
    }
    Ok(())
}

/// Returns the unfinished download of a member, unless it is down or has restarted.
fn reopen_download(dir: &Path, name: &str, sources: &Sources) -> Option<Download> {
    let folder = member_folder(dir, name);

    // A member leaves only after it has handed off everything, so there is nothing more to copy from it.
    if sources.cluster.status(NodeId::from_name(name)) == Some(MemberStatus::Left) {
        return Download::reopen(&folder);
    }

    let source = sources.available.get(name)?;
    Download::resume(&folder, &source.header).filter(|download| source.has_run_since(name, &download.cluster))
}

/// Checks that records have moved only in the expected direction, and that no member has returned or restarted.
///
/// One response is enough, because a ring change drops no record before every member has saved its ring.
fn check_unchanged(before: &Sources, finder: &mut Finder) -> Result<(), Interruption> {
    let now = finder.look().map_err(|_| Interruption::ClusterChanged)?;
    if now.target() > before.target() {
        return Err(Interruption::ClusterChanged);
    }

    for (name, source) in &now.available {
        let earlier = before.available.get(name);
        if !earlier.is_some_and(|earlier| source.has_run_since(name, &earlier.cluster)) {
            return Err(Interruption::ClusterChanged);
        }
    }
    Ok(())
}
