//! The part of the security policy that is stored in the cluster state. Operators can change it on any node.
//!
//! Each user, group, source and grant is a separate entry in the cluster's metadata. An entry's name is a
//! JSON array, such as `["grant","alice","riak_kv.get","default","carts"]`, and its value is JSON too.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cartwheel_core::membership::{Cluster, Metadata};
use cartwheel_store::Store;
use ipnet::IpNet;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use super::marker::{self, Marker};
use super::password::PasswordHash;
use super::policy::{ALL, Grantee, Method, Permission, Policy, Scope, Source, User};
use super::withdrawals;
use cartwheel_tls::Revocation;

/// The policy from the cluster state, shared between clones.
#[derive(Clone, Default)]
pub(crate) struct SharedPolicy {
    policy: Arc<RwLock<Arc<Policy>>>,
    is_awaited: Arc<AtomicBool>,
    pub marker: Marker,
}

impl SharedPolicy {
    pub fn load(&self) -> Arc<Policy> {
        Arc::clone(&self.policy.read())
    }

    /// Puts the policy in `cluster` into effect, and updates the marker.
    pub fn publish(&self, cluster: &Cluster) {
        let entries = entries(&cluster.metadata);
        let has_entries = !entries.is_empty();
        let mut policy = policy_of_entries(entries);
        policy.revocations = Revocation::all_in(&cluster.metadata);
        self.marker.reconcile(&mut policy);
        self.replace(policy);
        if has_entries {
            self.set_awaited(false);
        }
    }

    /// Returns whether the node has started without users, and may still receive some from its peers.
    pub fn is_awaited(&self) -> bool {
        self.is_awaited.load(Ordering::Acquire)
    }

    pub fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Ordering::Release);
    }

    pub(super) fn replace(&self, policy: Policy) {
        let policy = Arc::new(policy);
        *self.policy.write() = policy;
    }
}

/// Returns whether the data directory `data` has security on, or `None` if it knows no cluster. Blocks on the
/// disk.
pub(crate) fn saved_setting(data: &Path) -> Option<bool> {
    let is_marked = marker::is_set_in(data);
    match Store::last_saved_cluster(data) {
        Ok(Some(cluster)) => Some(policy_of(&cluster.metadata).enabled.unwrap_or(is_marked)),
        Ok(None) | Err(_) => is_marked.then_some(true),
    }
}

/// Returns `cluster` without its users, groups, sources and grants.
pub(crate) fn without_users(cluster: &Cluster) -> Cluster {
    let mut cluster = cluster.clone();
    cluster.metadata.retain(|name, _| !is_about_users(name));
    cluster
}

/// Returns whether the entry `name` says who may log in, or what they may do.
pub(crate) fn is_about_access(name: &[u8]) -> bool {
    is_about_users(name) || Revocation::is_entry_name(name)
}

fn is_about_users(name: &[u8]) -> bool {
    Entry::of_name(name).is_some() || withdrawals::is_withdrawal(name)
}

/// The parsed name of an entry in the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Entry {
    Enabled,
    User(String),
    Group(String),
    /// The user, or `all`, and the network.
    Source(String, IpNet),
    /// The user, the group, or `all`.
    Grant(String, Permission, Scope),
}

/// The value of a user or a group. Groups have no password.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RoleValue {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// A release that does not know this field accepts only `password`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_password: Option<String>,
    #[serde(default)]
    pub groups: BTreeSet<String>,
}

