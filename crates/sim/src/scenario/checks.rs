//! Validation of values that are out of range or contradict each other. Each error gives the key and the
//! allowed values.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use cartwheel_core::datatype::{DEFERRED_MAX, REQUESTS_MAX};
use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{PREFERENCE_LIST_MAX, Ring};
use cartwheel_core::version::RETRIES_MIN;
use cartwheel_core::{ConfigError, InvalidRequest, Key, PUTS_MIN, Quorum, ReapLimits};

use super::key_error::{KeyError, beyond_limit, invalid};
use super::{DiskSpec, Span};
use crate::scenario::TypeStep;
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;

const NODES_MAX: u32 = 1_000;
const CLOCK_JUMP_MS_MAX: u64 = 100 * 365 * 86_400_000;

impl ScenarioFile {
    /// Returns the highest N that the cluster can reach.
    pub(crate) fn n_max(&self) -> u8 {
        let raised = self.all_faults().filter_map(|fault| match &fault.kind {
            FaultKind::RaiseN { n } => Some(*n),
            _ => None,
        });
        raised.fold(self.cluster.n, u8::max)
    }

    /// Checks the rules that the types cannot express.
    pub(crate) fn check(&self) -> Result<(), KeyError> {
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
        self.check_bucket_type()?;
        self.check_museum()?;
        self.check_experiment()?;
        self.check_expiry()?;
        check_range("clock.drift_max_ppm", self.clock.drift_max_ppm, 0..=999_999, None)?;
        self.check_client_clocks()?;

        if let Some(listing) = self.listing {
            check_interval("listing.every", listing.every)?;
        }
        if !self.judge_every.is_zero() && self.judge_every < Span::from_ms(100) {
            let every = self.judge_every;
            return invalid("judge_every", format!("{every}; allowed: 0s, or 100ms or more"));
        }
        self.check_node_config()?;
        check_positive("duration", self.duration)?;
        check_positive("settle", self.settle)
    }

    /// Rejects control characters in names. Reports print names, so a line break could forge a report line.
    pub(crate) fn check_names(&self) -> Result<(), KeyError> {
        check_name("name", &self.name)?;
        for (index, zone) in self.zone.iter().enumerate() {
            check_name(&format!("zone[{index}].name"), &zone.name)?;
        }
        for (index, fault) in self.fault.iter().enumerate() {
            for part in fault.parts() {
                if let FaultKind::SetType { name, .. } = &part.kind {
                    check_name(&format!("fault[{index}]"), name)?;
                }
            }
        }
        Ok(())
    }

    fn check_client_clocks(&self) -> Result<(), KeyError> {
        const YEAR: Span = Span::from_ms(365 * 24 * 60 * 60 * 1_000);

        let clock = &self.clock;
        if let Some(offset) = clock.client_offset_max.filter(|offset| *offset > YEAR) {
            return invalid(
                "clock.client_offset_max",
                format!("{offset}; allowed: at most a year"),
            );
        }

        let Some(every) = clock.client_jump_every else {
            return Ok(());
        };
        if clock.client_offset_max.is_none() {
            return invalid(
                "clock.client_jump_every",
                "allowed: only with `client_offset_max`",
            );
        }
        check_interval("clock.client_jump_every", every)
    }

