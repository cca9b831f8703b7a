//! Which of a node's ports other machines can reach.

use std::net::SocketAddr;

use super::ConfigFile;
use cartwheel_driver::peers::endpoint::Endpoint;

impl ConfigFile {
    /// Returns the key and address of the first client port that is not on loopback.
    pub(crate) fn exposed_client_port(&self) -> Option<(&'static str, SocketAddr)> {
        self.listeners()
            .into_iter()
            .filter_map(|(key, address)| Some((key, address?)))
            .find(|(key, address)| *key != "peer" && !Endpoint::from(*address).is_loopback())
    }

    /// Returns whether any machine could connect to this node as a peer.
    pub(crate) fn has_open_peer_port(&self) -> bool {
        self.tls.is_none() && !Endpoint::from(self.peer).is_loopback()
    }
}
