//! The node's budget of memory for client requests, `bodies_bytes_max`.
//!
//! A request reserves bytes before it reads a body or a value, and keeps them until its response is sent. If
//! they are not free, it waits for its turn, and is then refused as overloaded.
//!
//! Bodies announce their size, but stored values do not, so a get reserves a guess (`admission.rs`). A page of an
//! export, import or rollback divides its memory among its gets in the same way. The store knows which keys have
//! had a large record. Requests for those wait for memory at once, and a node reads only a few such records at a
//! time, also for its peers.
//!
//! A put that returns siblings from another node cannot know their size, and cannot be repeated. Such responses
//! may take half the budget again. Beyond that they are dropped, which leaves the client in doubt, as a timeout
//! does: HTTP answers 503, and protocol buffers close the connection.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use cartwheel_riak::{http, pb};
use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;

use crate::admin::error::{AdminError, AdminErrorKind};

/// A connection runs one request at a time, so `connections_max` bounds what is not charged. Requests of this size
/// never wait.
pub(crate) const UNCHARGED_BYTES: usize = 16 << 10;
/// Reservations up to this size have an eighth of the budget to themselves.
const SMALL_BYTES_MAX: usize = 256 << 10;
/// Bytes in flight take twice their size, because they are decoded or encoded once.
pub(crate) const COPIES: usize = 2;
/// Leaves a client time to try another node.
const WAIT_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct MemoryBudget {
    small: Pool,
    large: Pool,
    /// For responses whose size nobody could know beforehand, once the others are full.
    unforeseen: Pool,
    /// Held by the request that has waited longest.
    turn: Mutex<()>,
    waiting: AtomicUsize,
    freed: Notify,
}

#[derive(Debug)]
struct Pool {
    total: usize,
    used: AtomicUsize,
}

impl Pool {
    fn new(total: usize) -> Self {
        Self {
            total,
            used: AtomicUsize::new(0),
        }
    }

    fn try_take(&self, bytes: usize) -> bool {
        self.add_if(bytes, |used| used + bytes <= self.total)
    }

    /// Takes `bytes` even beyond the total, unless others have done so.
    fn try_overdraw(&self, bytes: usize) -> bool {
        self.add_if(bytes, |used| used <= self.total)
    }

    fn add_if(&self, bytes: usize, has_room: impl Fn(usize) -> bool) -> bool {
        let add = |used| has_room(used).then_some(used + bytes);
        self.used
            .try_update(Ordering::SeqCst, Ordering::SeqCst, add)
            .is_ok()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Share {
    Small,
    Large,
    Unforeseen,
}

/// Why memory could not be reserved. `limit` is the whole budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NoMemory {
    /// Other requests are using the memory, so a retry can succeed.
    Now { limit: usize },
    /// The request alone needs more than the limit.
    Ever { limit: usize },
}

impl From<NoMemory> for http::Refusal {
    fn from(error: NoMemory) -> Self {
        match error {
            NoMemory::Now { limit } => Self::BodiesTooLarge { limit },
            NoMemory::Ever { limit } => Self::NeedsTooMuchMemory { limit },
        }
    }
}

impl From<NoMemory> for pb::Refusal {
    fn from(error: NoMemory) -> Self {
        match error {
            NoMemory::Now { limit } => Self::Overloaded { limit },
            NoMemory::Ever { limit } => Self::NeedsTooMuchMemory { limit },
        }
    }
}

impl From<NoMemory> for AdminError {
    fn from(error: NoMemory) -> Self {
        Self::new(
            AdminErrorKind::Overloaded,
            http::Refusal::from(error).to_string().trim_end(),
        )
    }
}

impl MemoryBudget {
    pub fn new(total: usize) -> Arc<Self> {
        Arc::new(Self {
            small: Pool::new(total / 8),
            large: Pool::new(total - total / 8),
            unforeseen: Pool::new(total / 2),
            turn: Mutex::new(()),
            waiting: AtomicUsize::new(0),
            freed: Notify::new(),
        })
    }

    pub fn total(&self) -> usize {
        self.small.total + self.large.total
    }

    pub fn used(&self) -> usize {
        self.small.used.load(Ordering::Relaxed) + self.large.used.load(Ordering::Relaxed)
    }

    /// Returns how much a read may take without knowing its size. All such reads together take at most a quarter of
    /// the budget, and nothing from requests that are waiting.
    pub fn spare(&self) -> usize {
        if self.waiting.load(Ordering::Relaxed) > 0 {
            return 0;
        }
        (self.total() / 4).saturating_sub(self.used()) / 64
    }

