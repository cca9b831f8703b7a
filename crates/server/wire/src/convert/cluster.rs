pub mod props;

use std::cell::RefCell;
use std::collections::BTreeMap;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::{
    Change, Cluster, Contact, Departure, LastBoot, METADATA_NAME_BYTES_MAX, Member, MemberStatus, Metadata,
    MetadataValue, Progress, Register, Share,
};
use cartwheel_core::ring::{HOMES_MAX, Partition, Phase, Ring, RingEpoch, RingVersion};

use super::{
    Result, choice, codes, copy, decode_list, decode_nodes, from_code, narrow, out_of_range, present,
    required, to_code,
};
use crate::cluster::memo::Memo;
use crate::error::{DecodeError, check_limit};
use crate::limits::{ADDRESS_BYTES_MAX, NAME_BYTES_MAX, NONCES_MAX, PARTITIONS_MAX};
use crate::proto::{self, staged_change};

impl From<&Cluster> for proto::Cluster {
    fn from(cluster: &Cluster) -> Self {
        let Cluster {
            members,
            ring,
            staged,
            fence,
            n,
            founding,
            props,
            types,
            metadata,
        } = cluster;

        Self {
            members: Some(members.iter().map(encode_member).collect()),
            ring: Some(ring.into()),
            staged: Some(staged.into()),
            n: u32::from(*n),
            founding: *founding,
            fence: *fence,
            props: (!props.is_empty()).then(|| props.iter().map(props::encode_props).collect()),
            types: (!types.is_empty()).then(|| types.iter().map(props::encode_type).collect()),
            metadata: (!metadata.is_empty()).then(|| metadata.iter().map(encode_entry).collect()),
        }
    }
}

impl TryFrom<proto::Cluster> for Cluster {
    type Error = DecodeError;
    fn try_from(cluster: proto::Cluster) -> Result<Self> {
        let proto::Cluster {
            members,
            ring,
            staged,
            n,
            founding,
            fence,
            props,
            types,
            metadata,
        } = cluster;

        let ring = decode_shared_ring(present("cluster.ring", ring)?)?;
        let staged = required("cluster.staged", staged)?;
        let members = decode_list("members", present("cluster.members", members)?, decode_member)?;
        let n = narrow("cluster.n", n)?;
        let ring = Ring::with_founding_n(&ring, n);
        let metadata: Metadata = decode_list("metadata entries", metadata.unwrap_or_default(), decode_entry)?;

        // This entry exists if N has ever been changed. Properties may then have been set under a higher N
        // that has since been reverted, so they cannot be checked against any particular N.
        let n_max = if metadata.contains_key(&b"cluster-n"[..]) {
            u8::MAX
        } else {
            n
        };
        let decode_props = |written| props::decode_checked(written, n_max);
        let props = decode_list("buckets with properties", props.unwrap_or_default(), decode_props)?;
        let types = decode_list("bucket types", types.unwrap_or_default(), |written| {
            props::decode_type(written, n_max)
        })?;

        Ok(Self {
            members,
            ring,
            staged,
            fence,
            n,
            founding,
            props,
            types,
            metadata,
        })
    }
}

codes!(STATUSES: MemberStatus => proto::MemberStatus { Joining, Member, Leaving, Left, Removed });

fn encode_member((node, member): (&NodeId, &Member)) -> proto::Member {
    let Member {
        status,
        contact,
        share,
        progress,
        boots,
        lost,
    } = member;
    let Register {
        count,
        by,
        value: is_lost,
    } = *lost;

    proto::Member {
        node: node.0,
        status: to_code(STATUSES, *status),
        contact: Some(contact.into()),
        share: Some(share.into()),
        progress: Some(progress.into()),
        boots: Some(boots.iter().map(encode_boot).collect()),
        lost: Some(proto::LossRegister {
            count,
            by: by.0,
            is_lost,
        }),
    }
}

fn decode_member(member: proto::Member) -> Result<(NodeId, Member)> {
    let proto::Member {
        node,
        status,
        contact,
        share,
        progress,
        boots,
        lost,
    } = member;
    let proto::LossRegister { count, by, is_lost } = lost.unwrap_or_default();

    let member = Member {
        contact: required("member.contact", contact)?,
        share: required("member.share", share)?,
        status: from_code("member status", STATUSES, status)?,
        progress: required("member.progress", progress)?,
        boots: decode_list("stores of a member", present("member.boots", boots)?, decode_boot)?,
        lost: Register {
            count,
            by: NodeId(by),
            value: is_lost,
        },
    };
    Ok((NodeId(node), member))
}

fn encode_boot((store, LastBoot { number, nonces }): (&StoreId, &LastBoot)) -> proto::LastBoot {
    proto::LastBoot {
        store: store.0,
        number: *number,
        nonces: nonces.iter().copied().collect(),
    }
}

