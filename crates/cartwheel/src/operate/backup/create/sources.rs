//! Finds the members that can be copied, and waits out short outages.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use cartwheel_core::Quorum;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::RingVersion;
use cartwheel_node::ClusterReport;
use cartwheel_store::BackupPage;
use tokio::runtime::Runtime;

use super::meter::Meter;
use super::order::{Order, target};
use crate::common::backup_folder::{FORMAT, Manifest, Member, Redundancy};
use crate::common::client::Client;
use crate::common::duration::now_ms;
use crate::common::source::Source;
use crate::common::survey::{NodeSurvey, members};

/// How long to wait for a member that the backup can do without.
const SHORT_WAIT: Duration = Duration::from_secs(5);
/// How long to wait for members that the backup needs.
const LONG_WAIT: Duration = Duration::from_secs(30);
/// How long to wait for a new cluster to settle its identity, by which `prune` recognizes its backups.
const FORMING_WAIT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The number of failed downloads after which the backup does without a member.
const FAILURES_MAX: usize = 3;

/// The members of a cluster at one moment.
pub struct Sources {
    pub available: BTreeMap<String, Source>,
    /// The other members, and why each cannot be copied.
    pub errors: BTreeMap<String, String>,
    /// The merged states of the members that responded.
    pub cluster: Cluster,
    /// The time of the last erasure that any of them knows, or 0.
    pub erased_ms: u64,
    report: ClusterReport,
    found_ms: u64,
}

impl Sources {
    /// Returns the manifest of a backup that begins with these sources.
    pub fn manifest(&self) -> Manifest {
        let RingVersion { epoch, fingerprint } = self.target();
        let names = self.available.keys().chain(self.errors.keys());
        Manifest {
            cartwheel_backup: FORMAT,
            cluster: self.report.cluster.clone(),
            identity: self.report.identity.clone(),
            ring: format!("{} settled {fingerprint:016x}", epoch.0),
            riak_defaults: self.available.values().all(|source| source.riak_defaults),
            began_ms: self.found_ms,
            ended_ms: None,
            unfinished: true,
            redundancy: Some(self.redundancy()),
            lost_partitions: self.report.lost_partitions.as_ref().map_or(0, Vec::len),
            full: false,
            erased_ms: self.erased_ms,
            members: names.map(|name| (name.clone(), Member::default())).collect(),
        }
    }

    /// Returns whether the available members are enough for a usable backup.
    pub fn suffice(&self) -> bool {
        self.redundancy().tolerates(self.errors.len())
    }

    /// Returns the names of the members that cannot be copied, as a list for a message.
    pub fn absent(&self) -> String {
        Vec::from_iter(self.errors.keys().cloned()).join(", ")
    }

    /// Returns the version of the ring that the cluster has, or is changing to.
    pub fn target(&self) -> RingVersion {
        target(&self.cluster.ring).version()
    }

    pub fn order(&self) -> Order {
        let clusters = self
            .available
            .values()
            .map(|source| &source.cluster)
            .chain([&self.cluster]);
        let in_use = clusters.map(|cluster| cluster.ring.clone()).collect();
        Order {
            target: target(&self.cluster.ring),
            in_use,
            n: self.cluster.homes_per_key(),
        }
    }

    fn redundancy(&self) -> Redundancy {
        let w = self.available.values().filter_map(|source| source.w).min();
        Redundancy::of(&self.cluster, w.map_or(Quorum::Majority, Quorum::Count))
    }

    /// Returns how long it is worth waiting for a better moment.
    fn patience(&self) -> Duration {
        if !self.suffice() {
            LONG_WAIT
        } else if self.report.identity.is_none() {
            FORMING_WAIT
        } else if !self.errors.is_empty() {
            SHORT_WAIT
        } else {
            Duration::ZERO
        }
    }
}

/// The discovery of [`Sources`], which does not depend on any single member once the others are known.
pub struct Finder<'a> {
    pub runtime: &'a Runtime,
    given: &'a Client,
    /// The members that were available at the last look.
    known: Vec<Client>,
    /// The reasons of each member's failed downloads.
    failures: BTreeMap<String, Vec<String>>,
}

