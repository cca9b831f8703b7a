//! Recording of the clients' requests, and of how each attempt ends.

use cartwheel_core::id::CallId;
use cartwheel_core::{Answer, ClientError, ClientRequest, Key};

use super::Recorder;
use crate::trace::describe;
use crate::trace::fields::Fields;
use crate::trace::recording::{Arrival, Detail, Lane, MessageKind, MessageOutcome, RequestTrace, StepKind};
use crate::util::index::{ClientIndex, NodeIndex};
use crate::world::clock::{Clock, EPOCH_US};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// A message's kind, and its contents both as text and as structured fields.
type Description = (MessageKind, String, Fields);

/// One attempt of a request, with the indexes of its messages and of its request in the recording.
#[derive(Clone, Copy, Debug)]
pub(super) struct Call {
    client: u32,
    pub request_message: usize,
    pub response_message: Option<usize>,
    pub request_index: usize,
    /// Whether the client has crashed or timed out.
    is_abandoned: bool,
    /// Whether a message of this call was lost.
    is_cut_off: bool,
}

impl Recorder {
    pub fn add_client(&mut self) {
        self.recording.clients += 1;
    }

    pub fn set_request_due(&mut self, call: CallId, due_ns: u64) {
        let message = self.calls.get(&call).map(|call| call.request_message);
        self.set_due(message, due_ns);
    }

    pub fn set_response_due(&mut self, call: CallId, due_ns: u64) {
        let message = self.calls.get(&call).and_then(|call| call.response_message);
        self.set_due(message, due_ns);
    }

    fn set_due(&mut self, message: Option<usize>, due_ns: u64) {
        let Some(message) = message.and_then(|message| self.recording.messages.get_mut(message)) else {
            return;
        };
        if message.outcome == MessageOutcome::UnderWay(None) {
            message.outcome = MessageOutcome::UnderWay(Some(due_ns));
        }
    }

    /// Records that a request or its response is sent. Returns the index of the message.
    fn send_client_message(
        &mut self,
        at: u64,
        (from, to): (Lane, Lane),
        description: Description,
        request_index: usize,
    ) -> usize {
        let message = self.recording.messages.len();
        let outcome = MessageOutcome::UnderWay(None);
        let trace = self.recording.requests[request_index].message(at, (from, to), description, outcome);
        self.add_messages([trace]);
        self.message_step(at, from, StepKind::Send, message);
        message
    }

    pub fn record_request(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        client: ClientIndex,
        node: NodeIndex,
        request: &ClientRequest,
    ) {
        let client = client.index();
        let at = snapshot.at_ns;

        // A retry has the ID of its first attempt, and is added to the same trace.
        let request_id = request.request.0;
        let request_index = *self.requests.entry(request_id).or_insert_with(|| {
            if let Some(close_ups) = &mut self.close_ups {
                close_ups.record_request(snapshot, client, request);
            }
            self.recording
                .requests
                .push(RequestTrace::new(request, client, at));
            self.recording.requests.len() - 1
        });
        self.recording.requests[request_index].begin_attempt(node.index(), at);

        let lanes = (Lane::Client(client), Lane::Node(node.index()));
        let description = describe::request(request, snapshot.truth);
        let request_message = self.send_client_message(at, lanes, description, request_index);

        let call = Call {
            client,
            request_message,
            response_message: None,
            request_index,
            is_abandoned: false,
            is_cut_off: false,
        };
        self.calls.insert(request.call, call);
    }

    pub(super) fn record_request_arrival(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        request: &ClientRequest,
    ) {
        let Some(&Call { request_message, .. }) = self.calls.get(&request.call) else {
            return;
        };

        let at = snapshot.at_ns;
        self.recording.messages[request_message].outcome = MessageOutcome::Heard(at);
        let step = self.message_step(at, Lane::Node(node.index()), StepKind::Receive, request_message);
        step.detail = Some(Box::new(Detail::Arrival(arrival(snapshot, node, &request.key))));
        self.end_abandoned_call(request.call);
    }

    pub(super) fn record_response_sent(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeIndex,
        id: CallId,
        result: &Result<Answer, ClientError>,
    ) {
        let waiting = self.calls.get(&id).filter(|call| !call.is_abandoned);
        let Some(mut call) = waiting.copied() else { return };

        let lanes = (Lane::Node(node.index()), Lane::Client(call.client));
        let description = describe::response(result, snapshot.truth);
        let message = self.send_client_message(snapshot.at_ns, lanes, description, call.request_index);
        call.response_message = Some(message);
        self.calls.insert(id, call);
    }

