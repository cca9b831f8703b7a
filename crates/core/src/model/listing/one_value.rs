//! The buckets in which a listing considers only the latest version of each key.

use alloc::vec::Vec;

use super::Query;
use crate::model::bucket::{Bucket, EffectiveProps};
use crate::model::membership::Cluster;
use crate::model::version::Policy;

/// The buckets of a type in which a get returns only the latest version of a key. A listing must agree with
/// gets, so it ignores the other versions in these buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct OneValueBuckets {
    /// Whether the set is all buckets except `names`, rather than `names` itself.
    pub are_all_others: bool,
    /// The names of buckets, sorted.
    pub names: Vec<Vec<u8>>,
}

impl OneValueBuckets {
    pub const ALL: Self = Self {
        are_all_others: true,
        names: Vec::new(),
    };
    pub const NONE: Self = Self {
        are_all_others: false,
        names: Vec::new(),
    };

    /// Returns a set that is valid for the buckets that `query` covers. `defaults` are the node's settings.
    pub(crate) fn of(query: &Query, cluster: &Cluster, defaults: &EffectiveProps) -> Self {
        let is_one =
            |bucket: &Bucket| cluster.effective_props_of(bucket, defaults).policy != Policy::KeepSiblings;

        match query {
            Query::Keys { bucket, .. } | Query::Index { bucket, .. } if is_one(bucket) => Self::ALL,
            Query::Keys { .. } | Query::Index { .. } => Self::NONE,
            Query::Buckets { bucket_type } => {
                let are_all_others =
                    cluster.effective_props_of_type(bucket_type, defaults).policy != Policy::KeepSiblings;

                // Only a bucket with properties of its own can differ from its type.
                let differs = |bucket: &&Bucket| {
                    bucket.bucket_type == bucket_type[..] && is_one(bucket) != are_all_others
                };
                let names = cluster
                    .props
                    .keys()
                    .filter(differs)
                    .map(|bucket| bucket.name.clone())
                    .collect();

                Self {
                    are_all_others,
                    names,
                }
            }
        }
    }

    pub fn contains(&self, bucket: &[u8]) -> bool {
        self.names.binary_search_by(|name| name[..].cmp(bucket)).is_ok() != self.are_all_others
    }
}
