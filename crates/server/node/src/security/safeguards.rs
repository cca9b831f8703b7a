//! The checks that refuse a valid security command unless it is forced: because it would lock people out, or
//! would succeed without achieving what it says.
//!
//! They compare the policy before and after the command, as this node would apply it. Of other nodes, only the
//! announced addresses are known.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Cluster, Metadata, MetadataChanges};

use super::operators::{CommandError, Grant, SecurityChange, SecurityRequest, changes, network};
use super::policy::{ALL, Method, Permission, Policy};
use super::shared::{Entry, entries, policy_of, policy_of_entries};
use crate::config::ConfigFile;
use cartwheel_driver::peers::addresses::Addresses;
use cartwheel_tls::{CertificateId, Revocation};

/// The name of the clusters that `cartwheel dev` creates.
pub const DEV_CLUSTER: &str = "dev";

/// What a node's configuration says about its ports.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ports {
    peers: PeerPort,
    /// Whether clients on other machines would be refused if security were off.
    needs_users: bool,
    has_client_ca: bool,
    is_dev: bool,
}

#[derive(Clone, Copy, Debug, Default)]
enum PeerPort {
    #[default]
    Loopback,
    Open,
    Tls,
}

impl Ports {
    pub fn of(file: &ConfigFile) -> Self {
        let peers = match &file.tls {
            Some(_) => PeerPort::Tls,
            None if file.has_open_peer_port() => PeerPort::Open,
            None => PeerPort::Loopback,
        };
        let is_exposed = file.exposed_client_port().is_some();
        Self {
            peers,
            needs_users: is_exposed && !file.insecure,
            has_client_ca: file
                .client_tls
                .as_ref()
                .is_some_and(|tls| tls.client_ca.is_some()),
            is_dev: file.cluster == DEV_CLUSTER && !is_exposed,
        }
    }
}

/// What the checks need to know besides the cluster state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Safeguards {
    pub ports: Ports,
    /// The node's users file, which is empty if there is none.
    pub file: Arc<Policy>,
    pub is_on: bool,
    /// The certificates that nodes show their peers, as far as this node has seen them.
    pub certificates: BTreeMap<String, CertificateId>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Invalid(CommandError),
    #[error("{0} is defined in this node's `security` file; make the change there, on every node")]
    OnlyInFile(String),
    #[error("{error}; there is {}", grants.join(", and "))]
    OtherGrants {
        error: CommandError,
        grants: Vec<String>,
    },
    #[error("{0}. Nothing was changed; --force makes the change anyway")]
    NeedsForce(#[from] Hazard),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Hazard {
    #[error(
        "other machines can reach a peer port, and would get values and password hashes there without a \
         login; add [tls] to every node first (docs/operate/security.md)"
    )]
    OpenPeerPort,
    #[error(
        "security rejects plain HTTP, and these nodes have no `https` address: {}; add one to each first",
        .0.join(", ")
    )]
    NoHttps(Vec<String>),
    #[error(
        "nobody could administer the cluster; first grant cartwheel.admin to a user who has a source, and a \
         password or a certificate from `client_ca`"
    )]
    NoAdmin,
    #[error(
        "with security off, clients on other machines would be refused; to serve anybody, first restart \
         every node with `insecure = true`"
    )]
    NoRemoteClients,
    #[error("this node's `security` file has `enabled = {0}`, which takes precedence; change it there")]
    SettingOverridden(bool),
    #[error(
        "this node's `security` file defines {0}, and takes precedence; make the change there, on every node"
    )]
    RoleOverridden(String),
    #[error("the permission would remain through {}", .0.join(", and "))]
    StillGranted(Vec<String>),
    #[error("{user} could still connect from there, through {other}")]
    StillAdmitted { user: String, other: String },
    #[error(
        "{bucket_type}/{bucket} would name a bucket type; for the bucket, write `on {bucket_type} {bucket}`"
    )]
    Slash { bucket_type: String, bucket: String },
    #[error(
        "these members use that certificate, and would be cut off: {}; give them new ones first",
        .0.join(", ")
    )]
    CertificateInUse(Vec<String>),
}

