//! `cartwheel backup create` copies all members to a folder on this machine.
//!
//! Hints and handoffs move a record towards the front of its preference list, and then drop it at the source.
//! Each partition is therefore copied from the back of that list to the front, so that no record slips between
//! two members. One member may be *late*, and miss its turn, because every write has a second copy. If two
//! are, the next run starts over.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use bytesize::ByteSize;
use cartwheel_core::anti_entropy::Leaf;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;
use cartwheel_http::Connection;
use cartwheel_node::ClusterReport;
use cartwheel_node::backups::{Header, PageRequest, RecordRequest};
use cartwheel_store::{Download, DownloadError, create_private_directory, size_of_tree};
use indicatif::{HumanBytes, ProgressBar};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::common::backup_folder::{self, Copied, MANIFEST, Manifest, Member, member_folder};
use crate::common::client::Client;
use crate::common::duration::{age, now_ms};
use crate::common::files::cannot_write;
use crate::common::output::{counted, print_line, print_progress, spinner, to_json, warn};
use crate::common::survey::members;

/// How often progress is printed if the output is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
const FORMING_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// Folder to create, or an incomplete backup to complete. Only you can read it.
    pub dir: PathBuf,
    /// Copy at most this much per second from all members together, such as 50MB.
    #[arg(long, visible_alias = "rate", value_name = "BYTES", value_parser = rate)]
    rate_limit: Option<u64>,
}

fn rate(text: &str) -> Result<u64, &'static str> {
    let size = text.trim_end_matches("/s").parse::<ByteSize>().ok();
    size.map(|size| size.as_u64())
        .filter(|bytes| *bytes >= 1_000)
        .ok_or("expected at least 1kB, such as 50MB")
}

/// A member that has agreed to be copied.
struct Source {
    client: Client,
    header: Bytes,
    riak_defaults: bool,
    connection: Option<Connection>,
}

struct Backup<'a> {
    dir: &'a Path,
    runtime: &'a Runtime,
    manifest: Manifest,
    sources: BTreeMap<String, Source>,
    downloads: BTreeMap<String, Download>,
    /// Why members could not be copied.
    errors: BTreeMap<String, String>,
    meter: Meter,
}

/// Fails if `dir` has other files, which pruning could later mistake for part of the backup.
pub fn check_folder(dir: &Path) -> Result<()> {
    if !dir.exists() || Manifest::read(dir)?.is_some() {
        return Ok(());
    }
    let entries = dir.read_dir().map_err(|error| cannot_write(dir, &error))?;
    let mut names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    if names.all(|name| name == "lost+found" || name.starts_with(MANIFEST)) {
        return Ok(());
    }
    Err(anyhow!(
        "{} is not empty; name a new folder, such as {}",
        dir.display(),
        dir.join("monday").display()
    ))
}

pub fn run(runtime: &Runtime, client: &Client, args: &Args, json: bool) -> Result<ExitCode> {
    let dir = &args.dir;
    let began_ms = now_ms();
    let cluster = runtime.block_on(formed_cluster(client))?;
    let mut sources = BTreeMap::new();
    let mut errors = BTreeMap::new();
    for member in runtime.block_on(members(client))? {
        match member.client(client).and_then(|client| runtime.block_on(Source::of(client))) {
            Ok(source) => _ = sources.insert(member.name, source),
            Err(why) => _ = errors.insert(member.name, why.to_string()),
        }
    }
    if sources.is_empty() {
        bail!("no member can be copied: {}", errors.into_values().next().unwrap_or_default());
    }
    create_private_directory(dir).map_err(|error| cannot_write(dir, &error))?;
    let _lock = backup_folder::lock(dir)?;
    let manifest = Manifest {
        cartwheel_backup: backup_folder::FORMAT,
        ring: ring_of(&cluster),
        cluster: cluster.cluster,
        identity: cluster.identity,
        riak_defaults: sources.values().all(|source| source.riak_defaults),
        began_ms,
        members: sources.keys().chain(errors.keys()).map(|name| (name.clone(), Member::default())).collect(),
    };
    let meter = Meter::new(args.rate_limit);
    let mut backup = Backup { dir, runtime, manifest, sources, downloads: BTreeMap::new(), errors, meter };
    if let Some(earlier) = Manifest::read(dir)? {
        backup.resume(earlier)?;
    }
    let copied = backup.start().and_then(|()| backup.copy()).and_then(|()| backup.finish());
    backup.meter.bar.finish_and_clear();
    copied.map_err(|why| anyhow!("{why}; the backup is incomplete, so run the same command again"))?;
    backup.report(json)
}

