//! `cartwheel config check`: finds what would stop a node or lock its clients out, without starting it.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::Path;

use cartwheel_store::{OpenError, Store, check_access, check_creatable};

use super::data_directory::{check_settings, identity};
use super::exposure;
use super::start::open_security;
use super::start_error::StartError;
use crate::config::{ConfigFile, Settings};
use crate::security::{check_logins, saved_setting};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileFacts;
use cartwheel_tls::Certificates;

/// The directory that systemd creates for the node's user, just before a start.
const STATE_DIRECTORY: &str = "/var/lib/cartwheel";

/// What the data directory reveals about the node and this machine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Presence {
    /// There is no data, so the configuration may be meant for another machine.
    Unknown,
    Stopped,
    Running,
}

/// Checks a configuration against its files, its data directory and this machine, and returns warnings.
///
/// Unlike a start, this also fails if peers or clients would reject the node, or could not log in.
pub fn check(settings: &Settings) -> Result<Vec<String>, StartError> {
    let mut warnings = check_security(settings)?;
    warnings.extend(check_directories(&settings.file)?);
    let presence = check_data(&settings.clone().of_data())?;
    warnings.extend(check_listeners(settings, presence)?);
    Ok(warnings)
}

fn check_security(settings: &Settings) -> Result<Vec<String>, StartError> {
    let file = &settings.file;
    exposure::check_peer_port(file)?;
    let (Certificates { peers, clients, .. }, gate) = open_security(settings)?;
    exposure::check_client_ports(file, &gate)?;
    if let Some(problem) = peers.problem() {
        return Err(StartError::Tls(problem));
    }

    let announced = file.addresses().ok().and_then(|addresses| addresses.https);
    let host = announced.map(|address| address.host_and_port().0);
    if let Some(problem) = clients.problem().or_else(|| clients.problem_for(host.as_deref())) {
        return Err(StartError::ClientTls(problem));
    }

    let https = file.client_tls.as_ref().filter(|_| file.https.is_some());
    if let Some(path) = &file.security {
        check_logins(&gate.policy(), https)
            .map_err(|error| StartError::Security(FileError::invalid(path, error)))?;
    }
    if https.is_none() && gate.policy().enabled.or_else(|| saved_setting(&file.data)) == Some(true) {
        return Err(StartError::NoClientTls);
    }

    let mut facts = FileFacts::default();
    peers.check(&mut facts);
    clients.check(&mut facts);
    if let Some(problem) = facts.invalid.pop_first() {
        return Err(StartError::Certificate(problem));
    }

    let mut warnings = Vec::from_iter(facts.expiring);
    if gate.policy().enabled == Some(true) && file.tls.is_none() && file.members.len() > 1 {
        warnings.push("security is on, but without [tls]: peers that have it reject this node".to_owned());
    }
    Ok(warnings)
}

/// Checks that the node can create its directories, and use its backups. Returns warnings.
fn check_directories(file: &ConfigFile) -> Result<Vec<String>, StartError> {
    check_access(&file.backups).map_err(StartError::Backups)?;

    let mut warnings = Vec::new();
    if let Err(error) = check_creatable_at_start(&file.data) {
        // A container gets a volume there.
        let top = Path::new("/").join(file.data.iter().nth(1).unwrap_or_default());
        if file.data.is_relative() || top.symlink_metadata().is_ok() {
            return Err(StartError::Store(error));
        }
        warnings.push(format!("on this machine, data: {error}"));
    }
    Ok(warnings)
}

fn check_creatable_at_start(dir: &Path) -> Result<(), OpenError> {
    match check_creatable(dir) {
        Err(OpenError::Io { .. }) if dir.starts_with(STATE_DIRECTORY) => Ok(()),
        checked => checked,
    }
}

fn check_data(settings: &Settings) -> Result<Presence, StartError> {
    let data = &settings.file.data;
    Store::check(data, &identity(settings)).map_err(StartError::Store)?;

    if let Some(cluster) = Store::last_saved_cluster(data).map_err(StartError::Store)? {
        check_settings(settings, &cluster)?;
    }

    Ok(match Store::saved_cluster(data) {
        Ok(Some(_)) => Presence::Stopped,
        Err(OpenError::InUse { .. }) => Presence::Running,
        Ok(None) | Err(_) => Presence::Unknown,
    })
}

fn check_listeners(settings: &Settings, presence: Presence) -> Result<Vec<String>, StartError> {
    let mut warnings = Vec::new();
    for (key, address) in settings.file.listeners() {
        let Some(address) = address else { continue };
        let Err(source) = TcpListener::bind(address) else {
            continue;
        };

        let is_in_use = source.kind() == ErrorKind::AddrInUse;
        if is_in_use && presence == Presence::Running {
            continue;
        }

        // A degraded node has no open store, but listens on `http`.
        let may_be_degraded = is_in_use && key == "http";
        let error = StartError::Listen { key, address, source };
        if presence != Presence::Unknown && !may_be_degraded {
            return Err(error);
        }
        warnings.push(format!("on this machine, {error}"));
    }
    Ok(warnings)
}
