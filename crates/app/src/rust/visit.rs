//! What a visit has access to: a client, clocks and random numbers.

use std::any::{Any, TypeId};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cartwheel_client::{Client, Error};
use cartwheel_sim::application::EPOCH_NS;
use cartwheel_sim::streams::Draws;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::errors::failed_request_in;
use super::executor::tick;
use super::world::Outbox;
use crate::clocks::Clock;
use crate::program::Action;

/// One client's values from [`Visit::per_client`].
#[derive(Clone, Default)]
pub struct Instances(Arc<Mutex<ByType>>);

type ByType = BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>;

impl Instances {
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}

/// The context of one visit: its client, clocks and random numbers.
pub struct Visit {
    pub(super) client: Client,
    pub(super) number: usize,
    pub(super) id: u64,
    pub(super) random: RefCell<Draws>,
    pub(super) run_began: Instant,
    pub(super) clock: Arc<Clock>,
    pub(super) instances: Instances,
    pub(super) allows_invalid_requests: bool,
    pub(super) outbox: Outbox,
}

impl Visit {
    /// Returns the client that performs this visit. Each simulated client keeps the same instance across its
    /// visits.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// Returns a number that is unique among the run's visits, for example to identify an item or an order.
    /// Returns 0 in the setup and the check.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns a random number below `bound`, or 0 if `bound` is 0. A visit gets the same numbers even if
    /// other visits are removed.
    pub fn random(&self, bound: u64) -> u64 {
        self.random.borrow_mut().below(bound)
    }

    /// Returns the simulated time since the start of the run.
    pub fn now(&self) -> Duration {
        self.run_began.elapsed()
    }

    /// Returns the time on this client's clock, which the scenario may skew. The setup and the check see the
    /// true time.
    pub fn wall_clock(&self) -> SystemTime {
        let now_ns = self.now().as_nanos() as u64;
        SystemTime::UNIX_EPOCH
            + Duration::from_nanos((EPOCH_NS + now_ns).saturating_add_signed(self.clock.error_ns(now_ns)))
    }

    /// Returns this client's instance of `T`, calling `new` to create it on first use.
    ///
    /// Use this for state that is per process in production, such as a cache or a lock. A crash discards the
    /// instance, and the setup and the check get fresh ones.
    pub fn per_client<T: Send + Sync + 'static>(&self, new: impl FnOnce() -> T) -> Arc<T> {
        // The lock is not held while `new` runs, because it may call `per_client` itself.
        let known = self.instances.0.lock().get(&TypeId::of::<T>()).cloned();
        let instance = known
            .and_then(|known| known.downcast().ok())
            .unwrap_or_else(|| Arc::new(new()));
        self.instances
            .0
            .lock()
            .insert(TypeId::of::<T>(), Arc::clone(&instance) as _);
        instance
    }

    /// Waits for `duration` of simulated time. Timers from `tokio::time` also work, but can be up to 1% late.
    pub async fn sleep(&self, duration: Duration) {
        let [now_ns, ns] =
            [self.now(), duration].map(|span| u64::try_from(span.as_nanos()).unwrap_or(u64::MAX));
        // Ask for a tick at the deadline, because the executor's own ticks could come later.
        self.outbox.push(tick(now_ns, now_ns.saturating_add(ns)));
        tokio::time::sleep(duration).await;
    }

    /// Converts an error of the application's own type, so that a visit can return it with `?`.
    ///
    /// ```
    /// # use cartwheel_client::Client;
    /// async fn save(client: &Client) -> Result<(), Box<dyn std::error::Error>> {
    ///     client.bucket("orders").put("1", "tea").await?;
    ///     Ok(())
    /// }
    ///
    /// let app = cartwheel_app::App::new(|| ()).visit("save", async |v, ()| v.propagate(save(v.client()).await));
    /// ```
    ///
    /// # Errors
    ///
    /// Returns an error if the application's was caused by a failed request, or by a `tokio::time::timeout`
    /// in a run whose requests have been slow. That only ends the visit.
    ///
    /// # Panics
    ///
    /// Panics with any other error, which fails the run.
    #[track_caller]
    pub fn propagate<T>(&self, result: Result<T, impl Into<Box<dyn std::error::Error>>>) -> Result<T, Error> {
        let error = match result {
            Ok(value) => return Ok(value),
            Err(error) => error.into(),
        };
        match failed_request_in(&*error, &self.outbox, self.allows_invalid_requests) {
            Some(failed) => Err(failed),
            None => panic!("{error} (no failed request is among the sources of this error)"),
        }
    }

    /// Adds a line to the failure report.
    pub fn note(&self, text: impl Into<String>) {
        self.outbox.push(Action::Note {
            client: self.number,
            text: text.into(),
        });
    }
}
