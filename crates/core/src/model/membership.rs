//! The cluster state: members and partition ownership, and the rules by which two states merge (section 4.8
//! of the Dynamo paper). Gossip spreads it.

mod backup_restore;
pub(crate) mod boots;
mod cancel;
pub(crate) mod cluster;
pub(crate) mod copy_round;
mod feature;
mod generation;
mod history;
mod identity;
pub(crate) mod inventory;
#[cfg(test)]
mod laws;
pub(crate) mod member;
pub(crate) mod members;
mod metadata;
pub(crate) mod plan;
mod plan_risks;
mod raise;
mod register;
mod settings;
mod staging;
mod step_reports;
mod stop;
pub(crate) mod store_copies;

pub use self::cluster::{Cluster, ClusterDigest};
pub(crate) use self::feature::Feature;
pub use self::generation::{Callee, base_name, member_name, next_name};
pub use self::member::{Contact, LastBoot, Member, MemberStatus, Progress, Share};
pub use self::members::Members;
pub use self::metadata::{
    METADATA_BYTES_MAX, METADATA_ENTRIES_MAX, METADATA_NAME_BYTES_MAX, Metadata, MetadataChanges,
    MetadataError, MetadataValue,
};
pub use self::plan::{Change, Departure, Plan, PlanError};
pub use self::plan_risks::{FOUNDERS_MIN, RemovalRisks, RollCall};
pub use self::register::Register;
pub use self::settings::MetadataDigest;
pub(crate) use self::settings::Turn;
pub use self::stop::{MemberCondition, StopCheck, StopObstacle};
pub use self::store_copies::{BootConflict, BootId, NotReadyReason, PeerAdmission, StoreMark};
