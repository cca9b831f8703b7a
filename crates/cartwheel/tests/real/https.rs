//! Certificates created with `cartwheel cert`, and a minimal HTTPS client.

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, Issuer, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::cluster::{Node, cartwheel};
use crate::http::{self, Response};

pub struct Authority(PathBuf);

impl Authority {
    pub fn new(dir: &Path) -> Self {
        cert(&["authority".as_ref(), dir.as_os_str()]);
        Self(dir.to_owned())
    }

    pub fn ca(&self) -> PathBuf {
        self.0.join("ca.pem")
    }

    /// Issues a certificate for the node `name` into `dir`.
    pub fn certify(&self, name: &str, dir: &Path) {
        let host = host_of(name);
        let hosts = ["--host", "127.0.0.1", "--host", &host].map(AsRef::as_ref);
        let [ca, dir] = [self.0.as_os_str(), dir.as_os_str()];
        cert(
            &[
                &[
                    "node".as_ref(),
                    name.as_ref(),
                    "--ca".as_ref(),
                    ca,
                    "-o".as_ref(),
                    dir,
                ],
                &hosts[..],
            ]
            .concat(),
        );
    }

    /// Issues a client certificate into the authority's directory.
    pub fn certify_user(&self, name: &str) -> Identity {
        let ca = self.0.as_os_str();
        cert(&[
            "client".as_ref(),
            name.as_ref(),
            "--ca".as_ref(),
            ca,
            "-o".as_ref(),
            ca,
        ]);
        Identity(self.0.join(name))
    }

    /// Issues an expired certificate, which `cartwheel cert` cannot do.
    pub fn certify_expired(&self, name: &str, dir: &Path) {
        let key = KeyPair::from_pem(&std::fs::read_to_string(self.0.join("ca.key")).expect("a key"));
        let ca = std::fs::read_to_string(self.ca()).expect("a certificate");
        let issuer = Issuer::from_ca_cert_pem(&ca, key.expect("a key")).expect("an authority");
        let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        let day = Duration::from_secs(24 * 3_600);
        params.not_before = (SystemTime::now() - 2 * day).into();
        params.not_after = (SystemTime::now() - day).into();
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &issuer).expect("signed");
        std::fs::write(dir.join(format!("{name}.pem")), certificate.pem()).expect("written");
        std::fs::write(dir.join(format!("{name}.key")), key.serialize_pem()).expect("written");
    }
}

fn cert(words: &[&std::ffi::OsStr]) {
    let done = cartwheel().arg("cert").args(words).output().expect("the binary");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
}

/// `name` is the name of the node's certificate.
pub fn peer_tls_config(authority: &Authority, name: &str) -> String {
    let ca = authority.ca();
    format!(
        "[tls]\nca = \"{}\"\ncertificate = \"{name}.pem\"\nkey = \"{name}.key\"\n",
        ca.display()
    )
}

pub fn client_tls_config(authority: &Authority, node: &Node) -> String {
    let ca = authority.ca();
    let name = &node.name;
    format!(
        "[client_tls]\nclient_ca = \"{}\"\ncertificate = \"{name}.pem\"\nkey = \"{name}.key\"\n",
        ca.display()
    )
}

/// The path of a certificate and its key, without the extensions.
pub struct Identity(pub PathBuf);

/// Returns the host name of the node `name`. Only a test with its own name server can resolve it.
pub fn host_of(name: &str) -> String {
    format!("{name}.cartwheel.test")
}

/// An administrator's access to one node.
pub struct Login {
    pub https: SocketAddr,
    client: Client,
    environment: [(&'static str, PathBuf); 3],
}

impl Login {
    pub fn new(https: SocketAddr, authority: &Authority, identity: &Identity) -> Self {
        Self {
            https,
            client: Client::new(authority, Some(identity)),
            environment: [
                ("CARTWHEEL_CA", authority.ca()),
                ("CARTWHEEL_CERTIFICATE", identity.0.with_extension("pem")),
                ("CARTWHEEL_CERTIFICATE_KEY", identity.0.with_extension("key")),
            ],
        }
    }

    pub fn url(&self) -> String {
        format!("https://{}", self.https)
    }

    pub fn command(&self) -> Command {
        let mut command = cartwheel();
        command.envs(self.environment.clone());
        command
    }

    pub fn get(&self, path: &str) -> io::Result<Response> {
        self.client.send(self.https, "GET", path, None, "")
    }
}

#[derive(Clone)]
pub struct Client(Arc<ClientConfig>);

impl Client {
    pub fn new(authority: &Authority, identity: Option<&Identity>) -> Self {
        let mut roots = RootCertStore::empty();
        roots
            .add(CertificateDer::from_pem_file(authority.ca()).expect("PEM"))
            .expect("an authority");
        let builder = ClientConfig::builder_with_provider(cartwheel_node::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots);
        let config = match identity {
            None => builder.with_no_client_auth(),
            Some(Identity(path)) => {
                let chain = CertificateDer::pem_file_iter(path.with_extension("pem")).expect("PEM");
                let key = PrivateKeyDer::from_pem_file(path.with_extension("key")).expect("PEM");
                let chain = chain.collect::<Result<Vec<_>, _>>().expect("PEM");
                builder.with_client_auth_cert(chain, key).expect("a pair")
            }
        };
        Self(Arc::new(config))
    }

    /// `credentials` has the form `user:password`.
    pub fn send(
        &self,
        to: SocketAddr,
        method: &str,
        path: &str,
        credentials: Option<&str>,
        body: &str,
    ) -> io::Result<Response> {
        let authorization = credentials.map(|credentials| {
            use base64::Engine;
            format!(
                "Basic {}",
                base64::engine::general_purpose::STANDARD.encode(credentials)
            )
        });
        let mut headers = vec![("Content-Type", "text/plain")];
        headers.extend(authorization.as_deref().map(|value| ("Authorization", value)));
        http::exchange(Some(Arc::clone(&self.0).into()), to, method, path, &headers, body)
    }

    pub fn connect_over(
        &self,
        stream: std::net::TcpStream,
        to: std::net::IpAddr,
    ) -> StreamOwned<ClientConnection, std::net::TcpStream> {
        let connection =
            ClientConnection::new(Arc::clone(&self.0), ServerName::from(to)).expect("a connection");
        StreamOwned::new(connection, stream)
    }

    /// Returns the first byte after the handshake.
    pub fn read_first_byte(&self, to: SocketAddr, name: &str) -> io::Result<u8> {
        use std::io::{Read, Write};
        let name = ServerName::try_from(name.to_owned()).map_err(io::Error::other)?;
        let connection = ClientConnection::new(Arc::clone(&self.0), name).map_err(io::Error::other)?;
        let mut stream = StreamOwned::new(connection, http::connect(to)?);
        stream.write_all(b"?")?;
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        Ok(byte[0])
    }
}
