//! Connection options shared by all commands that talk to a cluster: node, certificate authority and
//! credentials.

use std::path::PathBuf;

use anyhow::{Result, bail};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cartwheel_cli::files::protect_input;
use cartwheel_cli::output::{counted, warn};
use cartwheel_cli::usage::NODE_VARIABLE;
use cartwheel_node::{CERTIFICATE_WARNING_DAYS, CallerTls, is_inline_key};

use super::client::{Client, choose};

pub const NODE_DEFAULT: &str = "http://127.0.0.1:8098";

#[derive(clap::Args)]
#[group(id = "access")]
pub struct Args {
    /// Node to send the command to. Unless the command is about that node, any member will do, and of several
    /// (repeated or comma-separated) the first that is ready is used. Commands that query every member try
    /// these addresses before those that the members announce.
    #[arg(
        long,
        global = true,
        env = NODE_VARIABLE,
        hide_env_values = true,
        default_value = NODE_DEFAULT,
        value_delimiter = ',',
        value_name = "URL"
    )]
    node: Vec<Client>,
    /// CA certificate used to verify the nodes (PEM file); required for https URLs.
    #[arg(long, global = true, env = "CARTWHEEL_CA", value_name = "FILE")]
    ca: Option<PathBuf>,
    /// User to authenticate as; the password is read from CARTWHEEL_PASSWORD.
    #[arg(
        long,
        global = true,
        env = "CARTWHEEL_USER",
        hide_env_values = true,
        value_name = "NAME"
    )]
    user: Option<String>,
    /// Client certificate to authenticate with (PEM file).
    #[arg(
        long,
        global = true,
        env = "CARTWHEEL_CERTIFICATE",
        hide_env_values = true,
        requires = "key",
        value_name = "FILE"
    )]
    certificate: Option<PathBuf>,
    /// Private key for --certificate (PEM file).
    #[arg(
        long,
        global = true,
        env = "CARTWHEEL_CERTIFICATE_KEY",
        hide_env_values = true,
        requires = "certificate",
        value_name = "FILE"
    )]
    key: Option<PathBuf>,
}

// A command's own arguments, with those of all commands that talk to a cluster.
#[derive(clap::Args)]
#[group(skip)]
pub struct Connected<T: clap::Args> {
    /// Print the result as JSON.
    #[arg(long, global = true, display_order = 100)]
    pub json: bool,
    #[command(flatten)]
    pub own: T,
    #[command(flatten, next_help_heading = "Connection")]
    pub access: Args,
}

impl Args {
    /// Returns a client that authenticates as `--user`, if given. Fails if a file is invalid or a password
    /// would be sent without TLS.
    pub fn client(&self) -> Result<Client> {
        let Some(user) = &self.user else {
            return self.client_without_user();
        };

        if user.contains(':') {
            bail!("--user takes only a name; put the password in CARTWHEEL_PASSWORD");
        }
        // Without TLS, anybody on the network could read the password.
        if let Some(node) = self.node.iter().find(|node| !node.uses_tls) {
            bail!("{node}: passwords are only sent over https; use the node's https address");
        }

        let mut node = self.client_without_user()?;
        let password = std::env::var("CARTWHEEL_PASSWORD").unwrap_or_default();
        node.lacks_password = password.is_empty();
        node.credentials = Some(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
        Ok(node)
    }

    /// Returns a client for requests that any node can serve, which moves on if its node stops.
    pub fn client_with_failover(&self) -> Result<Client> {
        Ok(self.client()?.with_failover())
    }

    /// Returns a client that sends no password, for public endpoints. Blocks to probe the nodes if there are
    /// several.
    pub fn client_without_user(&self) -> Result<Client> {
        for path in [&self.ca, &self.certificate, &self.key].into_iter().flatten() {
            if is_inline_key(path) {
                bail!("--ca, --certificate and --key take the path of a file, not its content");
            }
            protect_input(path, "a certificate or key that this command reads");
        }

        let identity = self.certificate.as_deref().zip(self.key.as_deref());
        let tls = match &self.ca {
            Some(ca) => Some(CallerTls::new(ca, identity)?),
            None => None,
        };
        if self.node.iter().any(|node| node.uses_tls) {
            self.check_expiry(tls.as_ref())?;
        }

        let runtime = super::client::runtime()?;
        let mut nodes = Vec::new();
        for mut node in self.node.clone() {
            node.tls.clone_from(&tls);
            // A list has other nodes to fail over to, so it need not wait for all its names.
            if self.node.len() == 1 {
                nodes = runtime.block_on(node.split_by_machine());
            } else {
                nodes.push(node);
            }
        }

        let chosen = match &nodes[..] {
            [only] => only.clone(),
            _ => runtime.block_on(choose(&nodes)).clone(),
        };
        // Do not wait for a DNS lookup that has timed out.
        runtime.shutdown_background();
        Ok(chosen.with_given(&nodes))
    }

    /// Warns before the client's certificate expires, and fails once it has.
    fn check_expiry(&self, tls: Option<&CallerTls>) -> Result<()> {
        const ADVICE: &str = "renew it with `cartwheel init DIR --renew` or `cartwheel cert client`";

        let Some((path, identity)) = self
            .certificate
            .as_ref()
            .zip(tls.and_then(|tls| tls.identity.as_ref()))
        else {
            return Ok(());
        };
        let path = path.display();
        match usize::try_from(identity.days_left) {
            Err(_) => bail!("{path}: your certificate has expired, by this machine's clock; {ADVICE}"),
            Ok(days) if identity.days_left < CERTIFICATE_WARNING_DAYS => {
                warn(&format!(
                    "{path}: your certificate expires within {}; {ADVICE}",
                    counted(days + 1, "day")
                ));
            }
            Ok(_) => {}
        }
        Ok(())
    }

    /// Rejects several addresses, for a command that is about the node that receives it.
    pub fn require_one_node(&self) -> Result<()> {
        let count = self.node.len();
        if count != 1 {
            bail!("this command is about one node, but {count} are given; choose with --node URL");
        }
        Ok(())
    }
}