fn decode_boot(
    proto::LastBoot {
        store,
        number,
        nonces,
    }: proto::LastBoot,
) -> Result<(StoreId, LastBoot)> {
    check_limit("boots of one number", nonces.len(), NONCES_MAX)?;
    let nonces = nonces.into_iter().collect();
    Ok((StoreId(store), LastBoot { number, nonces }))
}

impl From<&Register<Contact>> for proto::Contact {
    fn from(register: &Register<Contact>) -> Self {
        let Register {
            count,
            by,
            value: Contact { name, address },
        } = register;

        Self {
            count: *count,
            by: by.0,
            name: name.clone(),
            address: address.clone(),
        }
    }
}

impl TryFrom<proto::Contact> for Register<Contact> {
    type Error = DecodeError;
    fn try_from(contact: proto::Contact) -> Result<Self> {
        let proto::Contact {
            count,
            by,
            name,
            address,
        } = contact;

        check_limit("bytes of a member's name", name.len(), NAME_BYTES_MAX)?;
        check_limit("bytes of a member's address", address.len(), ADDRESS_BYTES_MAX)?;
        Ok(Self {
            count,
            by: NodeId(by),
            value: Contact { name, address },
        })
    }
}

impl From<&Register<Share>> for proto::WrittenShare {
    fn from(Register { count, by, value }: &Register<Share>) -> Self {
        Self {
            count: *count,
            by: by.0,
            share: Some(value.into()),
        }
    }
}

impl TryFrom<proto::WrittenShare> for Register<Share> {
    type Error = DecodeError;
    fn try_from(proto::WrittenShare { count, by, share }: proto::WrittenShare) -> Result<Self> {
        Ok(Self {
            count,
            by: NodeId(by),
            value: required("member.share.share", share)?,
        })
    }
}

impl From<&Share> for proto::Share {
    fn from(Share { weight, zone }: &Share) -> Self {
        Self {
            weight: u32::from(*weight),
            zone: zone.clone(),
        }
    }
}

impl TryFrom<proto::Share> for Share {
    type Error = DecodeError;
    fn try_from(proto::Share { weight, zone }: proto::Share) -> Result<Self> {
        check_limit("bytes of a zone", zone.len(), NAME_BYTES_MAX)?;
        Ok(Self {
            weight: narrow("weight", weight)?,
            zone,
        })
    }
}

const _: () = assert!(
    PARTITIONS_MAX == Ring::PARTITIONS_MAX as usize,
    "the limit must equal that of the ring"
);

impl From<&Progress> for proto::Progress {
    fn from(progress: &Progress) -> Self {
        let Progress {
            seen: RingVersion { epoch, fingerprint },
            received,
        } = progress;

        Self {
            seen: Some(proto::RingVersion {
                epoch: epoch.0,
                fingerprint: *fingerprint,
            }),
            received: received.iter().map(|partition| partition.0).collect(),
        }
    }
}

impl TryFrom<proto::Progress> for Progress {
    type Error = DecodeError;
    fn try_from(proto::Progress { seen, received }: proto::Progress) -> Result<Self> {
        let proto::RingVersion { epoch, fingerprint } = present("progress.seen", seen)?;
        check_limit("partitions", received.len(), PARTITIONS_MAX)?;
        let received = received.into_iter().map(Partition).collect();
        Ok(Self {
            seen: RingVersion {
                epoch: RingEpoch(epoch),
                fingerprint,
            },
            received,
        })
    }
}

codes!(PHASES: Phase => proto::Phase { Copying, Switching });

impl From<&Ring> for proto::Ring {
    fn from(ring: &Ring) -> Self {
        // Owners are encoded as indexes into the members, because there are many partitions but few owners.
        let position = |owner: &NodeId| ring.members().partition_point(|member| member < owner) as u32;
        let positions = |owners: &[NodeId]| owners.iter().map(position).collect();

        let next = ring.phase().zip(ring.next_homes());
        let len = ring.owners().len();
        let has_one_home_each =
            ring.homes().len() == len && ring.next_homes().is_none_or(|next| next.len() == len);

        Self {
            epoch: ring.epoch().0,
            nodes: ring.members().iter().map(|node| node.0).collect(),
            owners: positions(ring.homes()),
            partitions: if has_one_home_each { 0 } else { ring.partitions() },
            next: next.map(|(phase, next)| proto::NextOwners {
                phase: to_code(PHASES, phase),
                owners: positions(next),
            }),
        }
    }
}

