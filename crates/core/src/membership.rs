//! Cluster membership and partition ownership, and the gossip by which all nodes come to agree on them
//! (section 4.8 of the Dynamo paper).

mod backup_restore;
mod cancel;
mod cluster;
mod failure_detector;
mod feature;
mod generation;
mod gossip;
mod history;
mod identity;
#[cfg(test)]
mod laws;
mod liveness;
mod member;
mod members;
mod metadata;
mod plan;
mod plan_risks;
mod raise;
mod register;
mod stop;
mod store_copies;
mod swim;

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
#[doc(hidden)]
pub use crate::compat::former_names::{Opaque, Others, Rules, SwimIgnored, membership::*};
pub use cluster::{Cluster, ClusterDigest};
pub(crate) use failure_detector::FailureDetector;
pub use feature::Feature;
pub use generation::{Callee, base_name, member_name, next_name};
pub(crate) use gossip::{Gossip, WorkInProgress, admin_reply, send_state};
pub(crate) use liveness::{Liveness, on_probe_timer};
pub use member::{Contact, LastBoot, Member, MemberStatus, Progress, Share};
pub use members::Members;
pub use metadata::{
    METADATA_BYTES_MAX, METADATA_ENTRIES_MAX, METADATA_NAME_BYTES_MAX, Metadata, MetadataError, MetadataValue,
};
pub use plan::{Change, Departure, Plan, PlanError};
pub use plan_risks::PlanRisks;
pub use register::Register;
pub use stop::{MemberCondition, StopCheck, StopObstacle};
pub use store_copies::{BootConflict, BootId, NotReadyReason, PeerAdmission, StoreMark};
pub use swim::IgnoredSwimMessages;
pub(crate) use swim::SwimTimer;
