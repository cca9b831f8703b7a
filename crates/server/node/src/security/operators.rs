//! Operator commands that change users and grants, with the names and messages of `riak admin security`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cartwheel_core::membership::{Metadata, MetadataChanges, MetadataValue};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use super::file::{NameError, check_new_name};
use super::password::{HashError, PasswordHash, deserialize_hash};
use super::policy::{ALL, GrantMistake, MissingType, Permission, Policy, Scope, means_any_type};
use super::shared::{Entry, RoleValue, SourceValue, method, stored_entries};
use super::withdrawals;
use cartwheel_tls::Revocation;

/// The body of `POST /cartwheel/security`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecurityChange {
    #[serde(flatten)]
    pub request: SecurityRequest,
    /// Whether to apply the change even if it locks people out, or achieves less than it says, and to withdraw
    /// access even without a majority.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "op", deny_unknown_fields)]
pub enum SecurityRequest {
    // With braces, serde rejects unknown fields.
    Enable {},
    Disable {},
    AddUser(Role),
    /// Omitted values stay unchanged.
    AlterUser(Role),
    /// Adds a second password, which is valid beside the present one.
    AddPassword(Role),
    /// Drops the older of two passwords.
    RetirePassword(Role),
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
    RevokeCertificate {
        revocation: Revocation,
    },
    UnrevokeCertificate {
        revocation: Revocation,
    },
}

impl SecurityRequest {
    /// Returns the user or group that the request adds, alters or deletes.
    pub(super) fn role(&self) -> Option<&Role> {
        match self {
            Self::AddUser(role)
            | Self::AlterUser(role)
            | Self::AddPassword(role)
            | Self::RetirePassword(role)
            | Self::DelUser(role)
            | Self::AddGroup(role)
            | Self::AlterGroup(role)
            | Self::DelGroup(role) => Some(role),
            _ => None,
        }
    }

    /// Returns the hash that the request sets, if it is valid.
    pub(crate) fn password_hash(&self) -> Option<PasswordHash> {
        self.role()?.password_hash.as_ref()?.parse().ok()
    }
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Role {
    pub name: String,
    /// The hash of a user's password, as printed by `cartwheel security hash`.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        deserialize_with = "deserialize_hash"
    )]
    pub password_hash: Option<String>,
    /// The groups that the user or group is a member of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<BTreeSet<String>>,
}

impl Role {
    fn has_options(&self) -> bool {
        self.password_hash.is_some() || self.groups.is_some()
    }
}

/// Omits the hash, from which the password could be guessed.
impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Role")
            .field("name", &self.name)
            .field("groups", &self.groups)
            .finish_non_exhaustive()
    }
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
    #[error("No grant matched: {permission} on {} to {role}", scope.as_written())]
    NoSuchGrant {
        permission: &'static str,
        scope: Scope,
        role: String,
    },
    #[error("{0} must not be empty")]
    Empty(&'static str),
    #[error("nothing to change; give a password or groups")]
    NoOptions,
    #[error("a deletion takes only a name")]
    UnusedOptions,
    #[error("add-password takes a name and a password, and nothing else")]
    NotOnlyPassword,
    #[error("{0} has no password yet; set one with alter-user")]
    NoFirstPassword(String),
    #[error(
        "{0} has two passwords already; drop the old one with retire-password, or replace both with alter-user"
    )]
    TwoPasswords(String),
    #[error("{0} has no second password; add the new one with add-password first")]
    NoSecondPassword(String),
    #[error("the certificate that should stay valid is revoked itself; create a new one")]
    KeptIsRevoked,
    #[error("No revocation matched; print-revocations lists them")]
    NoSuchRevocation,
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
pub(crate) fn changes(
    metadata: &Metadata,
    request: &SecurityRequest,
) -> Result<MetadataChanges, CommandError> {
    check_shape(request)?;
    let mut draft = Draft {
        metadata,
        before: stored_entries(metadata),
        changes: MetadataChanges::new(),
    };

    match request.clone() {
        SecurityRequest::Enable {} => draft.set(&Entry::Enabled, &true),
        SecurityRequest::Disable {} => draft.set(&Entry::Enabled, &false),
        SecurityRequest::AddUser(role) => draft.set_role(Entry::User, role, Draft::check_new_name)?,
        SecurityRequest::AlterUser(role) => draft.set_role(Entry::User, role, Draft::check_exists)?,
        SecurityRequest::AddPassword(role) => draft.add_password(role)?,
        SecurityRequest::RetirePassword(role) => draft.retire_password(role.name)?,
        SecurityRequest::DelUser(role) => draft.delete_role(&Entry::User(role.name))?,
        SecurityRequest::AddGroup(role) => draft.set_role(Entry::Group, role, Draft::check_new_name)?,
        SecurityRequest::AlterGroup(role) => draft.set_role(Entry::Group, role, Draft::check_exists)?,
        SecurityRequest::DelGroup(role) => draft.delete_role(&Entry::Group(role.name))?,
        SecurityRequest::AddSource { users, cidr, method } => draft.add_source(&users, &cidr, &method)?,
        SecurityRequest::DelSource { users, cidr } => draft.delete_source(&users, &cidr)?,
        SecurityRequest::Grant(grant) => draft.grant(&grant)?,
        SecurityRequest::Revoke(grant) => draft.revoke(&grant)?,
        SecurityRequest::RevokeCertificate { revocation } => {
            if let Revocation::OlderThan(kept) = &revocation
                && Revocation::applies_to(kept, metadata)
            {
                return Err(CommandError::KeptIsRevoked);
            }
            draft.set_named(revocation.entry_name(), &revocation);
        }
        SecurityRequest::UnrevokeCertificate { revocation } => {
            revocation
                .stored_in(metadata)
                .ok_or(CommandError::NoSuchRevocation)?;
            // A removal would outrank a concurrent revocation.
            draft.set_named(revocation.entry_name(), &());
        }
    }
    Ok(draft.changes)
}

