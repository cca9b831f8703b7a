//! The defaults that depend on other settings.

use cartwheel_toml::value_at;
use toml::de::DeTable;

use super::faults::FaultKind;
use super::file::ScenarioFile;
use super::{ArrivalSpec, Span};

/// How long clients continue after the last fault or visit, if the file has no `duration`.
const TAIL: Span = Span::from_ms(2_000);

/// The most clients of an open loop, if the file states no number.
pub(super) const CLIENTS_MAX: u32 = 10_000;

/// The number of clients with which it starts.
const FIRST_CLIENTS: u32 = 5;

const PARTITIONS_MIN: u32 = 64;

/// With fewer, the nodes' shares of the keys differ widely.
const PARTITIONS_PER_NODE_MIN: u32 = 2;

impl ScenarioFile {
    pub(super) fn default_partitions(&self) -> u32 {
        // The number of nodes has not been validated yet.
        let nodes = self
            .cluster
            .nodes
            .saturating_add(self.cluster.spares)
            .min(1 << 15);
        (PARTITIONS_PER_NODE_MIN * nodes)
            .next_power_of_two()
            .max(PARTITIONS_MIN)
    }

    /// Returns whether zones list their clients, and thereby say where the load comes from.
    pub(crate) fn has_placed_clients(&self) -> bool {
        self.zone.iter().any(|zone| !zone.clients.is_empty())
    }

    fn adds_clients_by_default(&self) -> bool {
        let is_open_loop =
            self.visit.is_empty() && matches!(self.workload.arrivals, ArrivalSpec::Open { .. });
        is_open_loop && !self.has_placed_clients()
    }

    /// Returns whether this is an open loop whose file needs to state neither `clients` nor `clients_max`.
    pub(super) fn has_clients_as_needed(&self) -> bool {
        self.adds_clients_by_default()
            && self.workload.clients == FIRST_CLIENTS
            && self.workload.clients_max == Some(CLIENTS_MAX)
    }

    /// Derives the settings that depend on others, unless the document that the user wrote has `stated` them.
    pub(super) fn derive_unstated(&mut self, file: &str, stated: &mut DeTable<'_>) {
        let mut lacks = |path: &str| value_at(stated, path).is_none();
        if lacks("name") {
            self.name = std::path::Path::new(file)
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .into();
        }

        if lacks("cluster.spares") {
            let joiners = self.all_faults().filter_map(|fault| match &fault.kind {
                FaultKind::Join => fault.node,
                FaultKind::Replace { with } => Some(*with),
                _ => None,
            });
            self.cluster.spares = joiners.max().unwrap_or(0).saturating_sub(self.cluster.nodes);
        }

        if lacks("cluster.partitions") {
            self.cluster.partitions = self.default_partitions();
        }
        self.limits_unrepaired_keys = !self.cluster.converges() && !lacks("expect.diverged_keys_max");

        if self.adds_clients_by_default() && lacks(&format!("workload.{}.clients", self.workload.kind.name()))
        {
            let max = self.workload.clients_max.get_or_insert(CLIENTS_MAX);
            self.workload.clients = self.workload.clients.min(*max).max(1);
        }

        if lacks("duration") {
            let ends = self
                .fault
                .iter()
                .map(|fault| fault.at.ns().saturating_add(fault.lasts_ns().unwrap_or(0)));
            let last_ns = ends
                .chain(self.visit.iter().map(|visit| visit.at.ns()))
                .max()
                .unwrap_or(0);
            self.duration = self
                .duration
                .max(Span::from_ns(last_ns.saturating_add(TAIL.ns())));
        }

        if lacks("settle") {
            self.settle_while_progressing();
        }
    }
}
