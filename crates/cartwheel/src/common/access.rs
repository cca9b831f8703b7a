//! Connection options shared by all commands that talk to a cluster: node, certificate authority and
//! credentials.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cartwheel_node::CallerTls;

use super::client::Client;

#[derive(clap::Args)]
#[group(id = "access")]
pub struct Args {
    /// Node to send the command to; any node in the cluster will do.
    #[arg(
        long,
        global = true,
        env = "CARTWHEEL_NODE",
        default_value = "http://127.0.0.1:8098",
        value_name = "URL"
    )]
    node: Client,
    /// CA certificate used to verify the nodes (PEM file); required for https URLs.
    #[arg(long, global = true, env = "CARTWHEEL_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// User to authenticate as; the password is read from CARTWHEEL_PASSWORD.
    #[arg(long, global = true, env = "CARTWHEEL_USER", value_name = "NAME")]
    user: Option<String>,
    /// Client certificate to authenticate with (PEM file).
    #[arg(long, global = true, requires = "key", value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// Private key for --certificate (PEM file).
    #[arg(long, global = true, requires = "certificate", value_name = "FILE")]
    key: Option<PathBuf>,
}

impl Args {
    /// Returns a client that authenticates as `--user`, if given. Fails if a file is invalid or a password
    /// would be sent without TLS.
    pub fn client(&self) -> Result<Client, String> {
        let mut node = self.client_without_user()?;
        let Some(user) = &self.user else { return Ok(node) };
        // Without TLS, anybody on the network could read the password.
        if !node.uses_tls {
            return Err(format!("{node}: passwords are only sent over https; use the node's https address"));
        }
        let password = std::env::var("CARTWHEEL_PASSWORD").unwrap_or_default();
        node.credentials = Some(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
        Ok(node)
    }

    /// Returns a client that sends no password, for public endpoints.
    pub fn client_without_user(&self) -> Result<Client, String> {
        let identity = self.certificate.as_deref().zip(self.key.as_deref());
        let mut node = self.node.clone();
        node.tls = self
            .ca
            .as_deref()
            .map(|ca| CallerTls::new(ca, identity))
            .transpose()
            .map_err(|error| error.to_string())?;
        Ok(node)
    }
}
