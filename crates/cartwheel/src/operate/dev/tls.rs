//! Certificates for a local cluster. The certificate authority is in `tls/`, and each node's certificate is
//! in its own directory.

use std::net::SocketAddr;
use std::path::Path;

use anyhow::{Context, Result, anyhow};
use cartwheel_node::create_private_directory;

use super::node::Node;
use crate::operate::cert::{AUTHORITY_DAYS, Authority, CERTIFICATE_DAYS};

/// How far a node's HTTPS port is above its HTTP port. The port in between is for peers.
const PORT_OFFSET: u16 = 2;

pub fn has_tls(dir: &Path) -> bool {
    dir.join("tls/ca.pem").exists()
}

/// Sets the HTTPS address of `node`, and creates its certificate if it has none.
pub fn create_certificate(dir: &Path, node: &mut Node) -> Result<()> {
    let port = node.http.port().checked_add(PORT_OFFSET);
    let port = port.with_context(|| format!("--http-port: too high for TLS at {}", node.name))?;
    node.https = Some(SocketAddr::new(node.http.ip(), port));
    if node.dir().join(format!("{}.pem", node.name)).exists() {
        return Ok(());
    }

    // Do this first, because the calls below would create missing directories readable by other users.
    create_private_directory(node.dir()).map_err(|error| anyhow!("{}: {error}", node.dir().display()))?;
    if !has_tls(dir) {
        Authority::make(&dir.join("tls"), AUTHORITY_DAYS)?;
    }

    let hosts = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
    let authority = Authority::open(&dir.join("tls"))?;
    authority.issue(&node.name, Some(&hosts), CERTIFICATE_DAYS, node.dir())?;
    Ok(())
}
