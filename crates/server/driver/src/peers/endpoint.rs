//! A node's network address: an IP address, or a host name that is resolved on every connection.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// A host and a port, such as `10.0.0.1:8099`, `[::1]:8099` or `n1.example.org:8099`. Host names suit
/// machines whose addresses change, such as containers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Endpoint {
    host: Host,
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Address(IpAddr),
    Name(String),
}

const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

impl Endpoint {
    pub fn ip(&self) -> Option<IpAddr> {
        match self.host {
            Host::Address(ip) => Some(ip),
            Host::Name(_) => None,
        }
    }

    /// Returns whether only this machine can reach the address. Of all names, only `localhost` counts.
    pub fn is_loopback(&self) -> bool {
        match &self.host {
            Host::Address(ip) => ip.to_canonical().is_loopback(),
            Host::Name(name) => name.eq_ignore_ascii_case("localhost"),
        }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    #[must_use]
    pub fn with_port(&self, port: u16) -> Self {
        Self {
            host: self.host.clone(),
            port,
        }
    }

    /// Returns the host, which may be a name that needs resolving, and the port.
    pub fn host_and_port(&self) -> (String, u16) {
        let host = match &self.host {
            Host::Address(ip) => ip.to_string(),
            Host::Name(name) => name.clone(),
        };
        (host, self.port)
    }
}

impl From<SocketAddr> for Endpoint {
    fn from(address: SocketAddr) -> Self {
        Self {
            host: Host::Address(address.ip()),
            port: address.port(),
        }
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not an address; use HOST:PORT, such as 10.0.0.1:8099 or n1.example.org:8099")]
pub struct InvalidEndpoint {
    text: String,
}

impl FromStr for Endpoint {
    type Err = InvalidEndpoint;

    fn from_str(text: &str) -> Result<Self, InvalidEndpoint> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }

        let invalid = || InvalidEndpoint {
            text: text.to_owned(),
        };
        let (name, port) = text.rsplit_once(':').ok_or_else(invalid)?;
        let port = port.parse().ok().filter(|port| *port != 0).ok_or_else(invalid)?;
        if !is_host_name(name) {
            return Err(invalid());
        }

        Ok(Self {
            host: Host::Name(name.to_owned()),
            port,
        })
    }
}

/// Returns whether `name` is a DNS name, with or without the trailing dot.
fn is_host_name(name: &str) -> bool {
    // A host made only of digits and dots is a mistyped IP address.
    if name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return false;
    }
    name.len() <= NAME_BYTES_MAX && name.strip_suffix('.').unwrap_or(name).split('.').all(is_label)
}

/// Returns whether `label` may appear between the dots of a host name.
fn is_label(label: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    (1..=LABEL_BYTES_MAX).contains(&label.len()) && label.bytes().all(is_plain) && !label.starts_with('-')
}

impl TryFrom<String> for Endpoint {
    type Error = InvalidEndpoint;

    fn try_from(text: String) -> Result<Self, InvalidEndpoint> {
        text.parse()
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Address(ip) => SocketAddr::new(*ip, self.port).fmt(f),
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

impl From<Endpoint> for String {
    fn from(endpoint: Endpoint) -> Self {
        endpoint.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_survive_a_round_trip() {
        for text in [
            "10.0.0.1:8099",
            "[::1]:8099",
            "n1:8099",
            "cartwheel-0.cartwheel-peers:1",
            "a.b.c.:65535",
        ] {
            assert_eq!(
                text.parse::<Endpoint>().map(|endpoint| endpoint.to_string()),
                Ok(text.to_owned())
            );
        }
        for text in [
            "",
            "n1",
            "n1:",
            ":8099",
            "n1:0",
            "n1:70000",
            "1.2.3:8099",
            "a..b:1",
            "-a:1",
            "a b:1",
            "::1:8099",
            "http://a:1",
        ] {
            assert!(text.parse::<Endpoint>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn only_endpoints_without_a_name_have_an_ip_address() {
        let endpoint = |text: &str| text.parse::<Endpoint>().expect("an endpoint");
        assert_eq!(endpoint("[::1]:7").host_and_port(), ("::1".to_owned(), 7));
        assert_eq!(endpoint("n1:7").host_and_port(), ("n1".to_owned(), 7));
        assert_eq!(
            (endpoint("n1:7").ip(), endpoint("n1:7").with_port(8).to_string()),
            (None, "n1:8".to_owned())
        );
    }
}