    fn check_cluster(&self) -> Result<(), KeyError> {
        let cluster = &self.cluster;
        check_range("cluster.nodes", cluster.nodes, 1..=NODES_MAX, None)?;
        check_range(
            "cluster.n",
            cluster.n.into(),
            1..=cluster.nodes,
            Some("cluster.nodes"),
        )?;
        for (key, quorum) in [("cluster.r", cluster.r), ("cluster.w", cluster.w)] {
            if let Err(InvalidRequest::Quorum { asked, n }) = quorum.0.resolve(Quorum::Majority, cluster.n) {
                let message = format!("{asked}; allowed: 1 to {n} (cluster.n), one, quorum, all");
                return Err(KeyError::new(key, message).limited_by("cluster.n"));
            }
        }

        if let Err(error) = Ring::new(&[NodeId(1)], cluster.partitions, 1) {
            return invalid("cluster.partitions", error.to_string());
        }
        for &weight in &cluster.weights {
            check_nonzero("cluster.weights", weight.into())?;
        }
        check_range(
            "cluster.spares",
            cluster.spares,
            0..=NODES_MAX - cluster.nodes,
            None,
        )?;

        if cluster.swim_interval < Span::from_ms(10) {
            return invalid(
                "cluster.swim_interval",
                format!("{}; allowed: 10ms or more", cluster.swim_interval),
            );
        }
        check_interval("cluster.gossip_interval", cluster.gossip_interval)?;
        check_interval("cluster.request_timeout", cluster.request_timeout)?;
        check_interval("cluster.replica_timeout", cluster.replica_timeout)?;
        for (key, span) in [
            ("cluster.forward_timeout", cluster.forward_timeout),
            ("cluster.probe_interval", cluster.probe_interval),
            ("cluster.handoff_interval", cluster.handoff_interval),
        ] {
            span.map_or(Ok(()), |span| check_interval(key, span))?;
        }

        if let Some(bytes) = cluster.siblings_bytes_max {
            check_nonzero("cluster.siblings_bytes_max", bytes)?;
        }
        if let Some(bytes) = cluster.data_type_bytes_max {
            check_nonzero("cluster.data_type_bytes_max", bytes)?;
        }

        self.check_background_work()
    }

    /// Refuses the settings with which a node would not start.
    fn check_node_config(&self) -> Result<(), KeyError> {
        let ring = Ring::new(&[NodeId(1)], self.cluster.partitions, 1).expect("the partitions were checked");
        match self.node_config(ring).validate() {
            Ok(()) => Ok(()),
            Err(ConfigError::Zero { name }) => check_nonzero(&format!("cluster.{name}"), 0),
            Err(error) => invalid("cluster", error.to_string()),
        }
    }

    fn check_background_work(&self) -> Result<(), KeyError> {
        let cluster = &self.cluster;
        if let Some(target) = cluster.background_latency_target.0 {
            check_positive("cluster.background_latency_target", target)?;
        }
        check_positive("cluster.background_window", cluster.background_window)?;
        let min = cluster.background_rate_min;
        let max = cluster.background_rate_max;
        if min == 0 || min > max {
            let allowed = format!("{min}; allowed: 1 to {max}");
            return beyond_limit(
                "cluster.background_rate_min",
                allowed,
                "cluster.background_rate_max",
            );
        }

        check_interval("cluster.anti_entropy_interval", cluster.anti_entropy_interval)?;
        if !cluster.reap_after.is_zero() {
            check_interval("cluster.reap_after", cluster.reap_after)?;
        }
        check_interval("cluster.hint_interval", cluster.hint_interval)
    }

    fn check_memory_limits(&self) -> Result<(), KeyError> {
        let keys = &self.cluster;
        let check = |key, value: Option<u32>, max: usize| match value {
            Some(value) => check_range(key, value, 1..=max as u32, Some("a real node")),
            None => Ok(()),
        };

        check("cluster.counter_names_max", keys.counter_names_max, REQUESTS_MAX)?;
        check(
            "cluster.retries_remembered_max",
            keys.retries_remembered_max,
            RETRIES_MIN,
        )?;
        check(
            "cluster.deferred_removes_max",
            keys.deferred_removes_max,
            DEFERRED_MAX,
        )?;
        check("cluster.puts_remembered_max", keys.puts_remembered_max, PUTS_MIN)
    }

