//! Reads the keys of a backup as a get from all its replicas would return them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, Error, Result, anyhow, bail};
use bytes::Bytes;
use cartwheel_cli::output::counted;
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{Config, Key, Record};
use cartwheel_node::data::{PropsLine, own_props};
use cartwheel_store::{EngineError, Store};
use tempfile::TempDir;

use super::export_file::{CopyTimes, Source};
use super::names::Bucket;
use crate::common::backup_folder::{Manifest, node_backups};
use crate::common::duration::now_ms;

/// A disk key, and its record unless that is damaged.
type Entry = (Bytes, Option<Record>);

/// A cursor over the backup of one member.
struct Replica {
    path: PathBuf,
    entries: Box<dyn Iterator<Item = Result<Entry, EngineError>>>,
    next: Option<Entry>,
}

pub struct MergedBackup {
    dirs: Vec<PathBuf>,
    cluster_name: String,
    cluster: Cluster,
    defaults: EffectiveProps,
    nodes: BTreeSet<NodeId>,
    replicas: Vec<Replica>,
    damaged_records: usize,
    /// The manifest, if the backup is one folder from `backup create`.
    manifest: Option<Manifest>,
    now: WallTime,
    /// Holds the converted copies of format 1 backups.
    _scratch: Vec<TempDir>,
}

impl Replica {
    fn open(path: PathBuf, scratch: &mut Vec<TempDir>) -> Result<Self> {
        let new_folder = &mut || Ok(scratch.push_mut(tempfile::tempdir()?).path().join("engine"));
        let entries = Store::read_backup(&path, new_folder).map_err(|error| unreadable(&path, &error))?;
        let mut replica = Self {
            path,
            entries: Box::new(entries),
            next: None,
        };
        replica.advance()?;
        Ok(replica)
    }

    /// Returns the entry in `next`, and reads the following one into its place.
    fn advance(&mut self) -> Result<Option<Entry>> {
        let next = self
            .entries
            .next()
            .transpose()
            .map_err(|error| unreadable(&self.path, &error))?;
        Ok(std::mem::replace(&mut self.next, next))
    }
}

fn unreadable(path: &Path, why: &impl std::fmt::Display) -> Error {
    anyhow!("cannot read the backup {}: {why}", path.display())
}

/// Fails unless `backup` exists, and `output` replaces none of its files.
pub fn check_paths(backup: &Path, output: &Path) -> Result<()> {
    let dir = backup
        .canonicalize()
        .map_err(|error| unreadable(backup, &error))?;
    if output.canonicalize().is_ok_and(|output| output.starts_with(dir)) {
        bail!(
            "{} is inside the backup; write the export elsewhere",
            output.display()
        );
    }
    Ok(())
}

/// Returns the properties of buckets that have none, as far as they decide what an export contains.
pub fn default_props(cluster: &Cluster, riak_defaults: bool) -> EffectiveProps {
    // The properties do not depend on the node, so any ID will do.
    let mut defaults = EffectiveProps {
        n: cluster.n,
        ..Config::new(NodeId(0), cluster.ring.clone()).effective_props()
    };
    if riak_defaults {
        defaults.policy = Policy::OneValue;
    }
    defaults
}

