//! Creates the files of `cartwheel dev`: each node has a directory with its configuration, its log and its data.

use std::fs;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};

use cartwheel_node::{ConfigFile, Member, Settings, create_private_directory};

use super::tls;
use crate::files::{self, Readers};
use crate::output::quoted;

const PORT_STEP: u16 = 10;
/// The distance between the protocol-buffers port and the HTTP port of a node. As in Riak, the defaults are 8087 and 8098.
const PB_OFFSET: u16 = 11;
const HTTP_PORT_DEFAULT: u16 = 8098;
const NODES_DEFAULT: u16 = 3;
const NODES_MAX: u16 = 64;

pub struct Node {
    pub name: String,
    pub http: SocketAddr,
    pub https: Option<SocketAddr>,
    pub pb: SocketAddr,
    peer: SocketAddr,
    pub config: PathBuf,
    pub log: PathBuf,
}

/// Writes all missing files, and returns the nodes. In an existing cluster, settings that the user has edited are kept, but the addresses
/// follow `http_port` if it is given. This function cannot change the number of nodes; see [`add`].
pub fn prepare(
    dir: &Path,
    nodes: Option<u16>,
    http_port: Option<u16>,
    with_tls: bool,
) -> Result<Vec<Node>, String> {
    let (existing, with_tls) = (count_nodes(dir), with_tls || tls::has_tls(dir));
    if let Some(nodes) = nodes.filter(|nodes| existing != 0 && existing != *nodes) {
        let advice = "leave out --nodes, add nodes with `cartwheel dev add`, or use another directory";
        return Err(refusal(dir, &format!("holds {existing} nodes, not {nodes}; {advice}")));
    }
    let count = if existing == 0 { nodes.unwrap_or(NODES_DEFAULT) } else { existing };
    let http_port = match http_port {
        Some(port) => port,
        None if existing == 0 => HTTP_PORT_DEFAULT,
        None => load(&config_path(dir, 1))?.http.port(),
    };
    let mut nodes =
        (0..count).map(|index| Node::new(dir, index, http_port)).collect::<Result<Vec<_>, _>>()?;
    // Nothing is written while a node runs, because its addresses would no longer match its configuration.
    if let Some(node) = nodes.iter().find(|node| node.is_running()) {
        let why = format!("{} is running; end the nodes there first, or use another directory", node.name);
        return Err(refusal(dir, &why));
    }
    // Otherwise the nodes of another cluster would answer for those that cannot start.
    if let Some(address) = nodes.iter().flat_map(|node| [node.http, node.pb, node.peer]).find(is_in_use) {
        return Err(format!(
            "{address} is in use, perhaps by another `cartwheel dev`; end that program, or choose other ports with --http-port"
        ));
    }
    if with_tls {
        nodes.iter_mut().try_for_each(|node| tls::create_certificate(dir, node))?;
    }
    for node in &nodes {
        let config =
            if node.config.exists() { node.updated_config(&nodes)? } else { node.new_config(&nodes) };
        node.write_config(config)?;
    }
    Ok(nodes)
}

fn refusal(dir: &Path, why: &str) -> String {
    format!("--data {}: {why}", dir.display())
}