impl Safeguards {
    /// Returns the metadata changes for an operator's command, unless it is invalid or needs to be forced.
    pub fn changes(&self, cluster: &Cluster, change: &SecurityChange) -> Result<MetadataChanges, Rejection> {
        let request = &change.request;
        let before = LazyCell::new(|| policy_of(&cluster.metadata));
        let changes =
            changes(&cluster.metadata, request).map_err(|error| self.explain(error, request, &before))?;
        if change.force {
            return Ok(changes);
        }

        self.check_names(request)?;
        if let SecurityRequest::RevokeCertificate { revocation } = request {
            self.check_unused(cluster, revocation)?;
        }
        // These take nothing away, so the policies, which are costly to build, cannot show a hazard.
        if let SecurityRequest::AddUser(_) | SecurityRequest::AddGroup(_) | SecurityRequest::Grant(_) =
            request
        {
            return Ok(changes);
        }

        let after = self.file.merged_over(&policy_after(&cluster.metadata, &changes));
        let is_on = self.is_on || before.enabled == Some(true);
        match request {
            SecurityRequest::Enable {} => self.check_enable(cluster, &after)?,
            SecurityRequest::Disable {} if is_on => self.check_disable()?,
            _ => self.check_effect(request, &after)?,
        }
        if is_on && !self.has_admin(&after) && self.has_admin(&self.file.merged_over(&before)) {
            return Err(Hazard::NoAdmin.into());
        }
        Ok(changes)
    }

    /// Adds to `error` what the operator has probably meant. `policy` is the cluster's.
    fn explain(&self, error: CommandError, request: &SecurityRequest, policy: &Policy) -> Rejection {
        match (&error, request) {
            (CommandError::Unknown { names, .. }, _) => {
                if let Some(name) = names.iter().find(|name| self.file.has_role(name)) {
                    return Rejection::OnlyInFile(name.clone());
                }
            }
            (CommandError::NoSuchGrant { role, .. }, SecurityRequest::Revoke(grant)) => {
                // Without a scope, all grants of these permissions are found.
                let anywhere = Grant {
                    permissions: grant.permissions.clone(),
                    bucket_type: None,
                    bucket: None,
                    roles: vec![role.clone()],
                };
                let grants = self.overlapping_grants(&anywhere, &self.file.merged_over(policy));
                if !grants.is_empty() {
                    return Rejection::OtherGrants { error, grants };
                }
            }
            _ => {}
        }
        Rejection::Invalid(error)
    }

    fn check_enable(&self, cluster: &Cluster, after: &Policy) -> Result<(), Hazard> {
        let mut has_remote_peers = false;
        let mut without_https = Vec::new();
        for member in cluster.active().filter_map(|node| cluster.members.get(&node)) {
            let contact = &member.contact.value;
            let addresses = Addresses::parse(&contact.address);
            has_remote_peers |= addresses
                .as_ref()
                .is_some_and(|addresses| !addresses.peer.is_loopback());
            if addresses.is_some_and(|addresses| addresses.https.is_none()) {
                without_https.push(contact.name.clone());
            }
        }

        match self.ports.peers {
            PeerPort::Open => return Err(Hazard::OpenPeerPort),
            PeerPort::Loopback if has_remote_peers => return Err(Hazard::OpenPeerPort),
            PeerPort::Loopback | PeerPort::Tls => {}
        }
        if !without_https.is_empty() {
            without_https.sort();
            return Err(Hazard::NoHttps(without_https));
        }
        // The test suites of Riak's clients create no administrator, and a cluster for tests needs none.
        if !self.has_admin(after) && !self.ports.is_dev {
            return Err(Hazard::NoAdmin);
        }
        if self.file.enabled == Some(false) {
            return Err(Hazard::SettingOverridden(false));
        }
        Ok(())
    }

    fn check_unused(&self, cluster: &Cluster, revocation: &Revocation) -> Result<(), Hazard> {
        let is_member = |name: &str| cluster.active().any(|node| node == NodeId::from_name(name));
        let users: Vec<String> = self
            .certificates
            .iter()
            .filter(|(name, certificate)| is_member(name) && revocation.covers(certificate))
            .map(|(name, _)| name.clone())
            .collect();
        if users.is_empty() {
            Ok(())
        } else {
            Err(Hazard::CertificateInUse(users))
        }
    }

