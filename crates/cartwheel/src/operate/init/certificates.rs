//! The certificates in a folder of `cartwheel init`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow, ensure};
use cartwheel_node::hosts_of;
use x509_parser::pem::parse_x509_pem;

use super::changes::{self, Changes};
use super::nodes::{self, Node};
use super::read;
use crate::common::backup_folder::subfolders;
use crate::operate::cert::Authority;

const AUTHORITY_FOLDER: &str = "ca";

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
        let folder = dir.join(AUTHORITY_FOLDER);
        Ok(Self::new(
            Authority::open(&folder)?,
            read(&folder.join("ca.pem"))?,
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

    /// Replaces each certificate in `dir` that has its key beside it, and returns their paths within `dir`.
    pub fn renew_all(&self, changes: &mut Changes, dir: &Path, balancers: &[String]) -> Result<Vec<PathBuf>> {
        let mut renewed = Vec::new();
        for certificate in find_certificates(dir, Path::new(""))? {
            let Subject { name, mut hosts } = Subject::read(&dir.join(&certificate))?;
            if certificate.starts_with(nodes::FOLDER) {
                hosts = union(hosts, balancers);
            }

            let hosts = if hosts.is_empty() { None } else { Some(&hosts[..]) };
            let pair = self.authority.sign(&name, hosts, self.days)?;
            changes.replace(certificate.with_extension("key"), pair.key);
            changes.replace(&certificate, pair.certificate);
            renewed.push(certificate);
        }
        Ok(renewed)
    }
}

/// Fails unless the folder's authority has issued the certificate of each node, which would otherwise reject new
/// ones.
pub fn check_authority(dir: &Path, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let certificate = node.folder().join("node.pem");
        ensure!(
            is_own(dir, &certificate)?,
            "no authority in ca/ca.pem has issued {}; put the old `ca` back, or see \"Change the CA\" in \
             docs/operate/security.md",
            dir.join(certificate).display()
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

/// Returns the paths, relative to `dir`, of the certificates in and below `folder` that the authority has issued.
fn find_certificates(dir: &Path, folder: &Path) -> Result<Vec<PathBuf>> {
    let path = dir.join(folder);
    let mut found = Vec::new();
    for entry in path
        .read_dir()
        .map_err(|error| anyhow!("{}: {error}", path.display()))?
    {
        let file = folder.join(entry?.file_name());
        let has_key = file.extension().is_some_and(|end| end == "pem")
            && dir.join(&file).with_extension("key").exists();
        if has_key && is_own(dir, &file)? {
            found.push(file);
        }
    }
    found.sort();

    for inner in subfolders(&path)? {
        let inner = folder.join(inner.file_name().unwrap_or_default());
        if inner != Path::new(changes::PREVIOUS) && !changes::is_staging(&inner) {
            found.extend(find_certificates(dir, &inner)?);
        }
    }
    Ok(found)
}

/// Returns whether one of the authorities in `ca.pem` has issued `file`. The folder may also have authorities, and
/// a balancer's public certificate.
fn is_own(dir: &Path, file: &Path) -> Result<bool> {
    let path = dir.join(file);
    let der = read_der(&path)?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).map_err(|_| no_certificate(&path))?;

    let authorities = read(&dir.join(AUTHORITY_FOLDER).join("ca.pem"))?;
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
