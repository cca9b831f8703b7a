//! Enforces the time limit of clients. Only a paused node or a lost message can exceed it: otherwise the node responds in time, or
//! the connection breaks.

use cartwheel_core::ClientError;
use cartwheel_core::id::CallId;

use super::workload::AttemptFailure;
use super::{Call, Event, Simulator};
use crate::scenario::Span;

/// The time that a client waits in addition to the timeout of its request, so that a node can report a timeout itself.
const RESPONSE_TIME_NS: u64 = 100_000_000;

impl Simulator<'_> {
    /// Returns when a client gives up an attempt that reaches its node at `arrives_ns`.
    pub(super) fn call_expires_ns(&self, arrives_ns: u64, timeout: Option<Span>) -> u64 {
        let timeout = timeout.unwrap_or(self.scenario.cluster.request_timeout);
        arrives_ns.saturating_add(timeout.ns()).saturating_add(RESPONSE_TIME_NS)
    }

    /// Lets clients give up their pending calls to `node`, which has just been paused, when these expire.
    pub(super) fn limit_calls_to(&mut self, node: u32) {
        self.oracle.node_outages.on_pause(self.now, node, self.processes[node as usize].paused_until_ns);
        for (call, Call { expires_ns, .. }) in self.calls.iter().filter(|(_, call)| call.node == node) {
            self.queue.push((*expires_ns).max(self.now), Event::ClientTimeout { call: *call });
        }
    }

    /// Ends an attempt, unless the client has received the response. The node may carry out the request later, but the
    /// client ignores the response.
    pub(super) fn expire_call(&mut self, call: CallId) {
        if self.host.is_some() {
            let Some(running) = self.calls.remove(&call) else { return };
            self.record(|recorder, snapshot| recorder.record_client_timeout(snapshot, call));
            return self.end_application_call(call, &running, Err(AttemptFailure::Disconnected), true);
        }
        let Some(client) = self.abandon_call(call) else { return };
        self.record(|recorder, snapshot| recorder.record_client_timeout(snapshot, call));
        let timeout = ClientError::Timeout { needed: 1, got: 0 };
        let next = self.clients.on_response(client, self.now, Some(Err(timeout)), true);
        self.schedule_client(client, next);
    }
}
