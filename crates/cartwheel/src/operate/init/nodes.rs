//! The nodes in a folder of `cartwheel init`, and their configurations.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, bail};
use cartwheel_cli::output::shell_path;
use cartwheel_node::Settings;
use toml_edit::{ArrayOfTables, DocumentMut, Table, value};

use super::host::Host;
use crate::common::backup_folder::subfolders;

/// The folder with a folder for each host.
pub const FOLDER: &str = "nodes";

#[derive(Clone)]
pub struct Node {
    pub host: Host,
    pub name: String,
    pub ports: Ports,
}

#[derive(Clone, Copy)]
pub struct Ports {
    pub http: u16,
    pub https: u16,
    pub pb: Option<u16>,
    pub peer: u16,
}

const PORTS: Ports = Ports {
    http: 8098,
    https: 8443,
    pb: Some(8087),
    peer: 8099,
};

/// Names the nodes for `hosts`, which are to join the `existing` ones.
pub fn new_nodes(hosts: &[Host], existing: &[Node]) -> Result<Vec<Node>> {
    let mut all = existing.to_vec();
    for host in hosts {
        if existing.iter().any(|node| node.host == *host) {
            bail!(
                "{host} has a folder already; to rebuild that machine, install the same folder again, and the \
                 node fetches its data"
            );
        }
        if all.iter().any(|node| node.host == *host) {
            bail!("{host} is given twice; each node needs its own machine");
        }
        if let Some(other) = all
            .iter()
            .find(|node| node.host.is_loopback() != host.is_loopback())
        {
            bail!(
                "{} and {host} cannot reach each other, because one is a loopback address",
                other.host
            );
        }

        let short = host.short_name();
        let mut others = existing.iter().map(|node| &node.host).chain(hosts);
        let is_ambiguous = others.any(|other| other != host && other.short_name() == short);
        let name = match host {
            Host::Name(name) if is_ambiguous => name.clone(),
            _ => short,
        };
        if all.iter().any(|node| node.name == name) {
            bail!("{host} would get the name {name}, which another node has; give its full host name");
        }

        all.push(Node {
            host: host.clone(),
            name,
            ports: PORTS,
        });
    }
    Ok(all.split_off(existing.len()))
}

/// Returns the nodes in `dir`, of which there is at least one.
pub fn read_all(dir: &Path) -> Result<Vec<Node>> {
    let mut nodes: Vec<Node> = Vec::new();
    if dir.join(FOLDER).exists() {
        for folder in subfolders(&dir.join(FOLDER))? {
            let node = Node::read(&folder)?;
            if let Some(other) = nodes.iter().find(|other| other.name == node.name) {
                bail!(
                    "the folders of {} and {} both have the node {}; move the copy out of {}",
                    other.host,
                    node.host,
                    node.name,
                    shell_path(&dir.join(FOLDER))
                );
            }
            nodes.push(node);
        }
    }

    if nodes.is_empty() {
        bail!(
            "{} has no nodes; name the folder that `cartwheel init DIR HOST...` has written",
            shell_path(dir)
        );
    }
    Ok(nodes)
}

/// Finds a node by its host or its name.
pub fn find<'a>(nodes: &'a [Node], wanted: &Host) -> Result<&'a Node> {
    let found = nodes
        .iter()
        .find(|node| node.host == *wanted || node.name == wanted.to_string());
    found.with_context(|| {
        let hosts: Vec<String> = nodes.iter().map(|node| node.host.to_string()).collect();
        format!("{wanted} is not among the nodes, which are {}", hosts.join(", "))
    })
}

impl Node {
    fn read(folder: &Path) -> Result<Self> {
        let path = folder.display();
        let host = folder.file_name().unwrap_or_default().to_string_lossy().parse();
        let file = Settings::load(&folder.join("node.toml"))?.file;
        let https = file
            .https
            .with_context(|| format!("{path}/node.toml has no https address"))?;

        Ok(Self {
            host: host.map_err(|why| anyhow!("{path} is not named after a host: {why}"))?,
            name: file.node,
            ports: Ports {
                http: file.http.port(),
                https: https.port(),
                pb: file.pb.map(|address| address.port()),
                peer: file.peer.port(),
            },
        })
    }

    /// Returns the node's folder, relative to the cluster's.
    pub fn folder(&self) -> PathBuf {
        Path::new(FOLDER).join(self.host.to_string())
    }

    /// Returns `template` with this node's name and addresses, and with `members`. Comments are kept.
    pub fn configuration(&self, template: &str, members: &[Self]) -> Result<String> {
        let mut file: DocumentMut = template.parse()?;
        file["node"] = value(&self.name);
        file["advertise"] = value(self.host.with_port(self.ports.peer));

        let public = self.host.listening_address();
        let local = if public.is_loopback() {
            public
        } else {
            Ipv4Addr::LOCALHOST.into()
        };
        for (key, ip, port) in [
            ("http", local, Some(self.ports.http)),
            ("https", public, Some(self.ports.https)),
            ("pb", public, self.ports.pb),
            ("peer", public, Some(self.ports.peer)),
        ] {
            if let Some(port) = port {
                file[key] = value(SocketAddr::new(ip, port).to_string());
            }
        }
        with_members(&file.to_string(), members)
    }
}

/// Returns the `configuration` with another list of members. Comments are kept.
pub fn with_members(configuration: &str, members: &[Node]) -> Result<String> {
    let mut tables = ArrayOfTables::new();
    for member in members {
        let peer = member.host.with_port(member.ports.peer);
        tables.push(Table::from_iter([("name", &member.name), ("peer", &peer)]));
    }

    let mut file: DocumentMut = configuration.parse()?;
    file["member"] = tables.into();
    Ok(file.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(hosts: &str, existing: &str) -> Result<Vec<String>> {
        let parse = |text: &str| Vec::from_iter(text.split_whitespace().map(|host| host.parse().unwrap()));
        let existing = new_nodes(&parse(existing), &[])?;
        let nodes = new_nodes(&parse(hosts), &existing)?;
        Ok(nodes.into_iter().map(|node| node.name).collect())
    }

    #[test]
    fn a_node_gets_its_whole_host_name_if_the_first_part_is_ambiguous() {
        assert_eq!(names("db.eu db.us n3.us", "").unwrap(), ["db.eu", "db.us", "n3"]);
        assert_eq!(names("n2.new", "n1.old n2.old").unwrap(), ["n2.new"]);
    }

    #[test]
    fn hosts_that_cannot_form_a_cluster_are_refused() {
        for (hosts, existing, words) in [
            ("a b A", "", "given twice"),
            ("a", "a", "has a folder already"),
            ("a localhost", "", "loopback"),
            ("n1", "n1.example", "another node has"),
        ] {
            let why = names(hosts, existing).unwrap_err().to_string();
            assert!(why.contains(words), "{why}");
        }
    }
}
