//! The information that inquiries need from the server task: which nodes to ask, and where a key belongs.

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Partition;
use cartwheel_core::{ClientError, Key};
use cartwheel_driver::State;

use super::plans::unreachable;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::replicas::KeyPlace;
use cartwheel_driver::peers::inquiry::Directory;
use cartwheel_runtime::printable::printable;

pub(crate) fn directory(state: &State) -> Directory {
    let status = state.node.status();
    let cluster = status.cluster();
    let names = cluster
        .members
        .iter()
        .map(|(node, member)| (*node, member.contact.value.name.clone()));
    // Only the configuration has the name of a founding member that has never been in contact.
    let or_configured = |(node, name): (_, String)| {
        let name = if name.is_empty() {
            state.peers.name(node)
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
            .map(|node| (node, state.peers.get(node)))
            .collect(),
        joining: joining.map(|node| (node, state.peers.get(node))).collect(),
        unreachable: unreachable(state),
        credentials: state.peers.credentials(),
    }
}

fn check_serves(state: &State) -> Result<(), AdminError> {
    if state.node.status().serves() {
        return Ok(());
    }
    Err(AdminError::new(
        AdminErrorKind::NotAMember,
        ClientError::NotAMember.to_string(),
    ))
}

pub(crate) fn homes_of_partitions(state: &State) -> Result<Vec<Vec<NodeId>>, AdminError> {
    check_serves(state)?;
    let status = state.node.status();
    let ring = &status.cluster().ring;
    let n = status.effective_props_of_type(Key::DEFAULT_TYPE).n;
    let homes = |partition| {
        ring.partition_preference_list(Partition(partition), n)
            .homes()
            .to_vec()
    };
    Ok((0..ring.partitions()).map(homes).collect())
}

pub(crate) fn place_of(state: &State, key: &Key) -> Result<KeyPlace, AdminError> {
    check_serves(state)?;
    let status = state.node.status();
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
