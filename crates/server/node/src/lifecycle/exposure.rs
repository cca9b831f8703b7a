//! The refusal of configurations that would open a node to other machines, unless they say `insecure = true`.
//!
//! A new or emptied node learns from its peers that security is on. Its start can therefore only be refused
//! where that cannot help. Otherwise the gate turns other machines away until the users arrive.

use super::start_error::StartError;
use crate::config::ConfigFile;
use crate::security::{Gate, saved_setting};

pub(super) fn check_peer_port(file: &ConfigFile) -> Result<(), StartError> {
    if file.has_open_peer_port() && !file.insecure {
        return Err(StartError::OpenPeerPort { address: file.peer });
    }
    Ok(())
}

/// Fails unless the users file or the data directory shows that security is on. Blocks on the disk.
pub(super) fn check_client_ports(file: &ConfigFile, gate: &Gate) -> Result<(), StartError> {
    if file.insecure {
        return Ok(());
    }
    let Some((key, address)) = file.exposed_client_port() else {
        return Ok(());
    };
    if gate.policy().enabled.or_else(|| saved_setting(&file.data)) == Some(true) {
        return Ok(());
    }
    Err(StartError::OpenClientPort { key, address })
}

/// Like [`check_client_ports`], but only logs the problem if security may yet be turned on.
pub(super) fn check_client_ports_at_start(file: &ConfigFile, gate: &Gate) -> Result<(), StartError> {
    let Err(error) = check_client_ports(file, gate) else {
        return Ok(());
    };

    let may_have_users = match saved_setting(&file.data) {
        // The users file has turned security off, for an operator who is locked out.
        Some(true) => true,
        Some(false) => file.client_tls.is_some(),
        None => file.client_tls.is_some() || file.tls.is_some(),
    };
    if !may_have_users {
        return Err(error);
    }
    tracing::warn!("clients on other machines are refused until security is on");
    Ok(())
}
