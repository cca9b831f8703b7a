//! The TOML file of users and grants. Unknown keys are errors. Every error is a single line that gives the
//! file, the problem and the allowed values.

use std::collections::BTreeSet;

use cartwheel_toml::Mistake;
use ipnet::IpNet;
use serde::Deserialize;

use super::password::{HashError, PasswordHash, deserialize_hash};
use super::policy::{ALL, Grantee, Method, MissingType, Policy, Scope, Source, UnknownPermission, User};
use crate::config::{ClientTls, TomlError};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SecurityFile {
    /// If omitted, the cluster state determines whether security is enabled.
    enabled: Option<bool>,
    #[serde(default, rename = "user")]
    users: Vec<UserEntry>,
    #[serde(default, rename = "group")]
    groups: Vec<GroupEntry>,
    #[serde(default, rename = "source")]
    sources: Vec<SourceEntry>,
    #[serde(default, rename = "grant")]
    grants: Vec<GrantEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct UserEntry {
    name: String,
    #[serde(default, deserialize_with = "deserialize_hash")]
    password: Option<String>,
    #[serde(default, deserialize_with = "deserialize_hash")]
    new_password: Option<String>,
    #[serde(default)]
    groups: BTreeSet<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GroupEntry {
    name: String,
    /// The groups that this group is a member of.
    #[serde(default)]
    groups: BTreeSet<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SourceEntry {
    /// Users, or `all`.
    users: Vec<String>,
    cidr: IpNet,
    method: Method,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct GrantEntry {
    /// Users and groups, or `all`.
    to: Vec<String>,
    permissions: Vec<String>,
    /// If omitted, the grant applies everywhere.
    #[serde(rename = "type")]
    bucket_type: Option<String>,
    /// If omitted, the grant applies to all buckets of the type.
    bucket: Option<String>,
}

/// An error in the file of users and grants.
#[derive(Debug, thiserror::Error)]
pub enum SecurityFileError {
    #[error("is not UTF-8")]
    NotUtf8,
    #[error(transparent)]
    Toml(#[from] TomlError),
    #[error(transparent)]
    Name(#[from] NameError),
    #[error("user {user:?}: password: {error}")]
    Password { user: String, error: HashError },
    #[error("{member:?} is in {group:?}, which is not a group in this file")]
    UnknownGroup { member: String, group: String },
    #[error("{key}: {name:?} is unknown; use {ALL:?} or a user or group from this file")]
    UnknownGrantee { key: &'static str, name: String },
    #[error("grant: {0}; most are of type \"default\"")]
    Scope(MissingType),
    #[error("grant.permissions: {0}")]
    Permission(UnknownPermission),
    #[error("grant: {0}")]
    Ineffective(String),
    #[error("security is on, so clients need TLS, but this node has no [client_tls] or no `https`; add both")]
    NoClientTls,
    #[error(
        "user {0:?} logs in with a certificate, but [client_tls] has no `client_ca`, so the node asks for none"
    )]
    NoClientCa(String),
    #[error("user {0:?} logs in with a password, but has none; add one from `cartwheel security hash`")]
    NoPassword(String),
    #[error("user {0:?} has a `new_password`, but no `password`; rename it to `password`")]
    OnlyNewPassword(String),
}

/// Why a name cannot be given to a new user or group. `kind` says which of the two.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("{kind}: {name:?} is not a valid name for a user or a group")]
    Reserved { kind: &'static str, name: String },
    #[error("{kind}: the name that begins with {start:?} must not contain a colon")]
    Colon { kind: &'static str, start: String },
    #[error("{kind}: {name:?} occurs twice; users and groups need distinct names")]
    Duplicate { kind: &'static str, name: String },
}

pub(crate) fn read(file: &FileContent) -> Result<Policy, FileError<SecurityFileError>> {
    let text = std::str::from_utf8(&file.bytes).map_err(|_| SecurityFileError::NotUtf8);
    text.and_then(parse).map_err(|mut error| {
        let line = match &mut error {
            SecurityFileError::Toml(error) => error.line.take(),
            _ => None,
        };
        FileError::Invalid {
            path: file.path.clone(),
            line,
            error: Box::new(error),
        }
    })
}

/// Fails if the file's `policy` allows less than it seems to, or would lock out all clients, or one of its
/// users who has a source. A node starts nevertheless, because none of that admits anybody.
pub(crate) fn check_logins(policy: &Policy, tls: Option<&ClientTls>) -> Result<(), SecurityFileError> {
    if let Some(mistake) = grant_mistakes(policy).next() {
        return Err(SecurityFileError::Ineffective(mistake));
    }
    for (name, user) in &policy.users {
        if user.passwords().any(PasswordHash::is_of_empty_password) {
            return Err(SecurityFileError::Password {
                user: name.clone(),
                error: HashError::Empty,
            });
        }
    }

    if policy.enabled != Some(true) {
        return Ok(());
    }
    let tls = tls.ok_or(SecurityFileError::NoClientTls)?;

    for (name, user) in &policy.users {
        let own = Grantee::Role(name.clone());
        let sources = policy
            .sources
            .iter()
            .filter(|source| source.grantee == own || source.grantee == Grantee::All);
        let methods: BTreeSet<Method> = sources.map(|source| source.method).collect();
        let works = |method: &Method| match method {
            Method::Trust => true,
            Method::Password => user.password.is_some(),
            Method::Certificate => tls.client_ca.is_some(),
        };
        if methods.is_empty() || methods.iter().any(works) {
            continue;
        }

        return Err(if methods.contains(&Method::Certificate) {
            SecurityFileError::NoClientCa(name.clone())
        } else {
            SecurityFileError::NoPassword(name.clone())
        });
    }
    Ok(())
}

fn parse(text: &str) -> Result<Policy, SecurityFileError> {
    let file: SecurityFile = cartwheel_toml::parse(text).map_err(|mistake| match mistake {
        Mistake::Syntax { line, message } => TomlError {
            line: Some(line),
            key: String::new(),
            message,
        },
        Mistake::Value { path, message } => TomlError::at_key(text, path, message),
    })?;
    file.into_policy()
}

impl SecurityFile {
    fn into_policy(self) -> Result<Policy, SecurityFileError> {
        let mut policy = Policy {
            enabled: self.enabled,
            ..Policy::default()
        };

        for UserEntry {
            name,
            password,
            new_password,
            groups,
        } in self.users
        {
            let parse = |hash: Option<String>| {
                let hash = hash.map(|hash| hash.parse()).transpose();
                hash.map_err(|error| SecurityFileError::Password {
                    user: name.clone(),
                    error,
                })
            };
            let user = User {
                password: parse(password)?,
                new_password: parse(new_password)?,
                groups,
            };
            if user.password.is_none() && user.new_password.is_some() {
                return Err(SecurityFileError::OnlyNewPassword(name));
            }
            check_new_name("user", &name, &policy)?;
            policy.users.insert(name, user);
        }
        for GroupEntry { name, groups } in self.groups {
            check_new_name("group", &name, &policy)?;
            policy.groups.insert(name, groups);
        }
        check_groups(&policy)?;

        for SourceEntry { users, cidr, method } in self.sources {
            for user in users {
                let grantee = parse_grantee(user, "source.users", |name| policy.users.contains_key(name))?;
                policy.sources.push(Source {
                    grantee,
                    network: cidr.trunc(),
                    method,
                });
            }
        }
        for grant in self.grants {
            grant.add_to(&mut policy)?;
        }

        for mistake in grant_mistakes(&policy) {
            tracing::warn!(
                mistake,
                "a grant in the security file allows less than it seems to"
            );
        }
        Ok(policy)
    }
}

/// Explains each grant that allows less than it appears to.
fn grant_mistakes(policy: &Policy) -> impl Iterator<Item = String> {
    policy.grants.iter().flat_map(|((_, scope), permissions)| {
        permissions
            .iter()
            .filter_map(move |permission| Some(permission.mistake_in(scope)?.to_string()))
    })
}

impl GrantEntry {
    fn add_to(self, policy: &mut Policy) -> Result<(), SecurityFileError> {
        let Self {
            to,
            permissions,
            bucket_type,
            bucket,
        } = self;
        let scope = Scope::new(bucket_type.as_deref(), bucket.as_deref());
        let scope = scope.map_err(SecurityFileError::Scope)?;

        for name in to {
            let known = |name: &str| policy.has_role(name);
            let grantee = parse_grantee(name, "grant.to", known)?;
            for permission in &permissions {
                let permission = permission.parse().map_err(SecurityFileError::Permission)?;
                policy.grant(permission, scope.clone(), grantee.clone());
            }
        }
        Ok(())
    }
}

pub(super) fn check_new_name(kind: &'static str, name: &str, policy: &Policy) -> Result<(), NameError> {
    let name = name.to_owned();
    if matches!(name.as_str(), "" | ALL | "any") {
        return Err(NameError::Reserved { kind, name });
    }
    // In HTTP Basic credentials, the first colon ends the name.
    if let Some((start, _maybe_password)) = name.split_once(':') {
        return Err(NameError::Colon {
            kind,
            start: start.to_owned(),
        });
    }
    if policy.has_role(&name) {
        return Err(NameError::Duplicate { kind, name });
    }
    Ok(())
}

fn check_groups(policy: &Policy) -> Result<(), SecurityFileError> {
    let users = policy.users.iter().map(|(name, user)| (name, &user.groups));
    for (name, groups) in users.chain(&policy.groups) {
        if let Some(unknown) = groups.iter().find(|group| !policy.groups.contains_key(*group)) {
            return Err(SecurityFileError::UnknownGroup {
                member: name.clone(),
                group: unknown.clone(),
            });
        }
    }
    Ok(())
}

fn parse_grantee(
    name: String,
    key: &'static str,
    known: impl FnOnce(&str) -> bool,
) -> Result<Grantee, SecurityFileError> {
    match name.as_str() {
        ALL => Ok(Grantee::All),
        _ if known(&name) => Ok(Grantee::Role(name)),
        _ => Err(SecurityFileError::UnknownGrantee { key, name }),
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::bucket::Bucket;

    use super::super::policy::Permission;
    use super::*;

    const GOOD: &str = r#"
        enabled = true
        [[user]]
        name = "alice"
        groups = ["shoppers"]
        [[group]]
        name = "shoppers"
        [[source]]
        users = ["all"]
        cidr = "127.0.0.1/8"
        method = "password"
        [[grant]]
        to = ["shoppers"]
        permissions = ["riak_kv.get", "riak_kv.put"]
        type = "default"
        bucket = "carts"
    "#;

    #[test]
    fn reads_a_policy_from_a_file() {
        let policy = parse(GOOD).expect("valid");
        let bucket = |name: &[u8]| {
            Scope::Bucket(Bucket {
                bucket_type: b"default".to_vec(),
                name: name.to_vec(),
            })
        };
        assert!(policy.allows("alice", Permission::Put, &bucket(b"carts")));
        assert!(!policy.allows("alice", Permission::Put, &bucket(b"cards")));
        assert!(!policy.allows("alice", Permission::Delete, &bucket(b"carts")));
        assert!(
            !policy.allows("shoppers", Permission::Put, &bucket(b"carts")),
            "a group is not a user"
        );
        assert_eq!(
            policy.method("alice", [127, 0, 0, 1].into()),
            Some(Method::Password)
        );
    }

    #[test]
    fn no_error_quotes_a_password() {
        for value in [
            "4711",
            "47.11",
            "\"4711\"",
            "x4711",
            "[4711]",
            "\"4711",
            "{ a = 4711 }",
        ] {
            let text = format!("[[user]]\nname = 'alice'\npassword = {value}");
            let error = parse(&text).expect_err(value).to_string();
            assert!(!error.contains("47"), "{error}");
        }
    }

    #[test]
    fn every_error_is_one_line_with_the_allowed_values() {
        for (good, bad, why) in [
            ("enabled = true", "enable = true", "unknown field `enable`"),
            (
                "\"riak_kv.put\"",
                "\"riak_kv.write\"",
                "grant.permissions: \"riak_kv.write\" is not a permission; allowed",
            ),
            (
                "to = [\"shoppers\"]",
                "to = [\"shopers\"]",
                "grant.to: \"shopers\" is unknown",
            ),
            (
                "groups = [\"shoppers\"]",
                "groups = [\"staff\"]",
                "\"alice\" is in \"staff\", which is not a group",
            ),
            (
                "name = \"shoppers\"",
                "name = \"alice\"",
                "group: \"alice\" occurs twice",
            ),
            (
                "name = \"alice\"",
                "name = \"all\"",
                "user: \"all\" is not a valid name",
            ),
            ("name = \"alice\"", "name = \"a:b\"", "a colon"),
            ("127.0.0.1/8", "127.0.0.1/33", "source[0].cidr"),
            (
                "method = \"password\"",
                "method = \"pam\"",
                "unknown variant `pam`",
            ),
            ("type = \"default\"", "", "grant: bucket \"carts\" needs a type"),
            (
                "groups = [\"shoppers\"]",
                "password = \"milk\"",
                "user \"alice\": password: not a hash",
            ),
        ] {
            let text = GOOD.replacen(good, bad, 1);
            let error = parse(&text).expect_err(bad).to_string();
            assert!(error.contains(why), "{error:?} should say {why:?}");
            assert_eq!(error.lines().count(), 1, "{error:?}");
        }
    }
}
