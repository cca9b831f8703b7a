//! `cartwheel admin security add-user`, which can also add the user's source and grant.

use std::process::ExitCode;

use anyhow::{Result, ensure};
use cartwheel_cli::output::{print_progress, print_refusal, report_bad_input};
use cartwheel_node::{Grant, Role, SecurityRequest};

use super::arguments;
use super::security::{Force, UserArgs};
use crate::common::client::Client;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(flatten)]
    user: UserArgs,
    /// Admit the user from this network: with the password if there is one, and otherwise with a certificate
    /// (can be repeated).
    #[arg(long, value_name = "CIDR")]
    from: Vec<String>,
    /// Grant these permissions, such as riak_kv.get,riak_kv.put.
    #[arg(long, value_name = "PERMISSIONS", requires = "on")]
    grant: Option<String>,
    /// Where the permissions apply: `any`, TYPE, or TYPE/BUCKET, such as default/carts.
    #[arg(long, value_name = "SCOPE", requires = "grant")]
    on: Option<String>,
}

pub async fn run(args: &Args, force: Force, client: &Client) -> Result<ExitCode> {
    let (user, further) = match args.requests() {
        Ok(requests) => requests,
        Err(why) => return Ok(report_bad_input(&why)),
    };
    if let Err(why) = force.send(SecurityRequest::AddUser(user.clone()), client).await? {
        return print_refusal(&why);
    }

    for request in further {
        if let Err(why) = force.send(request, client).await? {
            // The corrected command would otherwise fail, because the name is taken.
            let user = Role {
                name: user.name,
                ..Role::default()
            };
            return match force.send(SecurityRequest::DelUser(user), client).await? {
                Ok(()) => print_refusal(&format!("{why}; the user was not added")),
                Err(_) => print_refusal(&format!("{why}; the user was added without this")),
            };
        }
    }

    // A single name is easily meant as a bucket.
    let is_type = |scope: &&String| !scope.contains('/') && !scope.eq_ignore_ascii_case("any");
    if let Some(name) = args.on.as_ref().filter(is_type) {
        print_progress(&format!(
            "the grant covers all buckets of the type {name}; a single untyped bucket is `--on default/BUCKET`"
        ));
    }
    Ok(ExitCode::SUCCESS)
}

impl Args {
    /// Returns the user, and the requests for the sources and the grant.
    fn requests(&self) -> Result<(Role, Vec<SecurityRequest>)> {
        let user = self.user.role()?;
        let method = if user.password_hash.is_some() {
            "password"
        } else {
            "certificate"
        };
        let mut requests = Vec::new();
        for cidr in &self.from {
            requests.push(SecurityRequest::AddSource {
                users: vec![user.name.clone()],
                cidr: arguments::plain(cidr)?,
                method: method.to_owned(),
            });
        }

        if let Some((permissions, scope)) = self.grant.as_ref().zip(self.on.as_ref()) {
            let scope = arguments::plain(scope)?;
            ensure!(
                !scope.contains(','),
                "--on takes one scope; add the others with `grant`"
            );
            let mut names = scope.splitn(2, '/').map(str::to_owned);
            requests.push(SecurityRequest::Grant(Grant {
                permissions: arguments::list(permissions)?,
                bucket_type: names.next().filter(|_| !scope.eq_ignore_ascii_case("any")),
                bucket: names.next(),
                roles: vec![user.name.clone()],
            }));
        }
        Ok((user, requests))
    }
}
