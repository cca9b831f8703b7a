use std::fmt;
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
use std::str::FromStr;
use std::time::Duration;

use crate::session::SessionFactory;

#[derive(Clone, Copy, Debug)]
pub enum Protocol {
    Pb,
    Http,
    Custom(SessionFactory),
}

/// The nodes of a cluster. The text form is `pb://HOST:PORT,HOST:PORT` or `http://HOST:PORT`. The default
/// scheme is `http`.
#[derive(Clone, Debug)]
pub struct Target {
    pub protocol: Protocol,
    pub addresses: Vec<SocketAddr>,
    text: String,
}

impl Target {
    /// Creates a target with a custom protocol, which reports show as `scheme`.
    pub fn custom(scheme: &str, addresses: Vec<SocketAddr>, factory: SessionFactory) -> Self {
        let nodes: Vec<_> = addresses.iter().map(ToString::to_string).collect();
        Self {
            protocol: Protocol::Custom(factory),
            addresses,
            text: format!("{scheme}://{}", nodes.join(",")),
        }
    }

    /// Returns the first node, as the user wrote it.
    pub(crate) fn host(&self) -> &str {
        let nodes = self.text.split_once("://").map_or("", |(_, nodes)| nodes);
        nodes.split([',', '/']).next().unwrap_or("")
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.contains('@') {
            return Err("a URL must not contain credentials".to_owned());
        }

        let first = text.split(',').next().unwrap_or_default();
        let (scheme, protocol) = match first.split_once("://") {
            Some(("pb", _)) => ("pb://", Protocol::Pb),
            Some(("http", _)) | None => ("http://", Protocol::Http),
            _ => return Err(format!("{text:?} must start with pb:// or http://")),
        };

        let nodes: Vec<_> = text
            .split(',')
            .map(|node| node.trim().trim_start_matches(scheme).trim_end_matches('/'))
            .collect();
        if nodes.iter().any(|node| node.contains("://")) {
            return Err(format!(
                "{text:?} mixes protocols; use the same one for all nodes"
            ));
        }

        let addresses = nodes.into_iter().map(resolve).collect::<Result<_, _>>()?;
        Ok(Self {
            protocol,
            addresses,
            text: if text.starts_with(scheme) {
                text.to_owned()
            } else {
                format!("{scheme}{text}")
            },
        })
    }
}

fn resolve(node: &str) -> Result<SocketAddr, String> {
    let mut resolved = node
        .to_socket_addrs()
        .map_err(|error| format!("{node:?} is not HOST:PORT: {error}"))?;

    // Of several addresses, one may be silent.
    let answers = |address: &SocketAddr| TcpStream::connect_timeout(address, Duration::from_secs(1)).is_ok();
    if resolved.len() > 1
        && let Some(address) = resolved.clone().find(answers)
    {
        return Ok(address);
    }
    resolved.next().ok_or_else(|| format!("{node:?} has no address"))
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_has_a_protocol_and_nodes() {
        let target: Target = "pb://127.0.0.1:1,[::1]:2".parse().expect("a target");
        assert!(matches!(target.protocol, Protocol::Pb));
        assert_eq!(target.host(), "127.0.0.1:1");
        assert_eq!(
            target
                .addresses
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
            ["127.0.0.1:1", "[::1]:2"]
        );
        let target: Target = "http://127.0.0.1:1/".parse().expect("a target");
        assert!(matches!(target.protocol, Protocol::Http));
    }

    #[test]
    fn invalid_targets_are_refused() {
        for bad in [
            "",
            "127.0.0.1:1,pb://127.0.0.1:2",
            "https://127.0.0.1:1",
            "pb://",
            "pb://127.0.0.1",
            "pb://127.0.0.1:1,",
            "pb://127.0.0.1:99999",
        ] {
            assert!(Target::from_str(bad).is_err(), "{bad}");
        }
    }
}
