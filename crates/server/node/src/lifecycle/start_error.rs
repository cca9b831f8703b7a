use std::io;
use std::net::SocketAddr;

use cartwheel_store::OpenError;

use crate::config::founders::TooFewFounders;
use crate::security::SecurityFileError;
use cartwheel_runtime::FileError;
use cartwheel_tls::TlsFileError;

/// Why a node could not start. Its data is unchanged, unless the store's error says otherwise.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(
        "{key} = \"{address}\": cannot listen: {source}{}",
        port_advice(address, source)
    )]
    Listen {
        key: &'static str,
        address: SocketAddr,
        source: io::Error,
    },
    #[error("data: {0}{advice}", advice = access_advice(.0))]
    Store(OpenError),
    /// Only [`check`](crate::check) fails for this.
    #[error("backups: {0}{advice}", advice = access_advice(.0))]
    Backups(OpenError),
    /// [`serve`](crate::serve) recovers what can be read.
    #[error("data: blocks of the engine fail their checksums")]
    Damaged,
    #[error(
        "{key} = {asked}: this node's cluster was bootstrapped with {key} = {kept}, which cannot change{}",
        raise_advice(key)
    )]
    Shape {
        key: &'static str,
        asked: u32,
        kept: u32,
    },
    #[error("member: {0}")]
    Founders(#[from] TooFewFounders),
    #[error("--new-cluster: this node's data already belongs to a cluster; start it without that option")]
    NotNew,
    #[error(
        "peer = \"{address}\": without [tls], any machine that reaches this address can read and change all \
         data; add [tls] (docs/operate/security.md), or set `insecure = true` to allow that"
    )]
    OpenPeerPort { address: SocketAddr },
    #[error(
        "{key} = \"{address}\": other machines are only served with security on, and neither a `security` \
         file nor the data directory has it on; turn it on (docs/operate/users.md), listen on 127.0.0.1, \
         or set `insecure = true` to serve anybody"
    )]
    OpenClientPort { key: &'static str, address: SocketAddr },
    #[error("tls: {0}")]
    Tls(FileError<TlsFileError>),
    #[error("client_tls: {0}")]
    ClientTls(FileError<TlsFileError>),
    /// Only [`check`](crate::check) fails for an authority or an intermediate certificate.
    #[error("{0}")]
    Certificate(String),
    #[error("security: {0}")]
    Security(FileError<SecurityFileError>),
    /// Only [`check`](crate::check) fails for this.
    #[error("{}", SecurityFileError::NoClientTls)]
    NoClientTls,
    #[error("cannot start the store's threads: {0}")]
    Threads(io::Error),
}

fn port_advice(address: &SocketAddr, error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::AddrInUse {
        format!("; `ss -ltnp sport = :{}` shows the program", address.port())
    } else {
        String::new()
    }
}

fn raise_advice(key: &str) -> &'static str {
    if key == "n" {
        "; `cartwheel cluster raise-n` gives each key more copies"
    } else {
        ""
    }
}

fn access_advice(error: &OpenError) -> &'static str {
    match error {
        OpenError::Io { source, .. } if source.kind() == io::ErrorKind::PermissionDenied => {
            "; the node's user must own this directory and its contents, as after `chown -R cartwheel: /var/lib/cartwheel`"
        }
        _ => "",
    }
}

impl StartError {
    /// Returns whether the disk is full or failing, in which case the node can start once the disk recovers.
    pub(crate) fn is_disk_problem(&self) -> bool {
        matches!(self, Self::Store(error) if error.is_disk_problem())
    }
}

impl From<OpenError> for StartError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Blocks { .. } => Self::Damaged,
            other => Self::Store(other),
        }
    }
}
