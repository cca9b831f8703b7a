//! Reads each key that clients have written once more, after the cluster has converged. The judges of the guarantees
//! know the final state only from these reads.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::CallId;
use cartwheel_core::{Answer, ClientError, Quorum, ReadOptions};

use crate::simulator::Simulator;

/// More reads at the same time could overload a node.
const READS_MAX: usize = 256;

#[derive(Debug, Default)]
pub(in crate::simulator) struct FinalReads {
    /// The keys that were not read yet. This is `None` until the reads begin.
    unread: Option<Vec<usize>>,
    /// The key and the node of each read that is under way.
    running: BTreeMap<CallId, (usize, u32)>,
    /// The keys that have a value.
    pub found: BTreeSet<usize>,
}

impl FinalReads {
    /// Returns the number of keys that no read has returned since the reads began.
    pub fn missing(&self) -> usize {
        self.unread.as_ref().map_or(0, Vec::len) + self.running.len()
    }

    pub fn are_complete(&self) -> bool {
        self.unread.is_some() && self.missing() == 0
    }
}

impl Simulator<'_> {
    /// Starts further reads, and returns whether all keys have been read.
    pub(super) fn continue_final_reads(&mut self) -> bool {
        let written =
            || (0..self.clients.keys().len()).filter(|key| self.clients.log.is_written(*key)).collect();
        let reads = &mut self.rest.final_reads;
        let unread = reads.unread.get_or_insert_with(written);
        let keys = unread.split_off(unread.len().saturating_sub(READS_MAX - reads.running.len()));
        let nodes = if keys.is_empty() { Vec::new() } else { self.serving_nodes() };
        // If nothing makes the homes agree, only all of them together have the state of a key.
        let r = if self.scenario.cluster.converges() { Quorum::Default } else { Quorum::All };
        for key in keys {
            let call = self.next_call();
            let node = nodes.get(call.0 as usize % nodes.len().max(1)).copied().unwrap_or(0);
            self.rest.final_reads.running.insert(call, (key, node));
            let options = ReadOptions { r, sloppy: false, notfound_ok: Some(true), ..ReadOptions::default() };
            self.read_key(call, node, key, options);
        }
        self.rest.final_reads.are_complete()
    }

    /// Does nothing unless `call` is a final read. A read that has failed is repeated later.
    pub(in crate::simulator) fn on_final_read(
        &mut self,
        call: CallId,
        result: Option<Result<Answer, ClientError>>,
    ) {
        let reads = &mut self.rest.final_reads;
        let Some((key, node)) = reads.running.remove(&call) else { return };
        let Some(Ok(answer)) = result else { return reads.unread.get_or_insert_default().push(key) };
        if answer.siblings.is_found() {
            reads.found.insert(key);
        }
        self.clients.add_final_read(key, node as usize, self.now, &answer);
    }
}
