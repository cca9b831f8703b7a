//! Parallel reads for work that needs one record after another, such as a batch of updates.
//!
//! While that work is slow, the readers load its next records into the caches. The work itself still reads
//! each record when its turn comes, so reading ahead cannot change any result.

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use cartwheel_core::Key;
use cartwheel_core::storage::StorageRequest;

use crate::engine::Engine;

/// How many records are read ahead. The other readers stay free for gets.
const WINDOW: usize = 32;

/// Work that takes less than this per record is not waiting for the disk, and threads would slow it down.
const RECORD_TIME: Duration = Duration::from_micros(50);

/// How far work may lag behind that pace. Reading ahead is on from half of this.
const LAG_MAX: Duration = Duration::from_millis(4);

/// A record's claim, set by whichever comes first: a reader, which loads the record, or the work itself.
pub type Claim = Arc<OnceLock<()>>;

/// An item in the queue of a reading thread.
#[expect(clippy::large_enum_variant, reason = "most tasks are requests")]
pub enum Task {
    Request(StorageRequest),
    /// Loads a record into the caches, for a [`ReadAhead`].
    Load(Key, Claim),
}

#[derive(Default)]
pub struct ReadAhead {
    /// An entry for each of the upcoming records that were considered.
    claims: VecDeque<Option<Claim>>,
    lag: Duration,
    record_began: Option<Instant>,
}

impl ReadAhead {
    pub fn is_on(&self) -> bool {
        self.lag >= LAG_MAX / 2
    }

    /// Must be called before each record. `upcoming` returns the key of the `n`th record after it, from 0.
    pub fn before_record(&mut self, engine: &Engine, mut upcoming: impl FnMut(usize) -> Option<Key>) {
        let now = Instant::now();
        self.end_record(now);
        self.record_began = Some(now);

        let own = self.claims.pop_front().flatten();
        while self.is_on()
            && self.claims.len() < WINDOW
            && let Some(key) = upcoming(self.claims.len())
        {
            let claim = engine.is_worth_reading_ahead(&key).then(Claim::default);
            let task = claim.clone().map(|claim| Task::Load(key, claim));
            engine.reads.push_all(task);
            self.claims.push_back(claim);
        }

        // This waits for a reader that is loading the record, and keeps any other from starting.
        if let Some(claim) = own {
            claim.get_or_init(|| ());
        }
    }

    /// Must be called if other work comes before the next record.
    pub fn end_record(&mut self, now: Instant) {
        if let Some(began) = self.record_began.take() {
            self.lag = (self.lag + (now - began))
                .saturating_sub(RECORD_TIME)
                .min(LAG_MAX);
        }
    }
}

/// Wraps `items`, for each of which the caller reads the record of `key_of`.
pub fn read_ahead<T>(
    engine: &Engine,
    items: impl Iterator<Item = T>,
    key_of: impl Fn(&T) -> Option<Key>,
) -> impl Iterator<Item = T> {
    let mut items = items.fuse();
    let mut upcoming = VecDeque::new();
    let mut ahead = ReadAhead::default();
    std::iter::from_fn(move || {
        let item = upcoming.pop_front().or_else(|| items.next())?;
        ahead.before_record(engine, |index| {
            if index == upcoming.len() {
                upcoming.push_back(items.next()?);
            }
            key_of(&upcoming[index])
        });
        Some(item)
    })
}
