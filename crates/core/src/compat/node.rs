//! The public interface of a node.

use alloc::vec::Vec;

use super::Frozen;
use super::boundary::{Input, NodeInput, Outbox, Output};
use crate::internal;
use crate::io::config::{Boot, Config};
use crate::io::node_config::NodeConfig;
use crate::io::storage::StorageError;
use crate::model::time::{Instant, Now};
use crate::node::Status;

/// One node of a cluster, as a state machine without I/O. The [crate documentation](crate) has the details.
/// In short:
///
/// - Open the store, create the node with [`Node::start`], and carry out the outputs in the outbox.
/// - Pass every client request, peer message and storage completion to [`Node::handle`].
/// - Call [`Node::handle`] with [`Input::Timeout`] soon after [`Node::next_timeout`], but not earlier.
///
/// To simulate a crash, drop the `Node`. Everything that it must remember is in the store.
///
/// ```
/// # use cartwheel_core::id::{NodeId, StoreId};
/// # use cartwheel_core::{Boot, Config, Input, Node, Outbox, Output, ring::Ring, time::Now};
/// # let members = ["n1", "n2", "n3"].map(NodeId::from_name);
/// # let config = Config::new(members[0], Ring::new(&members, 8, 3).expect("a valid ring"));
/// # let boot = Boot { store: StoreId(1), number: 1, continuous_since: 1, owed: vec![], cluster: None, seed: [7; 32] };
/// let mut now = Now::default();
/// let mut out = Outbox::new();
/// let mut node = Node::start(config.into(), boot, now, &mut out);
///
/// // With no other input, time passes until the first timeout. The node then contacts its peers.
/// now.monotonic = node.next_timeout().expect("a node always has work");
/// node.handle(now, Input::Timeout, &mut out);
/// assert!(out.drain().any(|output| matches!(output, Output::Send { .. })));
/// ```
#[derive(Debug)]
pub struct Node {
    node: internal::Node,
    outbox: internal::Outbox,
}

impl Node {
    /// Creates a node that has just started.
    ///
    /// # Panics
    ///
    /// Panics if `config` does not [validate](Config::validate).
    pub fn start(config: NodeConfig, boot: Boot, now: Now, out: &mut Outbox) -> Self {
        let mut outbox = internal::Outbox::new();
        let mut node = Self {
            node: internal::Node::start(config, boot, now, &mut outbox),
            outbox,
        };
        node.pass_outputs_on(now, out);
        node
    }

    /// Starts a node with the settings of [`NodeConfig::of_former_driver`].
    #[deprecated(
        since = "0.1.2",
        note = "turns off sloppy reads, the limit on the store's queue, the announcement of features and \
                the comparison of clocks; use `Node::start(config.into(), ..)`"
    )]
    pub fn new(config: Config, boot: Boot, now: Now, out: &mut Outbox) -> Self {
        Self::start(NodeConfig::of_former_driver(config), boot, now, out)
    }

    /// Calls [`Node::handle_input`] with an [`Input`].
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Outbox) {
        self.handle_input(now, input.into(), out);
    }

    /// Handles one input that arrived at `now`, and adds the resulting outputs to `out`. This is the only way
    /// to change a node.
    pub fn handle_input(&mut self, now: Now, input: NodeInput, out: &mut Outbox) {
        self.node.handle(now, input.into_open(), &mut self.outbox);
        self.pass_outputs_on(now, out);
    }

    /// Returns the time at which the driver must call [`Node::handle`] with [`Input::Timeout`].
    pub fn next_timeout(&self) -> Option<Instant> {
        self.node.next_timeout()
    }

    /// Returns a read-only view of the node's state, which borrows the node and copies nothing.
    pub fn status(&self) -> Status<'_> {
        self.node.status()
    }

    /// Checks the invariants that must hold between two inputs. Simulators and tests call this after each
    /// [`Node::handle`].
    ///
    /// # Panics
    ///
    /// Panics if the state is inconsistent. The checks assume that peers follow the protocol, so do not call
    /// this in production.
    pub fn check_invariants(&self) {
        self.node.check_invariants();
    }

    fn pass_outputs_on(&mut self, now: Now, out: &mut Outbox) {
        let mut index_matches = Vec::new();
        for output in self.outbox.drain() {
            if let internal::Output::Storage(request) = &output
                && let internal::StorageOp::MatchIndex(_) = request.op
            {
                index_matches.push(request.ticket);
                continue;
            }

            // A newer kind of message is dropped, as a peer on an earlier release would drop it.
            let may_be_lost = matches!(output, internal::Output::Send { .. } | internal::Output::Event(_));
            match Output::from_open(output) {
                Some(output) => out.0.push(output),
                None => assert!(
                    may_be_lost,
                    "a setting needs an output that this interface does not have"
                ),
            }
        }

        // The released store has no such operation, so the listing keeps the entry that one home has.
        for &ticket in &index_matches {
            let result = Err(StorageError::Failed);
            let failure = internal::StorageCompletion::Found { ticket, result };
            self.node
                .handle(now, internal::Input::Storage(failure), &mut self.outbox);
        }
        if !index_matches.is_empty() {
            self.pass_outputs_on(now, out);
        }
    }
}
