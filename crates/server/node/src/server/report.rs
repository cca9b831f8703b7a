//! The server task's part of the node's status report.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::NotReadyReason;
use cartwheel_driver::State;

use super::Observers;
use crate::admin::cluster::ClusterReport;
use crate::admin::report::{BackgroundReport, HintReport, PeerReport, Report};
use crate::telemetry::rejections::RejectionReport;

impl Observers {
    pub fn report(&self, state: &State) -> Report {
        let status = state.node.status();
        let names = |nodes: Vec<NodeId>| nodes.into_iter().map(|node| state.peers.name(node)).collect();
        let member = status.cluster().status(status.node());
        let hints = status.hints().into_iter().map(|(home, total)| HintReport {
            home: state.peers.name(home),
            keys: total.keys,
            bytes: total.bytes,
        });

        Report {
            about: self.about.clone(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            serves: status.serves(),
            is_starting: status.held_back(state.now.monotonic) == Some(NotReadyReason::Starting),
            held_back: status
                .held_back(state.now.monotonic)
                .map(|why| self.explain(state, why)),
            member: member.map(Into::into).unwrap_or_default(),
            ring: status.cluster().ring.version().to_string(),
            membership_idle: status.membership_idle(),
            requests_running: status.requests_running(),
            storage_in_flight: status.storage_in_flight(),
            suspected: names(status.suspected()),
            down: names(status.down()),
            hints: hints.collect(),
            hints_idle: status.hints_idle(),
            anti_entropy_idle: status.anti_entropy_idle(),
            keys_repaired: status.keys_repaired(),
            fetches: status.fetches(),
            n_val_exchanges: status.n_val_exchanges(),
            records_fetched: status.records_fetched(),
            recovering: status.recovering(),
            trees_missing: state.store.trees_missing(),
            handoff_open: status.handoff_open(),
            records_given: status.records_given(),
            reaped: status.reaped(),
            background: status.background().map(BackgroundReport::of),
            counters: self.counters.total,
            minute_ago: self.counters.minute_ago(state.now.monotonic),
            flight: self.flight.report(),
            peers: state.peers.iter().map(PeerReport::of).collect(),
            slow_requests: self.slow.report(),
            // The HTTP API fills in these fields, because only its tasks have the information or may block on
            // the disk.
            health: None,
            disk: None,
            memory: None,
            certificates: Vec::new(),
            user_certificates: BTreeMap::new(),
            strangers: RejectionReport::default(),
            draining: None,
            needs_restart: Vec::new(),
            quarantined: Vec::new(),
        }
    }

    pub(super) fn explain(&self, state: &State, why: NotReadyReason) -> String {
        const STALE: &str = "its data is an old copy, or has lost writes";
        const FORCE_START: &str =
            "run `cartwheel cluster force-start` at the waiting node, and deleted keys may return";

        let names =
            |nodes: &[NodeId]| Vec::from_iter(nodes.iter().map(|node| state.peers.name(*node))).join(", ");
        match why {
            NotReadyReason::Occupied { peer } => format!(
                "it is turned away by {}, which has accepted another process under the same name; stop \
                 one of the two",
                state.peers.name(peer)
            ),
            NotReadyReason::Starting => format!("it is starting, and {}", self.awaited_peers(state)),
            NotReadyReason::Unconfirmed { awaited } => format!(
                "its data may be an old copy with deleted keys, so it waits for {}. Start the absent members, or \
                 go on without them: {FORCE_START}",
                names(&awaited)
            ),
            NotReadyReason::OldCopy { awaited } if awaited.is_empty() => {
                format!("{STALE}, and is about to keep or quarantine it")
            }
            NotReadyReason::OldCopy { awaited } => format!(
                "{STALE}, and waits for {} to be up with all their data. Start or replace the absent members. If \
                 the others have all data, you can also start it on an empty directory. Or go on without them: \
                 {FORCE_START}",
                names(&awaited)
            ),
            NotReadyReason::AfterPeer { peer } => format!(
                "{STALE}, and waits for {}, which waits for other members itself",
                state.peers.name(peer)
            ),
            NotReadyReason::LastCopy => format!(
                "{STALE}. It may have keys that were deleted since, but also the last copy of others. Start this \
                 node or another home on newer data, or use this copy anyway: {FORCE_START}"
            ),
        }
    }

    fn awaited_peers(&self, state: &State) -> String {
        let members = &state.node.status().cluster().members;
        let silent = members
            .iter()
            .filter(|(_, member)| member.status.is_active() && member.boots.is_empty());
        let silent: Vec<String> = silent.map(|(node, _)| state.peers.name(*node)).collect();
        if !silent.is_empty() {
            return format!(
                "is waiting for the other founding members, which may have the cluster's data; it has not heard \
                 from {} yet. Start them or, only if this cluster has never run, start most of them with \
                 `serve --new-cluster`",
                silent.join(", ")
            );
        }
        if self.is_empty_founder && state.node.status().cluster().id().is_none() {
            return "is listening for former peers before it bootstraps a cluster (founding_wait_ms)"
                .to_owned();
        }

        let is_gone = |name: &str| {
            let mut former = members.iter().filter(|(_, member)| member.status.is_gone());
            former.any(|(node, _)| state.peers.name(*node) == name)
        };
        let peers = state.peers.iter().map(|peer| peer.name.as_str());
        let peers = Vec::from_iter(peers.filter(|name| !is_gone(name)));
        if peers.is_empty() {
            return "is listening for members that its data does not list (founding_wait_ms)".to_owned();
        }
        format!("has not heard enough from its peers yet ({})", peers.join(", "))
    }
}

pub(crate) fn cluster_report(state: &State) -> ClusterReport {
    ClusterReport::of(&state.peers.credentials().cluster, &state.node, |node| {
        state.peers.name(node)
    })
}
