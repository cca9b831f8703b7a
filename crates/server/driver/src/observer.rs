//! What the rest of the node sees of the driver.

use bytes::Bytes;
use cartwheel_core::id::CallId;
use cartwheel_core::listing::{ListingError, Query};
use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Input, Node, Output};
use cartwheel_riak::serve::Step;
use cartwheel_store::StoreHandle;

use crate::inputs::ClientCall;
use crate::peers::Peers;
use cartwheel_runtime::tasks::Crash;

/// The core, and the resources that its outputs go to.
pub struct State {
    pub node: Node,
    /// When the current round started. The core is given this time with every input in the round.
    pub now: Now,
    pub store: StoreHandle,
    pub peers: Peers,
}

/// Watches the core for logs, metrics and recordings. It runs on the server task, so it must not block.
pub trait Observer: Send + 'static {
    /// Sees the calls of a round before any of them is admitted.
    fn on_client_calls(&mut self, calls: &[ClientCall]);

    fn on_call_admitted(
        &mut self,
        state: &State,
        call: CallId,
        step: &Step,
        received_at: tokio::time::Instant,
    );

    /// Sees an input before the core does. `bytes` is the encoded message, if the input came from a peer.
    fn on_input(&mut self, state: &State, input: &Input, bytes: Option<&Bytes>);

    /// Sees the outputs of that input before any of them is executed.
    fn on_outputs(&mut self, state: &State, outputs: &[Output]);

    fn on_listing_failed(&mut self, query: &Query, error: &ListingError);

    /// Is called before the task waits for more inputs.
    fn finish_round(&mut self, state: &State);

    /// Returns when the next round must start, even if no input arrives.
    fn next_wakeup(&self) -> Option<Instant>;

    /// An error stops the node.
    fn check(&self) -> Result<(), Crash>;
}
