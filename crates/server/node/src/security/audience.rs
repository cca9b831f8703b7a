//! Whom a node serves while security is off: only programs on its own machine, unless it is `insecure`.
//!
//! A browser is such a program, and the owner of any domain can point it at 127.0.0.1 (DNS rebinding). Its
//! pages could then read the responses. Their requests have that domain in `Host`, so without TLS the node
//! accepts only names that it knows, unless the request has a header that no page can set.

use std::collections::BTreeSet;
use std::net::IpAddr;

use http::HeaderMap;
use http::header::HOST;
use http::uri::Authority;

use crate::config::ConfigFile;
use crate::config::web_origin::WebOrigin;

/// Browsers do not let a page set a header whose name begins with `Sec-`.
pub const PROGRAM_HEADER: &str = "sec-cartwheel-client";

#[derive(Clone, Debug, Default)]
pub(crate) struct Audience {
    is_anybody: bool,
    /// The host names in the configuration, normalized.
    names: BTreeSet<String>,
}

impl Audience {
    pub fn of(file: &ConfigFile) -> Self {
        let mut names = vec![file.node.clone()];
        for member in &file.members {
            names.extend([member.name.clone(), member.peer.host_and_port().0]);
        }
        names.extend(file.advertise.iter().map(|address| address.host_and_port().0));
        for origin in &file.web_origins {
            names.extend(origin.parse().map(|origin: WebOrigin| origin.host().to_owned()));
        }

        Self {
            is_anybody: file.insecure,
            names: names.iter().map(|name| normalize(name)).collect(),
        }
    }

    pub fn includes(&self, address: IpAddr) -> bool {
        self.is_anybody || address.to_canonical().is_loopback()
    }

    /// Returns the `Host` of a request, if a stranger may control that name. Browsers always send one.
    pub fn unknown_host(&self, headers: &HeaderMap) -> Option<String> {
        if self.is_anybody || headers.contains_key(PROGRAM_HEADER) {
            return None;
        }

        let is_known = |host: &[u8]| {
            host.is_empty() || Authority::try_from(host).is_ok_and(|host| self.knows(host.host()))
        };
        let mut hosts = headers.get_all(HOST).iter();
        let host = hosts.find(|host| !is_known(host.as_bytes()))?;
        Some(String::from_utf8_lossy(host.as_bytes()).into_owned())
    }

    fn knows(&self, host: &str) -> bool {
        if host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() {
            return true;
        }
        let name = normalize(host);
        name == "localhost" || name.ends_with(".localhost") || self.names.contains(&name)
    }
}

fn normalize(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn audience(line: &str) -> Audience {
        let text = format!(
            "{line}\ncluster = 'c'\nnode = 'n2'\ndata = 'd'\nhttp = '0.0.0.0:1'\npeer = '127.0.0.1:2'\n\
             advertise = 'own.example:2'\nweb_origins = ['https://shop.example']\n\
             member = [{{ name = 'n1', peer = 'First.example:2' }}]"
        );
        Audience::of(&toml::from_str(&text).expect("valid"))
    }

    #[test]
    fn other_machines_are_served_only_by_an_insecure_node() {
        for (address, is_local) in [
            ("127.0.0.9", true),
            ("::1", true),
            ("::ffff:127.0.0.1", true),
            ("192.0.2.1", false),
            ("::ffff:192.0.2.1", false),
            ("2001:db8::1", false),
        ] {
            let address = address.parse().expect("an address");
            assert_eq!(audience("").includes(address), is_local, "{address}");
            assert!(audience("insecure = true").includes(address));
        }
    }

    #[test]
    fn unconfigured_names_are_served_only_by_an_insecure_node() {
        for (host, is_known) in [
            ("127.0.0.1:1", true),
            ("[::1]:1", true),
            ("LOCALHOST.", true),
            ("app.localhost:1", true),
            ("n1", true),
            ("first.example.:1", true),
            ("own.example:1", true),
            ("shop.example", true),
            ("elsewhere.example:1", false),
            ("localhost.elsewhere.example", false),
            ("127.0.0.1.elsewhere.example", false),
            ("not a name", false),
        ] {
            let mut headers = HeaderMap::from_iter([(HOST, host.parse().expect("a header"))]);
            assert_eq!(audience("").unknown_host(&headers).is_none(), is_known, "{host}");
            assert_eq!(audience("insecure = true").unknown_host(&headers), None);
            headers.insert(PROGRAM_HEADER, 1.into());
            assert_eq!(audience("").unknown_host(&headers), None);
        }
    }
}
