//! Withdrawals of access without a majority.
//!
//! These outrank what the majority changes meanwhile, so they must not rewrite a user or a group, which would undo
//! a change of its other fields. They add an entry for each password or membership that they take away instead, and
//! that applies to whichever version of the role survives.

use std::collections::BTreeMap;

use cartwheel_core::membership::{Metadata, MetadataChanges, MetadataValue};
use serde_json::json;
use xxhash_rust::xxh3::xxh3_128;

use super::operators::SecurityRequest;
use super::shared::{Entry, RoleValue, stored_entries};

/// Returns the name of the entry that withdraws a password. Its value is the hash that replaces it, or `null`.
pub(super) fn of_password(user: &str, hash: &str) -> Vec<u8> {
    let id = format!("{:032x}", xxh3_128(hash.as_bytes()));
    json!(["withdrawn", user, "password", id])
        .to_string()
        .into_bytes()
}

/// Returns the name of the entry that takes `role` out of `group`.
pub(super) fn of_membership(role: &str, group: &str) -> Vec<u8> {
    json!(["withdrawn", role, "group", group])
        .to_string()
        .into_bytes()
}

pub(super) fn is_withdrawal(name: &[u8]) -> bool {
    name.starts_with(br#"["withdrawn","#)
}

/// Takes the withdrawn passwords and memberships out of the roles in `entries`.
pub(super) fn apply(metadata: &Metadata, entries: &mut BTreeMap<Entry, Vec<u8>>) {
    let count = metadata.keys().filter(|name| is_withdrawal(name)).count();
    if count == 0 {
        return;
    }

    let stored = |name: Vec<u8>| metadata.get(&name)?.value.as_ref();
    for (entry, value) in entries {
        let (Entry::User(name) | Entry::Group(name)) = entry else {
            continue;
        };
        let Ok(mut role) = serde_json::from_slice::<RoleValue>(value) else {
            continue;
        };

        // A replacement may have been replaced in turn.
        let current = |mut hash: String| {
            for _ in 0..=count {
                let Some(replacement) = stored(of_password(name, &hash)) else {
                    return Some(hash);
                };
                hash = serde_json::from_slice(&replacement.0).ok()?;
            }
            None
        };
        let first = role.password.clone().and_then(current);
        // What replaces the first password also replaces a second one that was added meanwhile.
        role.new_password = role
            .new_password
            .filter(|_| first == role.password)
            .and_then(current);
        role.password = first;
        role.groups
            .retain(|group| stored(of_membership(name, group)).is_none());
        *value = json!(role).to_string().into_bytes();
    }
}

/// Converts the `changes` of `request` for use without a majority. Returns `None` if they give any access.
pub(crate) fn as_withdrawal(
    metadata: &Metadata,
    request: &SecurityRequest,
    changes: MetadataChanges,
) -> Option<MetadataChanges> {
    use SecurityRequest as R;
    match request {
        R::Enable {}
        | R::AlterUser(_)
        | R::RetirePassword(_)
        | R::DelUser(_)
        | R::AlterGroup(_)
        | R::DelGroup(_)
        | R::DelSource { .. }
        | R::Revoke(_)
        | R::RevokeCertificate { .. } => {}
        R::Disable {}
        | R::AddUser(_)
        | R::AddPassword(_)
        | R::AddGroup(_)
        | R::AddSource { .. }
        | R::Grant(_)
        | R::UnrevokeCertificate { .. } => return None,
    }

    let before = stored_entries(metadata);
    let mut withdrawals = MetadataChanges::new();
    for (name, value) in changes {
        match (Entry::of_name(&name), &value) {
            (Some(ref entry @ (Entry::User(ref role) | Entry::Group(ref role))), Some(after)) => {
                let old = serde_json::from_slice(before.get(entry)?).ok()?;
                let new = serde_json::from_slice(&after.0).ok()?;
                withdrawals.extend(of_role(role, &old, &new)?);
            }
            _ if is_withdrawal(&name) => return None,
            _ => withdrawals.push((name, value)),
        }
    }
    Some(withdrawals)
}

fn of_role(name: &str, old: &RoleValue, new: &RoleValue) -> Option<MetadataChanges> {
    if !new.groups.is_subset(&old.groups) || (old.password.is_none() && new.password.is_some()) {
        return None;
    }

    let entry =
        |name, value: &Option<String>| (name, Some(MetadataValue(json!(value).to_string().into_bytes())));
    let is_kept = |hash: &&String| new.passwords().any(|kept| kept == *hash);
    let passwords = old.passwords().filter(|hash| !is_kept(hash));
    let groups = old.groups.difference(&new.groups);
    let withdrawals = passwords
        .map(|hash| entry(of_password(name, hash), &new.password))
        .chain(groups.map(|group| entry(of_membership(name, group), &None)));
    Some(withdrawals.collect())
}
