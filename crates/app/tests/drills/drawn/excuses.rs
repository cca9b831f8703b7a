//! When the design allows less than an exact answer. This follows from the plan, never from a node's error.
//!
//! An excuse lasts until the nodes have had time to reconnect, and the campaign counts its uses. While a request
//! may lack a majority of the homes, keys with one client are only read, so deletes and conditions are not tested
//! then. While it may lack W nodes, a failed write is retried, and must count once. A query may also fail if two
//! restarts fall into it.

use std::ops::Range;
use std::time::Duration;

/// How long a node may stay out of reach after a fault: seven seconds of backoff, and a round of hints.
const RECONNECT_MS: u64 = 8_000;

/// What the faults may leave a request without.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// A majority of the key's homes. Quorums need not overlap, so a read may be stale, and a query may fail.
    Majority,
    /// The first home of a key whose `n_val` was raised. A query may fail, because the fault can precede the
    /// end of the copying.
    FirstHome,
    /// Any home that has the data. A read or query may fail.
    Home,
    /// W nodes. Any call may fail.
    Quorum,
}

#[derive(Clone, Debug, Default)]
pub struct Excuses(Vec<(Lack, Range<u64>)>);

impl Excuses {
    pub fn add(&mut self, lack: Lack, fault_ms: &Range<u64>) {
        let period_ms = fault_ms.start..fault_ms.end + RECONNECT_MS;
        if !period_ms.is_empty() {
            self.0.push((lack, period_ms));
        }
    }

    /// Returns the exemptions that the simulator's own checks may use.
    ///
    /// They call a stale read `copy_lost` if a home with a new disk took part. The drill's model still
    /// rejects it outside the excused periods.
    pub fn exemptions(&self) -> &'static [&'static str] {
        if self.0.iter().any(|(lack, _)| *lack == Lack::Majority) {
            &["copy_lost"]
        } else {
            &[]
        }
    }

    /// Returns whether one of `lacks` applies at some time during `call`.
    pub fn cover(&self, lacks: &[Lack], call: Range<Duration>) -> bool {
        self.0.iter().any(|(lack, period_ms)| {
            lacks.contains(lack)
                && call.start < Duration::from_millis(period_ms.end)
                && call.end >= Duration::from_millis(period_ms.start)
        })
    }
}

#[test]
fn a_lost_copy_excuses_nothing_while_a_majority_has_the_data() {
    let mut excuses = Excuses::default();
    assert!(excuses.exemptions().is_empty());

    excuses.add(Lack::Majority, &(1_000..2_000));
    assert_eq!(excuses.exemptions(), ["copy_lost"]);
    assert!(!excuses.cover(
        &[Lack::Majority],
        Duration::from_secs(10)..Duration::from_secs(11)
    ));
}
