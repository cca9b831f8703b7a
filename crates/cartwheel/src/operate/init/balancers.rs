//! The load balancers' files in a folder of `cartwheel init`.
//!
//! A balancer is a host that the certificates of all nodes name. Its files are those of `deploy/balancers`,
//! with other names.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cartwheel_cli::output::{shell_path, warn};

use super::changes::Changes;
use super::host::Host;
use super::nodes::{self, Node};
use super::{certificates, read, server_lines};

/// The name of a balancer's copy of `ca.pem`.
pub const CA_FILE: &str = "cartwheel-ca.pem";
const FOLDER: &str = "balancers";

const HAPROXY: &str = include_str!(concat!(env!("OUT_DIR"), "/haproxy.cfg"));
const NGINX: &str = include_str!(concat!(env!("OUT_DIR"), "/nginx.conf"));
const RESOLVE_SCRIPT: &str = include_str!(concat!(env!("OUT_DIR"), "/cartwheel-resolve.sh"));
const RESOLVE_UNIT: &str = include_str!(concat!(env!("OUT_DIR"), "/cartwheel-resolve.service"));
const EXAMPLE_BALANCER: &str = "carts.example";
const EXAMPLE_NODES: [&str; 3] = ["n1.example", "n2.example", "n3.example"];

/// One program that a host may run to balance the load.
pub struct Balancer {
    pub host: Host,
    pub program: Program,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Haproxy,
    Nginx,
}

impl Program {
    /// Returns the name of its service, and of its folder in `/etc`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Haproxy => "haproxy",
            Self::Nginx => "nginx",
        }
    }
}

/// Returns the hosts that the certificates of all `nodes` have in common.
pub fn read_hosts(dir: &Path, nodes: &[Node]) -> Result<Vec<Host>> {
    let mut names = certificates::shared_hosts(dir, &nodes[0])?;
    for node in nodes {
        let own = certificates::shared_hosts(dir, node)?;
        names.retain(|name| own.contains(name));
    }

    let hosts: Vec<Host> = names.iter().filter_map(|name| name.parse().ok()).collect();
    let is_alias = |host: &Host| {
        hosts
            .iter()
            .any(|other| other != host && dns_name(other) == host.to_string())
    };
    Ok(hosts.iter().filter(|host| !is_alias(host)).cloned().collect())
}

/// Returns the names that the nodes' certificates need for balancers at `hosts`.
pub fn certified_names(hosts: &[Host]) -> Vec<String> {
    hosts
        .iter()
        .flat_map(|host| [host.to_string(), dns_name(host)])
        .collect()
}

/// Returns the name by which nginx verifies the nodes, which cannot be an IP address.
pub fn dns_name(host: &Host) -> String {
    match host {
        Host::Name(name) => name.clone(),
        Host::Address(_) => host.short_name(),
    }
}

/// Warns of each balancer on the machine of one of the `nodes`.
pub fn warn_of_shared_machines(hosts: &[Host], nodes: &[Node]) {
    for node in nodes.iter().filter(|node| hosts.contains(&node.host)) {
        warn(&format!(
            "{} is both a node and a balancer, which need the same ports, so `init` keeps no balancer's files for it",
            node.host
        ));
    }
}

/// Returns the programs of `hosts`, except those whose folder the operator has deleted.
pub fn at(dir: &Path, hosts: &[Host], nodes: &[Node]) -> Vec<Balancer> {
    let mut balancers = Vec::new();
    for (index, host) in hosts.iter().enumerate() {
        // A node's machine has no free ports for one.
        if hosts[..index].contains(host) || nodes.iter().any(|node| node.host == *host) {
            continue;
        }

        let is_new = !dir.join(FOLDER).join(host.to_string()).exists();
        for program in [Program::Haproxy, Program::Nginx] {
            let host = host.clone();
            let balancer = Balancer { host, program };
            if is_new || dir.join(balancer.folder()).exists() {
                balancers.push(balancer);
            }
        }
    }
    balancers
}

impl Balancer {
    /// Returns the folder of its files, relative to the cluster's.
    pub fn folder(&self) -> PathBuf {
        Path::new(FOLDER)
            .join(self.host.to_string())
            .join(self.program.name())
    }

    fn configuration_path(&self) -> PathBuf {
        self.folder().join(match self.program {
            Program::Haproxy => "haproxy.cfg",
            Program::Nginx => "cartwheel.conf",
        })
    }

    /// Adds those of its files that do not exist, and returns whether there were any.
    pub fn add_missing(&self, changes: &mut Changes, ca: &str, nodes: &[Node]) -> Result<bool> {
        let folder = self.folder();
        let mut files = vec![
            (self.configuration_path(), self.configuration(nodes)?),
            (folder.join(CA_FILE), ca.to_owned()),
        ];
        if self.program == Program::Nginx {
            files.push((folder.join("cartwheel-resolve.sh"), RESOLVE_SCRIPT.to_owned()));
            files.push((folder.join("cartwheel-resolve.service"), RESOLVE_UNIT.to_owned()));
        }

        files.retain(|(path, _)| !changes.dir().join(path).exists());
        let is_any_missing = !files.is_empty();
        for (path, text) in files {
            changes.add(path, text);
        }
        Ok(is_any_missing)
    }

    /// Updates an existing configuration for `added` nodes and for the `old` one. New nodes get the options of
    /// the one that they replace, or else of the last that is listed.
    pub fn relist(
        &self,
        changes: &mut Changes,
        existing: &[Node],
        added: &[Node],
        old: Option<&Node>,
    ) -> Result<()> {
        let path = changes.dir().join(self.configuration_path());
        if !path.exists() {
            return Ok(());
        }

        let text = read(&path)?;
        let is_listed = |node: &&Node| server_lines::lists(&text, node);
        let Some(model) = old.into_iter().chain(existing.iter().rev()).find(is_listed) else {
            warn(&format!(
                "{} was not changed, because it has no `server` line for any node; update it yourself",
                shell_path(&path)
            ));
            return Ok(());
        };

        let unlisted: Vec<Node> = added.iter().filter(|node| !is_listed(node)).cloned().collect();
        let text = server_lines::relist(&text, model, &unlisted, old.cloned().as_slice());
        changes.replace(self.configuration_path(), text);
        Ok(())
    }

    fn configuration(&self, nodes: &[Node]) -> Result<String> {
        let name = dns_name(&self.host);
        let mut text = match self.program {
            Program::Haproxy => HAPROXY.replace("port 8443", &format!("port {}", nodes[0].ports.https)),
            Program::Nginx => NGINX.replace(EXAMPLE_BALANCER, &name),
        };
        if self.host.is_ipv6() {
            text = text
                .replace("bind :", "bind :::")
                .replace("listen 443 ssl", "listen [::]:443 ssl");
        }

        let examples = nodes::new_nodes(&EXAMPLE_NODES.map(|name| Host::Name(name.to_owned())), &[])?;
        Ok(server_lines::relist(&text, &examples[0], nodes, &examples))
    }
}
