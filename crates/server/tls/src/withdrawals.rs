//! The certificates that the cluster no longer trusts, although their authority does: revoked ones, and those
//! of retired nodes.
//!
//! A certificate is *retired* if it names a node that has left or was removed, and no current member. The
//! second condition spares a certificate that all nodes share. Retirement follows from the membership alone,
//! so it needs no command, and covers nodes that died long ago.
//!
//! To join under a retired name, a node *applies* by calling, and is refused. The operator's `join` then
//! *admits* its certificate and later ones. Older certificates of that name stay retired.

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, MemberStatus, MetadataValue, base_name};
use parking_lot::{Mutex, RwLock};
use serde_json::json;

use super::Proof;
use super::revocation::{CertificateId, Revocation};

/// Why a certificate that was valid is no longer accepted.
#[derive(Debug, thiserror::Error)]
pub enum Withdrawal {
    #[error("the certificate of {0:?} is revoked")]
    Revoked(String),
    #[error(
        "the certificate names {0:?}, which has left the cluster or was removed; to admit the node, run \
         `cartwheel cluster join` or `replace` for it while it is running"
    )]
    Retired(String),
    #[error("{}", super::error_text::describe_tls_error(.0))]
    Untrusted(rustls::Error),
}

/// What a peer's certificate entitles it to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerTrust {
    Full,
    /// The peer may only learn that it is no longer a member, or it would go on serving clients. One that was removed
    /// may also hand over its last writes.
    Retired,
}

/// The change of the cluster's metadata that admits an applicant.
pub struct Admission {
    /// The name under which the node joins, such as `n4~2`.
    pub member: String,
    pub entry: (Vec<u8>, Option<MetadataValue>),
}

/// Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Withdrawals(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    cluster: RwLock<Option<Arc<Cluster>>>,
    /// The newest certificate that each member has shown.
    members: NewestCertificates,
    /// The same for the nodes that wait for their admission.
    applicants: NewestCertificates,
}

#[derive(Debug, Default)]
struct NewestCertificates(Mutex<BTreeMap<String, CertificateId>>);

impl NewestCertificates {
    fn note(&self, node: &str, certificate: CertificateId) {
        let mut newest = self.0.lock();
        if newest
            .get(node)
            .is_none_or(|seen| seen.valid_from <= certificate.valid_from)
        {
            newest.insert(node.to_owned(), certificate);
        }
    }
}

impl Withdrawals {
    pub fn set_cluster(&self, cluster: Arc<Cluster>) {
        *self.0.cluster.write() = Some(cluster);
    }

    fn cluster(&self) -> Option<Arc<Cluster>> {
        self.0.cluster.read().clone()
    }

    pub fn check(&self, proof: &Proof) -> Result<(), Withdrawal> {
        let Some((cluster, certificate)) = self.cluster().zip(proof.id()) else {
            return Ok(());
        };
        if Revocation::applies_to(&certificate, &cluster.metadata) {
            return Err(Withdrawal::Revoked(certificate.name));
        }

        let names = proof.names();
        match names.iter().find(|name| cluster.is_gone(NodeId::from_name(name))) {
            Some(gone) if !names.iter().any(|name| is_current(&cluster, name, &certificate)) => {
                Err(Withdrawal::Retired(gone.clone()))
            }
            _ => Ok(()),
        }
    }

    /// Checks the certificate of the peer `node`, whose name it proves, and remembers that of a member or an applicant.
    pub fn check_peer(&self, proof: &Proof, node: &str) -> Result<PeerTrust, Withdrawal> {
        let result = match self.check(proof) {
            Ok(()) => Ok(PeerTrust::Full),
            Err(Withdrawal::Retired(_)) if self.status(node).is_some_and(MemberStatus::is_gone) => {
                Ok(PeerTrust::Retired)
            }
            Err(withdrawal) => Err(withdrawal),
        };

        // A caller can claim any number of generations, but only one is current.
        if let Some((cluster, certificate)) = self.cluster().zip(proof.id())
            && cluster.next_name(node) == node
        {
            match result {
                Ok(_) => self.0.members.note(node, certificate),
                Err(Withdrawal::Retired(_)) => self.0.applicants.note(node, certificate),
                Err(_) => {}
            }
        }
        result
    }

    /// Returns the admission of the node that operators call `name`, if it has applied at this node.
    pub fn admission(&self, name: &str) -> Option<Admission> {
        let cluster = self.cluster()?;
        let member = cluster.next_name(base_name(name));
        // Once it has joined, an old certificate of its name must not take its place.
        if self.status(&member).is_some_and(MemberStatus::is_active) {
            return None;
        }

        let certificate = self.0.applicants.0.lock().get(&member)?.clone();
        if admitted(&cluster, &member).is_some_and(|admitted| certificate.is_older_than(&admitted)) {
            return None;
        }
        let value = MetadataValue(json!(certificate).to_string().into_bytes());
        Some(Admission {
            entry: (admission_name(&member), Some(value)),
            member,
        })
    }

    pub fn status(&self, node: &str) -> Option<MemberStatus> {
        self.cluster()?.status(NodeId::from_name(node))
    }

    /// Returns the newest certificate that each peer has shown since this node started.
    pub fn certificates_of_peers(&self) -> BTreeMap<String, CertificateId> {
        self.0.members.0.lock().clone()
    }
}

/// Returns whether `certificate` is valid for the current holder of the node name `name`.
fn is_current(cluster: &Cluster, name: &str, certificate: &CertificateId) -> bool {
    let member = cluster.next_name(name);
    match admitted(cluster, &member) {
        Some(admitted) => !certificate.is_older_than(&admitted),
        None => cluster
            .status(NodeId::from_name(&member))
            .is_some_and(MemberStatus::is_active),
    }
}

fn admitted(cluster: &Cluster, member: &str) -> Option<CertificateId> {
    serde_json::from_slice(cluster.metadata_of(&admission_name(member))?).ok()
}

fn admission_name(member: &str) -> Vec<u8> {
    json!(["admitted", member]).to_string().into_bytes()
}
