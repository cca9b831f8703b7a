//! Tracks the buckets that keep only one value, because of `last_write_wins` or `allow_mult = false`.
//!
//! Only an operator's request makes a bucket one of these. A node that drops versions without such a request is to blame.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cartwheel_core::version::Policy;
use cartwheel_core::{AdminOp, Key};

use super::ClusterSnapshot;

#[derive(Clone, Debug, Default)]
pub struct OneValueBuckets {
    is_default: bool,
    /// The end of a period is `u64::MAX` until all nodes keep siblings again.
    periods: BTreeMap<Vec<u8>, RangeInclusive<u64>>,
}

impl OneValueBuckets {
    pub fn new(default: Policy) -> Self {
        Self { is_default: default != Policy::KeepSiblings, periods: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        !self.is_default && self.periods.is_empty()
    }

    pub fn on_request(&mut self, at_ns: u64, op: &AdminOp) {
        if let AdminOp::SetProps { bucket, props } = op
            && (props.last_write_wins == Some(true) || props.allow_mult == Some(false))
        {
            let period = self.periods.entry(bucket.name.clone()).or_insert(at_ns..=at_ns);
            *period = *period.start()..=u64::MAX;
        }
    }

    /// Ends the periods of buckets whose siblings all nodes keep again. A node that is down may not know that yet.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) {
        for (bucket, period) in &mut self.periods {
            let key = Key::new(bucket, b"any");
            let mut statuses = snapshot.processes.iter().filter(|it| !it.is_gone()).map(|it| it.status());
            let is_open = *period.end() == u64::MAX;
            let keeps_one = statuses.any(|status| {
                status.map_or(is_open, |status| {
                    status.effective_props_of_key(&key).policy != Policy::KeepSiblings
                })
            });
            let end_ns = if keeps_one { u64::MAX } else { snapshot.at_ns.min(*period.end()) };
            *period = *period.start()..=end_ns;
        }
    }

    /// Returns `None` if the bucket of `key` has always kept its siblings.
    pub fn period(&self, key: &Key) -> Option<RangeInclusive<u64>> {
        if self.is_default { Some(0..=u64::MAX) } else { self.periods.get(key.bucket()).cloned() }
    }
}
