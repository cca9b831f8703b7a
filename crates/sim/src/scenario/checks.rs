//! Validation of values that are out of range or contradict each other. Each error gives the key and the
//! allowed values.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cartwheel_core::datatype::{DEFERRED_MAX, REQUESTS_MAX};
use cartwheel_core::id::NodeId;
use cartwheel_core::internal::{PUTS_MIN, RETRIES_MIN, ReapLimits};
use cartwheel_core::ring::Ring;
use cartwheel_core::{InvalidRequest, Quorum};

use super::{DiskSpec, PlantedBug, Span};
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::scenario::promise::Promise;

const NODES_MAX: u32 = 1_000;

impl Scenario {
    /// Returns the highest N that the cluster can reach.
    pub(crate) fn n_max(&self) -> u8 {
        let raised = self.all_faults().filter_map(|fault| {
            if let Fault::RaiseN { n, .. } = fault {
                Some(*n)
            } else {
                None
            }
        });
        raised.fold(self.cluster.n, u8::max)
    }

    /// Checks the rules that the types cannot express.
    pub(crate) fn check(&self) -> Result<(), (String, String)> {
        self.check_cluster()?;
        self.network.check()?;
        self.disk.read.check("disk.read")?;
        self.disk.write.check("disk.write")?;
        self.disk.sync.check("disk.sync")?;
        self.check_store_limits()?;
        self.check_reap_limits()?;
        self.workload.check()?;
        self.check_memory_limits()?;
        self.check_zones()?;
        self.cluster.check_homes()?;
        self.check_progress()?;
        self.check_visits()?;
        self.check_faults()?;
        self.check_museum()?;
        self.check_expiry()?;
        check_range("clock.drift_max_ppm", self.clock.drift_max_ppm, 0..=999_999, None)?;
        self.check_client_clocks()?;
        if let Some(listing) = self.listing {
            check_interval("listing.every", listing.every)?;
        }
        if !self.judge_every.is_zero() && self.judge_every < Span::from_ms(100) {
            return Err((
                "judge_every".into(),
                format!("{}; allowed: 0s, or 100ms or more", self.judge_every),
            ));
        }
        positive("duration", self.duration)?;
        positive("settle", self.settle)
    }

    /// Rejects control characters in names. Reports print names, so a line break could forge a report line.
    pub(crate) fn check_names(&self) -> Result<(), (String, String)> {
        let zones = self
            .zone
            .iter()
            .enumerate()
            .map(|(index, zone)| (format!("zone[{index}].name"), &zone.name));
        let types = self.fault.iter().enumerate().flat_map(|(index, fault)| {
            fault.parts().iter().filter_map(move |part| match part {
                Fault::SetType { name, .. } => Some((format!("fault[{index}]"), name)),
                _ => None,
            })
        });
        let mut names = [("name".to_owned(), &self.name)]
            .into_iter()
            .chain(zones)
            .chain(types);
        match names.find(|(_, name)| name.contains(|letter: char| letter.is_control() && letter != '\t')) {
            Some((key, name)) => Err((
                key,
                format!("{name:?}; allowed: a name on one line, without control characters"),
            )),
            None => Ok(()),
        }
    }

    fn check_client_clocks(&self) -> Result<(), (String, String)> {
        const YEAR: Span = Span::from_ms(365 * 24 * 60 * 60 * 1_000);
        let clock = &self.further.clock;
        if let Some(offset) = clock.client_offset_max.filter(|offset| *offset > YEAR) {
            return Err((
                "clock.client_offset_max".into(),
                format!("{offset}; allowed: at most a year"),
            ));
        }
        let Some(every) = clock.client_jump_every else {
            return Ok(());
        };
        if clock.client_offset_max.is_none() {
            return Err((
                "clock.client_jump_every".into(),
                "allowed: only with `client_offset_max`".into(),
            ));
        }
        check_interval("clock.client_jump_every", every)
    }

