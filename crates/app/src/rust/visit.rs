//! Defines what a visit gets: a client, clocks and random numbers.

use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use cartwheel_client::Client;
use cartwheel_sim::internal::application::EPOCH_NS;
use cartwheel_sim::streams::Draws;
use tokio::time::Instant;

use super::executor::tick;
use super::world::Outbox;
use crate::clocks::Clock;
use crate::program::Action;

/// The values that one client has got from [`Visit::per_client`].
#[derive(Clone, Default)]
pub struct Instances(Arc<Mutex<ByType>>);

type ByType = BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>;

impl Instances {
    pub fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, ByType> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One visit of one client.
pub struct Visit {
    pub(super) client: Client,
    pub(super) number: usize,
    pub(super) id: u64,
    pub(super) random: RefCell<Draws>,
    pub(super) run_began: Instant,
    pub(super) clock: Arc<Clock>,
    pub(super) instances: Instances,
    pub(super) outbox: Outbox,
}

impl Visit {
    /// Returns the client that makes this visit. It stays the same from one of its visits to the next.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// No other visit of the run has this number, so it can name an item or an order. It is 0 in the setup and in the check.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Draws a number below `bound`, or 0 if that is 0. The numbers of a visit stay the same when other visits are left out.
    pub fn random(&self, bound: u64) -> u64 {
        self.random.borrow_mut().below(bound)
    }

    /// Returns the simulated time since the start of the run.
    pub fn now(&self) -> Duration {
        self.run_began.elapsed()
    }

    /// Returns the time that the clock of this client shows, which the scenario can make wrong. The setup and the check have the true time.
    pub fn wall_clock(&self) -> SystemTime {
        let now_ns = self.now().as_nanos() as u64;
        SystemTime::UNIX_EPOCH
            + Duration::from_nanos((EPOCH_NS + now_ns).saturating_add_signed(self.clock.error_ns(now_ns)))
    }

    /// Returns this client's own value of the type `T`, which `new` creates at its first use.
    ///
    /// Keep in it what each process has for itself in production, such as a cache or a lock. A crash loses the value, and the setup and
    /// the check get new ones.
    pub fn per_client<T: Send + Sync + 'static>(&self, new: impl FnOnce() -> T) -> Arc<T> {
        let known = self.instances.lock().get(&TypeId::of::<T>()).cloned();
        let instance = known.and_then(|known| known.downcast().ok()).unwrap_or_else(|| Arc::new(new()));
        self.instances.lock().insert(TypeId::of::<T>(), Arc::clone(&instance) as _);
        instance
    }

    /// Lets simulated time pass. The timers of `tokio::time` do so too, but can be late by a hundredth.
    pub async fn sleep(&self, duration: Duration) {
        let [now_ns, ns] = [self.now(), duration].map(|it| u64::try_from(it.as_nanos()).unwrap_or(u64::MAX));
        self.outbox.push(tick(now_ns, now_ns.saturating_add(ns)));
        tokio::time::sleep(duration).await;
    }

    /// Adds a line to the story.
    pub fn note(&self, text: impl Into<String>) {
        self.outbox.push(Action::Note { client: self.number, text: text.into() });
    }
}