/// Rejects a request that names nothing, or of which a part would be ignored.
fn check_shape(request: &SecurityRequest) -> Result<(), CommandError> {
    use SecurityRequest as R;

    Err(match request {
        R::AlterUser(role) | R::AlterGroup(role) if !role.has_options() => CommandError::NoOptions,
        R::AddPassword(role) if role.password_hash.is_none() || role.groups.is_some() => {
            CommandError::NotOnlyPassword
        }
        R::DelUser(role) | R::DelGroup(role) | R::RetirePassword(role) if role.has_options() => {
            CommandError::UnusedOptions
        }
        R::RevokeCertificate {
            revocation: Revocation::OlderThan(kept),
        } if kept.name.is_empty() => CommandError::Empty("the certificate's common name"),
        R::AddSource { users, .. } | R::DelSource { users, .. } if users.is_empty() => {
            CommandError::Empty("the list of users")
        }
        R::Grant(grant) | R::Revoke(grant) if grant.roles.is_empty() || grant.permissions.is_empty() => {
            CommandError::Empty("the lists of permissions and of roles")
        }
        R::Grant(grant)
            if [&grant.bucket_type, &grant.bucket]
                .into_iter()
                .flatten()
                .any(String::is_empty) =>
        {
            CommandError::Empty("the name of a type or bucket")
        }
        _ => return Ok(()),
    })
}

/// The changes that one command makes, and the entries that it started from.
struct Draft<'a> {
    metadata: &'a Metadata,
    before: BTreeMap<Entry, Vec<u8>>,
    changes: MetadataChanges,
}

