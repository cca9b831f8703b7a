//! The machines that `cartwheel init` is given.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::Path;
use std::str::FromStr;

use anyhow::{Result, bail};
use cartwheel_node::{Endpoint, is_provable};

/// A host in its canonical spelling, so that two spellings of one are equal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Host {
    Name(String),
    Address(IpAddr),
}

impl FromStr for Host {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        if let Ok(address) = bare.unwrap_or(text).parse::<IpAddr>() {
            let address = address.to_canonical();
            if address.is_unspecified() || address.is_multicast() || address == Ipv4Addr::BROADCAST {
                return Err("this is not the address of one machine");
            }
            return Ok(Self::Address(address));
        }

        if text.contains([':', '/', '@']) {
            Err("give only the host, such as n1.example, without a scheme, a user or a port")
        } else if text.contains([',', ' ']) {
            Err("give each host as an argument of its own")
        } else if text.ends_with('.') {
            Err("omit the final dot")
        } else if is_provable(text) && format!("{text}:1").parse::<Endpoint>().is_ok() {
            Ok(Self::Name(text.to_ascii_lowercase()))
        } else {
            Err("this is neither an IP address nor a host name, which has ASCII letters, digits, - and .")
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Address(address) => address.fmt(f),
        }
    }
}

impl Host {
    pub fn with_port(&self, port: u16) -> String {
        if self.is_ipv6() {
            format!("[{self}]:{port}")
        } else {
            format!("{self}:{port}")
        }
    }

    pub fn is_ipv6(&self) -> bool {
        matches!(self, Self::Address(IpAddr::V6(_)))
    }

    pub fn is_loopback(&self) -> bool {
        match self {
            Self::Name(name) => name == "localhost",
            Self::Address(address) => address.is_loopback(),
        }
    }

    /// Returns the address on which a node at this host listens for other machines.
    pub fn listening_address(&self) -> IpAddr {
        match self {
            // Several such nodes share one machine.
            Self::Address(address) if address.is_loopback() => *address,
            _ if self.is_loopback() => Ipv4Addr::LOCALHOST.into(),
            _ if self.is_ipv6() => Ipv6Addr::UNSPECIFIED.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        }
    }

    /// Returns a name for the node, such as `n1` for `n1.example`. A certificate needs it to be a DNS name.
    pub fn short_name(&self) -> String {
        match self {
            Self::Name(name) => match name.split_once('.') {
                Some((first, _)) if is_provable(first) => first.to_owned(),
                _ => name.clone(),
            },
            Self::Address(IpAddr::V4(address)) => format!("ip-{address}").replace('.', "-"),
            Self::Address(IpAddr::V6(address)) => {
                let segments = address.segments().map(|segment| format!("{segment:x}"));
                format!("ip-{}", segments.join("-"))
            }
        }
    }

    fn domain(&self) -> Option<&str> {
        match self {
            Self::Name(name) => Some(name.split_once('.')?.1),
            Self::Address(_) => None,
        }
    }
}

/// Catches a forgotten DIR, which would make a cluster that lacks its first host.
pub fn check_is_not_host(dir: &Path, hosts: &[Host]) -> Result<()> {
    let Some(Ok(first)) = dir.to_str().map(str::parse::<Host>) else {
        return Ok(());
    };

    let has_same_domain =
        first.domain().is_some() && hosts.iter().any(|host| host.domain() == first.domain());
    if has_same_domain || matches!(first, Host::Address(_)) {
        bail!("{first} looks like a host, but the folder comes first; if it is the folder, write ./{first}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_host_are_equal_and_give_a_name_for_a_certificate() {
        for (one, other, name) in [
            ("N1.Example", "n1.example", "n1"),
            ("db", "DB", "db"),
            ("1.example", "1.example", "1.example"),
            ("10.0.0.1", "::ffff:10.0.0.1", "ip-10-0-0-1"),
            ("[2001:DB8::]", "2001:db8:0::0", "ip-2001-db8-0-0-0-0-0-0"),
        ] {
            let host: Host = one.parse().unwrap();
            assert_eq!(other.parse().as_ref(), Ok(&host));
            assert_eq!(host.short_name(), name);
            assert!(is_provable(name));
        }
    }

    #[test]
    fn anything_but_one_host_is_refused() {
        for text in [
            "",
            "..",
            "../a",
            "a b",
            "a,b",
            "a.",
            "-a",
            "*.example",
            "a:8099",
            "https://a",
            "root@a",
            "10.0.0.256",
            "0.0.0.0",
            "::",
            "224.0.0.1",
            "bücher.example",
            "a\nb",
            "$(id)",
        ] {
            assert!(text.parse::<Host>().is_err(), "{text:?}");
        }
    }
}