impl TryFrom<proto::Ring> for Ring {
    type Error = DecodeError;
    fn try_from(ring: proto::Ring) -> Result<Self> {
        let proto::Ring {
            epoch,
            nodes,
            owners: positions,
            next,
            partitions,
        } = ring;

        let nodes = decode_nodes(nodes)?;
        let owners = decode_owners(&nodes, &positions)?;
        let next = match next {
            Some(proto::NextOwners { phase, owners }) => {
                let phase = from_code("phase", PHASES, phase)?;
                Some((phase, decode_owners(&nodes, &owners)?))
            }
            None => None,
        };

        // Without a number of partitions, `owners` has one node per partition instead of all its homes.
        let epoch = RingEpoch(epoch);
        let ring = match partitions {
            0 => Self::from_parts(epoch, owners, next),
            partitions => Self::from_homes(epoch, partitions, owners, next),
        };
        ring.map_err(|_| out_of_range("ring.owners", positions.len()))
    }
}

/// Decodes a ring, or shares the previous one if it is the same. Gossip nearly always repeats the ring, and
/// its preference lists take most of the time and memory of a decoded cluster.
fn decode_shared_ring(encoded: proto::Ring) -> Result<Ring> {
    thread_local! {
        static LAST: RefCell<Memo<proto::Ring, Ring, 1>> = const { RefCell::new(Memo::new()) };
    }

    LAST.with_borrow_mut(|last| {
        if let Some(ring) = last.find(|known| *known == encoded) {
            return Ok(ring);
        }

        let ring = Ring::try_from(encoded.clone())?;
        last.insert(encoded, ring.clone());
        Ok(ring)
    })
}

fn decode_owners(nodes: &[NodeId], positions: &[u32]) -> Result<Vec<NodeId>> {
    check_limit("homes", positions.len(), HOMES_MAX)?;
    let owner = |&position: &u32| {
        let node = usize::try_from(position)
            .ok()
            .and_then(|position| nodes.get(position));
        node.copied().ok_or_else(|| out_of_range("owner", position))
    };
    positions.iter().map(owner).collect()
}

impl From<&Register<BTreeMap<NodeId, Change>>> for proto::StagedChanges {
    fn from(Register { count, by, value }: &Register<BTreeMap<NodeId, Change>>) -> Self {
        Self {
            count: *count,
            by: by.0,
            changes: Some(value.iter().map(encode_staged).collect()),
        }
    }
}

impl TryFrom<proto::StagedChanges> for Register<BTreeMap<NodeId, Change>> {
    type Error = DecodeError;
    fn try_from(proto::StagedChanges { count, by, changes }: proto::StagedChanges) -> Result<Self> {
        let value = decode_list(
            "staged changes",
            present("staged.changes", changes)?,
            decode_staged,
        )?;
        Ok(Self {
            count,
            by: NodeId(by),
            value,
        })
    }
}

codes!(DEPARTURES: Departure => proto::Departure { Alive, Dead });

pub fn encode_staged((node, change): (&NodeId, &Change)) -> proto::StagedChange {
    let change = match change {
        Change::Join(share) => staged_change::Change::Join(share.into()),
        Change::Reshare(share) => staged_change::Change::Reshare(share.into()),
        Change::Leave => staged_change::Change::Leave(()),
        Change::Remove => staged_change::Change::Remove(()),
        Change::Replace { with, departure } => staged_change::Change::Replace(proto::Replacement {
            with: with.0,
            departure: to_code(DEPARTURES, *departure),
        }),
    };
    proto::StagedChange {
        node: node.0,
        change: Some(change),
    }
}

pub fn decode_staged(proto::StagedChange { node, change }: proto::StagedChange) -> Result<(NodeId, Change)> {
    let change = match choice("staged.change", change)? {
        staged_change::Change::Join(share) => Change::Join(share.try_into()?),
        staged_change::Change::Reshare(share) => Change::Reshare(share.try_into()?),
        staged_change::Change::Leave(()) => Change::Leave,
        staged_change::Change::Remove(()) => Change::Remove,
        staged_change::Change::Replace(proto::Replacement { with, departure }) => Change::Replace {
            with: NodeId(with),
            departure: from_code("departure", DEPARTURES, departure)?,
        },
    };
    Ok((NodeId(node), change))
}

pub fn encode_entry((name, entry): (&Vec<u8>, &Register<Option<MetadataValue>>)) -> proto::MetadataEntry {
    let Register { count, by, value } = entry;
    let value = value.as_ref().map(|value| copy(&value.0));
    proto::MetadataEntry {
        name: copy(name),
        count: *count,
        by: by.0,
        value,
    }
}

fn decode_entry(entry: proto::MetadataEntry) -> Result<(Vec<u8>, Register<Option<MetadataValue>>)> {
    let proto::MetadataEntry {
        name,
        count,
        by,
        value,
    } = entry;
    check_limit("bytes of an entry's name", name.len(), METADATA_NAME_BYTES_MAX)?;

    let register = Register {
        count,
        by: NodeId(by),
        value: value.map(|value| MetadataValue(value.into())),
    };
    Ok((name.into(), register))
}
