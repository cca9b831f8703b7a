//! `cartwheel admin security` manages users, groups, sources and permissions.

mod certificates;
mod tables;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use cartwheel_cli::output::{print_line, print_progress, print_refusal, report_bad_input, warn};
use cartwheel_node::{Role, SecurityChange, SecurityReport, SecurityRequest};

use self::tables::{grants, group_table, revocation_table, source_table, user_table, with_name};
use super::{add_user, arguments};
use crate::common::client::Client;

const ROUTE: &str = "/cartwheel/security";

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    force: Force,
}

#[derive(Clone, Copy, clap::Args)]
pub struct Force {
    /// Make a change even if it locks people out, leaves a way in, or is overridden by the `security` file.
    /// Withdraw access even if no majority of the members answers.
    #[arg(long, global = true)]
    force: bool,
}

impl Force {
    /// Sends a change. The inner error is the node's reason for refusing it.
    pub async fn send(self, request: SecurityRequest, client: &Client) -> Result<Result<(), String>> {
        let change = SecurityChange {
            request,
            force: self.force,
        };
        let result = client.try_post(ROUTE, &change).await?;
        Ok(result.map(|applied| {
            for member in applied.unreached {
                warn(&format!(
                    "{member} does not answer. Until it reaches a member that has this change, it admits the same \
                     users and certificates as before"
                ));
            }
        }))
    }
}

#[derive(clap::Subcommand)]
enum Command {
    /// Enable authentication and permission checks for the whole cluster.
    Enable,
    /// Disable authentication and permission checks.
    Disable,
    /// Show whether security is enabled.
    Status,
    /// Add a user (options: `password=PASSWORD`, `groups=GROUP[,GROUP]`).
    AddUser(add_user::Args),
    /// Change a user. Omitted options are left unchanged, and a password replaces all others at once.
    AlterUser(UserArgs),
    /// Give a user a second password. Both are valid until `retire-password`.
    AddPassword(UserArgs),
    /// Drop the older of a user's two passwords.
    RetirePassword(NameArgs),
    /// Delete a user and its permissions.
    DelUser(NameArgs),
    /// Show a user and its groups.
    PrintUser(NameArgs),
    /// Show all users and their groups.
    PrintUsers,
    /// Add a group (option: `groups=GROUP[,GROUP]`, the groups that it belongs to).
    AddGroup(GroupArgs),
    /// Change a group. Omitted options are left unchanged.
    AlterGroup(GroupArgs),
    /// Delete a group and its grants, and remove its members from it.
    DelGroup(NameArgs),
    /// Show a group and the groups that it belongs to.
    PrintGroup(NameArgs),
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
    PrintGrants(NameArgs),
    /// Make all nodes refuse a user's or a node's certificate, and close its connections.
    RevokeCertificate(certificates::Args),
    /// Undo `revoke-certificate`, given the same arguments.
    UnrevokeCertificate(certificates::Args),
    /// Show what `revoke-certificate` has revoked.
    PrintRevocations,
}

#[derive(clap::Args)]
struct NameArgs {
    /// Name of the user or group.
    name: String,
}

#[derive(clap::Args)]
struct GroupArgs {
    /// Name of the group.
    name: String,
    /// Options as KEY=VALUE.
    options: Vec<String>,
}

#[derive(clap::Args)]
pub struct UserArgs {
    /// Name of the user.
    name: String,
    /// Options as KEY=VALUE.
    options: Vec<String>,
    /// Read the password from the first line of this file, which keeps it out of the process list.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl UserArgs {
    pub fn role(&self) -> Result<Role> {
        arguments::role(&self.name, &self.options, self.password_file.as_deref())
    }
}

