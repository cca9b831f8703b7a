//! Asks the running nodes what their CA files have, and which certificates they refuse.

use std::io::{self, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use anyhow::Result;
use cartwheel_cli::output::warn;
use cartwheel_node::Authorities;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{
    AlertDescription, CertificateError, ClientConfig, ClientConnection, RootCertStore, StreamOwned,
};

use super::nodes::Node;
use crate::operate::cert::Pair;

const TIMEOUT: Duration = Duration::from_secs(5);
/// With a pause between them, these cover the two seconds that a node needs to notice new files.
const ATTEMPTS: u32 = 4;
const PAUSE: Duration = Duration::from_secs(1);

/// Returns the hosts of the nodes that do not accept `login`, or whose certificate is not from one of the
/// `authorities`. Warns of each node that it cannot ask.
pub fn find_outdated(nodes: &[Node], authorities: &str, login: &Pair) -> Result<Vec<String>> {
    let config = client_config(authorities, login)?;
    let mut remaining = nodes.to_vec();
    for attempt in 0..ATTEMPTS {
        if attempt > 0 && !remaining.is_empty() {
            thread::sleep(PAUSE);
        }
        for node in std::mem::take(&mut remaining) {
            match get(&node, "/health", config.clone()) {
                Ok(_) => {}
                Err(error) if is_about_authority(&error) => remaining.push(node),
                Err(error) => warn(&format!(
                    "{} was not checked: {error}; it must get its files before it serves again",
                    node.host
                )),
            }
        }
    }
    Ok(remaining.iter().map(|node| node.host.to_string()).collect())
}

/// Returns whether any node refuses `login` as revoked.
pub fn is_revoked(nodes: &[Node], trusted: &str, login: &Pair) -> Result<bool> {
    let alert = rustls::Error::AlertReceived(AlertDescription::CertificateRevoked);
    let responses = get_from_all(nodes, "/health", &client_config(trusted, login)?);
    let mut errors = responses.into_iter().filter_map(Result::err);
    Ok(errors.any(|error| tls_error(&error) == Some(&alert)))
}

pub fn authorities(nodes: &[Node], trusted: &str, login: &Pair) -> Result<Vec<io::Result<Authorities>>> {
    let parse = |response: io::Result<String>| {
        let response = response?;
        match response.split_once("\r\n\r\n") {
            Some((head, body)) if head.split(' ').nth(1) == Some("200") => Ok(serde_json::from_str(body)?),
            _ => Err(io::Error::other(response.lines().next().unwrap_or("no response"))),
        }
    };
    let responses = get_from_all(nodes, "/cartwheel/authorities", &client_config(trusted, login)?);
    Ok(responses.into_iter().map(parse).collect())
}

/// Asks all nodes at once, so that those that are down delay the command only once.
fn get_from_all(nodes: &[Node], path: &str, config: &Arc<ClientConfig>) -> Vec<io::Result<String>> {
    thread::scope(|scope| {
        let ask = |node| scope.spawn(move || get(node, path, config.clone()));
        Vec::from_iter(nodes.iter().map(ask))
            .into_iter()
            .map(|thread| thread.join().expect("a request does not panic"))
            .collect()
    })
}

fn client_config(authorities: &str, login: &Pair) -> Result<Arc<ClientConfig>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(authorities.as_bytes()).flatten());
    let config = ClientConfig::builder_with_provider(cartwheel_node::crypto_provider())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots)
        .with_client_auth_cert(
            vec![CertificateDer::from_pem_slice(login.certificate.as_bytes())?],
            PrivateKeyDer::from_pem_slice(login.key.as_bytes())?,
        )?;
    Ok(Arc::new(config))
}

/// Returns the whole response. A TLS 1.3 server rejects a certificate only after the handshake, in its place.
fn get(node: &Node, path: &str, config: Arc<ClientConfig>) -> io::Result<String> {
    let host = node.host.to_string();
    let socket = connect(&host, node.ports.https)?;
    socket.set_read_timeout(Some(TIMEOUT))?;

    let name = ServerName::try_from(host).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(
        ClientConnection::new(config, name).map_err(io::Error::other)?,
        socket,
    );
    // A second write could fail on a closed connection, and hide the alert.
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    io::read_to_string(stream)
}

fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut connected = Err(io::ErrorKind::NotFound.into());
    for address in (host, port).to_socket_addrs()? {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, TIMEOUT));
    }
    connected
}

fn tls_error(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}

/// A node that rejects a certificate closes the connection, and its alert can get lost in that.
fn is_about_authority(error: &io::Error) -> bool {
    let is_closed = matches!(
        error.kind(),
        io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
    );
    is_closed
        || matches!(
            tls_error(error),
            Some(
                rustls::Error::AlertReceived(AlertDescription::UnknownCA)
                    | rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)
            )
        )
}
