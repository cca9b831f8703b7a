//! `cartwheel admin security add-user`, which can also add the user's source and grant.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Result, anyhow, ensure};
use cartwheel_node::{Grant, Role, SecurityRequest, hash_password};

use super::arguments;
use crate::common::client::Client;
use crate::common::output::{print_refusal, report_bad_input};

const ROUTE: &str = "/cartwheel/security";

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// Name of the user.
    name: String,
    /// Options as KEY=VALUE.
    options: Vec<String>,
    /// Read the password from the first line of this file, which keeps it out of the process list.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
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

pub async fn run(args: &Args, client: &Client) -> Result<ExitCode> {
    let (user, further) = match args.requests() {
        Ok(requests) => requests,
        Err(why) => return Ok(report_bad_input(&why)),
    };
    if let Err(why) = client
        .try_post(ROUTE, &SecurityRequest::AddUser(user.clone()))
        .await?
    {
        return print_refusal(&why);
    }

    for request in further {
        if let Err(why) = client.try_post(ROUTE, &request).await? {
            // The corrected command would otherwise fail, because the name is taken.
            let user = Role {
                name: user.name,
                ..Role::default()
            };
            return match client.try_post(ROUTE, &SecurityRequest::DelUser(user)).await? {
                Ok(()) => print_refusal(&format!("{why}; the user was not added")),
                Err(_) => print_refusal(&format!("{why}; the user was added without this")),
            };
        }
    }
    Ok(ExitCode::SUCCESS)
}

impl Args {
    /// Returns the user, and the requests for the sources and the grant.
    fn requests(&self) -> Result<(Role, Vec<SecurityRequest>)> {
        let mut user = arguments::role(&self.name, &self.options)?;
        if let Some(path) = &self.password_file {
            ensure!(
                user.password_hash.is_none(),
                "give either password= or --password-file"
            );
            let text = std::fs::read_to_string(path)
                .map_err(|error| anyhow!("{}: cannot be read: {error}", path.display()))?;
            let password = text
                .trim_start_matches('\u{feff}')
                .lines()
                .next()
                .unwrap_or_default();
            ensure!(
                !password.is_empty(),
                "{}: the first line has no password",
                path.display()
            );
            user.password_hash = Some(hash_password(password).to_string());
        }

        let method = if user.password_hash.is_some() {
            "password"
        } else {
            "certificate"
        };
        let mut requests = Vec::new();
        for cidr in &self.from {
            requests.push(SecurityRequest::AddSource {
                users: vec![user.name.clone()],
                cidr: cidr.clone(),
                method: method.to_owned(),
            });
        }

        if let Some((permissions, scope)) = self.grant.as_ref().zip(self.on.as_ref()) {
            let mut names = scope.splitn(2, '/').map(str::to_owned);
            requests.push(SecurityRequest::Grant(Grant {
                permissions: arguments::list(permissions),
                bucket_type: names.next().filter(|_| !scope.eq_ignore_ascii_case("any")),
                bucket: names.next(),
                roles: vec![user.name.clone()],
            }));
        }
        Ok((user, requests))
    }
}
