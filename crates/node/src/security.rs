//! Authenticates clients and checks their permissions, with Riak's model of users, groups, sources and grants.
//!
//! The security policy comes from two places: a file on this node, which has priority, and the state of the cluster,
//! which operators can change on any node and which gossip spreads.
//!
//! - `policy` makes the decisions, without I/O.
//! - `file` reads the file, and `shared` reads the state of the cluster.
//! - `operators` runs the commands of operators.
//! - `password` creates and checks password hashes, and `checks` limits how many are checked at the same time.
//! - `required_permissions` lists the permissions for each kind of request, and `access` finds the kind of a request.
//! - `gate` authenticates clients before the API serves them.
//! - `reauthorization` checks the permission again during a long request.

mod access;
mod checks;
mod file;
mod gate;
mod marker;
mod operators;
mod password;
mod policy;
mod reauthorization;
mod required_permissions;
mod shared;

#[cfg(test)]
pub(crate) mod in_process;
#[cfg(test)]
mod laws;

pub use operators::{Grant, GrantReport, Role, RoleReport, SecurityReport, SecurityRequest, SourceReport};
pub use password::{PasswordHash, hash_password};

pub(crate) use access::Access;
pub(crate) use file::read;
pub(crate) use gate::{Denial, Gate, Login, LoginError, Origin, Principal, TOO_MANY_CHECKS};
pub(crate) use operators::changes;
pub(crate) use policy::{Scope, means_any_type};
pub(crate) use reauthorization::Reauthorization;
pub(crate) use required_permissions::Action;
pub(crate) use shared::SharedPolicy;
