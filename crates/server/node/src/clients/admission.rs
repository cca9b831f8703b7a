//! Admits the reads and writes of a connection by the size of the stored values, which no request announces.
//!
//! A get first reserves a guess, and tells the core how large a value that allows. The core drops a larger one and
//! reports its size, and the get is repeated once that much is reserved. So a wrong guess costs time, but no memory.

use cartwheel_core::{ClientError, ClientOp, Overload};
use cartwheel_riak::serve::{Failure, Reply, Step};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::connection::ClientConnection;
use super::memory::{COPIES, MemoryBudget, NoMemory, Reservation, UNCHARGED_BYTES};
use crate::server::ClientCall;

/// The first guess, the size that the core reports, and one more in case the value is growing.
const READS_MAX: usize = 4;
/// The most memory that building a part of a set or map was measured to take, relative to its size.
const BUILD_FACTOR: usize = 17;

/// The memory of the response that a connection is preparing or sending.
#[derive(Debug)]
pub(crate) struct ResponseMemory(Mutex<State>);

#[derive(Debug)]
struct State {
    reserved: Reservation,
    /// What the connection's last get has needed.
    last_read_bytes: usize,
    has_body: bool,
}

impl ResponseMemory {
    pub fn new(budget: &Arc<MemoryBudget>) -> Arc<Self> {
        Arc::new(Self(Mutex::new(State {
            reserved: budget.nothing(),
            last_read_bytes: 0,
            has_body: false,
        })))
    }

    /// Says whether the next request may hold memory for its body.
    pub fn begin_request(&self, has_body: bool) {
        self.0.lock().has_body = has_body;
    }

    /// Replaces the reservation. See [`Reservation::resize`].
    pub async fn reserve(&self, bytes: usize) -> Result<(), NoMemory> {
        let has_body = self.0.lock().has_body;
        let mut reserved = self.0.lock().reserved.take();
        let result = if has_body {
            reserved.overdraw(bytes).await
        } else {
            reserved.resize(bytes).await
        };
        self.0.lock().reserved = reserved;
        result
    }

    /// See [`Reservation::grow`].
    pub async fn grow(&self, bytes: usize) -> Result<(), NoMemory> {
        let mut reserved = self.0.lock().reserved.take();
        let result = reserved.grow(bytes).await;
        self.0.lock().reserved = reserved;
        result
    }

    /// Returns the reservation for a response of `bytes`, to be held until that is sent. Fails if the response must be
    /// dropped. That only happens to one that the request could not foresee, such as the siblings that another node
    /// returns for a put.
    pub fn hand_over(&self, bytes: usize) -> Result<Option<Reservation>, NoMemory> {
        let reserved = &mut self.0.lock().reserved;
        // The response may be a slice of a larger record.
        reserved.resize_for_response(bytes.max(reserved.bytes() / COPIES))?;
        Ok((reserved.bytes() > 0).then(|| reserved.take()))
    }

    /// Reserves what is likely to suffice for a get and is free now, and returns its size.
    fn guess(&self, budget: &MemoryBudget) -> usize {
        let state = &mut *self.0.lock();
        let spare = budget.spare();
        let bytes = if spare > 0 {
            spare.max(state.last_read_bytes)
        } else {
            0
        };
        if state.reserved.try_resize(bytes) {
            bytes.max(UNCHARGED_BYTES)
        } else {
            UNCHARGED_BYTES
        }
    }

    fn settle(&self, bytes: usize) {
        let state = &mut *self.0.lock();
        state.last_read_bytes = with_margin(bytes);
        state.reserved.try_resize(bytes);
    }
}

/// Returns the size of a value that a get has dropped, because it was over its limit.
pub(crate) fn size_of_dropped_value(result: &Result<Reply, Failure>) -> Option<usize> {
    match result.as_ref().err()?.error {
        ClientError::Overloaded {
            limit,
            cause: Overload::Memory,
        } => Some(limit as usize),
        _ => None,
    }
}