    fn check_disable(&self) -> Result<(), Hazard> {
        if self.file.enabled == Some(true) {
            return Err(Hazard::SettingOverridden(true));
        }
        if self.ports.needs_users {
            return Err(Hazard::NoRemoteClients);
        }
        Ok(())
    }

    fn has_admin(&self, policy: &Policy) -> bool {
        let methods: &[Method] = if self.ports.has_client_ca {
            &Method::ALL
        } else {
            &[Method::Trust, Method::Password]
        };
        !policy.admins(methods).is_empty()
    }

    /// Checks that the names in a request mean what they seem to.
    fn check_names(&self, request: &SecurityRequest) -> Result<(), Hazard> {
        if let Some(role) = request.role().filter(|role| self.file.has_role(&role.name)) {
            return Err(Hazard::RoleOverridden(role.name.clone()));
        }
        if let SecurityRequest::Grant(Grant {
            bucket_type: Some(name),
            bucket: None,
            ..
        }) = request
            && let Some((bucket_type, bucket)) = name.split_once('/')
        {
            return Err(Hazard::Slash {
                bucket_type: bucket_type.to_owned(),
                bucket: bucket.to_owned(),
            });
        }
        Ok(())
    }

    /// Checks that the policy `after` a removal of sources or grants is what the request says.
    fn check_effect(&self, request: &SecurityRequest, after: &Policy) -> Result<(), Hazard> {
        match request {
            SecurityRequest::Revoke(grant) => {
                let grants = self.overlapping_grants(grant, after);
                if !grants.is_empty() {
                    return Err(Hazard::StillGranted(grants));
                }
            }
            SecurityRequest::DelSource { users, cidr } => {
                for user in users {
                    if let Some(other) = self.covering_source(user, cidr, after) {
                        return Err(Hazard::StillAdmitted {
                            user: user.clone(),
                            other,
                        });
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Describes the grants in `policy` that give a role of `revoked` one of its permissions, anywhere in its
    /// scope.
    fn overlapping_grants(&self, revoked: &Grant, policy: &Policy) -> Vec<String> {
        let Ok(scope) = revoked.scope() else {
            return Vec::new();
        };
        let mut permissions = revoked.permissions().unwrap_or_default();
        permissions.retain(|permission| permission.mistake_in(&scope).is_none());
        if permissions.contains(&Permission::Monitor) {
            permissions.push(Permission::Admin);
        }
        let grantees: BTreeSet<_> = revoked.roles.iter().flat_map(|role| policy.roles(role)).collect();

        let mut grants = Vec::new();
        for (key @ (grantee, granted_scope), granted) in &policy.grants {
            if !grantees.contains(grantee) || !granted_scope.overlaps(&scope) {
                continue;
            }
            for permission in granted
                .iter()
                .filter(|permission| permissions.contains(permission))
            {
                let is_in_file = self
                    .file
                    .grants
                    .get(key)
                    .is_some_and(|filed| filed.contains(permission));
                grants.push(format!(
                    "the grant of {} on {} to {}{}",
                    permission.name(),
                    granted_scope.as_written(),
                    grantee.name(),
                    if is_in_file { IN_FILE } else { "" }
                ));
            }
        }
        grants
    }

    /// Describes a source in `policy` that admits `user` from all of the network `cidr`.
    fn covering_source(&self, user: &str, cidr: &str, policy: &Policy) -> Option<String> {
        let network = network(cidr).ok()?;
        let mut sources = policy.sources.iter();
        let source = sources.find(|source| {
            [user, ALL].contains(&source.grantee.name()) && source.network.contains(&network)
        })?;
        Some(format!(
            "the source {} {} {}{}",
            source.grantee.name(),
            source.network,
            source.method.name(),
            if self.file.sources.contains(source) {
                IN_FILE
            } else {
                ""
            }
        ))
    }
}

const IN_FILE: &str = " in the `security` file";

fn policy_after(metadata: &Metadata, changes: &MetadataChanges) -> Policy {
    let mut entries = entries(metadata);
    for (name, value) in changes {
        let Some(entry) = Entry::of_name(name) else {
            continue;
        };
        match value {
            Some(value) => entries.insert(entry, value.0.clone()),
            None => entries.remove(&entry),
        };
    }
    policy_of_entries(entries)
}