    /// Records that the node of `call` is down, and misses the request if it is still in flight.
    pub fn record_broken_connection(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let Some(Call { request_message, .. }) = self.calls.get(&call).copied() else {
            return;
        };

        let message = &mut self.recording.messages[request_message];
        if let MessageOutcome::UnderWay(_) = message.outcome {
            let to = message.to;
            message.outcome = MessageOutcome::Unheard(snapshot.at_ns);
            self.message_step(snapshot.at_ns, to, StepKind::Unheard, request_message);
        }
        self.end_abandoned_call(call);
    }

    fn end_abandoned_call(&mut self, call: CallId) {
        if self.calls.get(&call).is_some_and(|call| call.is_abandoned) {
            self.calls.remove(&call);
        }
    }

    /// Records the loss of the request of `call`, of its response, or of the notice that its connection
    /// broke.
    pub fn record_lost_client_message(&mut self, call: CallId) {
        let Some(call) = self.calls.get_mut(&call) else {
            return;
        };
        call.is_cut_off = true;
        let message = &mut self.recording.messages[call.response_message.unwrap_or(call.request_message)];
        if let MessageOutcome::UnderWay(_) = message.outcome {
            message.outcome = MessageOutcome::Lost;
        }
    }

    /// Records that a client crashes, and so misses the response.
    pub fn record_client_crash(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let text = "the client crashes; it will retry";
        self.abandon_call(snapshot.at_ns, call, "the client crashed", text);
    }

    /// Records that a client times out, and so ignores any later response.
    pub fn record_client_timeout(&mut self, snapshot: &ClusterSnapshot<'_>, call: CallId) {
        let text = "the client times out waiting for a response";
        self.abandon_call(snapshot.at_ns, call, "the client timed out", text);
    }

    fn abandon_call(&mut self, at: u64, call: CallId, outcome: &str, text: &str) {
        let Some(entry) = self.calls.get_mut(&call) else {
            return;
        };
        entry.is_abandoned = true;
        let Call {
            client,
            request_message,
            response_message,
            request_index,
            is_cut_off,
            ..
        } = *entry;

        if !is_cut_off && let Some(message) = response_message {
            self.recording.messages[message].outcome = MessageOutcome::Unheard(at);
        }

        // Only a request that is still in flight can have more steps.
        let request_outcome = self.recording.messages[request_message].outcome;
        if !matches!(request_outcome, MessageOutcome::UnderWay(_)) {
            self.calls.remove(&call);
        }

        self.recording.requests[request_index].end_attempt(at, false, outcome.into());
        self.break_request(at, client, request_index, text);
    }

    /// Adds the step at which a client's attempt ends without a response.
    fn break_request(&mut self, at: u64, client: u32, request_index: usize, text: &str) {
        let trace = &self.recording.requests[request_index];
        let request_id = trace.request;
        let keys = vec![trace.key.clone()];

        let step = self.step(at, Lane::Client(client), StepKind::Broken);
        step.keys = keys;
        step.request = Some(request_id);
        step.text = text.into();
    }

    /// Records that a response reaches its client. `result` is `None` if the connection broke instead.
    pub fn record_response_arrival(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        call: CallId,
        result: Option<&Result<Answer, ClientError>>,
    ) {
        let waiting = self.calls.remove(&call).filter(|call| !call.is_abandoned);
        let Some(Call {
            client,
            response_message,
            request_index,
            ..
        }) = waiting
        else {
            return;
        };

        let at = snapshot.at_ns;
        let outcome = match result {
            Some(Ok(_)) => "ok".into(),
            Some(Err(error)) => error.to_string(),
            None => "the connection broke".into(),
        };
        self.recording.requests[request_index].end_attempt(at, matches!(result, Some(Ok(_))), outcome);
        if let Some(close_ups) = &mut self.close_ups
            && let Some(Ok(answer)) = result
        {
            close_ups.record_response(
                snapshot,
                &self.recording.requests[request_index],
                &answer.siblings,
            );
        }

        match response_message {
            Some(message) if result.is_some() => {
                self.recording.messages[message].outcome = MessageOutcome::Heard(at);
                self.message_step(at, Lane::Client(client), StepKind::Receive, message);
            }
            _ => self.break_request(
                at,
                client,
                request_index,
                "the connection broke before a response arrived",
            ),
        }
    }
}

fn arrival(snapshot: &ClusterSnapshot<'_>, node: NodeIndex, key: &Key) -> Arrival {
    let clock = snapshot.processes[node.position()].clock;
    // The resolution is recorded separately, so the lead must not include the rounding to a whole tick.
    let unrounded = Clock { tick_us: 1, ..clock };
    Arrival {
        homes: snapshot.read_homes(node.id(), key).to_vec(),
        wall: clock.read(snapshot.at_ns).wall,
        lead_us: unrounded.lead_us(snapshot.at_ns) - EPOCH_US,
        tick_us: clock.tick_us as u64,
    }
}
