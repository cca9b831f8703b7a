//! Splitting of a recording into parts, so that it can be written while the run continues.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use super::Recorder;
use crate::trace::recording::Recording;

impl Recorder {
    /// Returns the steps and samples since the last part, with their messages, and the finished requests.
    /// Messages that are still needed carry over into the next part. Faults and downtimes come with the last
    /// part.
    pub fn take_part(&mut self, at_ns: u64) -> Recording {
        self.ops.forget_old(at_ns);
        let whole = &mut self.recording;
        let mut part = Recording {
            nodes: whole.nodes,
            clients: whole.clients,
            steps: mem::take(&mut whole.steps),
            messages: mem::take(&mut whole.messages),
            message_numbers: mem::take(&mut whole.message_numbers),
            samples: mem::take(&mut whole.samples),
            disk_changes: mem::take(&mut whole.disk_changes),
            settings: whole.settings.take(),
            rings: mem::take(&mut whole.rings),
            end_ns: at_ns,
            ..Recording::default()
        };
        let mut moved = BTreeMap::new();
        let of_calls = self.calls.values_mut().flat_map(|call| {
            [Some(&mut call.request_message), call.response_message.as_mut()].into_iter().flatten()
        });
        for index in of_calls.chain(self.in_flight.values_mut().flatten()).chain(self.on_links.values_mut()) {
            *index = *moved.entry(*index).or_insert_with(|| {
                whole.messages.push(part.messages[*index].clone());
                whole.message_numbers.push(part.message_numbers[*index]);
                whole.messages.len() - 1
            });
        }

        // Each client's latest request may still be retried.
        let latest: BTreeMap<u32, usize> =
            whole.requests.iter().zip(0..).map(|(trace, index)| (trace.client, index)).collect();
        let open: BTreeSet<usize> =
            latest.into_values().chain(self.calls.values().map(|call| call.request)).collect();
        for (index, request) in mem::take(&mut whole.requests).into_iter().enumerate() {
            if open.contains(&index) { &mut whole.requests } else { &mut part.requests }.push(request);
        }
        self.calls.values_mut().for_each(|call| call.request = open.range(..call.request).count());
        self.requests =
            whole.requests.iter().zip(0..).map(|(trace, index)| (trace.request.0, index)).collect();
        part
    }
}
