//! The origin of a web page: its scheme, host and port.

use std::net::IpAddr;
use std::str::FromStr;

use http::Uri;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WebOrigin {
    is_tls: bool,
    host: String,
    port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text:?} is not an origin, such as \"https://shop.example:8443\"")]
pub struct InvalidOrigin {
    text: String,
}

impl FromStr for WebOrigin {
    type Err = InvalidOrigin;

    /// Parses an origin such as `https://shop.example` or `http://10.0.0.1:8098`, or a page's URL.
    fn from_str(text: &str) -> Result<Self, InvalidOrigin> {
        let invalid = || InvalidOrigin {
            text: text.to_owned(),
        };
        let uri: Uri = text.parse().map_err(|_| invalid())?;

        let is_tls = match uri.scheme_str() {
            Some("http") => false,
            Some("https") => true,
            _ => return Err(invalid()),
        };
        let authority = uri.authority().ok_or_else(invalid)?;
        let port = authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 });
        Ok(Self {
            is_tls,
            host: authority.host().to_ascii_lowercase(),
            port,
        })
    }
}

impl WebOrigin {
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Returns whether only this node can serve pages from this origin.
    ///
    /// The owner of any domain can point it at this node (DNS rebinding). With TLS, the node's certificate
    /// prevents that. Without TLS, only an IP address or `localhost` is safe.
    pub fn is_trustworthy(&self) -> bool {
        let address = self.host.trim_start_matches('[').trim_end_matches(']');
        self.is_tls || self.host == "localhost" || address.parse::<IpAddr>().is_ok()
    }
}
