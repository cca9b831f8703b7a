//! Limits on running and queued password checks. Requests with the same name and password share one check,
//! because a client often opens many connections at once.
//!
//! A check is deliberately slow, so without a limit, clients that guess passwords could stall everyone else.
//! There is also a per-address limit, so that a single address cannot exhaust the global one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

const RUNNING_MAX: usize = 2;
const QUEUED_MAX: usize = 256;
const PER_ADDRESS_MAX: usize = 64;

pub(super) struct PasswordChecks {
    running: Arc<Semaphore>,
    queue: Arc<Mutex<Queue>>,
}

/// The pending checks, keyed by the HMAC of their credentials, with each one's client address and result.
type Queue = BTreeMap<Vec<u8>, (IpAddr, CheckResult)>;

/// Whether the password is correct, or `None` until the check finishes. If the check is cancelled, the sender
/// is dropped without a result.
pub(super) type CheckResult = watch::Receiver<Option<bool>>;

pub(super) enum QueuedCheck {
    /// The caller has to run the check.
    New(QueueSlot),
    /// An identical check is already queued.
    Shared(CheckResult),
}

/// A check's place in the queue, which it gives up when dropped.
pub(super) struct QueueSlot {
    queue: Arc<Mutex<Queue>>,
    code: Vec<u8>,
    result: watch::Sender<Option<bool>>,
}

impl PasswordChecks {
    pub fn new() -> Self {
        Self {
            running: Arc::new(Semaphore::new(RUNNING_MAX)),
            queue: Arc::default(),
        }
    }

    /// Queues a check, or returns `None` if the queue is full or `address` has used up its share. `code` is
    /// the HMAC of the credentials, so checks with the same code have the same result.
    pub fn enqueue(&self, address: IpAddr, code: &[u8]) -> Option<QueuedCheck> {
        let mut queue = self.queue.lock();
        if let Some((_, result)) = queue.get(code) {
            return Some(QueuedCheck::Shared(result.clone()));
        }

        let of_address = queue.values().filter(|(from, _)| *from == address).count();
        if queue.len() >= QUEUED_MAX || of_address >= PER_ADDRESS_MAX {
            return None;
        }

        let (result, receiver) = watch::channel(None);
        queue.insert(code.to_vec(), (address, receiver));
        Some(QueuedCheck::New(QueueSlot {
            queue: Arc::clone(&self.queue),
            code: code.to_vec(),
            result,
        }))
    }

    /// Waits until the check may run. It counts as running until the returned value is dropped.
    pub async fn start(&self, _: &QueueSlot) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.running).acquire_owned().await.ok()
    }
}

impl QueueSlot {
    pub fn finish(&self, is_correct: bool) {
        self.result.send_replace(Some(is_correct));
    }
}

impl Drop for QueueSlot {
    fn drop(&mut self) {
        self.queue.lock().remove(&self.code);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl PasswordChecks {
        /// Prevents all checks from running until the returned value is dropped.
        pub async fn block_all(&self) -> OwnedSemaphorePermit {
            Arc::clone(&self.running)
                .acquire_many_owned(RUNNING_MAX as u32)
                .await
                .expect("the semaphore is never closed")
        }
    }

    /// Enqueues a check that no other request shares.
    fn enqueue(checks: &PasswordChecks, address: IpAddr) -> Option<QueuedCheck> {
        checks.enqueue(address, &cartwheel_runtime::random::<16>())
    }

    fn address(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[test]
    fn one_address_cannot_fill_the_queue() {
        let checks = PasswordChecks::new();
        let mut of_address: Vec<_> = (0..PER_ADDRESS_MAX)
            .map(|_| enqueue(&checks, address(1)).expect("the queue is not full"))
            .collect();
        assert!(enqueue(&checks, address(1)).is_none());
        assert!(enqueue(&checks, address(2)).is_some());
        of_address.pop();
        assert!(
            enqueue(&checks, address(1)).is_some(),
            "a slot in the queue is free again"
        );
    }

    #[test]
    fn the_queue_is_limited_and_forgets_finished_checks() {
        let checks = PasswordChecks::new();
        let all: Vec<_> = (0..QUEUED_MAX)
            .map(|number| enqueue(&checks, address((number % 8) as u8)).expect("the queue is not full"))
            .collect();
        assert!(enqueue(&checks, address(100)).is_none());
        drop(all);
        assert!(checks.queue.lock().is_empty());
    }
}
