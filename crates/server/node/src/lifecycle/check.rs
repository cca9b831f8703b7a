//! `cartwheel config check`: finds what would stop a node or lock its clients out, without starting it.

use std::io::ErrorKind;
use std::net::TcpListener;

use cartwheel_store::{OpenError, Store};

use super::data_directory::{check_settings, identity};
use super::exposure;
use super::start::open_security;
use super::start_error::StartError;
use crate::config::Settings;
use crate::error::FileError;
use crate::health::verdict::FileFacts;
use crate::security::check_logins;
use crate::tls::Certificates;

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
    let problem_for_host = announced.and_then(|address| clients.problem_for(&address.host_and_port().0));
    if let Some(problem) = clients.problem().or(problem_for_host) {
        return Err(StartError::ClientTls(problem));
    }

    if let Some(path) = &file.security {
        check_logins(
            &gate.policy(),
            file.client_tls.as_ref().filter(|_| file.https.is_some()),
        )
        .map_err(|error| StartError::Security(FileError::invalid(path, error)))?;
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

fn check_data(settings: &Settings) -> Result<Presence, StartError> {
    let data = &settings.file.data;
    Store::check(data, &identity(settings)).map_err(StartError::Store)?;

    // A start repairs a damaged cluster state.
    if let Ok(Some(cluster)) = Store::last_saved_cluster(data) {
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
