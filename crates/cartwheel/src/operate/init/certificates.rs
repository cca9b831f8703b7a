//! The certificates in a folder of `cartwheel init`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use cartwheel_cli::output::warn;
use cartwheel_node::hosts_of;
use x509_parser::pem::parse_x509_pem;

use super::changes::{self, Changes};
use super::nodes::{self, Node};
use super::{probe, read};
use crate::common::backup_folder::subfolders;
use crate::operate::cert::{Authority, Pair};

pub const CA: &str = "ca/ca.pem";
pub const CA_KEY: &str = "ca/ca.key";

pub struct Signer {
    authority: Authority,
    /// The text of `ca.pem`, of which each folder gets a copy.
    ca: String,
    days: u32,
}

/// Whom a certificate is for.
struct Subject {
    name: String,
    /// Empty for a user.
    hosts: Vec<String>,
}

impl Signer {
    pub fn new(authority: Authority, ca: String, days: u32) -> Self {
        Self { authority, ca, days }
    }

    pub fn open(dir: &Path, days: u32) -> Result<Self> {
        Ok(Self::new(
            Authority::open(&dir.join("ca"))?,
            read(&dir.join(CA))?,
            days,
        ))
    }

    pub fn add_node(&self, changes: &mut Changes, node: &Node, balancers: &[String]) -> Result<()> {
        let hosts = union(vec![node.host.to_string()], balancers);
        changes.add(node.folder().join("ca.pem"), &self.ca);
        changes.add_pair(
            node.folder().join("node"),
            self.authority.sign(&node.name, Some(&hosts), self.days)?,
        );
        Ok(())
    }

    pub fn add_user(&self, changes: &mut Changes, folder: &Path, user: &str) -> Result<()> {
        changes.add(folder.join("ca.pem"), &self.ca);
        changes.add_pair(folder.join(user), self.authority.sign(user, None, self.days)?);
        Ok(())
    }

    /// Replaces each certificate of [`find_all`], and returns their paths. Those of users that the `running` nodes
    /// refuse as revoked are removed instead.
    pub fn renew_all(
        &self,
        changes: &mut Changes,
        running: &[Node],
        balancers: &[String],
    ) -> Result<Vec<PathBuf>> {
        let dir = changes.dir().to_owned();
        let mut renewed = Vec::new();
        for certificate in find_all(&dir)? {
            let Subject { name, mut hosts } = Subject::read(&dir.join(&certificate))?;
            if certificate.starts_with(nodes::FOLDER) {
                hosts = union(hosts, balancers);
            } else if is_handed_out(&certificate) && self.is_revoked(&dir.join(&certificate), running)? {
                warn(&format!(
                    "{} is revoked, and was not renewed; `cartwheel cert client` gives {name} access again",
                    dir.join(&certificate).display()
                ));
                changes.remove(certificate.with_extension("key"));
                changes.remove(certificate);
                continue;
            }

            let hosts = if hosts.is_empty() { None } else { Some(&hosts[..]) };
            let pair = self.authority.sign(&name, hosts, self.days)?;
            changes.replace(certificate.with_extension("key"), pair.key);
            changes.replace(&certificate, pair.certificate);
            renewed.push(certificate);
        }
        Ok(renewed)
    }

    fn is_revoked(&self, certificate: &Path, running: &[Node]) -> Result<bool> {
        let login = Pair {
            certificate: read(certificate)?,
            key: read(&certificate.with_extension("key"))?,
        };
        probe::is_revoked(running, &self.ca, &login)
    }
}

/// Returns whether the operator passes `certificate` on to its user, because no printed command installs it.
pub fn is_handed_out(certificate: &Path) -> bool {
    let own = [nodes::FOLDER, "admin", "backup", "prometheus"];
    !own.iter().any(|folder| certificate.starts_with(folder))
}

