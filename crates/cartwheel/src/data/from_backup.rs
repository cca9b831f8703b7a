//! Reads the keys of a backup as a get from all its replicas would return them.

mod replica;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Error, Result, anyhow, bail};
use cartwheel_cli::output::counted;
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Partition;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{Config, Key};
use cartwheel_node::data::{PropsLine, own_props};

use self::replica::{Damage, Replica};
use super::export_file::{CopyTimes, Source};
use super::names::Bucket;
use crate::common::backup_folder::{
    Manifest, Member, lock_for_reading, member_folder, node_backups, salvage_advice,
};
use crate::common::duration::now_ms;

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
    is_started: bool,
    damages: Vec<Damage>,
    /// The number of `damages` that are known to leave enough replicas.
    tolerated: usize,
    _lock: Option<File>,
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

fn check_belongs(path: &Path, new: &Replica, others: &[Replica]) -> Result<()> {
    let path = path.display();
    for other in others {
        if other.owner.cluster != new.owner.cluster || !other.cluster.is_same_cluster(&new.cluster) {
            bail!("{path} is from another cluster than the other backups");
        }
        if other.owner.node == new.owner.node {
            bail!(
                "{path} is a second backup of {}; give one for each member",
                new.owner.node
            );
        }
    }
    Ok(())
}

impl MergedBackup {
    pub fn open(dirs: &[PathBuf]) -> Result<Self> {
        let lock = lock_for_reading(&dirs[0]);
        let mut replicas: Vec<Replica> = Vec::new();
        let mut damages = Vec::new();
        for dir in dirs {
            for path in node_backups(dir)? {
                match Replica::open(&path) {
                    Ok(replica) => {
                        check_belongs(&path, &replica, &replicas)?;
                        replicas.push(replica);
                    }
                    Err(why) => damages.push(Damage {
                        why: unreadable(&path, &why).to_string(),
                        member: path,
                        tokens: 0..=u64::MAX,
                    }),
                }
            }
        }

        let Some(first) = replicas.first() else {
            bail!(
                "{}",
                damages
                    .first()
                    .map_or("no backup was given", |damage| &damage.why)
            );
        };
        let mut cluster = first.cluster.clone();
        for replica in &replicas {
            cluster.merge(&replica.cluster);
        }

        let manifest = Manifest::read(&dirs[0])?;
        let riak_defaults = manifest.as_ref().is_some_and(|manifest| manifest.riak_defaults);
        let mut backup = Self {
            dirs: dirs.to_vec(),
            cluster_name: first.owner.cluster.clone(),
            defaults: default_props(&cluster, riak_defaults),
            cluster,
            nodes: replicas
                .iter()
                .map(|replica| NodeId::from_name(&replica.owner.node))
                .collect(),
            replicas,
            damaged_records: 0,
            manifest: if dirs.len() == 1 { manifest } else { None },
            now: WallTime(now_ms() * 1_000),
            is_started: false,
            damages,
            tolerated: 0,
            _lock: lock,
        };
        backup.check_damages()?;
        Ok(backup)
    }

    /// Fails if a range has too few members left. Without a manifest, the user has asked for whatever can be read.
    fn check_damages(&mut self) -> Result<()> {
        let Some(manifest) = &self.manifest else {
            return Ok(());
        };
        let dir = &self.dirs[0];
        for new in &self.damages[self.tolerated..] {
            let overlaps = |other: &&Damage| {
                other.tokens.start() <= new.tokens.end() && new.tokens.start() <= other.tokens.end()
            };
            let here = Vec::from_iter(self.damages.iter().filter(overlaps));
            let absent = manifest
                .names(Member::is_absent)
                .into_iter()
                .map(|name| member_folder(dir, &name));
            let absent = BTreeSet::from_iter(absent.chain(here.iter().map(|damage| damage.member.clone())));
            if !manifest.tolerates(absent.len()) {
                bail!(
                    "the backup has too few intact copies of some keys: {}; use another backup, or {}",
                    Vec::from_iter(here.iter().map(|damage| &damage.why[..])).join("; "),
                    salvage_advice(dir, &manifest.present())
                );
            }
        }
        self.tolerated = self.damages.len();
        Ok(())
    }

    /// Returns the state of one key, and reads only its partition.
    pub fn find(&mut self, wanted: &Key) -> Result<Siblings> {
        for replica in &mut self.replicas {
            replica.keep_only_range_of(wanted.token().0);
        }
        while let Some((key, state)) = self.next()?
            && key.token() <= wanted.token()
        {
            if key == *wanted {
                return Ok(state);
            }
        }
        Ok(Siblings::default())
    }

    /// Returns whether keys are known to be missing, or may have no good copy.
    pub fn has_lost_data(&self) -> bool {
        match &self.manifest {
            Some(manifest) => manifest.loss().is_some(),
            None => !self.damages.is_empty(),
        }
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
        if !std::mem::replace(&mut self.is_started, true) {
            for replica in &mut self.replicas {
                replica.advance(&mut self.damages);
            }
        }
        self.check_damages()?;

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
                match replica.advance(&mut self.damages) {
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

        if let Some(first) = self.damages.first() {
            let more = match self.damages.len() - 1 {
                0 => String::new(),
                count => format!(", and so on in {}", counted(count, "more place")),
            };
            let rest = match self
                .manifest
                .as_ref()
                .and_then(|manifest| manifest.redundancy.as_ref())
            {
                Some(redundancy) => format!(
                    "; the other members were read, so {}",
                    redundancy.writes_at_risk(absent.max(1))
                ),
                None => String::new(),
            };
            doubts.push(format!("{}{more}{rest}", first.why));
        }
        if self.damaged_records > 0 {
            let damaged = counted(self.damaged_records, "damaged record");
            doubts.push(format!("the backup has {damaged}"));
        }
        doubts
    }
}
