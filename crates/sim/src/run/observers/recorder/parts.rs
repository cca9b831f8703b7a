//! Splitting of a recording into parts, so that it can be written while the run continues.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::{iter, mem};

use super::Recorder;
use crate::trace::recording::{MessageOutcome, Recording};

/// Limits the memory of a long run in which a message stays in a queue.
const WAIT_MAX_NS: u64 = 30_000_000_000;

/// The parts that wait to learn whether their messages are lost, which a connection decides only later.
#[derive(Debug, Default)]
pub(crate) struct PendingParts(VecDeque<PendingPart>);

#[derive(Debug)]
struct PendingPart {
    recording: Recording,
    /// The indexes of the messages that can still be lost.
    undecided: Vec<usize>,
}

impl PendingParts {
    /// Adds a part, and marks the messages of earlier parts that it shows to be lost.
    pub fn push(&mut self, part: Recording) {
        let mut outcomes = BTreeMap::new();
        let mut undecided = Vec::new();
        for (index, message) in part.messages.iter().enumerate() {
            if let MessageOutcome::Lost | MessageOutcome::UnderWay(None) = message.outcome {
                outcomes.insert(part.message_number(index), message.outcome);
                if message.outcome != MessageOutcome::Lost {
                    undecided.push(index);
                }
            }
        }

        // Copy these outcomes into the waiting parts. A message that is not among them is no longer on its
        // link and was not lost, so its part need not wait for it.
        for PendingPart { recording, undecided } in &mut self.0 {
            undecided.retain(|&index| {
                let Some(&outcome) = outcomes.get(&recording.message_number(index)) else {
                    return false;
                };
                recording.messages[index].outcome = outcome;
                outcome != MessageOutcome::Lost
            });
        }

        self.0.push_back(PendingPart {
            recording: part,
            undecided,
        });
    }

    /// Removes the oldest part, unless it must still wait at `now_ns`.
    pub fn pop(&mut self, now_ns: u64) -> Option<Recording> {
        let PendingPart { recording, undecided } = self.0.front()?;
        if !undecided.is_empty() && now_ns - recording.end_ns < WAIT_MAX_NS {
            return None;
        }
        self.0.pop_front().map(|part| part.recording)
    }
}

impl Recorder {
    /// Returns the steps and samples since the last part, with their messages, and the finished requests.
    /// Messages that are still needed carry over into the next part. Faults and downtimes come with the last
    /// part.
    pub fn take_part(&mut self, at_ns: u64) -> Recording {
        self.ops.forget_old(at_ns);
        self.close_ups = None;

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

        self.carry_over_messages(&part);
        self.move_finished_requests(&mut part);
        part
    }

    /// Copies the messages that are still needed from `part` into the next one, and updates their indexes.
    fn carry_over_messages(&mut self, part: &Recording) {
        let of_calls = self
            .calls
            .values_mut()
            .flat_map(|call| iter::once(&mut call.request_message).chain(&mut call.response_message));
        let indexes = of_calls
            .chain(self.in_flight.values_mut().flatten())
            .chain(self.on_links.values_mut());

        let whole = &mut self.recording;
        let mut moved = BTreeMap::new();
        for index in indexes {
            *index = *moved.entry(*index).or_insert_with(|| {
                whole.messages.push(part.messages[*index].clone());
                whole.message_numbers.push(part.message_numbers[*index]);
                whole.messages.len() - 1
            });
        }
    }

    /// Moves the finished requests into `part`, and updates the indexes of the others.
    fn move_finished_requests(&mut self, part: &mut Recording) {
        let whole = &mut self.recording;

        // Each client's latest request may still be retried.
        let latest: BTreeMap<u32, usize> = whole
            .requests
            .iter()
            .zip(0..)
            .map(|(trace, index)| (trace.client, index))
            .collect();
        let open: BTreeSet<usize> = latest
            .into_values()
            .chain(self.calls.values().map(|call| call.request_index))
            .collect();

        for (index, request) in mem::take(&mut whole.requests).into_iter().enumerate() {
            if open.contains(&index) {
                whole.requests.push(request);
            } else {
                part.requests.push(request);
            }
        }

        // A request's new index is the number of open requests before it.
        for call in self.calls.values_mut() {
            call.request_index = open.range(..call.request_index).count();
        }
        self.requests = whole
            .requests
            .iter()
            .zip(0..)
            .map(|(trace, index)| (trace.request.0, index))
            .collect();
    }
}
