//! What a handle has seen, and so may remove.
//!
//! Normally each response covers the one before. During a partition it may not, and the handle then keeps the
//! earlier response until one does. It does not simply join all contexts: once the key has been reaped, every
//! later remove would wait for dots that never arrive.

use std::mem;

use bytes::Bytes;
use cartwheel_core::version::{Context, VersionVector};
use cartwheel_riak::{decode_context, encode_context};

use super::Kind;

const UNCOVERED_MAX: usize = 8;

#[derive(Clone)]
pub(super) struct Seen<V> {
    pub last_value: Option<V>,
    pub last_context: Option<Bytes>,
    /// Earlier responses with writes that no later one has had, newest first.
    uncovered: Vec<(V, VersionVector)>,
}

impl<V> Seen<V> {
    pub fn new() -> Self {
        Self {
            last_value: None,
            last_context: None,
            uncovered: Vec::new(),
        }
    }

    pub fn record(&mut self, value: Option<V>, context: Option<Bytes>) {
        let previous_value = mem::replace(&mut self.last_value, value);
        if let Some(previous) = previous_value.zip(self.last_vector()) {
            self.uncovered.insert(0, previous);
        }
        self.last_context = context;

        if let Some(last) = self.last_vector() {
            self.uncovered.retain(|(_, vector)| {
                // The entries of retries come first. Nodes prune them, and no element carries one.
                let writes = &vector.entries()[vector.attempt_entries().len()..];
                writes.iter().any(|&dot| !last.contains(dot))
            });
        }
        self.uncovered.truncate(UNCOVERED_MAX);
    }

    /// Returns whether everything that `ops` remove is in one of the values.
    pub fn has_all_removed_by<K: Kind<Value = V>>(&self, ops: &K::Ops) -> bool {
        let mut removals = K::removals_seen(ops, self.last_value.as_ref());
        for (value, _) in &self.uncovered {
            for (is_seen, is_in_value) in removals.iter_mut().zip(K::removals_seen(ops, Some(value))) {
                *is_seen |= is_in_value;
            }
        }
        !removals.contains(&false)
    }

    /// Returns the last context, joined with those of the earlier values from which `ops` remove something.
    pub fn context_for<K: Kind<Value = V>>(&self, ops: &K::Ops) -> Option<Bytes> {
        let mut joined = VersionVector::EMPTY;
        for (value, vector) in &self.uncovered {
            if K::removals_seen(ops, Some(value)).contains(&true) {
                joined.join(vector);
            }
        }
        if joined.is_empty() {
            return self.last_context.clone();
        }

        joined.join(&self.last_vector().unwrap_or_default());
        Some(encode_context(&Context(joined)))
    }

    /// Decodes the last context. Riak's are opaque, so there only the last response counts.
    fn last_vector(&self) -> Option<VersionVector> {
        let Context(vector) = decode_context(self.last_context.as_ref()?).ok()?;
        Some(vector)
    }
}