/// Fails unless the folder's authority has issued the certificate of each node, which would otherwise reject new
/// ones.
pub fn check_authority(dir: &Path, nodes: &[Node]) -> Result<()> {
    let authorities = read(&dir.join(CA))?;
    for node in nodes {
        let certificate = dir.join(node.folder()).join("node.pem");
        ensure!(
            is_issued(&certificate, &authorities)?,
            "no authority in ca/ca.pem has issued {}; put the old `ca` back, or see \"Change the CA\" in \
             docs/operate/security.md",
            certificate.display()
        );
    }
    Ok(())
}

/// Returns the hosts in the certificate of `node` that are not its own, such as a load balancer's.
pub fn shared_hosts(dir: &Path, node: &Node) -> Result<Vec<String>> {
    let mut hosts = Subject::read(&dir.join(node.folder()).join("node.pem"))?.hosts;
    hosts.retain(|host| *host != node.name && *host != node.host.to_string());
    Ok(hosts)
}

fn union(mut hosts: Vec<String>, more: &[String]) -> Vec<String> {
    for host in more {
        if !hosts.contains(host) {
            hosts.push(host.clone());
        }
    }
    hosts
}

/// Returns the paths, relative to `dir`, of the certificates that its authorities have issued, and that have
/// their key beside them.
pub fn find_all(dir: &Path) -> Result<Vec<PathBuf>> {
    let authorities = read(&dir.join(CA))?;
    let mut found = Vec::new();
    for file in find_files(dir, Path::new(""))? {
        let path = dir.join(&file);
        let has_key = file.extension().is_some_and(|end| end == "pem") && path.with_extension("key").exists();
        if has_key && is_issued(&path, &authorities)? {
            found.push(file);
        }
    }
    Ok(found)
}

/// Returns the paths, relative to `dir`, of the current entries in and below `folder`.
pub fn find_files(dir: &Path, folder: &Path) -> Result<Vec<PathBuf>> {
    let path = dir.join(folder);
    let mut found = Vec::new();
    for entry in path
        .read_dir()
        .map_err(|error| anyhow!("{}: {error}", path.display()))?
    {
        found.push(folder.join(entry?.file_name()));
    }
    found.sort();

    for inner in subfolders(&path)? {
        let inner = folder.join(inner.file_name().unwrap_or_default());
        if inner != Path::new(changes::PREVIOUS) && !changes::is_staging(&inner) {
            found.extend(find_files(dir, &inner)?);
        }
    }
    Ok(found)
}

/// Returns whether one of the `authorities` has issued the file to a node or a user. The folder may also have
/// authorities, and a balancer's public certificate.
pub fn is_issued(path: &Path, authorities: &str) -> Result<bool> {
    let der = read_der(path)?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).map_err(|_| no_certificate(path))?;

    let mut authorities = x509_parser::pem::Pem::iter_from_buffer(authorities.as_bytes()).flatten();
    let is_issued = authorities.any(|pem| {
        pem.parse_x509()
            .is_ok_and(|ca| ca.subject() == certificate.issuer())
    });
    Ok(is_issued && !certificate.is_ca())
}

impl Subject {
    fn read(path: &Path) -> Result<Self> {
        let der = read_der(path)?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der).map_err(|_| no_certificate(path))?;
        let name = certificate
            .subject()
            .iter_common_name()
            .next()
            .and_then(|name| name.as_str().ok());
        Ok(Self {
            name: name
                .with_context(|| format!("{} has no common name", path.display()))?
                .to_owned(),
            hosts: hosts_of(&der),
        })
    }
}

fn read_der(path: &Path) -> Result<Vec<u8>> {
    let (_, pem) = parse_x509_pem(read(path)?.as_bytes()).map_err(|_| no_certificate(path))?;
    Ok(pem.contents)
}

fn no_certificate(path: &Path) -> anyhow::Error {
    anyhow!(
        "{} contains no readable certificate; restore it, or move it out of the folder",
        path.display()
    )
}
