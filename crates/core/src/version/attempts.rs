//! Lets the repetition of a write replace its earlier attempts.

use xxhash_rust::xxh3::xxh3_64;

use super::{Actor, Context, Dot};
use crate::id::{NodeId, RequestId, StoreId};

impl Context {
    /// Returns the context for the attempt of `request` that follows `earlier` others.
    #[must_use]
    pub fn with_attempt(mut self, request: RequestId, earlier: u32) -> Self {
        if earlier > 0 {
            let actor = Actor {
                node: NodeId(0),
                store: StoreId(0),
                boot: 0,
                sequence: xxh3_64(&request.0.to_le_bytes()),
            };
            self.0.insert(Dot { actor, counter: earlier.into() });
        }
        self
    }
}
