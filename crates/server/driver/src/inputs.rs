//! What other tasks send to the server task, and the channels that carry it. A channel is bounded unless the core limits
//! its messages itself.

use cartwheel_core::storage::StorageCompletion;
use cartwheel_riak::serve::{Failure, Reply, Step};
use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use crate::peers::listener::PeerInput;
use crate::server::{ListingCall, Server};
use cartwheel_runtime::socket::SocketView;
use cartwheel_runtime::stop::StopSignal;

/// The maximum number of inputs taken from one channel before the others get a turn.
pub(crate) const BATCH_MAX: usize = 256;
/// The capacity of the channel for peer messages. When it is full, the tasks that read from peers wait.
pub const MESSAGES_MAX: usize = 4096;

pub(crate) type ReplySender = oneshot::Sender<Result<Reply, Failure>>;

/// A client's read or write of one key, on its way to the server task.
#[derive(Debug)]
pub struct ClientCall {
    pub step: Step,
    pub socket: SocketView,
    pub received_at: tokio::time::Instant,
    pub answer: ReplySender,
}

impl ClientCall {
    /// Creates the channel to the server task, with room for as many requests as the node may run
    /// concurrently. A smaller channel would reject part of a burst that the node could handle.
    pub fn channel(requests_max: u32) -> (mpsc::Sender<Self>, mpsc::Receiver<Self>) {
        mpsc::channel(requests_max as usize)
    }
}

type Work<O> = Box<dyn FnOnce(&mut Server<O>) + Send>;

/// Any other request to the server task.
pub enum Request<O> {
    /// A function for the task to call between two rounds. It must not block.
    Run(Work<O>),
    List(ListingCall),
}

pub struct Inputs<O> {
    pub client_calls: mpsc::Receiver<ClientCall>,
    pub peer: mpsc::Receiver<PeerInput>,
    /// Unbounded, because the store must never block on the server task while the server task is waiting for
    /// the store. The core's `storage_inflight_max` bounds the number of completions.
    pub completions: mpsc::UnboundedReceiver<Vec<StorageCompletion>>,
    pub requests: mpsc::Receiver<Request<O>>,
    pub stop: StopSignal,
}

/// The inputs of one round. The buffers are reused for the next.
#[derive(Default)]
pub(crate) struct Round {
    pub completions: Vec<Vec<StorageCompletion>>,
    pub peer_inputs: Vec<PeerInput>,
    pub client_calls: Vec<ClientCall>,
}

impl Round {
    /// Adds the inputs that are already queued, up to [`BATCH_MAX`] of each kind.
    pub fn fill<O>(&mut self, inputs: &mut Inputs<O>) {
        while self.completions.len() < BATCH_MAX
            && let Ok(completions) = inputs.completions.try_recv()
        {
            self.completions.push(completions);
        }
        take_queued(&mut inputs.peer, &mut self.peer_inputs);
        take_queued(&mut inputs.client_calls, &mut self.client_calls);
    }

    pub fn len(&self) -> usize {
        self.completions.len() + self.peer_inputs.len() + self.client_calls.len()
    }
}

fn take_queued<T>(channel: &mut mpsc::Receiver<T>, batch: &mut Vec<T>) {
    // Polling an empty channel would replace the task's waker.
    if !channel.is_empty() {
        channel.recv_many(batch, BATCH_MAX - batch.len()).now_or_never();
    }
}

/// Returns whether the channel can still deliver inputs. The main loop must not poll a closed, empty channel,
/// which is always ready and would make it spin.
pub(crate) fn is_open<T>(channel: &mpsc::Receiver<T>) -> bool {
    !(channel.is_closed() && channel.is_empty())
}
