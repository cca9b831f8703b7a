//! `cartwheel admin security` manages users, groups, sources and permissions.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use anyhow::Result;
use cartwheel_node::{Grant, RoleReport, SecurityReport, SecurityRequest, SourceReport};

use super::grid::Grid;
use super::{add_user, arguments};
use crate::common::client::Client;
use crate::common::output::{print_line, print_progress, print_refusal, report_bad_input, warn};
use crate::common::survey::active_members;

#[derive(clap::Subcommand)]
pub enum Command {
    /// Enable authentication and permission checks for the whole cluster.
    Enable,
    /// Disable authentication and permission checks.
    Disable,
    /// Show whether security is enabled.
    Status,
    /// Add a user (options: `password=PASSWORD`, `groups=GROUP[,GROUP]`).
    AddUser(add_user::Args),
    /// Change a user. Omitted options are left unchanged.
    AlterUser(GranteeArgs),
    /// Delete a user and its permissions.
    DelUser(GranteeArgs),
    /// Show a user and its groups.
    PrintUser(GranteeArgs),
    /// Show all users and their groups.
    PrintUsers,
    /// Add a group (option: `groups=GROUP[,GROUP]`, the groups that it belongs to).
    AddGroup(GranteeArgs),
    /// Change a group. Omitted options are left unchanged.
    AlterGroup(GranteeArgs),
    /// Delete a group and its grants, and remove its members from it.
    DelGroup(GranteeArgs),
    /// Show a group and the groups that it belongs to.
    PrintGroup(GranteeArgs),
    /// Show all groups.
    PrintGroups,
    /// Allow users to connect from a network, and set how they authenticate.
    AddSource {
        /// Comma-separated list of users, or `all`.
        users: String,
        /// Network in CIDR notation, such as 10.0.0.0/8.
        cidr: String,
        /// Authentication method: trust, password or certificate.
        method: String,
    },
    /// Stop allowing users to connect from a network.
    DelSource {
        /// Comma-separated list of users, or `all`.
        users: String,
        /// Network in CIDR notation, such as 10.0.0.0/8.
        cidr: String,
    },
    /// Show all networks that users can connect from, with their authentication methods.
    PrintSources,
    /// Grant permissions: `PERMISSION[,PERMISSION] on any|TYPE [BUCKET] to WHO[,WHO]`
    Grant {
        /// The permissions to grant, in the form shown above. WHO is a user, a group or `all`.
        #[arg(required = true)]
        words: Vec<String>,
    },
    /// Revoke permissions: `PERMISSION[,PERMISSION] on any|TYPE [BUCKET] from WHO[,WHO]`
    Revoke {
        /// The permissions to revoke, in the form shown above. WHO is a user, a group or `all`.
        #[arg(required = true)]
        words: Vec<String>,
    },
    /// Show the inherited, dedicated and cumulative permissions of a user or group.
    PrintGrants(GranteeArgs),
}

#[derive(clap::Args)]
pub struct GranteeArgs {
    /// Name of the user or group.
    name: String,
    /// Options as KEY=VALUE; only used by the add and alter commands.
    options: Vec<String>,
}