    fn check_cluster(&self) -> Result<(), (String, String)> {
        let cluster = &self.cluster;
        let wrong = |key: &str, message: String| Err((format!("cluster.{key}"), message));
        check_range("cluster.nodes", cluster.nodes, 1..=NODES_MAX, None)?;
        check_range(
            "cluster.n",
            cluster.n.into(),
            1..=cluster.nodes,
            Some("cluster.nodes"),
        )?;
        for (key, quorum) in [("r", cluster.r), ("w", cluster.w)] {
            if let Err(InvalidRequest::Quorum { asked, n }) = quorum.0.resolve(Quorum::Majority, cluster.n) {
                return wrong(
                    key,
                    format!("{asked}; allowed: 1 to {n} (cluster.n), one, quorum, all"),
                );
            }
        }
        if let Err(error) = Ring::new(&[NodeId(1)], cluster.partitions, 1) {
            return wrong("partitions", error.to_string());
        }
        cluster
            .weights
            .iter()
            .try_for_each(|weight| check_nonzero("cluster.weights", (*weight).into()))?;
        check_nonzero("cluster.suspect_after", cluster.suspect_after.into())?;
        check_range(
            "cluster.spares",
            cluster.spares,
            0..=NODES_MAX - cluster.nodes,
            None,
        )?;
        if cluster.swim_interval.ns() < 10_000_000 {
            return wrong(
                "swim_interval",
                format!("{}; allowed: 10ms or more", cluster.swim_interval),
            );
        }
        check_interval("cluster.gossip_interval", cluster.gossip_interval)?;
        check_interval("cluster.request_timeout", cluster.request_timeout)?;
        check_interval("cluster.replica_timeout", cluster.replica_timeout)?;
        check_nonzero("cluster.hint_bytes_max", cluster.hint_bytes_max)?;
        check_nonzero(
            "cluster.siblings_bytes_max",
            cluster.siblings_bytes_max.unwrap_or(u64::MAX),
        )?;
        check_nonzero(
            "cluster.data_type_bytes_max",
            cluster.data_type_bytes_max.unwrap_or(u64::MAX),
        )?;
        if let Some(target) = cluster.background_latency_target.0 {
            positive("cluster.background_latency_target", target)?;
        }
        positive("cluster.background_window", cluster.background_window)?;
        let min = cluster.background_rate_min;
        let max = cluster.background_rate_max;
        if min == 0 || min > max {
            let allowed = format!("{min}; allowed: 1 to {max} (cluster.background_rate_max)");
            return wrong("background_rate_min", allowed);
        }
        check_interval("cluster.anti_entropy_interval", cluster.anti_entropy_interval)?;
        if !cluster.reap_after.is_zero() {
            check_interval("cluster.reap_after", cluster.reap_after)?;
        }
        check_interval("cluster.hint_interval", cluster.hint_interval)
    }

    fn check_memory_limits(&self) -> Result<(), (String, String)> {
        let keys = &self.further.cluster;
        [
            ("cluster.counter_names_max", keys.counter_names_max, REQUESTS_MAX),
            (
                "cluster.retries_remembered_max",
                keys.retries_remembered_max,
                RETRIES_MIN,
            ),
            (
                "cluster.deferred_removes_max",
                keys.deferred_removes_max,
                DEFERRED_MAX,
            ),
            ("cluster.puts_remembered_max", keys.puts_remembered_max, PUTS_MIN),
        ]
        .into_iter()
        .filter_map(|(key, value, max)| Some((key, value?, max as u32)))
        .try_for_each(|(key, value, max)| check_range(key, value, 1..=max, Some("a real node")))
    }

    fn check_store_limits(&self) -> Result<(), (String, String)> {
        let disk = &self.disk;
        let real = DiskSpec::default();
        check_range("disk.update_bytes", disk.update_bytes, 8..=1 << 16, None)?;
        let limits = [
            (
                "disk.record_bytes_max",
                disk.record_bytes_max,
                real.record_bytes_max,
            ),
            (
                "disk.vector_entries_max",
                disk.vector_entries_max,
                real.vector_entries_max,
            ),
            ("disk.page_bytes_max", disk.page_bytes_max, real.page_bytes_max),
            (
                "disk.scanned_entries_max",
                disk.scanned_entries_max,
                real.scanned_entries_max,
            ),
        ];
        limits
            .into_iter()
            .try_for_each(|(key, value, max)| check_range(key, value, 1..=max, Some("the real store")))
    }

    fn check_reap_limits(&self) -> Result<(), (String, String)> {
        let limits = self.further.cluster.reap_limits();
        let real = ReapLimits::default();
        [
            ("cluster.reap_batch_max", limits.batch_max, real.batch_max),
            (
                "cluster.reap_candidates_max",
                limits.candidates_max,
                real.candidates_max,
            ),
            (
                "cluster.reap_waiting_drops_max",
                limits.waiting_drops_max,
                real.waiting_drops_max,
            ),
        ]
        .into_iter()
        .try_for_each(|(key, value, max)| check_range(key, value, 1..=max, Some("a real node")))
    }

