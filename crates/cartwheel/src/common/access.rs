//! Parses the options that all commands for a cluster share: the node, its certificate authority, and the credentials of the user.

use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cartwheel_node::CallerTls;

use super::client::Client;

#[derive(clap::Args)]
#[group(id = "access")]
pub struct Args {
    /// The node that receives the command. It can be any node of the cluster.
    #[arg(
        long,
        global = true,
        env = "CARTWHEEL_NODE",
        default_value = "http://127.0.0.1:8098",
        value_name = "URL"
    )]
    node: Client,
    /// The certificate authority of the nodes (PEM file). It is required for https URLs.
    #[arg(long, global = true, env = "CARTWHEEL_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The name of the user. The password is read from CARTWHEEL_PASSWORD.
    #[arg(long, global = true, env = "CARTWHEEL_USER", value_name = "NAME")]
    user: Option<String>,
    /// The certificate of the user (PEM file).
    #[arg(long, global = true, requires = "key", value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// The private key of this certificate (PEM file).
    #[arg(long, global = true, requires = "certificate", value_name = "FILE")]
    key: Option<PathBuf>,
}

impl Args {
    /// Returns a client that sends the credentials of `--user`, if given. It fails if a file is invalid, or if a
    /// password would be sent without TLS.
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

    /// Returns a client that sends no password, for pages that everybody may read.
    pub fn client_without_user(&self) -> Result<Client, String> {
        let identity = self.certificate.as_deref().zip(self.key.as_deref());
        let mut node = self.node.clone();
        node.tls = self.ca.as_deref().map(|ca| CallerTls::new(ca, identity)).transpose()?;
        Ok(node)
    }
}