pub async fn run(command: Command, client: &Client) -> Result<ExitCode> {
    let role = |named: &GranteeArgs| arguments::role(&named.name, &named.options);
    let request = match command {
        Command::Enable => return enable(client).await,
        Command::Disable => Ok(SecurityRequest::Disable),
        Command::AddUser(args) => return add_user::run(&args, client).await,
        Command::AlterUser(named) => role(&named).map(SecurityRequest::AlterUser),
        Command::DelUser(named) => role(&named).map(SecurityRequest::DelUser),
        Command::AddGroup(named) => role(&named).map(SecurityRequest::AddGroup),
        Command::AlterGroup(named) => role(&named).map(SecurityRequest::AlterGroup),
        Command::DelGroup(named) => role(&named).map(SecurityRequest::DelGroup),
        Command::AddSource { users, cidr, method } => Ok(SecurityRequest::AddSource {
            users: arguments::roles(&users),
            cidr,
            method,
        }),
        Command::DelSource { users, cidr } => Ok(SecurityRequest::DelSource {
            users: arguments::roles(&users),
            cidr,
        }),
        Command::Grant { words } => arguments::grant(&words, "to")
            .inspect(warn_of_slash)
            .map(SecurityRequest::Grant),
        Command::Revoke { words } => arguments::grant(&words, "from").map(SecurityRequest::Revoke),
        _ => return show(command, &client.get("/cartwheel/security").await?),
    };

    match request {
        Ok(request) => send(&request, client).await,
        Err(why) => Ok(report_bad_input(&why)),
    }
}

/// Errors and `add-user --on` name a bucket as TYPE/BUCKET, but a bucket type can have such a name too.
fn warn_of_slash(grant: &Grant) {
    if let Some(name) = grant.bucket_type.as_ref().filter(|_| grant.bucket.is_none())
        && let Some((bucket_type, bucket)) = name.split_once('/')
    {
        warn(&format!(
            "this grant is for a bucket type named {name:?}; for the bucket, write `on {bucket_type} {bucket}`"
        ));
    }
}

async fn send(request: &SecurityRequest, client: &Client) -> Result<ExitCode> {
    match client.try_post("/cartwheel/security", request).await? {
        Ok(()) => Ok(ExitCode::SUCCESS),
        Err(why) => print_refusal(&why),
    }
}

/// Enables security, and warns operators that they now need credentials.
async fn enable(client: &Client) -> Result<ExitCode> {
    // Fetch the report first, because the node may reject this request once security is enabled.
    let report: SecurityReport = client.get("/cartwheel/security").await?;
    let cluster = client.cluster().await?;
    let without_https: Vec<&str> = active_members(&cluster)
        .filter(|member| member.https.is_none())
        .map(|member| member.name.as_str())
        .collect();

    let status = send(&SecurityRequest::Enable, client).await?;
    if status == ExitCode::SUCCESS {
        for warning in warnings(&report, &without_https) {
            print_progress(&warning);
        }
    }
    Ok(status)
}

fn warnings(report: &SecurityReport, without_https: &[&str]) -> Vec<String> {
    let mut lines = vec![
        "security is on: as the change propagates, each node refuses plain HTTP, even from \
              operators; use --node with an https address, and --ca"
            .to_owned(),
    ];

    if !without_https.is_empty() {
        let nodes = without_https.join(", ");
        lines.push(format!(
            "these nodes cannot be queried, as they have no https address: {nodes}"
        ));
    }

    match report.admins.as_slice() {
        [] => lines.push(
            "NOBODY may administer the cluster over the network now: no user who is able to log in has been \
             granted cartwheel.admin"
                .to_owned(),
        ),
        admins => lines.push(format!(
            "these users may administer the cluster: {}",
            admins.join(", ")
        )),
    }

    if report.admins.is_empty() || !without_https.is_empty() {
        lines.push(
            "to regain access, set `enabled = false` in one node's `security` file (restart the \
                    node if its configuration had none); that node then accepts everybody, so run \
                    `cartwheel admin security disable` there, or grant the missing permissions; then remove \
                    that setting (docs/operate/users.md)"
                .to_owned(),
        );
    }
    lines
}

