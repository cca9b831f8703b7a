//! Tracks the buckets that keep only one value, because of `last_write_wins` or `allow_mult = false`.
//!
//! Only an operator's request makes a bucket one of these. A node that drops versions without such a request is to blame.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::version::Policy;
use cartwheel_core::{AdminOp, Key};

use super::ClusterSnapshot;

#[derive(Clone, Debug, Default)]
pub struct OneValueBuckets {
    is_default: bool,
    /// The end of a period is `u64::MAX` until all nodes keep siblings again.
    periods: BTreeMap<Vec<u8>, RangeInclusive<u64>>,
    /// The time since which a bucket type, or any bucket of it, may keep one value. Only applications use such buckets.
    types: BTreeMap<Vec<u8>, u64>,
}

impl OneValueBuckets {
    pub fn new(default: Policy) -> Self {
        Self { is_default: default != Policy::KeepSiblings, ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        !self.is_default && self.periods.is_empty() && self.types.is_empty()
    }

    pub fn on_request(&mut self, at_ns: u64, op: &AdminOp) {
        let keeps_one =
            |props: &Props| props.last_write_wins == Some(true) || props.allow_mult == Some(false);
        match op {
            AdminOp::SetProps { bucket, props }
                if keeps_one(props) && bucket.bucket_type == Key::DEFAULT_TYPE =>
            {
                let period = self.periods.entry(bucket.name.clone()).or_insert(at_ns..=at_ns);
                *period = *period.start()..=u64::MAX;
            }
            AdminOp::SetProps { bucket: Bucket { bucket_type: name, .. }, props }
            | AdminOp::CreateType { name, props }
            | AdminOp::SetTypeProps { name, props }
                if keeps_one(props) =>
            {
                self.types.entry(name.clone()).or_insert(at_ns);
            }
            _ => {}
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
        let of_type = if self.is_default { Some(0) } else { self.types.get(key.bucket_type()).copied() };
        of_type.map(|since_ns| since_ns..=u64::MAX).or_else(|| self.periods.get(key.bucket()).cloned())
    }
}
