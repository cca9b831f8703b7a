//! The users, groups, sources and grants of the cluster, as they are shown to operators.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::membership::Metadata;
use serde::{Deserialize, Serialize};

use super::policy::{Permission, Policy, Scope};
use super::shared::{Entry, SourceValue, entries, policy_of};

/// The users and grants in the cluster state, without password hashes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityReport {
    /// Whether security is enabled in the cluster state.
    pub enabled: bool,
    /// Whether security is enabled on the reporting node, whose security file takes precedence.
    pub enabled_here: bool,
    pub has_file: bool,
    /// The users who may administer the cluster, including those in the reporting node's file.
    pub admins: Vec<String>,
    pub users: Vec<RoleReport>,
    pub groups: Vec<RoleReport>,
    pub sources: Vec<SourceReport>,
    pub grants: Vec<GrantReport>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleReport {
    pub name: String,
    pub groups: BTreeSet<String>,
    pub has_password: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceReport {
    /// A user, or `all`.
    pub user: String,
    pub cidr: String,
    /// One of `trust`, `password` and `certificate`.
    pub method: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantReport {
    /// A user, a group or `all`.
    pub role: String,
    /// `None` if the grant applies everywhere.
    pub bucket_type: Option<String>,
    /// `None` if the grant applies to all buckets of the type.
    pub bucket: Option<String>,
    pub permissions: BTreeSet<String>,
    /// Warnings about permissions that allow less than they appear to, with what to write instead.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mistakes: Vec<String>,
}

impl SecurityReport {
    /// Reports the entries in the cluster's `metadata`. `effective` is the policy in effect on this node.
    pub(crate) fn of(metadata: &Metadata, effective: &Policy, has_file: bool) -> Self {
        let policy = policy_of(metadata);
        let users = policy.users.into_iter().map(|(name, user)| RoleReport {
            name,
            groups: user.groups,
            has_password: user.password.is_some(),
        });
        let groups = policy.groups.into_iter().map(|(name, groups)| RoleReport {
            name,
            groups,
            has_password: false,
        });

        let entries = entries(metadata);
        Self {
            enabled: policy.enabled == Some(true),
            enabled_here: effective.enabled == Some(true),
            has_file,
            admins: effective.users_allowed(Permission::Admin, &Scope::Any),
            users: users.collect(),
            groups: groups.collect(),
            sources: sources(&entries),
            grants: grants(&entries),
        }
    }
}

fn sources(entries: &BTreeMap<Entry, Vec<u8>>) -> Vec<SourceReport> {
    let mut sources = Vec::new();
    for (entry, value) in entries {
        if let Entry::Source(user, cidr) = entry
            && let Ok(SourceValue { method }) = serde_json::from_slice(value)
        {
            sources.push(SourceReport {
                user: user.clone(),
                cidr: cidr.to_string(),
                method,
            });
        }
    }
    sources
}

/// Groups the granted permissions by role and scope. In the metadata, each is an entry of its own.
fn grants(entries: &BTreeMap<Entry, Vec<u8>>) -> Vec<GrantReport> {
    let mut grants = BTreeMap::new();
    for entry in entries.keys() {
        let Entry::Grant(role, permission, scope) = entry else {
            continue;
        };

        let grant = grants
            .entry((role, scope))
            .or_insert_with(|| GrantReport::empty(role, scope));
        grant.permissions.insert(permission.name().to_owned());
        if let Some(mistake) = permission.mistake_in(scope) {
            grant.mistakes.push(mistake.to_string());
        }
    }
    grants.into_values().collect()
}

impl GrantReport {
    fn empty(role: &str, scope: &Scope) -> Self {
        let (bucket_type, bucket) = scope.names();
        Self {
            role: role.to_owned(),
            bucket_type,
            bucket,
            permissions: BTreeSet::new(),
            mistakes: Vec::new(),
        }
    }
}