    fn check_museum(&self) -> Result<(), (String, String)> {
        let Some(museum) = &self.museum else { return Ok(()) };
        if museum.flaw.parse::<PlantedBug>().is_err() {
            let all = PlantedBug::shown()
                .map(PlantedBug::name)
                .collect::<Vec<_>>()
                .join(", ");
            return Err(("museum.flaw".into(), format!("{}; allowed: {all}", museum.flaw)));
        }
        let known = Promise::oracles();
        let Some(unknown) = museum.oracles.iter().find(|name| !known.contains(*name)) else {
            return Ok(());
        };
        Err((
            "museum.oracles".into(),
            format!("{unknown}; allowed: {}", Vec::from_iter(known).join(", ")),
        ))
    }

    fn check_visits(&self) -> Result<(), (String, String)> {
        let workload = &self.workload;
        let nodes = self.cluster.nodes;
        let clients = format!("workload.{}.clients", workload.kind.name());
        let keys = format!("workload.{}.{}", workload.kind.name(), workload.kind.keys_name());
        let last_key = format!("{keys} - 1");
        for (index, visit) in self.visit.iter().enumerate() {
            let key = format!("visit[{index}]");
            check_range(
                &format!("{key}.client"),
                visit.client,
                1..=workload.clients,
                Some(&clients),
            )?;
            check_range(
                &format!("{key}.cart"),
                visit.cart,
                0..=workload.keys - 1,
                Some(&last_key),
            )?;
            check_range(
                &format!("{key}.reads"),
                visit.reads,
                1..=workload.keys,
                Some(&keys),
            )?;
            if let Some(node) = visit.nodes().find(|node| !(1..=nodes).contains(node)) {
                return Err((key, format!("node {node}; allowed: 1 to {nodes} (cluster.nodes)")));
            }
            let needed = if visit.does.reads_first() {
                visit.read
            } else {
                visit.write
            };
            if needed.is_none() {
                let message = "a visit needs a `read`, or a `write` if it does `add_blindly` or `update`";
                return Err((key, message.into()));
            }
        }
        for (index, visit) in self.app_visit.iter().enumerate() {
            check_range(
                &format!("app_visit[{index}].client"),
                visit.client,
                1..=workload.clients,
                Some(&clients),
            )?;
        }
        let visits: BTreeSet<_> = self.visit.iter().map(|visit| (visit.at, visit.client)).collect();
        match workload
            .requests
            .listed
            .iter()
            .position(|unusual| !visits.contains(&(unusual.at, unusual.client)))
        {
            Some(index) => {
                let key = format!("workload.{}.requests.listed[{index}]", workload.kind.name());
                Err((key, "no `[[visit]]` has this `at` and this `client`".into()))
            }
            None => Ok(()),
        }
    }

    /// Removes the `requests.listed` entries for visits that the scenario no longer lists.
    pub(crate) fn forget_removed_visits(&mut self) {
        let visits: BTreeSet<_> = self.visit.iter().map(|visit| (visit.at, visit.client)).collect();
        self.workload
            .requests
            .listed
            .retain(|unusual| visits.contains(&(unusual.at, unusual.client)));
    }

    fn check_faults(&self) -> Result<(), (String, String)> {
        for (index, fault) in self.fault.iter().enumerate() {
            self.check_fault(fault)
                .map_err(|(key, message)| (format!("fault[{index}]{key}"), message))?;
        }
        let Some(nemesis) = &self.nemesis else {
            return Ok(());
        };
        if nemesis.is_idle() {
            let names = Vec::from_iter(nemesis.weights().iter().map(|(_, name, _)| *name)).join(", ");
            return Err((
                "nemesis".into(),
                format!("no fault has a weight; allowed: {names} or coincide above 0"),
            ));
        }
        check_interval("nemesis.every", nemesis.every)?;
        positive("nemesis.lasts", nemesis.lasts)
    }

    fn check_aimed_faults(&self, faults: &[Fault]) -> Result<(), (String, String)> {
        if faults.is_empty() || faults.iter().any(|fault| matches!(fault, Fault::After { .. })) {
            return Err((
                ".after.then".into(),
                "allowed: one or more faults other than `after`".into(),
            ));
        }
        faults.iter().enumerate().try_for_each(|(index, fault)| {
            // A delay may extend past the end of the run. The report then says that the fault was never
            // injected.
            let checked = self.check_fault(&fault.clone().struck_at(Span::default()));
            checked.map_err(|(key, message)| (format!(".after.then[{index}]{key}"), message))
        })
    }