impl MergedBackup {
    pub fn open(dirs: &[PathBuf]) -> Result<Self> {
        let mut paths = Vec::new();
        for dir in dirs {
            paths.extend(node_backups(dir)?);
        }

        let mut merged: Option<(String, Cluster)> = None;
        let mut nodes = BTreeSet::new();
        let mut replicas = Vec::new();
        let mut scratch = Vec::new();
        for path in paths {
            let owner = Store::owner(&path).map_err(|error| unreadable(&path, &error))?;
            let cluster = Store::saved_cluster(&path).map_err(|error| unreadable(&path, &error))?;
            let (Some(owner), Some(cluster)) = (owner, cluster) else {
                return Err(unreadable(&path, &"it has no identity or no cluster state"));
            };

            let (name, state) = merged.get_or_insert_with(|| (owner.cluster.clone(), cluster.clone()));
            if *name != owner.cluster || !state.is_same_cluster(&cluster) {
                bail!(
                    "{} is from another cluster than the other backups",
                    path.display()
                );
            }
            if !nodes.insert(NodeId::from_name(&owner.node)) {
                bail!(
                    "{} is a second backup of {}; give one for each member",
                    path.display(),
                    owner.node
                );
            }
            state.merge(&cluster);
            replicas.push(Replica::open(path, &mut scratch)?);
        }

        let (cluster_name, cluster) = merged.context("no backup was given")?;
        let manifest = Manifest::read(&dirs[0])?;
        let riak_defaults = manifest.as_ref().is_some_and(|manifest| manifest.riak_defaults);
        let defaults = default_props(&cluster, riak_defaults);

        let now = WallTime(now_ms() * 1_000);
        Ok(Self {
            dirs: dirs.to_vec(),
            cluster_name,
            cluster,
            defaults,
            nodes,
            replicas,
            damaged_records: 0,
            manifest: if dirs.len() == 1 { manifest } else { None },
            now,
            _scratch: scratch,
        })
    }

    /// Returns when the backup was copied, if it has a manifest.
    pub fn copied(&self) -> Option<CopyTimes> {
        let Manifest {
            began_ms, ended_ms, ..
        } = *self.manifest.as_ref()?;
        Some(CopyTimes { began_ms, ended_ms })
    }

    /// Reads the backup separately, up to the first value in `bucket`.
    pub fn has_keys_in(&self, bucket: &Bucket) -> Result<bool> {
        let mut backup = Self::open(&self.dirs)?;
        while let Some((key, state)) = backup.next()? {
            if key.bucket() == bucket.name.0 && key.bucket_type() == bucket.bucket_type.0 && state.is_found()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn source(&self) -> Source {
        Source {
            cluster: self.cluster_name.clone(),
            identity: self.cluster.id().map(|id| id.to_string()),
        }
    }

    pub fn props(&self) -> Vec<PropsLine> {
        own_props(&self.cluster, &self.defaults)
    }

    /// Returns the next key in token order. It may have been deleted.
    pub fn next(&mut self) -> Result<Option<(Key, Siblings)>> {
        let heads = self.replicas.iter().filter_map(|replica| replica.next.as_ref());
        let Some(first) = heads.map(|(disk_key, _)| disk_key).min().cloned() else {
            return Ok(None);
        };
        let key = cartwheel_wire::decode_key(&first)
            .map_err(|error| anyhow!("the backup has an invalid key: {error}"))?;
        let policy = self.cluster.effective_props(&key, &self.defaults).policy;

        let mut state = Siblings::default();
        for replica in &mut self.replicas {
            if let Some((disk_key, _)) = &replica.next
                && *disk_key == first
            {
                match replica.advance()? {
                    Some((_, Some(record))) => state = state.merge(&record.siblings, policy),
                    _ => self.damaged_records += 1,
                }
            }
        }
        Ok(Some((key, state.expired(self.now).visible(policy))))
    }

    /// Returns the reasons why keys may be missing or outdated.
    pub fn doubts(&self) -> Vec<String> {
        let mut doubts = Vec::new();
        let is_absent = |node: &NodeId| !self.nodes.contains(node);

        let absent = self.cluster.active().filter(is_absent).count();
        if let Some(manifest) = &self.manifest {
            if let Some(caveat) = manifest.caveat() {
                doubts.push(format!("the backup {caveat}"));
            }
        } else if absent > 0 {
            let absent = counted(absent, "member");
            doubts.push(format!(
                "the backup lacks {absent}; give a folder with all that you have"
            ));
        }

        let ring = &self.cluster.ring;
        let n = self.cluster.homes_per_key();
        let homes = (0..ring.partitions()).map(|number| ring.read_homes(Partition(number), n));
        let uncovered = homes.filter(|homes| homes.iter().all(is_absent)).count();
        if uncovered > 0 {
            let partitions = counted(uncovered, "partition");
            doubts.push(format!("it has no replica at all of {partitions}"));
        }

        if self.damaged_records > 0 {
            let damaged = counted(self.damaged_records, "damaged record");
            doubts.push(format!("the backup has {damaged}"));
        }
        doubts
    }
}