    fn check_store_limits(&self) -> Result<(), KeyError> {
        let disk = &self.disk;
        check_range("disk.update_bytes", disk.update_bytes, 8..=1 << 16, None)?;

        let real = DiskSpec::default();
        let check = |key, value, max| check_range(key, value, 1..=max, Some("the real store"));
        check(
            "disk.record_bytes_max",
            disk.record_bytes_max,
            real.record_bytes_max,
        )?;
        check(
            "disk.vector_entries_max",
            disk.vector_entries_max,
            real.vector_entries_max,
        )?;
        check("disk.page_bytes_max", disk.page_bytes_max, real.page_bytes_max)?;
        check(
            "disk.scanned_entries_max",
            disk.scanned_entries_max,
            real.scanned_entries_max,
        )
    }

    fn check_reap_limits(&self) -> Result<(), KeyError> {
        let limits = self.cluster.reap_limits();
        let real = ReapLimits::default();
        let check = |key, value, max| check_range(key, value, 1..=max, Some("a real node"));

        check("cluster.reap_batch_max", limits.batch_max, real.batch_max)?;
        check(
            "cluster.reap_candidates_max",
            limits.candidates_max,
            real.candidates_max,
        )?;
        check(
            "cluster.reap_waiting_drops_max",
            limits.waiting_drops_max,
            real.waiting_drops_max,
        )
    }

    fn check_museum(&self) -> Result<(), KeyError> {
        let Some(museum) = &self.museum else { return Ok(()) };
        if museum.flaw.parse::<Flaw>().is_err() {
            let all = Flaw::SHOWN
                .iter()
                .map(|flaw| flaw.name())
                .collect::<Vec<_>>()
                .join(", ");
            return invalid("museum.flaw", format!("{}; allowed: {all}", museum.flaw));
        }

        let known = Invariant::oracles();
        if let Some(unknown) = museum.oracles.iter().find(|name| !known.contains(*name)) {
            let all = Vec::from_iter(known).join(", ");
            return invalid("museum.oracles", format!("{unknown}; allowed: {all}"));
        }
        Ok(())
    }

    fn check_visits(&self) -> Result<(), KeyError> {
        let workload = &self.workload;
        let nodes = self.cluster.nodes + self.cluster.spares;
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
                return beyond_limit(
                    key,
                    format!("node {node}; allowed: 1 to {nodes}"),
                    "cluster.nodes + cluster.spares",
                );
            }

            let needed = if visit.does.reads_first() {
                visit.read
            } else {
                visit.write
            };
            if needed.is_none() {
                let message = "a visit needs a `read`, or a `write` if it does `add_blindly` or `update`";
                return invalid(key, message);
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

        self.check_unusual_visits()
    }

    fn check_unusual_visits(&self) -> Result<(), KeyError> {
        let workload = &self.workload;
        let visits: BTreeSet<_> = self.visit.iter().map(|visit| (visit.at, visit.client)).collect();
        for (index, unusual) in workload.requests.listed.iter().enumerate() {
            if !visits.contains(&(unusual.at, unusual.client)) {
                let key = format!("workload.{}.requests.listed[{index}]", workload.kind.name());
                return invalid(key, "no `[[visit]]` has this `at` and this `client`");
            }
        }
        Ok(())
    }

    /// Removes the `requests.listed` entries for visits that the scenario no longer lists.
    pub(crate) fn forget_removed_visits(&mut self) {
        let visits: BTreeSet<_> = self.visit.iter().map(|visit| (visit.at, visit.client)).collect();
        self.workload
            .requests
            .listed
            .retain(|unusual| visits.contains(&(unusual.at, unusual.client)));
    }

    fn check_bucket_type(&self) -> Result<(), KeyError> {
        let Some(wanted) = &self.workload.bucket_type else {
            return Ok(());
        };
        let has_step = |needed| {
            self.all_faults().any(|fault| matches!(&fault.kind, FaultKind::SetType { name, step, .. } if name == wanted && *step == needed))
        };
        if has_step(TypeStep::Create) && has_step(TypeStep::Activate) {
            return Ok(());
        }
        invalid(
            "workload.bucket_type",
            format!("{wanted:?}; allowed: a type that `set_type` faults create and activate"),
        )
    }

