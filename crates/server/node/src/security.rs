//! Client authentication and authorization, following Riak's model of users, groups, sources and grants.
//!
//! The security policy has two origins: a local file, which takes precedence, and the gossiped cluster state,
//! which operators can change on any node.
//!
//! - `policy` makes the decisions, without I/O.
//! - `file` reads the file, and `shared` reads the cluster state.
//! - `operators` runs operator commands, and `report` shows their result.
//! - `safeguards` refuses the commands that need to be forced.
//! - `withdrawals` takes access away without a majority.
//! - `password` creates and verifies password hashes, and `checks` limits concurrent verifications.
//! - `required_permissions` lists the permissions for each kind of request, and `access` classifies requests.
//! - `gate` authenticates clients before the API serves them.
//! - `audience` says whom the gate admits while security is off.
//! - `user_certificates` notes when the certificates of users expire.
//! - `reauthorization` rechecks permissions during a long request.

mod access;
mod audience;
mod checks;
mod copy;
mod file;
mod gate;
mod marker;
mod operators;
mod password;
mod policy;
mod reauthorization;
mod report;
mod required_permissions;
mod safeguards;
mod shared;
mod user_certificates;
mod withdrawals;

#[cfg(test)]
pub(crate) mod in_process;
#[cfg(test)]
mod laws;

pub use audience::PROGRAM_HEADER;
pub use copy::SecurityCopy;
pub use file::SecurityFileError;
pub use operators::{Grant, Role, SecurityChange, SecurityRequest};
pub use password::{PasswordHash, hash_password, is_empty_password};
pub use report::{GrantReport, RoleReport, SecurityReport, SourceReport};
pub use safeguards::DEV_CLUSTER;

pub(crate) use access::Access;
pub(crate) use audience::Audience;
pub(crate) use file::{check_logins, read};
pub(crate) use gate::{Denial, DenialReason, Gate, Login, Origin, Principal};
pub(crate) use policy::{Scope, means_any_type};
pub(crate) use reauthorization::Reauthorization;
pub(crate) use required_permissions::Action;
pub(crate) use safeguards::Ports;
pub(crate) use shared::{SharedPolicy, is_about_access, saved_setting, without_users};
pub(crate) use withdrawals::as_withdrawal;
