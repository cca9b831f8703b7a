//! What runs the nodes, which decides how an operator reads their logs and starts them.

use crate::security::DEV_CLUSTER;

#[derive(Clone, Copy, Debug)]
pub(super) enum Supervisor {
    Dev,
    Systemd,
    Kubernetes,
    Unknown,
}

impl Supervisor {
    /// Assumes that all members run like this one.
    pub fn of_this_process(cluster: &str) -> Self {
        if cluster == DEV_CLUSTER {
            Self::Dev
        } else if std::env::var_os("NOTIFY_SOCKET").is_some() {
            Self::Systemd
        } else if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            Self::Kubernetes
        } else {
            Self::Unknown
        }
    }

    /// Returns the words that follow "its log".
    pub fn log(self) -> &'static str {
        match self {
            Self::Dev => " (`node.log` in its folder)",
            Self::Systemd => " (`journalctl -u cartwheel -n 30`)",
            Self::Kubernetes => " (`kubectl logs POD`)",
            Self::Unknown => "",
        }
    }

    pub fn how_to_start(self, node: &str) -> String {
        match self {
            Self::Dev => format!("Run `cartwheel serve --config {node}/node.toml` in the folder of `cartwheel dev`."),
            Self::Systemd => "On its machine, run `systemctl status cartwheel` and `journalctl -u cartwheel -n 30`, and start it.".to_owned(),
            Self::Kubernetes => format!("Run `kubectl describe pod {node}` and `kubectl logs --previous {node}`."),
            Self::Unknown => "Read its log, and start it.".to_owned(),
        }
    }
}