fn is_in_use(address: &SocketAddr) -> bool {
    TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

impl Node {
    fn new(dir: &Path, index: u16, http_port: u16) -> Result<Self, String> {
        let port = index.checked_mul(PORT_STEP).and_then(|offset| http_port.checked_add(offset));
        let ports = port.and_then(|http| Some((http.checked_sub(PB_OFFSET)?, http, http.checked_add(1)?)));
        let (pb, http, peer) = ports.ok_or_else(|| {
            format!(
                "--http-port {http_port}: the port must be at least {} and leave room for node {} (steps of {PORT_STEP})",
                PB_OFFSET + 1,
                index + 1
            )
        })?;
        let local = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let config = config_path(dir, index + 1);
        Ok(Self {
            name: format!("n{}", index + 1),
            http: local(http),
            https: None,
            pb: local(pb),
            peer: local(peer),
            log: config.with_file_name("node.log"),
            config,
        })
    }

    fn new_config(&self, nodes: &[Self]) -> ConfigFile {
        let members: Vec<_> = nodes.iter().map(|node| Member::new(node.name.clone(), node.peer)).collect();
        let n = u8::try_from(members.len()).unwrap_or(u8::MAX).min(3);
        let file = ConfigFile::new("dev".to_owned(), self.name.clone(), self.http, self.peer, members);
        ConfigFile {
            n,
            founding_wait_ms: (n == 1).then_some(0),
            pb: Some(self.pb),
            connections_max: 1_000,
            ..file
        }
    }

    fn updated_config(&self, nodes: &[Self]) -> Result<ConfigFile, String> {
        // This restores the relative paths of the file.
        let mut config = load(&self.config)?.relative_to(self.dir());
        // The list of founders stays the same. It does not contain nodes that were added later.
        for member in &mut config.members {
            if let Some(node) = nodes.iter().find(|node| node.name == member.name) {
                member.peer = node.peer.into();
            }
        }
        Ok(ConfigFile { http: self.http, pb: Some(self.pb), peer: self.peer, ..config })
    }

    fn write_config(&self, config: ConfigFile) -> Result<(), String> {
        let io_error = |error: std::io::Error| format!("{}: {error}", self.config.display());
        let config = if self.https.is_some() { tls::add_tls_settings(config, self) } else { config };
        let text = toml::to_string(&config).map_err(|error| error.to_string())?;
        create_private_directory(self.dir()).map_err(io_error)?;
        match fs::read_to_string(&self.config) {
            Ok(old) if old == text => Ok(()),
            _ => files::fill(&self.config, Readers::Owner, |out| out.write_all(text.as_bytes())),
        }
    }

    /// Returns whether any process has opened the data of this node. This can be a node of an earlier `cartwheel dev`.
    fn is_running(&self) -> bool {
        fs::File::open(self.dir().join("data/LOCK")).is_ok_and(|lock| lock.try_lock().is_err())
    }

    pub fn dir(&self) -> &Path {
        self.config.parent().unwrap_or(Path::new(""))
    }

    /// The command starts this node from any directory.
    pub fn command(&self) -> String {
        let program = std::env::current_exe().unwrap_or_else(|_| "cartwheel".into());
        let config = std::path::absolute(&self.config).unwrap_or_else(|_| self.config.clone());
        format!("{} serve --config {}", quoted(program), quoted(config))
    }

    pub fn last_log_line(&self) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        log.lines().next_back().unwrap_or("its log is empty").to_owned()
    }
}

fn count_nodes(dir: &Path) -> u16 {
    (0..NODES_MAX).find(|index| !config_path(dir, index + 1).exists()).unwrap_or(NODES_MAX)
}

/// Writes the configuration for a new node, which the cluster must then add as a member. The function returns it with
/// the HTTP address of the first node.
pub fn add(dir: &Path) -> Result<(Node, SocketAddr), String> {
    let existing = count_nodes(dir);
    let first = config_path(dir, 1);
    if existing == 0 {
        return Err(refusal(dir, "there is no cluster; name the directory of your `cartwheel dev`"));
    }
    if existing == NODES_MAX {
        let why = format!("holds {existing} nodes; a node can only be added to 1 to {} nodes", NODES_MAX - 1);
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
        let (from, to) = (first.with_file_name(&name), node.dir().join(&name));
        fs::copy(&from, to).map_err(|error| format!("{}: {error}", from.display()))?;
    }
    Ok((node, http))
}

fn load(config: &Path) -> Result<ConfigFile, String> {
    Ok(Settings::load(config).map_err(|error| error.to_string())?.file)
}

fn config_path(dir: &Path, number: u16) -> PathBuf {
    dir.join(format!("n{number}")).join("node.toml")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_is_not_overwritten_in_place() {
        let dir = tempfile::tempdir().expect("a directory");
        let write = |port| {
            let nodes = [Node::new(dir.path(), 0, port).expect("a valid port")];
            nodes[0].write_config(nodes[0].new_config(&nodes)).expect("written");
            nodes[0].config.clone()
        };
        let earlier = fs::File::open(write(20_000)).expect("opened");
        let config = write(21_000);
        assert!(std::io::read_to_string(earlier).expect("read").contains(":20000"));
        assert!(fs::read_to_string(config).expect("read").contains(":21000"));
    }
}
