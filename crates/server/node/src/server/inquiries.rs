//! The information that inquiries need from the server task: which nodes to ask, and where a key belongs.

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;
use cartwheel_core::{ClientError, Key};

use super::Server;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::replicas::KeyPlace;
use crate::peers::inquiry::Directory;
use crate::util::printable::printable;

impl Server {
    pub(super) fn directory(&self) -> Directory {
        let status = self.node.status();
        let cluster = status.cluster();
        let names = cluster
            .members
            .iter()
            .map(|(node, member)| (*node, member.contact.value.name.clone()));
        // Only the configuration has the name of a founding member that has never been in contact.
        let or_configured = |(node, name): (_, String)| {
            let name = if name.is_empty() {
                self.peers.name(node)
            } else {
                name
            };
            (node, name)
        };
        let joining = cluster.remaining_nodes().filter(|node| !cluster.is_active(*node));

        Directory {
            me: status.node(),
            names: names.map(or_configured).collect(),
            members: cluster
                .active()
                .map(|node| (node, self.peers.get(node)))
                .collect(),
            joining: joining.map(|node| (node, self.peers.get(node))).collect(),
            unreachable: self.unreachable(),
            credentials: self.peers.credentials(),
        }
    }

    fn check_serves(&self) -> Result<(), AdminError> {
        if self.node.status().serves() {
            return Ok(());
        }
        Err(AdminError::new(
            AdminErrorKind::NotAMember,
            ClientError::NotAMember.to_string(),
        ))
    }

    pub(super) fn homes_of_partitions(&self) -> Result<Vec<Vec<NodeId>>, AdminError> {
        self.check_serves()?;
        let status = self.node.status();
        let ring = &status.cluster().ring;
        let n = status.effective_props_of_type(Key::DEFAULT_TYPE).n;
        let homes = |partition| {
            ring.partition_preference_list(Partition(partition), n)
                .homes()
                .to_vec()
        };
        Ok((0..ring.partitions()).map(homes).collect())
    }

    pub(super) fn place_of(&self, key: &Key) -> Result<KeyPlace, AdminError> {
        self.check_serves()?;
        let status = self.node.status();
        if !status.cluster().has_type(key.bucket_type()) {
            let name = printable(key.bucket_type(), 100);
            return Err(AdminError::new(
                AdminErrorKind::NotFound,
                format!("there is no active bucket type \"{name}\""),
            ));
        }

        let ring = &status.cluster().ring;
        let props = status.effective_props_of_key(key);
        let homes = ring.placement(key.token(), props.n).homes();
        Ok(KeyPlace {
            partition: ring.partition(key.token()).0,
            homes,
            policy: props.policy,
        })
    }
}
