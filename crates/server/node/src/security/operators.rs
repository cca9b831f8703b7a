//! Operator commands that change users and grants, with the names and messages of `riak admin security`.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::membership::{Metadata, MetadataValue};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::file::{NameError, check_new_name};
use super::password::{HashError, PasswordHash};
use super::policy::{GrantMistake, MissingType, Permission, Policy, Scope, means_any_type};
use super::shared::{ALL, Entry, RoleValue, SourceValue, entries, method};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "op", deny_unknown_fields)]
pub enum SecurityRequest {
    Enable,
    Disable,
    AddUser(Role),
    /// Omitted values stay unchanged.
    AlterUser(Role),
    /// Also deletes the user's grants.
    DelUser(Role),
    AddGroup(Role),
    AlterGroup(Role),
    /// Also deletes the group's grants, and removes its members from it.
    DelGroup(Role),
    AddSource {
        /// Users, or `all`.
        users: Vec<String>,
        cidr: String,
        /// One of `trust`, `password` and `certificate`.
        method: String,
    },
    DelSource {
        /// Users, or `all`.
        users: Vec<String>,
        cidr: String,
    },
    Grant(Grant),
    Revoke(Grant),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Role {
    pub name: String,
    /// The hash of a user's password, as printed by `cartwheel security hash`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<String>,
    /// The groups that the user or group is a member of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<BTreeSet<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// Riak's permissions and Cartwheel's. `all` means all of Riak's permissions.
    pub permissions: Vec<String>,
    /// If omitted, the grant applies everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket_type: Option<String>,
    /// If omitted, the grant applies to all buckets of the type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<String>,
    /// Users and groups, or `all`.
    pub roles: Vec<String>,
}

/// The changed entries of the cluster's metadata, with their new values. `None` deletes an entry.
pub(crate) type Changes = Vec<(Vec<u8>, Option<MetadataValue>)>;

/// Why a command was rejected. The messages are Riak's where Riak has one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CommandError {
    /// `kind` is Riak's word for what was looked up, such as `User` or `Group(s)`.
    #[error("{kind} not recognized: {}", names.join(", "))]
    Unknown { kind: &'static str, names: Vec<String> },
    #[error("This name is already in use")]
    NameInUse,
    #[error("This name is reserved: {ALL}")]
    ReservedName,
    #[error("Illegal character(s) in name")]
    IllegalCharacter,
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("groups have no passwords")]
    GroupPassword,
    #[error("password: {0}")]
    Password(#[from] HashError),
    #[error("Source not recognized: {method}; expected one of trust, password, certificate")]
    UnknownMethod { method: String },
    #[error("{cidr} is not a network, such as 10.0.0.0/8 or ::1/128")]
    InvalidNetwork { cidr: String },
    #[error("No source matched: {user} from {network}")]
    NoSuchSource { user: String, network: IpNet },
    #[error(transparent)]
    Scope(#[from] MissingType),
    #[error(transparent)]
    Ineffective(#[from] GrantMistake),
}

impl CommandError {
    fn unknown(kind: &'static str, name: &str) -> Self {
        Self::Unknown {
            kind,
            names: vec![name.to_owned()],
        }
    }
}

/// Returns the metadata changes for an operator's command.
pub(crate) fn changes(metadata: &Metadata, request: SecurityRequest) -> Result<Changes, CommandError> {
    let mut draft = Draft {
        before: entries(metadata),
        changes: Changes::new(),
    };

    match request {
        SecurityRequest::Enable => draft.set(&Entry::Enabled, &true),
        SecurityRequest::Disable => draft.set(&Entry::Enabled, &false),
        SecurityRequest::AddUser(role) => draft.set_role(Entry::User, role, Draft::check_new_name)?,
        SecurityRequest::AlterUser(role) => draft.set_role(Entry::User, role, Draft::check_exists)?,
        SecurityRequest::DelUser(role) => draft.delete_role(&Entry::User(role.name))?,
        SecurityRequest::AddGroup(role) => draft.set_role(Entry::Group, role, Draft::check_new_name)?,
        SecurityRequest::AlterGroup(role) => draft.set_role(Entry::Group, role, Draft::check_exists)?,
        SecurityRequest::DelGroup(role) => draft.delete_role(&Entry::Group(role.name))?,
        SecurityRequest::AddSource { users, cidr, method } => draft.add_source(&users, &cidr, &method)?,
        SecurityRequest::DelSource { users, cidr } => draft.delete_source(&users, &cidr)?,
        SecurityRequest::Grant(grant) => draft.grant(&grant)?,
        SecurityRequest::Revoke(grant) => draft.revoke(&grant)?,
    }
    Ok(draft.changes)
}

/// The changes that one command makes, and the entries that it started from.
struct Draft {
    before: BTreeMap<Entry, Vec<u8>>,
    changes: Changes,
}

impl Draft {
    fn set(&mut self, entry: &Entry, what: &impl Serialize) {
        // Serialization only fails for maps with non-string keys, and there are none.
        let value = serde_json::to_vec(what).unwrap_or_default();
        self.changes.push((entry.name(), Some(MetadataValue(value))));
    }

    fn value_of(&self, role: &Entry) -> RoleValue {
        self.before
            .get(role)
            .and_then(|value| serde_json::from_slice(value).ok())
            .unwrap_or_default()
    }

    fn has_user(&self, name: &str) -> bool {
        self.before.contains_key(&Entry::User(name.to_owned()))
    }

    fn has_group(&self, name: &str) -> bool {
        self.before.contains_key(&Entry::Group(name.to_owned()))
    }

    /// Adds or alters a user or a group. `check_name` decides whether the name must be new or must exist.
    fn set_role(
        &mut self,
        kind: fn(String) -> Entry,
        Role {
            name,
            password_hash,
            groups,
        }: Role,
        check_name: fn(&Self, &Entry) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let entry = kind(name);
        if matches!(entry, Entry::Group(_)) && password_hash.is_some() {
            return Err(CommandError::GroupPassword);
        }
        check_name(self, &entry)?;
        check_known("Group(s)", groups.iter().flatten(), |group| self.has_group(group))?;

        let mut value = self.value_of(&entry);
        if let Some(hash) = password_hash {
            hash.parse::<PasswordHash>()?;
            value.password = Some(hash);
        }
        if let Some(groups) = groups {
            value.groups = groups;
        }
        self.set(&entry, &value);
        Ok(())
    }

    fn check_exists(&self, role: &Entry) -> Result<(), CommandError> {
        if self.before.contains_key(role) {
            return Ok(());
        }
        match role {
            Entry::Group(name) => Err(CommandError::unknown("Group", name)),
            Entry::User(name) => Err(CommandError::unknown("User", name)),
            _ => Err(CommandError::Unknown {
                kind: "Name(s)",
                names: Vec::new(),
            }),
        }
    }

    fn check_new_name(&self, role: &Entry) -> Result<(), CommandError> {
        let (kind, name) = match role {
            Entry::Group(name) => ("group", name),
            Entry::User(name) => ("user", name),
            _ => return Ok(()),
        };

        if self.has_user(name) || self.has_group(name) {
            return Err(CommandError::NameInUse);
        }
        if name == ALL {
            return Err(CommandError::ReservedName);
        }
        if name.contains(['/', ',']) {
            return Err(CommandError::IllegalCharacter);
        }
        Ok(check_new_name(kind, name, &Policy::default())?)
    }

    /// Deletes a user or a group with its sources and grants. A group is also removed from its members' lists
    /// of groups.
    fn delete_role(&mut self, role_entry: &Entry) -> Result<(), CommandError> {
        self.check_exists(role_entry)?;
        self.changes.push((role_entry.name(), None));
        let (Entry::User(role) | Entry::Group(role)) = role_entry else {
            return Ok(());
        };

        let mut other_roles = Vec::new();
        for entry in self.before.keys() {
            match entry {
                Entry::Source(grantee, _) | Entry::Grant(grantee, ..) if grantee == role => {
                    self.changes.push((entry.name(), None));
                }
                Entry::User(_) | Entry::Group(_) if entry != role_entry => other_roles.push(entry.clone()),
                _ => {}
            }
        }

        for other in other_roles {
            let mut value = self.value_of(&other);
            let was_member = value.groups.remove(role);
            if was_member {
                self.set(&other, &value);
            }
        }
        Ok(())
    }

    fn add_source(&mut self, users: &[String], cidr: &str, method_name: &str) -> Result<(), CommandError> {
        if method(method_name).is_none() {
            return Err(CommandError::UnknownMethod {
                method: method_name.to_owned(),
            });
        }
        check_known("User(s)", users, |name| name == ALL || self.has_user(name))?;
        let network = network(cidr)?;

        for user in users {
            let value = SourceValue {
                method: method_name.to_owned(),
            };
            self.set(&Entry::Source(user.clone(), network), &value);
        }
        Ok(())
    }

    fn delete_source(&mut self, users: &[String], cidr: &str) -> Result<(), CommandError> {
        let network = network(cidr)?;
        for user in users {
            let entry = Entry::Source(user.clone(), network);
            if !self.before.contains_key(&entry) {
                return Err(CommandError::NoSuchSource {
                    user: user.clone(),
                    network,
                });
            }
            self.changes.push((entry.name(), None));
        }
        Ok(())
    }

    fn check_roles(&self, roles: &[String]) -> Result<(), CommandError> {
        let is_known = |name: &str| name == ALL || self.has_user(name) || self.has_group(name);
        check_known("Name(s)", roles, is_known)
    }

    fn grant(&mut self, grant: &Grant) -> Result<(), CommandError> {
        self.check_roles(&grant.roles)?;

        let is_all = grant.permissions == [ALL];
        for entry in grant.entries()? {
            match mistake(&entry) {
                // When granting `all`, skip the permissions that have no effect in this scope.
                Some(_) if is_all && !grant.names_any() => {}
                Some(mistake) => return Err(mistake.into()),
                None => self.set(&entry, &true),
            }
        }
        Ok(())
    }

    /// Ignores permissions that were not granted.
    fn revoke(&mut self, grant: &Grant) -> Result<(), CommandError> {
        self.check_roles(&grant.roles)?;
        for entry in grant.entries()? {
            if self.before.contains_key(&entry) {
                self.changes.push((entry.name(), None));
            }
        }
        Ok(())
    }
}

fn mistake(entry: &Entry) -> Option<GrantMistake> {
    let Entry::Grant(_, permission, scope) = entry else {
        return None;
    };
    permission.mistake_in(scope)
}

impl Grant {
    fn names_any(&self) -> bool {
        self.bucket_type.as_deref().is_some_and(means_any_type)
    }

    fn entries(&self) -> Result<Vec<Entry>, CommandError> {
        let scope = Scope::new(self.bucket_type.as_deref(), self.bucket.as_deref())?;
        let mut entries = Vec::new();
        for permission in self.permissions()? {
            for role in &self.roles {
                entries.push(Entry::Grant(role.clone(), permission, scope.clone()));
            }
        }
        Ok(entries)
    }

    fn permissions(&self) -> Result<Vec<Permission>, CommandError> {
        if self.permissions == [ALL] {
            let of_riak =
                |permission: &Permission| !matches!(permission, Permission::Admin | Permission::Monitor);
            return Ok(Permission::ALL.into_iter().filter(of_riak).collect());
        }

        let read = |name: &String| {
            name.parse()
                .map_err(|_| CommandError::unknown("Permission", name))
        };
        self.permissions.iter().map(read).collect()
    }
}

fn check_known<'a>(
    kind: &'static str,
    names: impl IntoIterator<Item = &'a String>,
    is_known: impl Fn(&str) -> bool,
) -> Result<(), CommandError> {
    let names: Vec<String> = names
        .into_iter()
        .filter(|name| !is_known(name))
        .cloned()
        .collect();
    if names.is_empty() {
        Ok(())
    } else {
        Err(CommandError::Unknown { kind, names })
    }
}

fn network(cidr: &str) -> Result<IpNet, CommandError> {
    cidr.parse::<IpNet>()
        .map(|network| network.trunc())
        .map_err(|_| CommandError::InvalidNetwork {
            cidr: cidr.to_owned(),
        })
}

#[cfg(test)]
mod tests;
