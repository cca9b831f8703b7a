//! How long a get or put waits for its homes, when fallbacks would complete its quorum.
//!
//! **A fallback counts once the missing homes are [down](crate::env::liveness), or half of the request's time
//! is gone.** If the request spent that time while its node was cut off, the first replies only show which
//! connections returned first. Its time then counts from the end of the cut, even if it times out as a result.

use core::time::Duration;

use crate::model::time::Instant;

#[derive(Clone, Copy, Debug)]
pub(super) struct Patience {
    pub started_at: Instant,
    pub half_time: Duration,
    /// R or W.
    pub quorum: u8,
    /// When that many nodes had replied.
    pub met_at: Instant,
    /// When this node last heard a peer after it had heard none for a while.
    pub rejoined_at: Option<Instant>,
}

impl Patience {
    pub fn ends_at(self) -> Instant {
        self.end_of_cut().unwrap_or(self.started_at) + self.half_time
    }

    /// Returns the end of a cut that has delayed the quorum. With a quorum of one, the client has asked for
    /// an answer even from a node that is cut off.
    pub fn end_of_cut(self) -> Option<Instant> {
        self.rejoined_at
            .filter(|&at| self.started_at < at && at <= self.met_at && self.quorum > 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_cut_that_delayed_a_quorum_of_several_extends_the_wait() {
        for (quorum, rejoined_at, ends_at) in
            [(2, 10, 15), (2, 12, 17), (2, 19, 24), (2, 20, 15), (1, 12, 15)]
        {
            let patience = Patience {
                started_at: Instant(10),
                half_time: Duration::from_nanos(5),
                quorum,
                met_at: Instant(19),
                rejoined_at: Some(Instant(rejoined_at)),
            };
            assert_eq!(patience.ends_at(), Instant(ends_at), "{patience:?}");
        }
    }
}