impl<'a> Finder<'a> {
    pub fn new(runtime: &'a Runtime, given: &'a Client) -> Self {
        Self {
            runtime,
            given,
            known: Vec::new(),
            failures: BTreeMap::new(),
        }
    }

    pub fn record_failure(&mut self, member: String, why: String) {
        self.failures.entry(member).or_default().push(why);
    }

    /// Returns the sources once all members are available, or waiting is no longer worthwhile.
    pub fn wait(&mut self, meter: &Meter) -> Result<Sources> {
        let started = Instant::now();
        let mut first_response = None;
        loop {
            match self.look() {
                Ok(sources) => {
                    // Count from the first response: until then, this machine's own network may have been
                    // down.
                    let waited = first_response.get_or_insert_with(Instant::now).elapsed();
                    if waited >= sources.patience() {
                        return Ok(sources);
                    }
                    if sources.errors.is_empty() {
                        meter.set_activity("waiting for the new cluster to form".to_owned());
                    } else {
                        meter.set_activity(format!("waiting for {}", sources.absent()));
                    }
                }
                Err(why) => {
                    // If nothing has worked so far, the address or the credentials may be wrong.
                    let patience = if self.known.is_empty() {
                        SHORT_WAIT
                    } else {
                        LONG_WAIT
                    };
                    if started.elapsed() >= patience {
                        return Err(why);
                    }
                    meter.set_activity("waiting for the cluster to respond".to_owned());
                }
            }
            sleep(RETRY_PAUSE);
        }
    }

    /// Asks each member once. Fails if none can be copied.
    pub fn look(&mut self) -> Result<Sources> {
        let found_ms = now_ms();
        let (entry, report) = self.runtime.block_on(self.entry())?;

        let mut responses = BTreeMap::new();
        for member in self.runtime.block_on(members(&entry))? {
            responses.insert(member.name.clone(), self.connect(&entry, &member));
        }

        let mut states = responses.values().flatten().map(|source| &source.cluster);
        let Some(mut cluster) = states.next().cloned() else {
            let why = responses
                .into_values()
                .find_map(Result::err)
                .context("the cluster has no members")?;
            bail!("no member can be copied: {why}");
        };
        for state in states {
            cluster.merge(state);
        }

        // The merged state decides who is a member, because the node that listed them may be behind.
        let mut available = BTreeMap::new();
        let mut errors = BTreeMap::new();
        for node in cluster.active() {
            let name = name_of(&cluster, node);
            match responses.remove(&name) {
                Some(Ok(source)) => _ = available.insert(name, source),
                Some(Err(why)) => _ = errors.insert(name, why.to_string()),
                None => _ = errors.insert(name, format!("{} does not know its address yet", report.node)),
            }
        }

        self.known = available.values().map(|source| source.client.clone()).collect();
        let headers = available
            .values()
            .filter_map(|source| BackupPage::decode(&source.header));
        Ok(Sources {
            erased_ms: headers.map(|header| header.erased_ms()).max().unwrap_or(0),
            available,
            errors,
            cluster,
            report,
            found_ms,
        })
    }

    /// Returns a node that responds, and its view of the cluster.
    async fn entry(&self) -> Result<(Client, ClusterReport)> {
        for client in &self.known {
            let mut probe = client.clone();
            probe.response_timeout = SHORT_WAIT;
            if let Ok(report) = probe.cluster().await
                && report.serves
            {
                return Ok((client.clone(), report));
            }
        }
        Ok((self.given.clone(), self.given.cluster().await?))
    }

    fn connect(&self, entry: &Client, member: &NodeSurvey) -> Result<Source> {
        if let Some(failures) = self.failures.get(&member.name)
            && let Some(why) = failures.get(FAILURES_MAX - 1)
        {
            bail!("{why}");
        }
        self.runtime.block_on(Source::connect(member.client(entry)?))
    }
}

/// Returns the name of a member, or its ID if it has never started.
fn name_of(cluster: &Cluster, node: NodeId) -> String {
    let name = &cluster.members[&node].contact.value.name;
    if name.is_empty() {
        node.to_string()
    } else {
        name.clone()
    }
}