    /// Fails if a client's input of this size could never be admitted.
    pub fn check_input(&self, bytes: usize) -> Result<(), NoMemory> {
        let limit = self.total();
        if bytes > limit {
            Err(NoMemory::Ever { limit })
        } else {
            Ok(())
        }
    }

    async fn retry_until(&self, mut has_succeeded: impl FnMut() -> bool) {
        loop {
            let freed = self.freed.notified();
            if has_succeeded() {
                return;
            }
            freed.await;
        }
    }

    pub fn nothing(self: &Arc<Self>) -> Reservation {
        Reservation {
            budget: Arc::clone(self),
            bytes: 0,
            share: Share::Small,
        }
    }
}

/// Bytes of the budget, which are returned when this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    budget: Arc<MemoryBudget>,
    bytes: usize,
    share: Share,
}

impl Reservation {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size, unless the bytes are not free. What is stored must stay readable, so a size beyond the
    /// budget takes all that large requests may have.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let bytes = self.charge_for(bytes);
        if bytes <= self.bytes {
            self.release(self.bytes - bytes);
            return true;
        }

        let is_small = self.share == Share::Small;
        let fits_pool = !is_small || bytes <= SMALL_BYTES_MAX;
        if !(fits_pool && self.pool().try_take(bytes - self.bytes)) {
            if !(is_small && self.budget.large.try_take(bytes)) {
                return false;
            }
            self.release(self.bytes);
            self.share = Share::Large;
        }
        self.bytes = bytes;
        true
    }

    /// Changes the size, and waits if the bytes are not free. A request that waits gives up what it has, so that no two
    /// wait for each other. So the caller must not be using that any more.
    pub async fn resize(&mut self, bytes: usize) -> Result<(), NoMemory> {
        let must_queue =
            bytes > SMALL_BYTES_MAX.max(self.bytes) && self.budget.waiting.load(Ordering::SeqCst) > 0;
        if !must_queue && self.try_resize(bytes) {
            return Ok(());
        }

        self.release(self.bytes);
        let waited = Box::pin(timeout(WAIT_MAX, self.wait_for(bytes))).await;
        waited.map_err(|_| self.refusal())
    }

    /// Like [`Self::resize`], for bytes that are still in use. Waits only if there are none yet.
    pub async fn grow(&mut self, bytes: usize) -> Result<(), NoMemory> {
        if self.bytes == 0 {
            self.resize(bytes).await
        } else if bytes <= self.bytes || self.try_resize(bytes) {
            Ok(())
        } else {
            Err(self.refusal())
        }
    }

    /// Like [`Self::resize`], for a request that also holds a body. It could wait forever for the bodies of others,
    /// or for its own. So it may exceed the budget, once no other does.
    pub async fn overdraw(&mut self, bytes: usize) -> Result<(), NoMemory> {
        if bytes <= SMALL_BYTES_MAX.max(self.bytes) && self.try_resize(bytes) {
            return Ok(());
        }

        self.release(self.bytes);
        let budget = Arc::clone(&self.budget);
        let _waiting = Waiting::begin(&budget.waiting);
        let taken = budget.retry_until(|| budget.large.try_overdraw(bytes));
        Box::pin(timeout(WAIT_MAX, taken))
            .await
            .map_err(|_| self.refusal())?;
        self.share = Share::Large;
        self.bytes = bytes;
        Ok(())
    }

    /// Charges a response that exists already. If this fails, it must be dropped.
    pub fn resize_for_response(&mut self, bytes: usize) -> Result<(), NoMemory> {
        if self.try_resize(bytes) {
            return Ok(());
        }

        self.release(self.bytes);
        if !self.budget.unforeseen.try_overdraw(bytes) {
            return Err(self.refusal());
        }
        self.share = Share::Unforeseen;
        self.bytes = bytes;
        Ok(())
    }

    pub fn take(&mut self) -> Self {
        let nothing = self.budget.nothing();
        std::mem::replace(self, nothing)
    }

    async fn wait_for(&mut self, bytes: usize) {
        let budget = Arc::clone(&self.budget);
        let _waiting = Waiting::begin(&budget.waiting);
        let _turn = if bytes > SMALL_BYTES_MAX {
            Some(budget.turn.lock().await)
        } else {
            None
        };
        budget.retry_until(|| self.try_resize(bytes)).await;
    }

    fn charge_for(&self, bytes: usize) -> usize {
        if bytes <= UNCHARGED_BYTES {
            0
        } else {
            bytes.min(self.budget.large.total)
        }
    }

    fn pool(&self) -> &Pool {
        match self.share {
            Share::Small => &self.budget.small,
            Share::Large => &self.budget.large,
            Share::Unforeseen => &self.budget.unforeseen,
        }
    }

    fn refusal(&self) -> NoMemory {
        let limit = self.budget.total();
        NoMemory::Now { limit }
    }

    fn release(&mut self, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.pool().used.fetch_sub(bytes, Ordering::SeqCst);
        self.bytes -= bytes;
        if self.bytes == 0 {
            self.share = Share::Small;
        }
        if self.budget.waiting.load(Ordering::SeqCst) > 0 {
            self.budget.freed.notify_waiters();
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

/// Counts a waiting request until it is served or cancelled.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn begin(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::SeqCst);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::time::Instant;

    use super::*;

    const MIB: usize = 1 << 20;

    fn holding(budget: &Arc<MemoryBudget>, bytes: usize) -> Reservation {
        let mut reservation = budget.nothing();
        assert!(reservation.try_resize(bytes));
        reservation
    }

    #[tokio::test(start_paused = true)]
    async fn large_requests_are_refused_after_a_wait_while_small_ones_pass() {
        let budget = MemoryBudget::new(8 * MIB);
        let _all = holding(&budget, 100 * MIB);
        let began = Instant::now();

        let small: Vec<_> = (0..4).map(|_| holding(&budget, SMALL_BYTES_MAX)).collect();
        assert_eq!(budget.nothing().resize(UNCHARGED_BYTES).await, Ok(()));
        assert_eq!(began.elapsed(), Duration::ZERO);
        drop(small);

        let refused = budget.nothing().resize(MIB).await;
        assert_eq!(refused, Err(NoMemory::Now { limit: 8 * MIB }));
        assert_eq!(began.elapsed(), WAIT_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_requests_are_served_in_order() {
        let budget = MemoryBudget::new(8 * MIB);
        let held = holding(&budget, 5 * MIB);
        let [mut first, mut second] = [budget.nothing(), budget.nothing()];
        let mut first = Box::pin(first.resize(4 * MIB));
        let mut second = Box::pin(second.resize(MIB));

        assert_eq!((&mut first).now_or_never(), None);
        assert_eq!((&mut second).now_or_never(), None, "it would fit");
        assert_eq!(budget.spare(), 0);
        drop(held);
        assert_eq!([first.await, second.await], [Ok(()), Ok(())]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_uses_its_bytes_does_not_wait_for_more() {
        let budget = MemoryBudget::new(8 * MIB);
        let _other = holding(&budget, 4 * MIB);
        let mut own = holding(&budget, 2 * MIB);
        let refused = own.grow(4 * MIB).now_or_never();
        assert_eq!(refused, Some(Err(NoMemory::Now { limit: 8 * MIB })));
        assert_eq!(own.bytes(), 2 * MIB);
    }

    #[tokio::test(start_paused = true)]
    async fn only_one_request_at_a_time_exceeds_the_budget() {
        let budget = MemoryBudget::new(8 * MIB);
        let _bodies = holding(&budget, 6 * MIB);
        let [mut first, mut second] = [budget.nothing(), budget.nothing()];
        assert_eq!(first.overdraw(50 * MIB).await, Ok(()));
        assert!(second.overdraw(50 * MIB).await.is_err());
        drop(first);
        assert_eq!(second.overdraw(50 * MIB).await, Ok(()));
    }

    #[test]
    fn unforeseen_responses_may_take_half_the_budget_again() {
        let budget = MemoryBudget::new(8 * MIB);
        let _all = holding(&budget, 8 * MIB);
        let mut responses = [(); 3].map(|()| budget.nothing());
        let results = responses
            .each_mut()
            .map(|response| response.resize_for_response(3 * MIB).is_ok());
        assert_eq!(results, [true, true, false]);
        drop(responses);
        assert_eq!(budget.unforeseen.used.load(Ordering::SeqCst), 0);
    }

    cartwheel_laws::laws! {
        fn reservations_stay_within_the_budget_and_are_returned(steps: Vec<(u8, u8)>) -> bool {
            let budget = MemoryBudget::new(MIB);
            let mut held: Vec<_> = (0..8).map(|_| budget.nothing()).collect();
            let is_exact = steps.into_iter().all(|(index, size)| {
                held[usize::from(index % 8)].try_resize(usize::from(size).pow(2) * 20);
                let used = budget.used();
                used == held.iter().map(Reservation::bytes).sum::<usize>() && used <= MIB
            });
            drop(held);
            is_exact && budget.used() == 0
        }
    }
}