pub async fn run(Args { mut command, force }: Args, client: &Client) -> Result<ExitCode> {
    // Not left to clap, whose error would repeat a misplaced password.
    if let Command::DelUser(args)
    | Command::RetirePassword(args)
    | Command::PrintUser(args)
    | Command::DelGroup(args)
    | Command::PrintGroup(args)
    | Command::PrintGrants(args) = &mut command
    {
        match arguments::name(&args.name) {
            Ok(name) => args.name = name,
            Err(why) => return Ok(report_bad_input(&why)),
        }
    }

    let request = match &command {
        Command::Enable => return enable(force, client).await,
        Command::AddUser(args) => return add_user::run(args, force, client).await,
        Command::RevokeCertificate(args) => return certificates::revoke(args, force, client).await,
        other => change_of(other),
    };

    match request {
        Ok(Some(request)) => match force.send(request, client).await? {
            Ok(()) => Ok(ExitCode::SUCCESS),
            Err(why) => print_refusal(&why),
        },
        Ok(None) if force.force => Ok(report_bad_input(
            &"--force is only for commands that change something",
        )),
        Ok(None) => show(command, &client.get(ROUTE).await?),
        Err(why) => Ok(report_bad_input(&why)),
    }
}

/// Returns the request for `command`, or `None` if it only shows something.
fn change_of(command: &Command) -> Result<Option<SecurityRequest>> {
    let named = |args: &NameArgs| Role {
        name: args.name.clone(),
        ..Role::default()
    };
    let group = |args: &GroupArgs| arguments::role(&args.name, &args.options, None);

    Ok(Some(match command {
        Command::Disable => SecurityRequest::Disable {},
        Command::AlterUser(args) => SecurityRequest::AlterUser(args.role()?),
        Command::AddPassword(args) => SecurityRequest::AddPassword(args.role()?),
        Command::RetirePassword(args) => SecurityRequest::RetirePassword(named(args)),
        Command::UnrevokeCertificate(args) => SecurityRequest::UnrevokeCertificate {
            revocation: args.revocation()?,
        },
        Command::DelUser(args) => SecurityRequest::DelUser(named(args)),
        Command::AddGroup(args) => SecurityRequest::AddGroup(group(args)?),
        Command::AlterGroup(args) => SecurityRequest::AlterGroup(group(args)?),
        Command::DelGroup(args) => SecurityRequest::DelGroup(named(args)),
        Command::AddSource { users, cidr, method } => SecurityRequest::AddSource {
            users: arguments::roles(users)?,
            cidr: arguments::plain(cidr)?,
            method: arguments::plain(method)?,
        },
        Command::DelSource { users, cidr } => SecurityRequest::DelSource {
            users: arguments::roles(users)?,
            cidr: arguments::plain(cidr)?,
        },
        Command::Grant { words } => SecurityRequest::Grant(arguments::grant(words, "to")?),
        Command::Revoke { words } => SecurityRequest::Revoke(arguments::grant(words, "from")?),
        _ => return Ok(None),
    }))
}

/// Enables security, and tells operators that they now need credentials.
async fn enable(force: Force, client: &Client) -> Result<ExitCode> {
    // Fetch the report first, because the node may reject this request once security is enabled.
    let report: SecurityReport = client.get(ROUTE).await?;
    if let Err(why) = force.send(SecurityRequest::Enable {}, client).await? {
        return print_refusal(&why);
    }

    print_progress(
        &"security is on: the nodes refuse plain HTTP, even from operators; use --node with an https address, \
          and --ca",
    );
    if report.admins.is_empty() {
        print_progress(
            &"nobody may administer the cluster; see \"If you are locked out\" in docs/operate/users.md",
        );
    } else {
        print_progress(&format!(
            "these users may administer the cluster: {}",
            report.admins.join(", ")
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn show(command: Command, report: &SecurityReport) -> Result<ExitCode> {
    let SecurityReport { users, groups, .. } = report;
    match command {
        Command::Status => print_status(report),
        Command::PrintUsers => print_line(&user_table(users)),
        Command::PrintUser(NameArgs { name }) => match &with_name(users, &name)[..] {
            [] => return print_refusal(&format!("User not recognized: {name}")),
            users => print_line(&user_table(users)),
        },
        Command::PrintGroups => print_line(&group_table(groups)),
        Command::PrintGroup(NameArgs { name }) => match &with_name(groups, &name)[..] {
            [] => return print_refusal(&format!("Group not recognized: {name}")),
            groups => print_line(&group_table(groups)),
        },
        Command::PrintRevocations => print_line(&revocation_table(&report.revocations)),
        Command::PrintSources => print_line(&source_table(report)),
        Command::PrintGrants(NameArgs { name }) => {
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