    fn check_faults(&self) -> Result<(), KeyError> {
        for (index, fault) in self.fault.iter().enumerate() {
            self.check_fault(fault)
                .map_err(|error| error.within(&format!("fault[{index}]")))?;
        }

        let Some(nemesis) = &self.nemesis else {
            return Ok(());
        };
        if nemesis.is_idle() {
            let names = Vec::from_iter(nemesis.weights().iter().map(|(_, name, _)| *name)).join(", ");
            return invalid(
                "nemesis",
                format!("no fault has a weight; allowed: {names} or coincide above 0"),
            );
        }
        check_interval("nemesis.every", nemesis.every)?;
        check_positive("nemesis.lasts", nemesis.lasts)
    }

    fn check_aimed_faults(&self, faults: &[Fault]) -> Result<(), KeyError> {
        if faults.is_empty()
            || faults
                .iter()
                .any(|fault| matches!(fault.kind, FaultKind::After { .. }))
        {
            return invalid(".after.then", "allowed: one or more faults other than `after`");
        }

        for (index, fault) in faults.iter().enumerate() {
            // A delay may extend past the end of the run. The report then says that the fault was never
            // injected.
            self.check_fault(&fault.clone().struck_at(Span::default()))
                .map_err(|error| error.within(&format!(".after.then[{index}]")))?;
        }
        Ok(())
    }

    /// Validates one fault. The key in an error is relative to the fault.
    fn check_fault(&self, fault: &Fault) -> Result<(), KeyError> {
        let nodes = self.cluster.nodes + self.cluster.spares;
        if let Some(node) = fault.nodes().into_iter().find(|node| !(1..=nodes).contains(node)) {
            let message = format!("node {node}; allowed: 1 to {nodes}");
            return beyond_limit("", message, "cluster.nodes + cluster.spares");
        }

        self.check_fault_settings(fault)?;

        if fault.every().is_some_and(|every| every < Span::from_ms(1)) {
            return invalid("", "every below 1ms; allowed: 1ms or more");
        }
        let at = fault.at;
        if at > self.duration {
            return beyond_limit(
                "",
                format!("at {at}; allowed: up to {}", self.duration),
                "duration",
            );
        }
        Ok(())
    }

    fn check_fault_settings(&self, fault: &Fault) -> Result<(), KeyError> {
        let n = self.n_max();
        let keys = self.workload.keys;
        let buckets = self.workload.buckets;
        let kind = self.workload.kind.name();
        let keys_name = self.workload.kind.keys_name();

        match &fault.kind {
            FaultKind::SetProps {
                n_val: Some(n_val), ..
            } if !(1..=n).contains(n_val) => {
                return beyond_limit(
                    ".set_props.n_val",
                    format!("{n_val}; allowed: 1 to {n}"),
                    "cluster.n",
                );
            }
            FaultKind::SetProps {
                node_confirms: Some(confirms),
                ..
            }
            | FaultKind::SetType {
                node_confirms: Some(confirms),
                ..
            } if *confirms > n => {
                let message = format!("{confirms}; allowed: 0 to {n}");
                return beyond_limit(format!(".{}.node_confirms", fault.name()), message, "cluster.n");
            }
            FaultKind::SetProps { bucket, .. }
            | FaultKind::SetQuorums { bucket, .. }
            | FaultKind::ResetProps { bucket }
                if *bucket >= buckets =>
            {
                let last = buckets - 1;
                let message = format!("bucket {bucket}; allowed: 0 to {last}");
                return beyond_limit(
                    format!(".{}", fault.name()),
                    message,
                    &format!("workload.{kind}.buckets - 1"),
                );
            }
            FaultKind::WipeKey { carts } | FaultKind::CorruptRecord { carts } => {
                if let Some(cart) = carts.iter().find(|cart| **cart >= keys) {
                    let last = keys - 1;
                    let message = format!("cart {cart}; allowed: 0 to {last}");
                    return beyond_limit(
                        format!(".{}", fault.name()),
                        message,
                        &format!("workload.{kind}.{keys_name} - 1"),
                    );
                }
            }
            FaultKind::After { then, .. } => self.check_aimed_faults(then)?,
            FaultKind::SetProps { of_type: true, .. } | FaultKind::SetQuorums { of_type: true, .. }
                if self.workload.bucket_type.is_none() =>
            {
                return invalid("", "`of_type` needs `workload.bucket_type`");
            }
            FaultKind::RaiseN { n } => {
                let nodes = (self.cluster.nodes + self.cluster.spares).min(PREFERENCE_LIST_MAX as u32);
                check_range(
                    ".raise_n.n",
                    (*n).into(),
                    u32::from(self.cluster.n) + 1..=nodes,
                    None,
                )?;
            }
            other => check_ranges(other)?,
        }
        Ok(())
    }
}