    /// Validates one fault. The key in an error is relative to the fault.
    fn check_fault(&self, fault: &Fault) -> Result<(), (String, String)> {
        let wrong = |key: &str, message: String| Err((key.to_owned(), message));
        let nodes = self.cluster.nodes + self.cluster.spares;
        if let Some(node) = fault.nodes().into_iter().find(|node| !(1..=nodes).contains(node)) {
            let message = format!("node {node}; allowed: 1 to {nodes} (cluster.nodes + cluster.spares)");
            return wrong("", message);
        }
        let n = self.n_max();
        let keys = self.workload.keys;
        let buckets = self.workload.buckets;
        let kind = self.workload.kind.name();
        let named = self.workload.kind.keys_name();
        match fault {
            Fault::SetBucketProps {
                n_val: Some(n_val), ..
            } if !(1..=n).contains(n_val) => {
                return wrong(
                    ".set_props.n_val",
                    format!("{n_val}; allowed: 1 to {n} (cluster.n)"),
                );
            }
            Fault::SetBucketProps {
                node_confirms: Some(confirms),
                ..
            }
            | Fault::SetProps {
                node_confirms: Some(confirms),
                ..
            }
            | Fault::SetType {
                node_confirms: Some(confirms),
                ..
            } if *confirms > n => {
                let message = format!("{confirms}; allowed: 0 to {n} (cluster.n)");
                return wrong(&format!(".{}.node_confirms", fault.name()), message);
            }
            Fault::SetBucketProps { bucket, .. }
            | Fault::SetProps { bucket, .. }
            | Fault::SetQuorums { bucket, .. }
            | Fault::ResetProps { bucket, .. }
                if *bucket >= buckets =>
            {
                let last = buckets - 1;
                let message = format!("bucket {bucket}; allowed: 0 to {last} (workload.{kind}.buckets - 1)");
                return wrong(&format!(".{}", fault.name()), message);
            }
            Fault::WipeKey { carts, .. } | Fault::CorruptRecord { carts, .. } => {
                if let Some(cart) = carts.iter().find(|cart| **cart >= keys) {
                    let last = keys - 1;
                    let message = format!("cart {cart}; allowed: 0 to {last} (workload.{kind}.{named} - 1)");
                    return wrong(&format!(".{}", fault.name()), message);
                }
            }
            Fault::After { then, .. } => self.check_aimed_faults(then)?,
            Fault::RaiseN { n, .. } => {
                let nodes = (self.cluster.nodes + self.cluster.spares).min(32);
                check_range(
                    ".raise_n.n",
                    (*n).into(),
                    u32::from(self.cluster.n) + 1..=nodes,
                    None,
                )?;
            }
            Fault::Reshare { weight, .. } => check_nonzero(".reshare.weight", (*weight).into())?,
            Fault::LateLink { percent, .. } => check_range(".late_link.percent", *percent, 1..=100, None)?,
            Fault::NarrowLink { kib, .. } => check_nonzero(".narrow_link.kib", (*kib).into())?,
            Fault::SlowNode { factor, .. } => check_nonzero(".slow_node.factor", (*factor).into())?,
            Fault::ReadErrors { one_in: 0, .. } | Fault::WriteErrors { one_in: 0, .. } => {
                return wrong("", "one_in 0; allowed: 1 or more".into());
            }
            _ => {}
        }
        if fault.every().is_some_and(|every| every.ns() < 1_000_000) {
            return wrong("", "every below 1ms; allowed: 1ms or more".into());
        }
        if fault.at() > self.duration {
            return wrong(
                "",
                format!("at {}; allowed: up to {} (duration)", fault.at(), self.duration),
            );
        }
        Ok(())
    }
}

/// `limit` names the setting that determines the end of the range.
pub(super) fn check_range(
    key: &str,
    value: u32,
    range: RangeInclusive<u32>,
    limit: Option<&str>,
) -> Result<(), (String, String)> {
    if range.contains(&value) {
        return Ok(());
    }
    let limit = limit.map(|limit| format!(" ({limit})")).unwrap_or_default();
    Err((
        key.into(),
        format!("{value}; allowed: {} to {}{limit}", range.start(), range.end()),
    ))
}

fn check_nonzero(key: &str, value: u64) -> Result<(), (String, String)> {
    if value == 0 {
        Err((key.into(), "0; allowed: 1 or more".into()))
    } else {
        Ok(())
    }
}

/// Rejects intervals so short that a run would barely make progress.
fn check_interval(key: &str, span: Span) -> Result<(), (String, String)> {
    const MIN: Span = Span::from_us(1);
    if span < MIN {
        Err((key.into(), format!("{span}; allowed: {MIN} or more")))
    } else {
        Ok(())
    }
}

fn positive(key: &str, span: Span) -> Result<(), (String, String)> {
    if span.is_zero() {
        Err((key.into(), "0s; allowed: more than 0s".into()))
    } else {
        Ok(())
    }
}
