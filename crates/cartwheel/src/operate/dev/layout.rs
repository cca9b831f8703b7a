//! The directory layout of `cartwheel dev`: each node has a directory with its configuration, log and data.

use std::fs;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use anyhow::{Error, Result, anyhow, bail};
use cartwheel_cli::output::counted;
use cartwheel_core::membership::FOUNDERS_MIN;
use cartwheel_node::ConfigFile;
use cartwheel_store::Store;

use super::node::{Node, config_path, load};
use super::tls;

const HTTP_PORT_DEFAULT: u16 = 8098;
const NODES_DEFAULT: u16 = 3;
const NODES_MAX: u16 = 64;

/// Writes all missing files and returns the nodes. In an existing cluster, the user's edits are kept, but the
/// addresses follow `http_port` if it is given. To change the number of nodes, see [`add`].
pub fn prepare(dir: &Path, nodes: Option<u16>, http_port: Option<u16>, with_tls: bool) -> Result<Vec<Node>> {
    let existing = count_nodes(dir);
    let with_tls = with_tls || tls::has_tls(dir);
    let count = cluster_size(dir, existing, nodes)?;
    let http_port = match http_port {
        Some(port) => port,
        None if existing == 0 => HTTP_PORT_DEFAULT,
        None => load(&config_path(dir, 1))?.http.port(),
    };
    let mut nodes = (0..count)
        .map(|index| Node::new(dir, index, http_port))
        .collect::<Result<Vec<_>, _>>()?;
    check_can_start(dir, &nodes)?;

    if with_tls {
        for node in &mut nodes {
            tls::create_certificate(dir, node)?;
        }
    }
    for node in &nodes {
        let config = if node.config.exists() {
            node.updated_config(&nodes)?
        } else {
            node.new_config(&nodes)
        };
        node.write_config(config)?;
    }
    Ok(nodes)
}

fn cluster_size(dir: &Path, existing: u16, requested: Option<u16>) -> Result<u16> {
    if existing == 0 {
        return Ok(requested.unwrap_or(NODES_DEFAULT));
    }
    if let Some(requested) = requested
        && requested != existing
    {
        let advice = "omit --nodes, add nodes with `cartwheel dev add`, or use another directory";
        let existing = counted(existing.into(), "node");
        return Err(refusal(
            dir,
            &format!("holds {existing}, not {requested}; {advice}"),
        ));
    }
    Ok(existing)
}

fn check_can_start(dir: &Path, nodes: &[Node]) -> Result<()> {
    // Write nothing while a node is running, because its addresses would no longer match its configuration.
    if let Some(node) = nodes.iter().find(|node| node.is_running()) {
        let why = format!(
            "{} is running; stop the nodes there first, or use another directory",
            node.name
        );
        return Err(refusal(dir, &why));
    }

    // A node with an unfinished restore refuses to start anyway. Check before starting any, because the nodes
    // that have not been restored yet would meanwhile start with empty data directories.
    for node in nodes.iter().filter(|node| node.config.exists()) {
        Store::check_no_unfinished_restore(&load(&node.config)?.data)?;
    }

    // Otherwise another cluster's nodes would respond in place of those that cannot start.
    let mut addresses = nodes.iter().flat_map(|node| [node.http, node.pb, node.peer]);
    if let Some(address) = addresses.find(is_in_use) {
        bail!(
            "{address} is in use, perhaps by another `cartwheel dev`; stop that program, or choose \
             other ports with --http-port"
        );
    }
    Ok(())
}

fn refusal(dir: &Path, why: &str) -> Error {
    anyhow!("--data {}: {why}", dir.display())
}

fn is_in_use(address: &SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

fn count_nodes(dir: &Path) -> u16 {
    (0..NODES_MAX)
        .find(|index| !config_path(dir, index + 1).exists())
        .unwrap_or(NODES_MAX)
}

/// Writes the configuration for a node that has yet to join. Returns the node and the HTTP address of the
/// first node.
pub fn add(dir: &Path) -> Result<(Node, SocketAddr)> {
    let existing = count_nodes(dir);
    let first = config_path(dir, 1);
    if existing == 0 {
        return Err(refusal(
            dir,
            "there is no cluster; specify the directory used by `cartwheel dev`",
        ));
    }
    if existing == NODES_MAX {
        let why = format!(
            "holds {existing} nodes; nodes can only be added to a cluster of 1 to {} nodes",
            NODES_MAX - 1
        );
        return Err(refusal(dir, &why));
    }

    let file = load(&first)?;
    let http = file.http;
    let mut node = Node::new(dir, existing, http.port())?;
    let added = ConfigFile {
        node: node.name.clone(),
        data: PathBuf::from("data"),
        http: node.http,
        pb: Some(node.pb),
        peer: node.peer,
        ..file.relative_to(first.parent().unwrap_or(Path::new("")))
    };

    if tls::has_tls(dir) {
        tls::create_certificate(dir, &mut node)?;
    }
    let security = added.security.clone();
    node.write_config(added)?;

    // The path is relative if the file is in the directory of the first node. The new node then needs a copy.
    if let Some(name) = security.filter(|name| name.is_relative()) {
        let from = first.with_file_name(&name);
        let to = node.dir().join(&name);
        fs::copy(&from, to).map_err(|error| anyhow!("{}: {error}", from.display()))?;
    }
    list_added_node(dir, existing, http.port())?;
    Ok((node, http))
}

/// Lists the node that follows the `existing` ones in their configurations, if it could not join otherwise.
fn list_added_node(dir: &Path, existing: u16, http_port: u16) -> Result<()> {
    let nodes = (0..=existing)
        .map(|index| Node::new(dir, index, http_port))
        .collect::<Result<Vec<_>, _>>()?;
    for node in nodes.iter().take(FOUNDERS_MIN - 1) {
        let file = load(&node.config)?;
        if file.is_founder() && file.members.len() < FOUNDERS_MIN {
            node.write_config(node.updated_config(&nodes)?)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_not_overwritten_in_place() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |port| {
            let nodes = [Node::new(dir.path(), 0, port).expect("a valid port")];
            nodes[0]
                .write_config(nodes[0].new_config(&nodes))
                .expect("written");
            nodes[0].config.clone()
        };
        let earlier = fs::File::open(write(20_000)).expect("opened");
        let config = write(21_000);
        assert!(std::io::read_to_string(earlier).expect("read").contains(":20000"));
        assert!(fs::read_to_string(config).expect("read").contains(":21000"));
    }
}
