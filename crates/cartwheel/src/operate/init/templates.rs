//! The text of the files that `cartwheel init` writes.

use std::path::Path;

use anyhow::Result;
use cartwheel_cli::output::shell_path;

use super::nodes::Node;
use super::original::Original;

pub const SECURITY: &str = include_str!("files/security.toml");
pub const BACKUP: &str = include_str!("files/backup.env");
pub const PROMETHEUS: &str = include_str!("files/prometheus.yml");
pub const ALERTS: &str = include_str!(concat!(env!("OUT_DIR"), "/alerts.yaml"));

/// Returns a configuration for [`Node::configuration`] to complete.
pub fn node(cluster: &str, partitions: u32, n: usize) -> String {
    let cluster = toml::Value::from(cluster);
    format!(
        include_str!("files/node.toml.in"),
        cluster = cluster,
        partitions = partitions,
        n = n
    )
}

/// Like [`node`], with the settings that decide what the data of a backup means.
pub fn node_of(cluster: &str, original: &Original) -> String {
    let template = node(
        cluster,
        original.cluster.ring.partitions(),
        original.cluster.n.into(),
    );
    if original.manifest.riak_defaults {
        template.replacen("\ndata = ", "riak_defaults = true\n\ndata = ", 1)
    } else {
        template
    }
}

/// Returns the files that list all `nodes`, each with its path.
pub fn lists(dir: &Path, nodes: &[Node]) -> Result<[(&'static str, String); 3]> {
    const NOTE: &str = "# `cartwheel init` writes this file again whenever the nodes change.";

    let addresses: Vec<String> = nodes
        .iter()
        .map(|node| node.host.with_port(node.ports.https))
        .collect();
    let urls = format!("https://{}", addresses.join(",https://"));
    let admin = std::path::absolute(dir)?.join("admin");
    let [ca, certificate, key] =
        ["ca.pem", "admin.pem", "admin.key"].map(|name| shell_path(&admin.join(name)));

    let login = format!(
        "{NOTE}\n\
         # Load it with `. login.sh` to run commands as the administrator.\n\
         export CARTWHEEL_NODE='{urls}'\n\
         export CARTWHEEL_CA={ca}\n\
         export CARTWHEEL_CERTIFICATE={certificate}\n\
         export CARTWHEEL_CERTIFICATE_KEY={key}\n\
         unset CARTWHEEL_USER\n"
    );
    let targets = serde_json::to_string(&addresses)?;
    Ok([
        ("login.sh", login),
        ("backup/nodes.env", format!("{NOTE}\nCARTWHEEL_NODE={urls}\n")),
        (
            "prometheus/cartwheel/targets.yaml",
            format!("{NOTE}\n- targets: {targets}\n"),
        ),
    ])
}
