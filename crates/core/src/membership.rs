//! Manages cluster membership and partition ownership, so that all nodes come to agree on them (section 4.8 of the
//! Dynamo paper).

mod backup_restore;
mod cancel;
mod cluster;
mod failure_detector;
mod gossip;
mod history;
mod identity;
#[cfg(test)]
mod laws;
mod liveness;
mod lone_writes;
mod member;
mod members;
mod metadata;
mod plan;
mod props;
mod raise;
mod register;
mod startup;
mod store_copies;
mod swim;
mod types;
mod unknown_props;

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
pub use crate::former_names::{Opaque, Others, Rules, SwimIgnored};
pub use cluster::{Cluster, ClusterDigest};
pub(crate) use failure_detector::FailureDetector;
pub(crate) use gossip::{Gossip, WorkInProgress, admin_reply};
pub(crate) use identity::are_equal_for_drivers;
pub(crate) use liveness::{Liveness, on_probe_timer};
pub(crate) use lone_writes::{LoneBoots, LoneWrites};
pub use member::{Contact, LastBoot, Member, MemberStatus, Progress, Share};
pub use members::Members;
pub use metadata::{
    METADATA_BYTES_MAX, METADATA_ENTRIES_MAX, METADATA_NAME_BYTES_MAX, Metadata, MetadataError, MetadataValue,
};
pub use plan::{Change, Departure, Plan, PlanError};
pub use props::{
    Bucket, EffectiveProps, HLL_PRECISION_DEFAULT, HLL_PRECISIONS, PROPS_BUCKETS_MAX, PROPS_NAME_BYTES_MAX,
    Props, PropsError,
};
pub use register::Register;
pub(crate) use startup::StartupState;
pub(crate) use store_copies::StoreMarks;
pub use store_copies::{BootConflict, BootId, NotReadyReason, PeerAdmission, StoreMark};
pub use swim::IgnoredSwimMessages;
pub(crate) use swim::SwimTimer;
pub use types::{BucketType, Datatype, TYPES_MAX, TypeError};
pub use unknown_props::{
    OTHER_NAME_BYTES_MAX, OTHERS_BYTES_MAX, OTHERS_BYTES_OF_ALL_MAX, OTHERS_MAX, UnknownProps,
};
