//! Counts of the requests that the cluster answered. A test without any has tested nothing.

use std::ops::AddAssign;

#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    pub requests: u64,
    pub answers: u64,
    pub writes: u64,
    pub answered_writes: u64,
    /// Requests that reached a node but did not access a key, such as pings.
    pub contacts: u64,
    pub sibling_reads: u64,
    pub stale_reads: u64,
    /// The most siblings that a key had when it was read or written.
    pub siblings_max: u64,
}

impl Traffic {
    pub fn request(is_write: bool) -> Self {
        Self {
            requests: 1,
            writes: is_write.into(),
            ..Self::default()
        }
    }

    pub fn answer(is_write: bool) -> Self {
        Self {
            answers: 1,
            answered_writes: is_write.into(),
            ..Self::default()
        }
    }
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Self) {
        self.requests += other.requests;
        self.answers += other.answers;
        self.contacts += other.contacts;
        self.sibling_reads += other.sibling_reads;
        self.stale_reads += other.stale_reads;
        self.siblings_max = self.siblings_max.max(other.siblings_max);
        self.writes += other.writes;
        self.answered_writes += other.answered_writes;
    }
}
