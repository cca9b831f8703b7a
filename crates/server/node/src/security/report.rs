//! The users, groups, sources and grants of the cluster and of a node's file, as they are shown to operators.

use std::collections::BTreeSet;

use cartwheel_core::membership::Metadata;
use serde::{Deserialize, Serialize};

use super::policy::{Method, Policy};
use super::shared::{Entry, policy_of};
use cartwheel_tls::Revocation;

/// The users and grants in the cluster state and in the reporting node's file, without password hashes.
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
    #[serde(default)]
    pub revocations: Vec<Revocation>,
    /// The names of the entries that the cluster has had and removed. `None` from 0.2.0.
    #[serde(default)]
    pub removed: Option<BTreeSet<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleReport {
    pub name: String,
    pub groups: BTreeSet<String>,
    pub has_password: bool,
    /// Whether a second password is valid too.
    #[serde(default)]
    pub has_new_password: bool,
    #[serde(default)]
    pub in_file: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceReport {
    /// A user, or `all`.
    pub user: String,
    pub cidr: String,
    /// One of `trust`, `password` and `certificate`.
    pub method: String,
    #[serde(default)]
    pub in_file: bool,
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
    #[serde(default)]
    pub in_file: bool,
}

impl SecurityReport {
    /// Reports the entries in the cluster's `metadata` and in this node's `file`, except for the users and
    /// groups that the file overrides.
    pub(crate) fn of(metadata: &Metadata, file: Option<&Policy>, enabled_here: bool) -> Self {
        let cluster = policy_of(metadata);
        let effective = file.map_or_else(|| cluster.clone(), |file| file.merged_over(&cluster));
        let role = |name: &String, groups: &BTreeSet<String>, passwords: usize| RoleReport {
            name: name.clone(),
            groups: groups.clone(),
            has_password: passwords > 0,
            has_new_password: passwords > 1,
            in_file: file.is_some_and(|file| file.has_role(name)),
        };
        let users = effective
            .users
            .iter()
            .map(|(name, user)| role(name, &user.groups, user.passwords().count()));
        let groups = effective
            .groups
            .iter()
            .map(|(name, groups)| role(name, groups, 0));

        let mut report = Self {
            enabled: cluster.enabled == Some(true),
            enabled_here,
            has_file: file.is_some(),
            admins: effective.admins(&Method::ALL),
            users: users.collect(),
            groups: groups.collect(),
            sources: sources(&cluster).collect(),
            grants: grants(&cluster).collect(),
            revocations: Revocation::all_in(metadata),
            removed: Some(removed(metadata).collect()),
        };
        if let Some(file) = file {
            report.sources.extend(sources(file).map(|source| SourceReport {
                in_file: true,
                ..source
            }));
            report.grants.extend(grants(file).map(|grant| GrantReport {
                in_file: true,
                ..grant
            }));
        }
        report
    }
}

fn removed(metadata: &Metadata) -> impl Iterator<Item = String> {
    let removed = metadata
        .iter()
        .filter(|(name, entry)| entry.value.is_none() && Entry::of_name(name).is_some());
    removed.map(|(name, _)| String::from_utf8_lossy(name).into_owned())
}

fn sources(policy: &Policy) -> impl Iterator<Item = SourceReport> {
    policy.sources.iter().map(|source| SourceReport {
        user: source.grantee.name().to_owned(),
        cidr: source.network.to_string(),
        method: source.method.name().to_owned(),
        in_file: false,
    })
}

fn grants(policy: &Policy) -> impl Iterator<Item = GrantReport> {
    policy.grants.iter().map(|((grantee, scope), permissions)| {
        let (bucket_type, bucket) = scope.names();
        let mistakes = permissions
            .iter()
            .filter_map(|permission| permission.mistake_in(scope));
        GrantReport {
            role: grantee.name().to_owned(),
            bucket_type,
            bucket,
            permissions: permissions
                .iter()
                .map(|permission| permission.name().to_owned())
                .collect(),
            mistakes: mistakes.map(|mistake| mistake.to_string()).collect(),
            in_file: false,
        }
    })
}