impl RoleValue {
    pub fn passwords(&self) -> impl Iterator<Item = &String> {
        self.password.iter().chain(&self.new_password)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SourceValue {
    pub method: String,
}

impl Entry {
    /// Returns the name of the user or group, if this is one.
    pub fn role(&self) -> Option<&String> {
        match self {
            Self::User(name) | Self::Group(name) => Some(name),
            _ => None,
        }
    }

    pub fn name(&self) -> Vec<u8> {
        let list = match self {
            Self::Enabled => vec!["enabled".to_owned()],
            Self::User(name) => vec!["user".to_owned(), name.clone()],
            Self::Group(name) => vec!["group".to_owned(), name.clone()],
            Self::Source(grantee, network) => vec!["source".to_owned(), grantee.clone(), network.to_string()],
            Self::Grant(grantee, permission, scope) => {
                let (bucket_type, bucket) = scope.names();
                let list = ["grant".to_owned(), grantee.clone(), permission.name().to_owned()];
                list.into_iter().chain(bucket_type).chain(bucket).collect()
            }
        };
        serde_json::json!(list).to_string().into_bytes()
    }

    /// Parses an entry's name. Returns `None` for an entry that this release does not know, and must
    /// therefore leave unchanged.
    pub fn of_name(name: &[u8]) -> Option<Self> {
        let list: Vec<String> = serde_json::from_slice(name).ok()?;
        let list: Vec<&str> = list.iter().map(String::as_str).collect();

        match list.as_slice() {
            ["enabled"] => Some(Self::Enabled),
            ["user", name] => Some(Self::User((*name).to_owned())),
            ["group", name] => Some(Self::Group((*name).to_owned())),
            ["source", grantee, network] => Some(Self::Source((*grantee).to_owned(), network.parse().ok()?)),
            ["grant", grantee, permission, scope @ ..] if scope.len() <= 2 => {
                let scope = Scope::new(scope.first().copied(), scope.get(1).copied()).ok()?;
                Some(Self::Grant(
                    (*grantee).to_owned(),
                    permission.parse().ok()?,
                    scope,
                ))
            }
            _ => None,
        }
    }
}

/// Returns the entries that are in force, with their values.
pub(super) fn entries(metadata: &Metadata) -> BTreeMap<Entry, Vec<u8>> {
    // A deletion does not cover what was added at the same time, or at a node that was cut off.
    let mut entries = stored_entries(metadata);
    let roles: BTreeSet<String> = entries.keys().filter_map(Entry::role).cloned().collect();
    entries.retain(|entry, value| match entry {
        Entry::Source(name, _) | Entry::Grant(name, ..) => name == ALL || roles.contains(name),
        Entry::User(_) | Entry::Group(_) => {
            if let Ok(mut role) = serde_json::from_slice::<RoleValue>(value)
                && !role.groups.is_subset(&roles)
            {
                role.groups.retain(|group| roles.contains(group));
                *value = serde_json::json!(role).to_string().into_bytes();
            }
            true
        }
        Entry::Enabled => true,
    });
    entries
}

/// Like [`entries`], but includes the sources, grants and memberships of roles that do not exist.
pub(super) fn stored_entries(metadata: &Metadata) -> BTreeMap<Entry, Vec<u8>> {
    let mut entries = metadata
        .iter()
        .filter_map(|(name, entry)| Some((Entry::of_name(name)?, entry.value.as_ref()?.0.clone())))
        .collect();
    withdrawals::apply(metadata, &mut entries);
    entries
}

pub(super) fn grantee(name: &str) -> Grantee {
    if name == ALL {
        Grantee::All
    } else {
        Grantee::Role(name.to_owned())
    }
}

pub(super) fn method(name: &str) -> Option<Method> {
    Method::ALL.into_iter().find(|method| method.name() == name)
}

/// Converts the entries into a policy. Invalid entries grant no access.
pub(super) fn policy_of(metadata: &Metadata) -> Policy {
    policy_of_entries(entries(metadata))
}

pub(super) fn policy_of_entries(entries: BTreeMap<Entry, Vec<u8>>) -> Policy {
    let mut policy = Policy::default();
    for (entry, value) in entries {
        match entry {
            Entry::Enabled => policy.enabled = serde_json::from_slice(&value).ok(),
            Entry::User(name) => {
                if let Ok(RoleValue {
                    password,
                    new_password,
                    groups,
                }) = serde_json::from_slice(&value)
                {
                    let [password, new_password] =
                        [password, new_password].map(|hash| hash?.parse::<PasswordHash>().ok());
                    policy.users.insert(
                        name,
                        User {
                            password,
                            new_password,
                            groups,
                        },
                    );
                }
            }
            Entry::Group(name) => {
                if let Ok(RoleValue { groups, .. }) = serde_json::from_slice(&value) {
                    policy.groups.insert(name, groups);
                }
            }
            Entry::Source(name, network) => {
                let value: Option<SourceValue> = serde_json::from_slice(&value).ok();
                if let Some(method) = value.and_then(|value| method(&value.method)) {
                    policy.sources.push(Source {
                        grantee: grantee(&name),
                        network,
                        method,
                    });
                }
            }
            Entry::Grant(name, permission, scope) => policy.grant(permission, scope, grantee(&name)),
        }
    }
    policy
}
