//! The commands that give a cluster the users of another.

use cartwheel_core::membership::Metadata;

use super::operators::{Grant, Role, SecurityRequest};
use super::report::SecurityReport;
use super::shared::{Entry, RoleValue, entries};

/// Replaces nothing, so whoever can log in now still can, and a repeat completes an interrupted copy.
#[derive(Debug, Default)]
pub struct SecurityCopy {
    /// In an order in which each finds the names that it uses.
    pub requests: Vec<SecurityRequest>,
    /// The number of new users and groups.
    pub added: usize,
    /// The users and groups whose names are taken.
    pub kept: Vec<String>,
    pub was_enabled: bool,
}

impl SecurityCopy {
    pub fn of(from: &Metadata, here: &SecurityReport) -> Self {
        let there = SecurityReport::of(from, None, false);
        let mut copy = Self {
            was_enabled: there.enabled,
            ..Self::default()
        };

        // Both clusters may trust the same authority.
        for revocation in there.revocations {
            if !here.revocations.contains(&revocation) {
                copy.requests
                    .push(SecurityRequest::RevokeCertificate { revocation });
            }
        }

        copy.add_roles(from, here);
        for source in there.sources {
            if !here
                .sources
                .iter()
                .any(|own| own.user == source.user && own.cidr == source.cidr)
            {
                copy.requests.push(SecurityRequest::AddSource {
                    users: vec![source.user],
                    cidr: source.cidr,
                    method: source.method,
                });
            }
        }
        copy.requests.extend(there.grants.into_iter().map(|grant| {
            SecurityRequest::Grant(Grant {
                permissions: grant.permissions.into_iter().collect(),
                bucket_type: grant.bucket_type,
                bucket: grant.bucket,
                roles: vec![grant.role],
            })
        }));
        copy
    }

    fn add_roles(&mut self, from: &Metadata, here: &SecurityReport) {
        let is_taken = |name: &str| {
            here.users
                .iter()
                .chain(&here.groups)
                .any(|role| role.name == name)
        };
        let mut memberships = Vec::new();
        let mut users = Vec::new();
        for (entry, value) in entries(from) {
            let (Entry::User(name) | Entry::Group(name)) = &entry else {
                continue;
            };
            let Ok(RoleValue {
                password,
                new_password,
                groups,
            }) = serde_json::from_slice(&value)
            else {
                continue;
            };
            if is_taken(name) {
                self.kept.push(name.clone());
                continue;
            }

            self.added += 1;
            let named = Role {
                name: name.clone(),
                ..Role::default()
            };
            let role = Role {
                password_hash: password,
                groups: Some(groups),
                ..named.clone()
            };
            if matches!(entry, Entry::User(_)) {
                users.push(SecurityRequest::AddUser(role));
                if new_password.is_some() {
                    users.push(SecurityRequest::AddPassword(Role {
                        password_hash: new_password,
                        ..named
                    }));
                }
            } else {
                self.requests.push(SecurityRequest::AddGroup(named));
                memberships.push(SecurityRequest::AlterGroup(role));
            }
        }
        self.requests.extend(memberships.into_iter().chain(users));
    }
}
