//! Loads a workload's keys before time zero, directly onto the disks of their homes.

use std::sync::Arc;

use cartwheel_core::replica::Write;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Expiry, Pruning, Siblings};
use cartwheel_core::{Answer, Change, ClientOp, Key, Update, Writer};

use crate::oracles::facts::Applied;
use crate::run::Simulator;
use crate::util::index::{ClientIndex, NodeIndex};
use crate::workload::OutgoingRequest;

/// The timestamp of loaded values, which is in the past of even the slowest clock.
const LOADED_AT: WallTime = WallTime(1);
/// The records predate every boot and fence of the run.
const LOADER: Writer = Writer {
    boot: 0,
    fence: 0,
    has_imported: false,
};

impl Simulator<'_> {
    pub fn load_keys(&mut self) {
        let ring = self.nodes.latest_ring();
        let policy = self.scenario.policy();
        while self.clients.has_key_to_load(ClientIndex::FIRST) {
            let put = self.clients.begin(ClientIndex::FIRST, 0);
            let key = &put.key;
            let homes = ring.read_homes(ring.partition(key.token()), self.scenario.cluster.n);

            self.inform(|oracle, snapshot| oracle.on_loading(snapshot, homes[0], put.request));
            let first = NodeIndex::from_id(homes[0]);
            let Change { siblings, dot, .. } = self.load_record(first, key, &self.first_write(first, &put));
            let merge = Update::Merge {
                siblings: siblings.clone(),
                hint_home: None,
                policy,
                writer: Some(LOADER),
            };
            for home in &homes[1..] {
                self.load_record(NodeIndex::from_id(*home), key, &merge);
            }

            self.inform(|oracle, snapshot| oracle.on_loaded(snapshot, put.request, key, homes));
            let answer = Answer {
                siblings,
                seen: None,
                dot,
                by: homes.to_vec(),
            };
            self.clients
                .on_response(ClientIndex::FIRST, 0, Some(Ok(answer)), true);
        }
    }

    /// Returns the update with which `node` would coordinate `put`.
    fn first_write(&self, node: NodeIndex, put: &OutgoingRequest) -> Update {
        let ClientOp::Put { context, value, .. } = put.op.clone() else {
            unreachable!("only plain values are loaded");
        };
        let write = Write {
            request: put.request,
            context,
            value: value.into(),
            written_at: LOADED_AT,
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };

        // As on a real node, no two keys share an actor.
        let disk = &self.nodes[node].disk;
        let new_actor = Actor {
            node: node.id(),
            store: disk.store,
            boot: disk.boots,
            sequence: u64::from(put.request.0 as u32),
        };
        Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor,
            continuous_since: disk.continuous_since,
            past_entries_max: self.scenario.cluster.past_entries_max,
            pruning: Pruning::Always,
            hint_home: None,
            policy: self.scenario.policy(),
            flaw: None,
            bytes_max: None,
            kept_ids: None,
            writer: Some(LOADER),
        }
    }

    fn load_record(&mut self, node: NodeIndex, key: &Key, update: &Update) -> Change {
        let (record, change) = update.apply(None).expect("a missing record accepts any value");
        self.nodes[node].disk.preload(key, record.as_ref());

        let before = &Siblings::default();
        let applied = Applied {
            key,
            update,
            before,
            change: &change,
        };
        self.inform(|oracle, snapshot| oracle.on_update(snapshot, node, &applied));
        self.record(|recorder, snapshot| {
            recorder.record_update(snapshot, node, key, before, update, &Ok(change.clone()));
        });
        change
    }
}
