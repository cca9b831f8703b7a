//! Argument parsing for `riak admin security`: `grant P,P on any to WHO`, `key=value` and `user/NAME`.

use std::path::Path;

use anyhow::{Result, anyhow, bail, ensure};
use cartwheel_node::{Grant, Role, hash_password, is_empty_password};

/// Fails if `word` is a misplaced password, which would otherwise be stored or repeated as a name.
pub fn plain(word: &str) -> Result<String> {
    ensure!(
        !word.to_ascii_lowercase().contains("password="),
        "password= belongs after the name of a user, in add-user or alter-user; is a name missing?"
    );
    Ok(word.to_owned())
}

/// Splits a list at its commas. An empty item is an error, because it may be a variable that is not set.
pub fn list(text: &str) -> Result<Vec<String>> {
    let text = plain(text)?;
    ensure!(!text.split(',').any(str::is_empty), "{text:?}: a name is empty");
    Ok(text.split(',').map(str::to_owned).collect())
}

/// Parses a list of users and groups. Strips Riak's `user/` and `group/` prefixes, because users and groups
/// share one namespace here.
pub fn roles(text: &str) -> Result<Vec<String>> {
    ensure!(
        !text.contains(':'),
        "a name must not contain a colon; give a password as password=PASSWORD"
    );
    Ok(list(text)?
        .iter()
        .map(|name| without_prefix(name).to_owned())
        .collect())
}

/// Parses the name of a single user or group.
pub fn name(text: &str) -> Result<String> {
    match &roles(text)?[..] {
        [name] => Ok(name.clone()),
        _ => bail!("{text}: this command takes one name; run it for each"),
    }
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
        [name] => (Some(plain(name)?), None),
        [name, bucket] => (Some(plain(name)?), Some(plain(bucket)?)),
        _ => return Err(wrong()),
    };
    Ok(Grant {
        permissions: list(permissions)?,
        bucket_type,
        bucket,
        roles: roles(who)?,
    })
}

/// Parses a user or group with its `key=value` options. No error quotes an option, as any may be a mistyped
/// password.
pub fn role(name: &str, options: &[String], password_file: Option<&Path>) -> Result<Role> {
    let name = self::name(name)?;
    let mut password = password_file.map(read_password).transpose()?;
    let mut groups = None;
    for (number, option) in (1..).zip(options) {
        match option.split_once('=') {
            Some(("password", _)) if password.is_some() => {
                bail!("give only one password, with either password= or --password-file");
            }
            Some(("password", text)) => password = Some(text.to_owned()),
            Some(("groups", _)) if groups.is_some() => bail!("give groups= once, as groups=GROUP[,GROUP]"),
            Some(("groups", "")) => groups = Some(Vec::new()),
            Some(("groups", text)) => groups = Some(roles(text)?),
            _ => bail!("option {number}: expected password=PASSWORD or groups=GROUP[,GROUP]"),
        }
    }

    ensure!(
        !password.as_deref().is_some_and(is_empty_password),
        "the password is empty; omit it for a user who logs in with a certificate"
    );
    Ok(Role {
        name,
        password_hash: password.map(|password| hash_password(&password).to_string()),
        groups: groups.map(|groups| groups.into_iter().collect()),
    })
}

fn read_password(path: &Path) -> Result<String> {
    // The path is not quoted, in case it is the password itself.
    let text = cartwheel_node::bounded_file::read_to_string(path)
        .map_err(|error| anyhow!("--password-file cannot be read: {error}"))?;
    let line = text
        .trim_start_matches('\u{feff}')
        .lines()
        .next()
        .unwrap_or_default();
    ensure!(
        !is_empty_password(line),
        "{}: the first line has no password",
        path.display()
    );
    Ok(line.to_owned())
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
    fn a_password_after_a_colon_is_not_repeated() {
        let error = name("alice:secret").expect_err("a colon");
        assert!(!error.to_string().contains("secret"), "{error}");
    }

    #[test]
    fn options_are_key_value_pairs_and_passwords_are_hashed_locally() {
        let options = ["password=Test=1234", "groups=a,group/b"].map(str::to_owned);
        let role = role("user/alice", &options, None).expect("options");
        assert_eq!(role.name, "alice");
        let hash: cartwheel_node::PasswordHash = role
            .password_hash
            .expect("the role has a password")
            .parse()
            .expect("a hash");
        assert!(hash.matches("Test=1234"));
        assert_eq!(role.groups, Some(["a", "b"].map(str::to_owned).into()));
        assert!(super::role("alice", &["colour=red".to_owned()], None).is_err());
    }
}