impl Draft<'_> {
    fn set(&mut self, entry: &Entry, what: &impl Serialize) {
        self.set_named(entry.name(), what);
    }

    fn set_named(&mut self, name: Vec<u8>, what: &impl Serialize) {
        // Serialization only fails for maps with non-string keys, and there are none.
        let value = serde_json::to_vec(what).unwrap_or_default();
        self.changes.push((name, Some(MetadataValue(value))));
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
        let entry = kind(name.clone());
        if matches!(entry, Entry::Group(_)) && password_hash.is_some() {
            return Err(CommandError::GroupPassword);
        }
        check_name(self, &entry)?;
        check_known("Group(s)", groups.iter().flatten(), |group| self.has_group(group))?;

        if !self.before.contains_key(&entry) {
            // A deletion of this name may have missed what was added at the same time.
            self.delete_uses_of(&name);
        }

        let mut value = self.value_of(&entry);
        if let Some(hash) = password_hash {
            hash.parse::<PasswordHash>()?;
            self.end_withdrawal(withdrawals::of_password(&name, &hash));
            value.password = Some(hash);
            value.new_password = None;
        }
        if let Some(groups) = groups {
            for group in &groups {
                self.end_withdrawal(withdrawals::of_membership(&name, group));
            }
            value.groups = groups;
        }
        self.set(&entry, &value);
        Ok(())
    }

    fn end_withdrawal(&mut self, name: Vec<u8>) {
        if self
            .metadata
            .get(&name)
            .is_some_and(|entry| entry.value.is_some())
        {
            self.changes.push((name, None));
        }
    }

    fn add_password(
        &mut self,
        Role {
            name, password_hash, ..
        }: Role,
    ) -> Result<(), CommandError> {
        let entry = Entry::User(name.clone());
        self.check_exists(&entry)?;
        password_hash
            .as_deref()
            .map(str::parse::<PasswordHash>)
            .transpose()?;

        let mut value = self.value_of(&entry);
        if value.password.is_none() {
            return Err(CommandError::NoFirstPassword(name));
        }
        if value.new_password.is_some() {
            return Err(CommandError::TwoPasswords(name));
        }
        if let Some(hash) = &password_hash {
            self.end_withdrawal(withdrawals::of_password(&name, hash));
        }
        value.new_password = password_hash;
        self.set(&entry, &value);
        Ok(())
    }

    fn retire_password(&mut self, name: String) -> Result<(), CommandError> {
        let entry = Entry::User(name.clone());
        self.check_exists(&entry)?;

        let mut value = self.value_of(&entry);
        value.password = Some(
            value
                .new_password
                .take()
                .ok_or(CommandError::NoSecondPassword(name))?,
        );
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

    fn delete_role(&mut self, entry: &Entry) -> Result<(), CommandError> {
        self.check_exists(entry)?;
        self.changes.push((entry.name(), None));
        if let Some(role) = entry.role() {
            self.delete_uses_of(role);
        }
        Ok(())
    }

    /// Deletes the sources and grants of a user or a group, and removes it from its members' lists of groups.
    fn delete_uses_of(&mut self, role: &str) {
        let mut other_roles = Vec::new();
        for entry in self.before.keys() {
            match entry {
                Entry::Source(grantee, _) | Entry::Grant(grantee, ..) if grantee == role => {
                    self.changes.push((entry.name(), None));
                }
                Entry::User(name) | Entry::Group(name) if name != role => other_roles.push(entry.clone()),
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

    /// Fails unless each role has each named permission in exactly this scope. For `all`, one is enough.
    fn revoke(&mut self, grant: &Grant) -> Result<(), CommandError> {
        self.check_roles(&grant.roles)?;
        let scope = grant.scope()?;
        let is_all = grant.permissions == [ALL];

        for role in &grant.roles {
            let no_such_grant = |permission| CommandError::NoSuchGrant {
                permission,
                scope: scope.clone(),
                role: role.clone(),
            };

            let count_before = self.changes.len();
            for permission in grant.permissions()? {
                let entry = Entry::Grant(role.clone(), permission, scope.clone());
                if self.before.contains_key(&entry) {
                    self.changes.push((entry.name(), None));
                } else if !is_all {
                    return Err(no_such_grant(permission.name()));
                }
            }
            if self.changes.len() == count_before {
                return Err(no_such_grant(ALL));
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

    pub(super) fn scope(&self) -> Result<Scope, MissingType> {
        Scope::new(self.bucket_type.as_deref(), self.bucket.as_deref())
    }

    fn entries(&self) -> Result<Vec<Entry>, CommandError> {
        let scope = self.scope()?;
        let mut entries = Vec::new();
        for permission in self.permissions()? {
            for role in &self.roles {
                entries.push(Entry::Grant(role.clone(), permission, scope.clone()));
            }
        }
        Ok(entries)
    }

    pub(super) fn permissions(&self) -> Result<Vec<Permission>, CommandError> {
        if self.permissions == [ALL] {
            let all = Permission::ALL.into_iter();
            return Ok(all.filter(|permission| permission.is_of_riak()).collect());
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

pub(super) fn network(cidr: &str) -> Result<IpNet, CommandError> {
    cidr.parse::<IpNet>()
        .map(|network| network.trunc())
        .map_err(|_| CommandError::InvalidNetwork {
            cidr: cidr.to_owned(),
        })
}

#[cfg(test)]
mod tests;
