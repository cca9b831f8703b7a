//! Executes the core's outputs: replies to callers, messages to peers, and requests to the store.

use cartwheel_core::id::CallId;
use cartwheel_core::storage::{StorageOp, StorageRequest};
use cartwheel_core::{ClientReply, Event, Output};
use cartwheel_link::Priority;
use cartwheel_riak::serve::{Failure, Reply};

use super::Server;
use crate::error::RunError;
use crate::observer::Observer;
use crate::planted_bugs::PlantedBug;

impl<O: Observer> Server<O> {
    pub(super) fn execute_outputs(&mut self) {
        let mut out = std::mem::take(&mut self.out);
        let mut not_applied = None;
        let mut partial = None;
        for output in out.drain() {
            match output {
                Output::Reply(reply) => self.on_client_reply(reply, not_applied),
                Output::AdminReply(reply) => {
                    if let Some(caller) = self.admin_calls.remove(&reply.call) {
                        caller(&self.state, reply);
                    }
                }
                Output::Listing(reply) => self.on_listing_part(reply, partial),
                Output::Contact { node, contact } => self.state.peers.on_contact(node, &contact),
                Output::Send { to, message } => {
                    let message = Box::new(message);
                    let priority = Priority::of(&message, |op| self.state.node.status().purpose_of(op));
                    self.state.peers.send(to, message, priority);
                }
                Output::Storage(request) => self.on_storage_request(request),
                // The reply to this call is the next output.
                Output::Event(Event::NotApplied { call }) => not_applied = Some(call),
                Output::Event(Event::ListingPartial { call }) => partial = Some(call),
                Output::Event(event) => self.on_event(&event),
                Output::StartOver { seen, number } => {
                    self.stop_reason = Some(RunError::Outdated { seen, number });
                }
            }
        }
        self.out = out;
    }

    /// Sends a reply to its client. `not_applied` is a call whose write is known to have had no effect.
    fn on_client_reply(&mut self, reply: ClientReply, not_applied: Option<CallId>) {
        let Some((key, client)) = self.calls.remove(&reply.call) else {
            return;
        };
        let result = match reply.result {
            Ok(answer) => Ok(Reply {
                homes: self.state.node.status().homes_among(&key, &answer.by),
                answer,
            }),
            Err(error) => Err(Failure {
                error,
                is_not_applied: not_applied == Some(reply.call),
            }),
        };
        // The client may have disconnected.
        drop(client.send(result));
    }

    /// Serves a read from the cache if possible, and otherwise queues the request until the round ends.
    fn on_storage_request(&mut self, request: StorageRequest) {
        if let StorageOp::SaveCluster { cluster } = &request.op {
            self.awaits_first_save = false;
            self.state.peers.on_cluster_saved(cluster);
        }

        match self.state.store.read_cached(&request) {
            Some(completion) => self.cached_reads.push_back(completion),
            None if self.state.store.may_read_large(&request) => {
                self.storage_requests.extend(self.large_reads.admit(request));
            }
            None => self.storage_requests.push(request),
        }
    }

    fn on_event(&mut self, event: &Event) {
        match event {
            Event::Suspected { .. } => self.on_suspected(),
            Event::Alive { node } => self.state.peers.retry_now(*node),
            Event::MemberChanged { node, status } => {
                self.state.peers.on_status(*node, *status);
                self.check_members();
            }
            Event::StoreStalled { ticket } => self.state.store.cancel(*ticket),
            _ => {}
        }
    }

    fn on_suspected(&mut self) {
        if self.state.peers.planted_bug() == Some(PlantedBug::CallsRenumbered)
            && let Some(oldest) = self.calls.keys().min()
        {
            self.next_call = oldest.0 - 1;
        }
    }
}
