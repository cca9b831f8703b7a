//! Argument parsing for `riak admin security`: `grant P,P on any to WHO`, `key=value` and `user/NAME`.

use anyhow::{Result, anyhow, bail};
use cartwheel_node::{Grant, Role, hash_password};

pub fn list(text: &str) -> Vec<String> {
    text.split(',')
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Parses a list of users and groups. Strips Riak's `user/` and `group/` prefixes, because users and groups
/// share one namespace here.
pub fn roles(text: &str) -> Vec<String> {
    list(text)
        .iter()
        .map(|name| without_prefix(name).to_owned())
        .collect()
}

fn without_prefix(name: &str) -> &str {
    name.strip_prefix("user/")
        .or(name.strip_prefix("group/"))
        .unwrap_or(name)
}

/// Parses `PERMISSIONS on any|TYPE [BUCKET] to|from ROLES`. The keywords are not case-sensitive.
pub fn grant(words: &[String], preposition: &str) -> Result<Grant> {
    let verb = if preposition == "to" { "grant" } else { "revoke" };
    let wrong = || {
        let what = format!("{verb} PERMISSION[,PERMISSION] on any|TYPE [BUCKET] {preposition} WHO[,WHO]");
        anyhow!("security {verb}: expected {what}, where WHO is a user, a group, or all")
    };

    let [permissions, on, scope @ .., to, who] = words else {
        return Err(wrong());
    };
    if !on.eq_ignore_ascii_case("on") || !to.eq_ignore_ascii_case(preposition) {
        return Err(wrong());
    }

    let (bucket_type, bucket) = match scope {
        [any] if any.eq_ignore_ascii_case("any") => (None, None),
        [name] => (Some(name.clone()), None),
        [name, bucket] => (Some(name.clone()), Some(bucket.clone())),
        _ => return Err(wrong()),
    };
    Ok(Grant {
        permissions: list(permissions),
        bucket_type,
        bucket,
        roles: roles(who),
    })
}

/// Parses a user or group with its `key=value` options.
pub fn role(name: &str, options: &[String]) -> Result<Role> {
    let mut role = Role {
        name: roles(name).pop().unwrap_or_default(),
        ..Role::default()
    };
    for option in options {
        match option.split_once('=') {
            Some(("password", password)) => role.password_hash = Some(hash_password(password).to_string()),
            Some(("groups", groups)) => role.groups = Some(roles(groups).into_iter().collect()),
            _ => bail!("{option}: expected password=PASSWORD or groups=GROUP[,GROUP]"),
        }
    }
    Ok(role)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split(' ').map(str::to_owned).collect()
    }

    #[test]
    fn grants_are_parsed_from_sentences() {
        let grant = |text: &str| grant(&words(text), "to");
        let all = grant("riak_kv.get,riak_kv.put on any to group/shoppers,alice").expect("a sentence");
        assert_eq!(all.permissions, ["riak_kv.get", "riak_kv.put"]);
        assert_eq!(
            (all.bucket_type, all.bucket, all.roles),
            (None, None, words("shoppers alice"))
        );
        let one = grant("riak_kv.get ON default carts TO all").expect("a sentence");
        assert_eq!(
            (one.bucket_type.as_deref(), one.bucket.as_deref()),
            (Some("default"), Some("carts"))
        );
        assert_eq!(
            grant("p on maps to all")
                .expect("a sentence")
                .bucket_type
                .as_deref(),
            Some("maps")
        );
        for wrong in [
            "p any to all",
            "p on any all",
            "p on a b c to all",
            "p on any from all",
        ] {
            assert!(
                grant(wrong)
                    .expect_err(wrong)
                    .to_string()
                    .contains("expected grant"),
                "{wrong}"
            );
        }
    }

    #[test]
    fn options_are_key_value_pairs_and_passwords_are_hashed_locally() {
        let options = ["password=Test=1234", "groups=a,group/b"].map(str::to_owned);
        let role = role("user/alice", &options).expect("options");
        assert_eq!(role.name, "alice");
        let hash: cartwheel_node::PasswordHash = role
            .password_hash
            .expect("the role has a password")
            .parse()
            .expect("a hash");
        assert!(hash.matches("Test=1234"));
        assert_eq!(role.groups, Some(["a", "b"].map(str::to_owned).into()));
        assert!(super::role("alice", &["colour=red".to_owned()]).is_err());
    }
}