/// Lets a value grow a little between two reads.
pub(crate) fn with_margin(bytes: usize) -> usize {
    bytes + bytes / 8
}

impl From<NoMemory> for Failure {
    fn from(_: NoMemory) -> Self {
        ClientError::Overloaded {
            limit: 0,
            cause: Overload::Memory,
        }
        .into()
    }
}

impl ClientConnection {
    /// Runs `step` once the memory for its key's value is reserved.
    pub(super) async fn admit(&self, step: Step, began: Instant) -> Result<Reply, Failure> {
        let op_bytes = match &step.op {
            ClientOp::Get(_) => return self.read(step, began).await,
            ClientOp::Put { value, .. } => value.bytes(),
            ClientOp::Update { op, .. } => op.value_bytes(),
            ClientOp::Touch(_) => 0,
            ClientOp::Merge { siblings, .. } => siblings.value_bytes(),
        };

        let built_bytes = match &step.op {
            ClientOp::Update { op, .. } => op.written_bytes() as usize * BUILD_FACTOR,
            _ => 0,
        };
        // A write cannot be repeated, so it goes by what the store knows. The reservation of a large body covers the
        // value that it replaces.
        let is_small = op_bytes < cartwheel_store::LARGE_RECORD_BYTES as u64;
        let mut bytes = built_bytes;
        if is_small && self.api.inspector.may_be_large(&step.key) {
            bytes += COPIES * with_margin(self.api.bodies.body_bytes_max);
        }
        if bytes <= UNCHARGED_BYTES {
            return self.call(step, began).await;
        }

        self.memory.reserve(bytes).await?;
        let received_at = received_at(&step, began);
        self.call(step, received_at).await
    }

    async fn read(&self, step: Step, began: Instant) -> Result<Reply, Failure> {
        let mut sent_at = began;
        let mut reserved = self.memory.guess(&self.api.bodies.budget);
        for _ in 0..READS_MAX {
            let limited = step
                .clone()
                .reading_at_most(reserved.max(UNCHARGED_BYTES) / COPIES);
            let result = self.call(limited, sent_at).await;
            let Some(bytes) = size_of_dropped_value(&result) else {
                let answer = result.as_ref().map(|reply| &reply.answer);
                let bytes = answer.map_or(0, |answer| answer.siblings.memory_bytes());
                self.memory.settle(COPIES * bytes as usize);
                return result;
            };

            reserved = COPIES * with_margin(bytes);
            self.memory.reserve(reserved).await?;
            sent_at = received_at(&step, began);
        }
        let limit = self.api.bodies.budget.total();
        Err(NoMemory::Now { limit }.into())
    }

    /// Passes `step` to the server task. Fails immediately if too many requests are queued.
    async fn call(&self, step: Step, received_at: Instant) -> Result<Reply, Failure> {
        let (answer, response) = oneshot::channel();
        let call = ClientCall {
            step,
            socket: self.socket.clone(),
            answer,
            received_at,
        };

        // If the node is stopping, a timeout tells the client that a put may or may not have happened.
        let stopping = Err(ClientError::Timeout { needed: 1, got: 0 }.into());
        match self.api.client_calls.try_send(call) {
            Ok(()) => response.await.unwrap_or(stopping),
            Err(mpsc::error::TrySendError::Closed(_)) => stopping,
            Err(mpsc::error::TrySendError::Full(_)) => {
                let limit = u32::try_from(self.api.client_calls.max_capacity()).unwrap_or(u32::MAX);
                Err(ClientError::Overloaded {
                    limit,
                    cause: Overload::Requests,
                }
                .into())
            }
        }
    }
}

/// The wait for memory counts towards a client's own timeout. Deducting it from the default one would also deny a
/// large value its extra time.
fn received_at(step: &Step, began: Instant) -> Instant {
    if step.timeout.is_some() {
        began
    } else {
        Instant::now()
    }
}