fn show(command: Command, report: &SecurityReport) -> Result<ExitCode> {
    let SecurityReport { users, groups, .. } = report;
    match command {
        Command::Status => print_status(report),
        Command::PrintUsers => print_line(&user_table(users)),
        Command::PrintUser(GranteeArgs { name, .. }) => match &with_name(users, &name)[..] {
            [] if report.has_file => {
                let note = "this command does not show the users in a node's `security` file";
                return print_refusal(&format!("User not recognized: {name}; {note}"));
            }
            [] => return print_refusal(&format!("User not recognized: {name}")),
            users => print_line(&user_table(users)),
        },
        Command::PrintGroups => print_line(&group_table(groups)),
        Command::PrintGroup(GranteeArgs { name, .. }) => match &with_name(groups, &name)[..] {
            [] => return print_refusal(&format!("Group not recognized: {name}")),
            groups => print_line(&group_table(groups)),
        },
        Command::PrintSources => print_line(&source_table(report)),
        Command::PrintGrants(GranteeArgs { name, .. }) => {
            let name = arguments::roles(&name).pop().unwrap_or_default();
            if name != "all" && !users.iter().chain(groups).any(|role| role.name == name) {
                return print_refusal(&format!("Name not recognized: {name}"));
            }
            print_line(&grants(report, &name));
        }
        _ => {}
    }
    Ok(ExitCode::SUCCESS)
}

fn print_status(report: &SecurityReport) {
    let status = if report.enabled_here {
        "Enabled"
    } else {
        "Disabled"
    };
    print_line(&status);
    if report.enabled != report.enabled_here {
        let cluster = if report.enabled { "on" } else { "off" };
        print_progress(&format!(
            "this applies only to the queried node: the security file in its configuration has \
             priority over the setting of the cluster, which is {cluster}"
        ));
    }
}

fn with_name(roles: &[RoleReport], name: &str) -> Vec<RoleReport> {
    roles.iter().filter(|role| role.name == name).cloned().collect()
}

fn cell(text: impl Into<String>) -> Vec<String> {
    vec![text.into()]
}

fn user_table(users: &[RoleReport]) -> Grid {
    let mut grid = Grid::new(&[
        ("username", 20),
        ("groups", 20),
        ("password", 20),
        ("options", 20),
    ]);
    for user in users {
        // Neither the password nor its hash is ever shown.
        let password = if user.has_password { "********" } else { "" };
        grid.row(&[
            cell(&user.name),
            user.groups.iter().cloned().collect(),
            cell(password),
            cell("[]"),
        ]);
    }
    grid
}

fn group_table(groups: &[RoleReport]) -> Grid {
    let mut grid = Grid::new(&[("group", 20), ("groups", 20), ("options", 20)]);
    for group in groups {
        grid.row(&[
            cell(&group.name),
            group.groups.iter().cloned().collect(),
            cell("[]"),
        ]);
    }
    grid
}

fn source_table(report: &SecurityReport) -> Grid {
    let mut by_network_and_method: BTreeMap<(&str, &str), Vec<String>> = BTreeMap::new();
    for SourceReport { user, cidr, method } in &report.sources {
        by_network_and_method
            .entry((cidr, method))
            .or_default()
            .push(user.clone());
    }

    let mut grid = Grid::new(&[("users", 20), ("cidr", 18), ("source", 11), ("options", 10)]);
    for ((cidr, method), users) in by_network_and_method {
        grid.row(&[users, cell(cidr), cell(method), cell("[]")]);
    }
    grid
}

/// Formats Riak's three tables: inherited, dedicated and cumulative permissions.
fn grants(report: &SecurityReport, name: &str) -> String {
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

    #[test]
    fn enabling_security_explains_how_to_regain_access() {
        let locked_out = warnings(&SecurityReport::default(), &["n1"]).join("\n");
        for expected in [
            "refuses plain HTTP",
            "cannot be queried, as they have no https address: n1",
            "NOBODY may administer",
            "to regain access",
        ] {
            assert!(locked_out.contains(expected), "{locked_out}");
        }
        let report = SecurityReport {
            admins: vec!["oscar".to_owned()],
            ..SecurityReport::default()
        };
        let fine = warnings(&report, &[]).join("\n");
        assert!(
            fine.contains("these users may administer the cluster: oscar")
                && !fine.contains("to regain access"),
            "{fine}"
        );
    }
}
