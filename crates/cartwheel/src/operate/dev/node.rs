//! The addresses and files of one `cartwheel dev` node.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use cartwheel_cli::files;
use cartwheel_cli::files::Readers;
use cartwheel_cli::output::quoted;
use cartwheel_core::membership::FOUNDERS_MIN;
use cartwheel_node::{
    ClientTls, ConfigFile, FlightValues, Member, PeerTls, Settings, create_private_directory,
};

const PORT_STEP: u16 = 10;
/// How far a node's protocol buffers port is below its HTTP port. As in Riak, the defaults are 8087 and 8098.
const PB_OFFSET: u16 = 11;

struct Ports {
    http: u16,
    pb: u16,
    peer: u16,
}

impl Ports {
    fn new(index: u16, first_http: u16) -> Option<Self> {
        let http = first_http.checked_add(index.checked_mul(PORT_STEP)?)?;
        Some(Self {
            http,
            pb: http.checked_sub(PB_OFFSET).filter(|port| *port > 0)?,
            peer: http.checked_add(1)?,
        })
    }
}

pub struct Node {
    pub name: String,
    pub http: SocketAddr,
    pub https: Option<SocketAddr>,
    pub pb: SocketAddr,
    pub peer: SocketAddr,
    pub config: PathBuf,
    pub log: PathBuf,
}

impl Node {
    pub fn new(dir: &Path, index: u16, http_port: u16) -> Result<Self> {
        let Ports { http, pb, peer } = Ports::new(index, http_port).with_context(|| {
            format!(
                "--http-port {http_port}: the port must be at least {} and leave room for node {} \
                 (steps of {PORT_STEP})",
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

    pub fn new_config(&self, nodes: &[Self]) -> ConfigFile {
        let members: Vec<_> = nodes
            .iter()
            .map(|node| Member::new(node.name.clone(), node.peer))
            .collect();
        let n = u8::try_from(members.len()).unwrap_or(u8::MAX).min(3);

        let file = ConfigFile::new(
            cartwheel_node::DEV_CLUSTER.to_owned(),
            self.name.clone(),
            self.http,
            self.peer,
            members,
        );
        ConfigFile {
            n,
            // `dev` starts all nodes together, on one disk.
            founding_wait_ms: Some(0),
            flight_values: FlightValues::Whole,
            pb: Some(self.pb),
            connections_max: 1_000,
            ..file
        }
    }

    pub fn updated_config(&self, nodes: &[Self]) -> Result<ConfigFile> {
        // Keep the paths in the file relative.
        let mut config = load(&self.config)?.relative_to(self.dir());

        // Nodes that were added later are not in the list, unless too few have founded the cluster.
        if config.is_founder() && config.members.len() < FOUNDERS_MIN {
            let added = nodes.iter().skip(config.members.len());
            config
                .members
                .extend(added.map(|node| Member::new(node.name.clone(), node.peer)));
        }
        for member in &mut config.members {
            if let Some(node) = nodes.iter().find(|node| node.name == member.name) {
                member.peer = node.peer.into();
            }
        }

        Ok(ConfigFile {
            http: self.http,
            pb: Some(self.pb),
            peer: self.peer,
            ..config
        })
    }

    pub fn write_config(&self, config: ConfigFile) -> Result<()> {
        let config = if self.https.is_some() {
            self.with_tls(config)
        } else {
            config
        };
        let text = toml::to_string(&config)?;

        create_private_directory(self.dir())
            .map_err(|error| anyhow!("{}: {error}", self.config.display()))?;
        match fs::read_to_string(&self.config) {
            Ok(old) if old == text => Ok(()),
            _ => files::fill(&self.config, Readers::Owner, |out| out.write_all(text.as_bytes())),
        }
    }

    fn with_tls(&self, config: ConfigFile) -> ConfigFile {
        let ca = PathBuf::from("../tls/ca.pem");
        let [certificate, key] = ["pem", "key"].map(|end| PathBuf::from(format!("{}.{end}", self.name)));
        let client_tls = ClientTls {
            certificate: certificate.clone(),
            key: key.clone(),
            client_ca: Some(ca.clone()),
        };
        ConfigFile {
            https: self.https,
            tls: Some(PeerTls { ca, certificate, key }),
            client_tls: Some(client_tls),
            ..config
        }
    }

    /// Returns whether any process has this node's data open, such as a node from an earlier `cartwheel dev`.
    pub fn is_running(&self) -> bool {
        fs::File::open(self.dir().join("data/LOCK")).is_ok_and(|lock| lock.try_lock().is_err())
    }

    pub fn dir(&self) -> &Path {
        self.config.parent().unwrap_or(Path::new(""))
    }

    /// Returns a command that starts this node from any directory.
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

pub fn load(config: &Path) -> Result<ConfigFile> {
    Ok(Settings::load(config)?.file)
}

pub fn config_path(dir: &Path, number: u16) -> PathBuf {
    dir.join(format!("n{number}")).join("node.toml")
}
