//! Tracks the single-value buckets: those with `last_write_wins`, `write_once` or `allow_mult = false`.
//!
//! Only an operator's request makes a bucket single-valued. A node that drops versions without such a request
//! is at fault.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use cartwheel_check::WriteId;
use cartwheel_core::bucket::{Bucket, Props};
use cartwheel_core::id::NodeId;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Dot, Policy, Siblings};
use cartwheel_core::{AdminOp, Key, Status};

use crate::util::lookup::Lookup;
use crate::world::cluster_snapshot::ClusterSnapshot;

const OPEN_END: u64 = u64::MAX;

#[derive(Clone, Debug, Default)]
pub struct OneValueBuckets {
    /// Whether the cluster's default policy makes all buckets single-valued.
    is_default: bool,
    /// When each bucket was single-valued. A period has an [`OPEN_END`] until all nodes keep siblings again.
    periods: BTreeMap<Vec<u8>, RangeInclusive<u64>>,
    /// Since when a bucket type, or any of its buckets, may be single-valued. Only applications use typed
    /// buckets this way.
    types: BTreeMap<Vec<u8>, u64>,
    keys: Lookup<Key, SafeVersions>,
}

/// The versions of a key that no other version can have displaced.
#[derive(Clone, Debug, Default)]
struct SafeVersions {
    latest: Option<WallTime>,
    last_write: Option<WriteId>,
    /// The last version if it also has the latest timestamp, and all versions written after the bucket's
    /// single-value period.
    safe: VecDeque<(Option<WriteId>, Dot)>,
}

/// The oracles look only at recent versions, so a long run need not remember more than this.
const SAFE_VERSIONS_MAX: usize = 64;

/// What an oracle found to be missing.
#[derive(Clone, Copy, Debug)]
pub enum Missing<'a> {
    Write(WriteId),
    /// At least one of these versions is missing.
    State(&'a Siblings),
    Dot(Dot),
}

impl OneValueBuckets {
    pub fn new(default: Policy) -> Self {
        Self {
            is_default: default != Policy::KeepSiblings,
            ..Self::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        !self.is_default && self.periods.is_empty() && self.types.is_empty()
    }

    pub fn on_request(&mut self, at_ns: u64, op: &AdminOp) {
        match op {
            AdminOp::SetProps { bucket, props }
                if asks_for_one_value(props) && bucket.bucket_type == Key::DEFAULT_TYPE =>
            {
                let period = self.periods.entry(bucket.name.clone()).or_insert(at_ns..=at_ns);
                *period = *period.start()..=OPEN_END;
            }
            AdminOp::SetProps {
                bucket: Bucket {
                    bucket_type: name, ..
                },
                props,
            }
            | AdminOp::CreateType { name, props }
            | AdminOp::SetTypeProps { name, props }
                if asks_for_one_value(props) =>
            {
                self.types.entry(name.clone()).or_insert(at_ns);
            }
            _ => return,
        }
        self.keys.change_each(|versions| versions.safe.clear());
    }

    /// Ends the periods of buckets for which all nodes keep siblings again. A node that is down may not know
    /// that yet.
    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>) {
        for (bucket, period) in &mut self.periods {
            let key = Key::new(bucket, b"any");
            let is_open = *period.end() == OPEN_END;
            let keeps_one = snapshot.remaining().any(|process| match process.status() {
                Some(status) => keeps_one_value(&status, &key),
                None => is_open,
            });

            if keeps_one && !is_open {
                self.keys.change_each(|versions| versions.safe.clear());
            }
            let end_ns = if keeps_one {
                OPEN_END
            } else {
                snapshot.at_ns.min(*period.end())
            };
            *period = *period.start()..=end_ns;
        }
    }

    /// Called when a coordinator creates a version of `key`.
    pub fn on_version(&mut self, key: &Key, write: Option<WriteId>, dot: Dot, written_at: WallTime) {
        let is_over = self.is_over(key);
        let versions = self.keys.get_or_default(key.clone());

        // While the bucket is single-valued, the new version may displace all earlier ones.
        let kept = if is_over { SAFE_VERSIONS_MAX } else { 0 };
        versions.safe.drain(..versions.safe.len().saturating_sub(kept));

        // Only a write that is newer than all others can be safe. Any other may be a retry, whose earlier
        // attempt has been displaced. While the bucket is single-valued, it also needs the latest timestamp.
        if write > versions.last_write && (is_over || Some(written_at) > versions.latest) {
            versions.safe.push_back((write, dot));
        }

        versions.latest = versions.latest.max(Some(written_at));
        versions.last_write = versions.last_write.max(write);
    }

    /// Called when `node` uses `key`. A late message or a stale disk can briefly bring the setting back
    /// between two inspections.
    pub fn on_use(&mut self, snapshot: &ClusterSnapshot<'_>, node: NodeId, key: &Key) {
        if self.is_over(key)
            && let Some(status) = snapshot.status(node)
            && keeps_one_value(&status, key)
        {
            self.inspect(snapshot);
        }
    }

    fn is_over(&self, key: &Key) -> bool {
        self.period(key).is_some_and(|period| *period.end() != OPEN_END)
    }

    /// Returns whether the bucket may have dropped what is `missing` in favour of a concurrent version.
    pub fn may_have_dropped(&self, key: &Key, missing: Missing<'_>) -> bool {
        if !self.contains(key) {
            return false;
        }

        let safe = || self.keys.get(key).into_iter().flat_map(|versions| &versions.safe);
        let is_safe = |dot| safe().any(|(_, safe)| *safe == dot);
        match missing {
            Missing::Write(write) => safe().all(|(safe, _)| *safe != Some(write)),
            Missing::State(state) => state.versions().iter().any(|version| !is_safe(version.dot)),
            Missing::Dot(dot) => !is_safe(dot),
        }
    }

    /// Returns the recent writes of `key` that no other write can have displaced.
    pub fn safe_writes(&self, key: &Key) -> Vec<WriteId> {
        let safe = self.keys.get(key).into_iter().flat_map(|versions| &versions.safe);
        safe.filter_map(|(write, _)| *write).collect()
    }

    /// Returns when `key`'s bucket was single-valued, or `None` if it has always kept siblings.
    pub fn period(&self, key: &Key) -> Option<RangeInclusive<u64>> {
        if self.is_default {
            Some(0..=OPEN_END)
        } else if let Some(since_ns) = self.types.get(key.bucket_type()) {
            Some(*since_ns..=OPEN_END)
        } else if key.bucket_type() == Key::DEFAULT_TYPE {
            self.periods.get(key.bucket()).cloned()
        } else {
            None
        }
    }

    /// Returns whether the bucket of `key` may have kept a single value at any time.
    pub fn contains(&self, key: &Key) -> bool {
        self.period(key).is_some()
    }
}

fn asks_for_one_value(props: &Props) -> bool {
    props.last_write_wins == Some(true) || props.allow_mult == Some(false) || props.write_once == Some(true)
}

fn keeps_one_value(status: &Status<'_>, key: &Key) -> bool {
    status.effective_props_of_key(key).policy != Policy::KeepSiblings
}
