//! Riak's tables of users, groups, sources and grants.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_node::{Revocation, RoleReport, SecurityReport, SourceReport};

use super::certificates::issued;
use crate::operate::admin::grid::Grid;

pub fn with_name(roles: &[RoleReport], name: &str) -> Vec<RoleReport> {
    roles.iter().filter(|role| role.name == name).cloned().collect()
}

fn cell(text: impl Into<String>) -> Vec<String> {
    vec![text.into()]
}

/// Marks what is defined in the queried node's `security` file.
fn options(is_in_file: bool) -> Vec<String> {
    cell(if is_in_file { "[file]" } else { "[]" })
}

pub fn user_table(users: &[RoleReport]) -> Grid {
    let mut grid = Grid::new(&[
        ("username", 20),
        ("groups", 20),
        ("password", 20),
        ("options", 20),
    ]);
    for user in users {
        // Neither the password nor its hash is ever shown.
        let password = if user.has_new_password {
            "2: old and new"
        } else if user.has_password {
            "********"
        } else {
            ""
        };
        grid.row(&[
            cell(&user.name),
            user.groups.iter().cloned().collect(),
            cell(password),
            options(user.in_file),
        ]);
    }
    grid
}

pub fn group_table(groups: &[RoleReport]) -> Grid {
    let mut grid = Grid::new(&[("group", 20), ("groups", 20), ("options", 20)]);
    for group in groups {
        grid.row(&[
            cell(&group.name),
            group.groups.iter().cloned().collect(),
            options(group.in_file),
        ]);
    }
    grid
}

pub fn revocation_table(revocations: &[Revocation]) -> Grid {
    let mut grid = Grid::new(&[("name", 20), ("revoked", 70)]);
    for revocation in revocations {
        let (name, revoked) = match revocation {
            Revocation::Key(revoked) => (&revoked.name, format!("key {}", revoked.key)),
            Revocation::OlderThan(kept) => (
                &kept.name,
                format!("all older than the one valid from {}", issued(kept)),
            ),
        };
        grid.row(&[cell(name), cell(revoked)]);
    }
    grid
}

pub fn source_table(report: &SecurityReport) -> Grid {
    let mut by_network_and_method: BTreeMap<(&str, &str, bool), Vec<String>> = BTreeMap::new();
    for SourceReport {
        user,
        cidr,
        method,
        in_file,
    } in &report.sources
    {
        by_network_and_method
            .entry((cidr, method, *in_file))
            .or_default()
            .push(user.clone());
    }

    let mut grid = Grid::new(&[("users", 20), ("cidr", 18), ("source", 11), ("options", 10)]);
    for ((cidr, method, in_file), users) in by_network_and_method {
        grid.row(&[users, cell(cidr), cell(method), options(in_file)]);
    }
    grid
}

/// Formats Riak's three tables: inherited, dedicated and cumulative permissions.
pub fn grants(report: &SecurityReport, name: &str) -> String {
    let kind = if report.groups.iter().any(|group| group.name == name) {
        "group"
    } else {
        "user"
    };
    let inherited = inherited_groups(report, name);

    let mut inherited_table = Grid::new(&[("group", 20), ("type", 10), ("bucket", 10), ("grants", 40)]);
    let mut own_table = Grid::new(&[("type", 10), ("bucket", 10), ("grants", 40)]);
    let mut by_bucket: BTreeMap<(&str, &str), BTreeSet<String>> = BTreeMap::new();
    let mut notes = String::new();
    for grant in &report.grants {
        let bucket_type = grant.bucket_type.as_deref().unwrap_or("ANY");
        let bucket = grant.bucket.as_deref().unwrap_or("*");
        let permissions = grant.permissions.iter().cloned().collect();
        if grant.role == name {
            own_table.row(&[cell(bucket_type), cell(bucket), permissions]);
        } else if grant.role == "all" || inherited.contains(grant.role.as_str()) {
            inherited_table.row(&[cell(&grant.role), cell(bucket_type), cell(bucket), permissions]);
        } else {
            continue;
        }

        by_bucket
            .entry((bucket_type, bucket))
            .or_default()
            .extend(grant.permissions.iter().cloned());
        if grant.in_file {
            let role = &grant.role;
            notes.push_str(&format!(
                "\n\nNote: the node's `security` file has a grant on {bucket_type} {bucket} to {role}"
            ));
        }
        for mistake in &grant.mistakes {
            notes.push_str(&format!("\n\nNote: {mistake}"));
        }
    }

    let mut cumulative = Grid::new(&[("type", 10), ("bucket", 10), ("grants", 40)]);
    for ((bucket_type, bucket), permissions) in by_bucket {
        cumulative.row(&[cell(bucket_type), cell(bucket), permissions.into_iter().collect()]);
    }
    format!(
        "Inherited permissions ({kind}/{name})\n\n{inherited_table}\n\n\
             Dedicated permissions ({kind}/{name})\n\n{own_table}\n\n\
             Cumulative permissions ({kind}/{name})\n\n{cumulative}{notes}"
    )
}

/// Returns the groups that the user or group `name` belongs to, directly or through other groups.
fn inherited_groups<'a>(report: &'a SecurityReport, name: &str) -> BTreeSet<&'a str> {
    let mut groups = BTreeSet::new();
    let mut unvisited = direct_groups(report, name);
    while let Some(group) = unvisited.pop() {
        if groups.insert(group) {
            unvisited.extend(direct_groups(report, group));
        }
    }
    groups
}

fn direct_groups<'a>(report: &'a SecurityReport, name: &str) -> Vec<&'a str> {
    let mut roles = report.users.iter().chain(&report.groups);
    match roles.find(|role| role.name == name) {
        Some(role) => role.groups.iter().map(String::as_str).collect(),
        None => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_node::GrantReport;

    use super::*;

    #[test]
    fn grants_without_effect_are_explained() {
        let grant = |bucket: Option<&str>, mistakes: &[&str]| GrantReport {
            role: "alice".to_owned(),
            bucket_type: Some("any".to_owned()),
            bucket: bucket.map(str::to_owned),
            permissions: BTreeSet::from(["riak_kv.get".to_owned()]),
            in_file: false,
            mistakes: mistakes.iter().map(|why| (*why).to_owned()).collect(),
        };
        let output = |grant| {
            grants(
                &SecurityReport {
                    grants: vec![grant],
                    ..SecurityReport::default()
                },
                "alice",
            )
        };
        assert!(output(grant(Some("carts"), &["it allows nothing"])).ends_with("Note: it allows nothing"));
        assert!(!output(grant(None, &[])).contains("Note"));
    }
}