/// Waits for a new cluster to settle its identity, by which `prune` recognizes its backups. By then, all
/// members have a saved state to copy.
async fn formed_cluster(client: &Client) -> Result<ClusterReport> {
    let started = Instant::now();
    let mut cluster = client.cluster().await?;
    if cluster.identity.is_none() {
        print_progress(&"cartwheel: waiting for the new cluster to form");
    }
    while cluster.identity.is_none() {
        if started.elapsed() >= FORMING_TIMEOUT {
            warn(
                &"the cluster has not formed yet; check that each `[[member]]` of its configuration is running",
            );
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        cluster = client.cluster().await?;
    }
    Ok(cluster)
}

fn ring_of(cluster: &ClusterReport) -> String {
    format!("{} {} {}", cluster.ring.epoch, cluster.ring.phase, cluster.ring.fingerprint)
}

impl Source {
    async fn of(client: Client) -> Result<Self> {
        let header: Header = client.post("/cartwheel/data/backup-header", &()).await?;
        Ok(Self {
            client,
            header: header.store.0.into(),
            riak_defaults: header.riak_defaults,
            connection: None,
        })
    }
}

impl Backup<'_> {
    /// Adopts what an earlier run has copied, unless writes could have slipped past it.
    fn resume(&mut self, mut earlier: Manifest) -> Result<()> {
        let dir = self.dir.display();
        let has_other_identity = earlier.identity != self.manifest.identity;
        if earlier.cluster != self.manifest.cluster || (has_other_identity && earlier.identity.is_some()) {
            bail!("{dir} is a backup of another cluster; name a new folder");
        }
        if earlier.missing().is_empty() {
            bail!("{dir} is already a complete backup; name a new folder");
        }
        for (name, member) in earlier.members.iter_mut().filter(|(_, member)| member.copied.is_none()) {
            let source = self.sources.get(name);
            match source.and_then(|source| Download::resume(&member_folder(self.dir, name), &source.header)) {
                Some(download) => _ = self.downloads.insert(name.clone(), download),
                None => member.late = true,
            }
        }
        let why = if has_other_identity {
            "the cluster was still forming"
        } else if earlier.ring != self.manifest.ring
            || !earlier.members.keys().eq(self.manifest.members.keys())
        {
            "the ring has changed"
        } else if earlier.members.values().filter(|member| member.late).count() > 1 {
            "several members were down or have restarted"
        } else {
            self.meter.say(&format!("continuing the backup that began {}", age(earlier.began_ms)));
            self.manifest = earlier;
            return Ok(());
        };
        self.meter.say(&format!("copying all members again, because {why}"));
        self.downloads.clear();
        for name in earlier.members.keys() {
            Download::discard(&member_folder(self.dir, name))
                .map_err(|error| cannot_write(self.dir, &error))?;
            if !self.manifest.members.contains_key(name) {
                backup_folder::remove_member(self.dir, name)?;
            }
        }
        Ok(())
    }

    fn start(&mut self) -> Result<()> {
        self.manifest.write(self.dir)?;
        for name in self.manifest.missing() {
            if self.downloads.contains_key(&name) {
                continue;
            }
            let started = match self.sources.get(&name) {
                Some(source) => Download::start(&member_folder(self.dir, &name), &source.header),
                None => Err(DownloadError::Source(self.errors[&name].clone())),
            };
            match started {
                Ok(download) => _ = self.downloads.insert(name, download),
                Err(error) => self.fail(&name, error)?,
            }
        }
        Ok(())
    }

    fn copy(&mut self) -> Result<()> {
        let clusters = self.downloads.values().map(|download| &download.cluster);
        let Some(cluster) = clusters.max_by_key(|cluster| cluster.ring.version()).cloned() else {
            return Ok(());
        };
        let partitions = cluster.ring.partitions();
        for partition in (0..partitions).map(Partition) {
            self.meter.bar.set_message(format!("copying partition {} of {partitions}", partition.0 + 1));
            let tokens =
                Leaf(0).tokens(partition, partitions).0.0..=Leaf(u16::MAX).tokens(partition, partitions).1.0;
            let list = cluster.ring.partition_preference_list(partition, cluster.n);
            let mut names: Vec<String> = self.downloads.keys().cloned().collect();
            names.sort_by_key(|name| {
                list.nodes().iter().rev().position(|node| *node == NodeId::from_name(name))
            });
            for name in names {
                let download = self.downloads.get_mut(&name).expect("it was just listed");
                let Source { client, connection, .. } =
                    self.sources.get_mut(&name).expect("each download has a source");
                let source = download.source.clone();
                let added = download.add(&tokens, |after| {
                    let request =
                        PageRequest { source: source.clone(), tokens: tokens.clone(), after: after.into() };
                    let page = self
                        .runtime
                        .block_on(client.download(connection, "/cartwheel/data/backup-page", &request))
                        .map_err(|error| error.to_string())?;
                    self.meter.add(page.len() as u64);
                    Ok(page)
                });
                added.or_else(|error| self.fail(&name, error))?;
            }
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        for name in Vec::from_iter(self.downloads.keys().cloned()) {
            match self.runtime.block_on(self.sources[&name].client.cluster()) {
                Ok(cluster) if ring_of(&cluster) == self.manifest.ring => {}
                Ok(_) => bail!("the ring has changed"),
                Err(why) => self.fail(&name, DownloadError::Source(why.to_string()))?,
            }
        }
        while let Some((name, download)) = self.downloads.pop_first() {
            self.meter.bar.set_message(format!("verifying {name}"));
            self.meter.add(0);
            let folder = member_folder(self.dir, &name);
            let verified = download.finish().map_err(|error| anyhow!("{}: {error}", folder.display()))?;
            if verified.damaged_records > 0 {
                self.meter.say(&format!(
                    "warning: {name} has {}",
                    counted(verified.damaged_records as usize, "damaged record")
                ));
            }
            let copied = Copied { records: verified.records.unwrap_or(0), bytes: size_of_tree(&folder) };
            self.manifest.members.entry(name).or_default().copied = Some(copied);
            self.manifest.write(self.dir)?;
        }
        Ok(())
    }

    /// Continues without a member that has failed. Returns an error if this machine has failed instead.
    fn fail(&mut self, name: &str, error: DownloadError) -> Result<()> {
        let DownloadError::Source(why) = error else {
            bail!("cannot write {}: {error}", member_folder(self.dir, name).display());
        };
        self.meter.say(&format!("continuing without {name}"));
        self.errors.insert(name.to_owned(), why);
        self.downloads.remove(name);
        self.manifest.members.entry(name.to_owned()).or_default().late = true;
        self.manifest.write(self.dir)
    }

    fn report(&self, json: bool) -> Result<ExitCode> {
        let missing = self.manifest.missing();
        if json {
            print_line(&to_json(
                &json!({ "complete": missing.is_empty(), "backup": self.manifest, "errors": self.errors }),
            ));
        } else {
            for (name, member) in &self.manifest.members {
                print_line(&match member.copied {
                    Some(Copied { records, bytes }) => format!(
                        "{name}: {}, {}, verified",
                        counted(records as usize, "record"),
                        HumanBytes(bytes)
                    ),
                    None => format!("{name}: failed: {}", self.errors[name]),
                });
            }
        }
        if !missing.is_empty() {
            bail!(
                "the backup is incomplete: missing {}; run the same command again to complete it",
                missing.join(", ")
            );
        }
        let request = RecordRequest { age_seconds: now_ms().saturating_sub(self.manifest.began_ms) / 1_000 };
        for (name, source) in &self.sources {
            if let Err(why) =
                self.runtime.block_on(source.client.post::<()>("/cartwheel/backups/record", &request))
            {
                self.meter.say(&format!("warning: the status of {name} will not show this backup: {why}"));
            }
        }
        if !json {
            print_line(&format!(
                "{} is a complete backup of cluster {:?}",
                self.dir.display(),
                self.manifest.cluster
            ));
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Shows progress, and limits the rate.
struct Meter {
    bar: ProgressBar,
    rate_limit: Option<u64>,
    last_page: Instant,
    last_line: Instant,
}

impl Meter {
    fn new(rate_limit: Option<u64>) -> Self {
        let now = Instant::now();
        Self { bar: spinner("{bytes}, {msg}"), rate_limit, last_page: now, last_line: now }
    }

    fn add(&mut self, bytes: u64) {
        self.bar.inc(bytes);
        if self.bar.is_hidden() && self.last_line.elapsed() >= LOG_INTERVAL {
            self.say(&format!("{}, {}", HumanBytes(self.bar.position()), self.bar.message()));
            self.last_line = Instant::now();
        }
        if let Some(rate) = self.rate_limit {
            std::thread::sleep(
                Duration::from_secs_f64(bytes as f64 / rate as f64).saturating_sub(self.last_page.elapsed()),
            );
            self.last_page = Instant::now();
        }
    }

    fn say(&self, text: &str) {
        self.bar.suspend(|| print_progress(&format!("cartwheel: {text}")));
    }
}
