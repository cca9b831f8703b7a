//! The TOML file of users and grants. Unknown keys are errors. Every error is a single line that gives the file, the problem and the allowed values.

use std::collections::BTreeSet;

use cartwheel_toml::Mistake;
use ipnet::IpNet;
use serde::Deserialize;

use super::policy::{Grantee, Method, Policy, Scope, Source, User};
use super::shared::ALL;
use crate::config::reload::FileContent;
use crate::config::with_line;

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
    password: Option<String>,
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

pub(crate) fn read(files: &[FileContent]) -> Result<Policy, String> {
    let [file] = files else { return Err("one file is needed".to_owned()) };
    let error_line = |what: String| format!("{}: {what}", file.path.display());
    let text = std::str::from_utf8(&file.bytes).map_err(|_| error_line("is not UTF-8".to_owned()))?;
    parse(text).map_err(error_line)
}

fn parse(text: &str) -> Result<Policy, String> {
    let file: SecurityFile = cartwheel_toml::parse(text).map_err(|mistake| match mistake {
        Mistake::Syntax { line, message } => format!("line {line}: {message}"),
        Mistake::Value { path, message } => with_line(text, &path, &message),
    })?;
    file.into_policy()
}

impl SecurityFile {
    fn into_policy(self) -> Result<Policy, String> {
        let mut policy = Policy { enabled: self.enabled, ..Policy::default() };
        for UserEntry { name, password, groups } in self.users {
            let password = password.map(|hash| hash.parse()).transpose();
            let password = password.map_err(|why| format!("user {name:?}: password: {why}"))?;
            check_new_name("user", &name, &policy)?;
            policy.users.insert(name, User { password, groups });
        }
        for GroupEntry { name, groups } in self.groups {
            check_new_name("group", &name, &policy)?;
            policy.groups.insert(name, groups);
        }
        check_groups(&policy)?;
        for SourceEntry { users, cidr, method } in self.sources {
            for user in users {
                let grantee = parse_grantee(user, "source.users", |name| policy.users.contains_key(name))?;
                policy.sources.push(Source { grantee, network: cidr.trunc(), method });
            }
        }
        for grant in self.grants {
            grant.add_to(&mut policy)?;
        }
        // Grants that allow less than they appear to are only warnings, because earlier releases accepted them.
        for ((_, scope), permissions) in &policy.grants {
            for mistake in permissions.iter().filter_map(|permission| permission.mistake_in(scope)) {
                tracing::warn!(mistake, "a grant in the security file allows less than it seems to");
            }
        }
        Ok(policy)
    }
}

impl GrantEntry {
    fn add_to(self, policy: &mut Policy) -> Result<(), String> {
        let Self { to, permissions, bucket_type, bucket } = self;
        let scope = Scope::new(bucket_type.as_deref(), bucket.as_deref());
        let scope = scope.map_err(|why| format!("grant: {why}; most are of type \"default\""))?;
        for name in to {
            let known = |name: &str| policy.users.contains_key(name) || policy.groups.contains_key(name);
            let grantee = parse_grantee(name, "grant.to", known)?;
            for permission in &permissions {
                let permission = permission.parse().map_err(|why| format!("grant.permissions: {why}"))?;
                policy.grant(permission, scope.clone(), grantee.clone());
            }
        }
        Ok(())
    }
}

pub(super) fn check_new_name(what: &str, name: &str, policy: &Policy) -> Result<(), String> {
    match name {
        "" | ALL | "any" => Err(format!("{what}: {name:?} is not a valid name for a user or a group")),
        _ if name.contains(':') => Err(format!("{what}: {name:?}: a name must not contain a colon")),
        _ if policy.users.contains_key(name) || policy.groups.contains_key(name) => {
            Err(format!("{what}: {name:?} occurs twice; users and groups need distinct names"))
        }
        _ => Ok(()),
    }
}

fn check_groups(policy: &Policy) -> Result<(), String> {
    let users = policy.users.iter().map(|(name, user)| (name, &user.groups));
    for (name, groups) in users.chain(&policy.groups) {
        if let Some(unknown) = groups.iter().find(|group| !policy.groups.contains_key(*group)) {
            return Err(format!("{name:?} is in {unknown:?}, which is not a group in this file"));
        }
    }
    Ok(())
}

fn parse_grantee(name: String, key: &str, known: impl FnOnce(&str) -> bool) -> Result<Grantee, String> {
    match name.as_str() {
        ALL => Ok(Grantee::All),
        _ if known(&name) => Ok(Grantee::Role(name)),
        _ => Err(format!("{key}: {name:?} is unknown; use {ALL:?} or a user or group from this file")),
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
        let bucket =
            |name: &[u8]| Scope::Bucket(Bucket { bucket_type: b"default".to_vec(), name: name.to_vec() });
        assert!(policy.allows("alice", Permission::Put, &bucket(b"carts")));
        assert!(!policy.allows("alice", Permission::Put, &bucket(b"cards")));
        assert!(!policy.allows("alice", Permission::Delete, &bucket(b"carts")));
        assert!(!policy.allows("shoppers", Permission::Put, &bucket(b"carts")), "a group is not a user");
        assert_eq!(policy.method("alice", [127, 0, 0, 1].into()), Some(Method::Password));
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
            ("to = [\"shoppers\"]", "to = [\"shopers\"]", "grant.to: \"shopers\" is unknown"),
            (
                "groups = [\"shoppers\"]",
                "groups = [\"staff\"]",
                "\"alice\" is in \"staff\", which is not a group",
            ),
            ("name = \"shoppers\"", "name = \"alice\"", "group: \"alice\" occurs twice"),
            ("name = \"alice\"", "name = \"all\"", "user: \"all\" is not a valid name"),
            ("name = \"alice\"", "name = \"a:b\"", "a colon"),
            ("127.0.0.1/8", "127.0.0.1/33", "source[0].cidr"),
            ("method = \"password\"", "method = \"pam\"", "unknown variant `pam`"),
            ("type = \"default\"", "", "grant: bucket \"carts\" needs a type"),
            ("groups = [\"shoppers\"]", "password = \"milk\"", "user \"alice\": password: not a hash"),
        ] {
            let text = GOOD.replacen(good, bad, 1);
            let error = parse(&text).expect_err(bad);
            assert!(error.contains(why), "{error:?} should say {why:?}");
            assert_eq!(error.lines().count(), 1, "{error:?}");
        }
    }
}