fn check_ranges(fault: &FaultKind) -> Result<(), KeyError> {
    match fault {
        FaultKind::Reshare { weight, .. } => check_nonzero(".reshare.weight", (*weight).into())?,
        FaultKind::LateLink { percent, .. } => {
            check_range(".late_link.percent", *percent, 1..=100, None)?;
        }
        FaultKind::NarrowLink { kib, .. } => check_nonzero(".narrow_link.kib", (*kib).into())?,
        FaultKind::SlowNode { factor } => check_nonzero(".slow_node.factor", (*factor).into())?,
        FaultKind::ReadErrors { one_in: 0 }
        | FaultKind::WriteErrors { one_in: 0 }
        | FaultKind::SyncErrors { one_in: 0 } => {
            return invalid("", "one_in 0; allowed: 1 or more");
        }
        FaultKind::ClockJump { by_ms } if by_ms.unsigned_abs() > CLOCK_JUMP_MS_MAX => {
            return invalid(".clock_jump.by_ms", format!("{by_ms}; allowed: up to 100 years"));
        }
        FaultKind::SetType {
            write_once: Some(_),
            step,
            ..
        } if *step != TypeStep::Create => {
            return invalid(
                ".set_type.write_once",
                "it cannot change; allowed: only with step = \"create\"",
            );
        }
        FaultKind::SetType { name, .. } if name.is_empty() || name.as_bytes() == Key::DEFAULT_TYPE => {
            return invalid(
                ".set_type.name",
                format!("{name:?}; allowed: the name of a new type"),
            );
        }
        _ => {}
    }
    Ok(())
}

/// Checks that `value` is in `range`. `limit` names the setting that determines the end of the range.
pub(super) fn check_range(
    key: &str,
    value: u32,
    range: RangeInclusive<u32>,
    limit: Option<&str>,
) -> Result<(), KeyError> {
    if range.contains(&value) {
        return Ok(());
    }

    let message = format!("{value}; allowed: {} to {}", range.start(), range.end());
    match limit {
        Some(formula) => beyond_limit(key, message, formula),
        None => invalid(key, message),
    }
}

fn check_name(key: &str, name: &str) -> Result<(), KeyError> {
    if name.contains(|letter: char| letter.is_control() && letter != '\t') {
        let message = format!("{name:?}; allowed: a name on one line, without control characters");
        return invalid(key, message);
    }
    Ok(())
}

fn check_nonzero(key: &str, value: u64) -> Result<(), KeyError> {
    if value == 0 {
        invalid(key, "0; allowed: 1 or more")
    } else {
        Ok(())
    }
}

/// Rejects intervals so short that a run would barely make progress.
fn check_interval(key: &str, span: Span) -> Result<(), KeyError> {
    const MIN: Span = Span::from_us(1);
    if span < MIN {
        invalid(key, format!("{span}; allowed: {MIN} or more"))
    } else {
        Ok(())
    }
}

fn check_positive(key: &str, span: Span) -> Result<(), KeyError> {
    if span.is_zero() {
        invalid(key, "0s; allowed: more than 0s")
    } else {
        Ok(())
    }
}
