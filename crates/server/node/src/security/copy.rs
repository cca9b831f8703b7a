//! The commands that give a cluster the users of another.

use std::collections::BTreeSet;

use cartwheel_core::membership::Metadata;

use super::operators::{Grant, Role, SecurityRequest};
use super::report::SecurityReport;
use super::shared::{Entry, RoleValue, SourceValue, entries};
use cartwheel_tls::Revocation;

/// Adds only what the cluster has never had. So whoever can log in now still can, withdrawn access stays withdrawn,
/// and a repeat completes an interrupted copy.
#[derive(Debug, Default)]
pub struct SecurityCopy {
    /// In an order in which each finds the names that it uses.
    pub requests: Vec<SecurityRequest>,
    /// The number of new users and groups.
    pub added: usize,
    /// The users and groups whose names are taken.
    pub kept: Vec<String>,
    /// The users, groups, sources and grants that the cluster has removed.
    pub withdrawn: Vec<String>,
    pub was_enabled: bool,
}

impl SecurityCopy {
    /// Returns `None` if the report does not say what the cluster has removed.
    pub fn of(from: &Metadata, here: &SecurityReport) -> Option<Self> {
        let removed = here.removed.as_ref()?.iter();
        let removed = BTreeSet::from_iter(removed.filter_map(|name| Entry::of_name(name.as_bytes())));
        let is_taken = |name: &String| {
            here.users
                .iter()
                .chain(&here.groups)
                .any(|role| role.name == *name)
        };
        let is_deleted =
            |name: &String| !is_taken(name) && removed.iter().any(|entry| entry.role() == Some(name));

        // Both clusters may trust the same authority.
        let mut copy = Self::default();
        for revocation in Revocation::all_in(from) {
            if !here.revocations.contains(&revocation) {
                copy.requests
                    .push(SecurityRequest::RevokeCertificate { revocation });
            }
        }

        // These name groups or users, so they come after all groups.
        let mut later = Vec::new();
        for (entry, value) in entries(from) {
            match &entry {
                Entry::Enabled => copy.was_enabled = value == b"true",
                Entry::User(name) | Entry::Group(name) if is_taken(name) => copy.kept.push(name.clone()),
                Entry::User(name) | Entry::Group(name) if is_deleted(name) => {
                    copy.withdrawn.push(name.clone());
                }
                Entry::User(name) | Entry::Group(name) => {
                    let Ok(mut role) = serde_json::from_slice::<RoleValue>(&value) else {
                        continue;
                    };
                    role.groups.retain(|group| !is_deleted(group));
                    copy.added += 1;
                    if matches!(entry, Entry::Group(_)) {
                        copy.requests.push(SecurityRequest::AddGroup(named(name)));
                    }
                    later.extend(requests_for_role(&entry, name, role));
                }
                Entry::Source(name, _) | Entry::Grant(name, ..) if is_deleted(name) => {}
                _ if removed.contains(&entry) => copy.withdrawn.extend(describe(&entry)),
                Entry::Source(user, network) => {
                    let cidr = network.to_string();
                    if !here
                        .sources
                        .iter()
                        .any(|own| own.user == *user && own.cidr == cidr)
                        && let Ok(SourceValue { method }) = serde_json::from_slice(&value)
                    {
                        let users = vec![user.clone()];
                        later.push(SecurityRequest::AddSource { users, cidr, method });
                    }
                }
                Entry::Grant(role, permission, scope) => {
                    let (bucket_type, bucket) = scope.names();
                    later.push(SecurityRequest::Grant(Grant {
                        permissions: vec![permission.name().to_owned()],
                        bucket_type,
                        bucket,
                        roles: vec![role.clone()],
                    }));
                }
            }
        }
        copy.requests.extend(later);
        Some(copy)
    }
}

fn named(name: &str) -> Role {
    Role {
        name: name.to_owned(),
        ..Role::default()
    }
}

fn requests_for_role(entry: &Entry, name: &str, value: RoleValue) -> Vec<SecurityRequest> {
    let role = Role {
        password_hash: value.password,
        groups: Some(value.groups),
        ..named(name)
    };
    if matches!(entry, Entry::Group(_)) {
        return vec![SecurityRequest::AlterGroup(role)];
    }

    let second = value.new_password.map(|hash| {
        SecurityRequest::AddPassword(Role {
            password_hash: Some(hash),
            ..named(name)
        })
    });
    [SecurityRequest::AddUser(role)]
        .into_iter()
        .chain(second)
        .collect()
}

fn describe(entry: &Entry) -> Option<String> {
    match entry {
        Entry::Source(user, network) => Some(format!("the source {user} {network}")),
        Entry::Grant(role, permission, scope) => Some(format!(
            "{} on {} to {role}",
            permission.name(),
            scope.as_written()
        )),
        Entry::Enabled | Entry::User(_) | Entry::Group(_) => None,
    }
}
