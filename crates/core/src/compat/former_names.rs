//! The names that public items had in earlier releases, so that existing programs still compile.
//!
//! Rename a tuple struct or an enum with `pub use`, because a type alias supports neither the constructor nor
//! `use Enum::Variant`. The compiler does not warn when such a name is used.

use alloc::vec::Vec;

use crate::env::swim::IgnoredSwimMessages;
use crate::io::boundary::{Answer, Condition, UnmetCondition};
use crate::io::config::{Config, RepairMechanisms};
use crate::io::storage::RecordSummary;
use crate::model::bucket::{Bucket, EffectiveProps, UnknownProps};
use crate::model::datatype::{MergedValue, RecentRequest};
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::{Cluster, LastBoot};
use crate::model::ring::{Claimant, Partition, Ring, claim_homes};
use crate::model::version::{Policy, Siblings};
use crate::node::Status;

#[deprecated(note = "renamed to `UnmetCondition`")]
pub use crate::io::boundary::UnmetCondition as Unfit;

#[deprecated(note = "renamed to `listing`")]
pub mod coverage {
    pub use crate::model::listing::{
        ENTRIES_PER_PAGE_MAX, Entry, EntryPage, EntryPage as Found, Indexer, LISTINGS_MAX, Listing,
        ListingError as CoverageError, ListingMessage as CoverageMessage, ListingOp as CoverageOp,
        ListingReply as CoverageReply, ListingRequest as CoverageRequest, OneValueBuckets, PAGE_BYTES_MAX,
        Part, Query, Refusal, Scan, Span, TIMEOUT, index_entries,
    };
}

pub mod membership {
    #[deprecated(note = "moved to `bucket`")]
    pub use crate::model::bucket::{
        Bucket, BucketType, Datatype, EffectiveProps, HLL_PRECISION_DEFAULT, HLL_PRECISIONS,
        OTHER_NAME_BYTES_MAX, OTHERS_BYTES_MAX, OTHERS_BYTES_OF_ALL_MAX, OTHERS_MAX, PROPS_BUCKETS_MAX,
        PROPS_NAME_BYTES_MAX, Props, PropsError, TYPES_MAX, TypeError, UnknownProps,
    };
}

#[deprecated(note = "renamed to `MergedValue`")]
pub type Held = MergedValue;

#[deprecated(note = "renamed to `UnknownProps`")]
pub type Others = UnknownProps;

#[deprecated(note = "renamed to `EffectiveProps`")]
pub type Rules = EffectiveProps;

#[deprecated(note = "renamed to `UpdateError`")]
pub use crate::model::record::UpdateError as Refused;

#[deprecated(note = "renamed to `LastHintAction`")]
pub use crate::model::record::LastHintAction as Settled;

#[deprecated(note = "renamed to `LastHintAction`")]
pub use crate::model::record::LastHintAction as AfterLastHint;

#[deprecated(note = "renamed to `WriteContent`")]
pub use crate::model::record::WriteContent as Written;

#[deprecated(note = "renamed to `RecordSummary`")]
pub type Name = RecordSummary;

#[deprecated(note = "renamed to `RecentRequest`")]
pub type Recent = RecentRequest;

#[deprecated(note = "renamed to `IgnoredSwimMessages`")]
pub type SwimIgnored = IgnoredSwimMessages;

#[deprecated(note = "renamed to `RepairMechanisms`")]
pub type Healing = RepairMechanisms;

#[deprecated(note = "renamed to `InvalidRequest`")]
pub use crate::model::bucket::quorum::InvalidRequest as Invalid;

#[deprecated(note = "renamed to `DeferredRemovals`")]
pub use crate::model::datatype::DeferredRemovals as Deferred;

#[deprecated(note = "renamed to `RemovalTarget`")]
pub use crate::model::datatype::RemovalTarget as Removed;

#[deprecated(note = "renamed to `MetadataValue`")]
pub use crate::model::membership::MetadataValue as Opaque;

/// Returns the owner of each partition, which is the first of its homes. `before` contains the current
/// owners.
#[deprecated(note = "`claim_homes` returns all homes of each partition")]
pub fn claim(before: &[NodeId], claimants: &[Claimant], partitions: u32, n: u8) -> Vec<NodeId> {
    let homes = claim_homes(before, claimants, partitions, n);
    homes
        .chunks(homes.len() / partitions as usize)
        .map(|homes| homes[0])
        .collect()
}

#[doc(hidden)]
impl Condition {
    #[deprecated(note = "renamed to `unmet`")]
    pub fn unfit(&self, read: &Answer) -> Option<UnmetCondition> {
        self.unmet(read)
    }
}

#[doc(hidden)]
impl Config {
    #[deprecated(note = "renamed to `effective_props`")]
    pub fn rules(&self) -> EffectiveProps {
        self.effective_props()
    }
}

#[doc(hidden)]
impl Status<'_> {
    #[deprecated(note = "renamed to `rebuilding`")]
    pub fn mending(&self) -> usize {
        self.rebuilding()
    }

    #[deprecated(note = "renamed to `effective_props`")]
    pub fn rules(&self, bucket: &Bucket) -> EffectiveProps {
        self.effective_props(bucket)
    }

    #[deprecated(note = "renamed to `effective_props_of_type`")]
    pub fn rules_of_type(&self, name: &[u8]) -> EffectiveProps {
        self.effective_props_of_type(name)
    }
}

#[doc(hidden)]
impl Cluster {
    #[deprecated(note = "renamed to `effective_props`")]
    pub fn rules(&self, key: &Key, defaults: &EffectiveProps) -> EffectiveProps {
        self.effective_props(key, defaults)
    }

    #[deprecated(note = "renamed to `effective_props_of`")]
    pub fn rules_of(&self, bucket: &Bucket, defaults: &EffectiveProps) -> EffectiveProps {
        self.effective_props_of(bucket, defaults)
    }

    #[deprecated(note = "renamed to `effective_props_of_type`")]
    pub fn rules_of_type(&self, name: &[u8], defaults: &EffectiveProps) -> EffectiveProps {
        self.effective_props_of_type(name, defaults)
    }

    #[deprecated(note = "renamed to `missing_partitions`")]
    pub fn to_receive(&self, node: NodeId) -> Vec<(Partition, Vec<NodeId>)> {
        self.missing_partitions(node)
    }

    #[deprecated(note = "renamed to `remaining_nodes`")]
    pub fn there(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.remaining_nodes()
    }

    #[deprecated(note = "renamed to `new_node`")]
    pub fn unheard(ring: &Ring, n: u8) -> Self {
        Self::new_node(ring, n)
    }
}

#[doc(hidden)]
impl LastBoot {
    #[deprecated(note = "renamed to `includes`")]
    pub fn is(&self, own: &Self) -> bool {
        self.includes(own)
    }
}

#[doc(hidden)]
impl Siblings {
    #[deprecated(note = "renamed to `visible`")]
    pub fn shown(&self, policy: Policy) -> Self {
        self.visible(policy)
    }
}
