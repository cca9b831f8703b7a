pub(super) mod props;

use std::collections::BTreeMap;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::{
    Change, Cluster, Contact, Departure, LastBoot, METADATA_NAME_BYTES_MAX, Member, MemberStatus, Metadata,
    MetadataValue, Progress, Register, Share,
};
use cartwheel_core::ring::{HOMES_MAX, Partition, Phase, Ring, RingEpoch, RingVersion};

use super::{Wire, decode_list, nodes, out_of_range, required, required_choice};
use crate::error::{DecodeError, check_limit};
use crate::limits::{ADDRESS_BYTES_MAX, LIVES_MAX, NAME_BYTES_MAX, PARTITIONS_MAX};
use crate::schema::NoData;
use crate::schema::cluster as schema;

codes!("member status", MemberStatus: Joining, Member, Leaving, Left, Removed);
codes!("departure", Departure: Alive, Dead);
codes!("phase", Phase: Copying, Switching);

const _: () = assert!(PARTITIONS_MAX == Ring::PARTITIONS_MAX as usize, "the limit is the ring's");

convert! {
    required Cluster = schema::Cluster {
        [ring: "cluster.ring", staged: "cluster.staged", founding, fence]
            {Cluster { members, ring, staged, fence, n, founding, props, types, metadata }}
            = {schema::Cluster { members, ring, staged, n, founding, fence, props, types, metadata }}
            encode {
                let (members, n) = (Some(members.iter().map(encode_member).collect()), n.to_wire());
                let props = (!props.is_empty()).then(|| props.iter().map(props::encode_props).collect());
                let types = (!types.is_empty()).then(|| types.iter().map(props::encode_type).collect());
                let metadata = (!metadata.is_empty()).then(|| metadata.iter().map(encode_entry).collect());
            }
            decode {
                let members = decode_list("members", required("cluster.members", members)?, decode_member)?;
                let n = u8::from_wire(n, "cluster.n")?;
                let ring = Ring::with_founding_n(&ring, n);
                let metadata = metadata.unwrap_or_default();
                let metadata: Metadata = decode_list("entries kept for drivers", metadata, decode_entry)?;
                // Properties can have been set under a higher N, even if that was taken back since.
                let n_max = if metadata.contains_key(&b"cluster-n"[..]) { u8::MAX } else { n };
                let decode_props = |written| props::decode_checked(written, n_max);
                let props = decode_list("buckets with properties", props.unwrap_or_default(), decode_props)?;
                let types = decode_list("bucket types", types.unwrap_or_default(), |it| props::decode_type(it, n_max))?;
            }
    }
}

fn encode_member((node, member): (&NodeId, &Member)) -> schema::Member {
    schema::Member { node: node.0, ..member.into() }
}

fn decode_member(member: schema::Member) -> Result<(NodeId, Member), DecodeError> {
    Ok((NodeId(member.node), member.try_into()?))
}

convert! {
    required Member = schema::Member {
        [contact: "member.contact", share: "member.share", status, progress: "member.progress"]
            {Member { status, contact, share, progress, boots, lost }}
            = {schema::Member { node, status, contact, share, progress, boots, lost }}
            encode {
                let node = 0;
                let boot = |(store, LastBoot { number, lives }): (&StoreId, &LastBoot)| schema::Boot {
                    store: store.0,
                    number: *number,
                    lives: lives.iter().copied().collect(),
                };
                let (boots, lost) = (Some(boots.iter().map(boot).collect()), lost.to_wire());
            }
            decode {
                _ = node;
                let boots = required("member.boots", boots)?;
                let boots = decode_list("stores of a member", boots, decode_boot)?;
                let lost = lost.map(Register::<bool>::try_from).transpose()?.unwrap_or_default();
            }
    }
}

fn decode_boot(boot: schema::Boot) -> Result<(StoreId, LastBoot), DecodeError> {
    check_limit("boots of one number", boot.lives.len(), LIVES_MAX)?;
    Ok((StoreId(boot.store), LastBoot { number: boot.number, lives: boot.lives.into_iter().collect() }))
}

convert! {
    required Register<bool> = schema::LossRegister {
        [count, by, value] {Register { count, by, value }} = {schema::LossRegister { count, by, is_lost: value }}
    }
}

convert! {
    required Register<Contact> = schema::Contact {
        [count, by] {Register { count, by, value: Contact { name, address } }}
            = {schema::Contact { count, by, name, address }}
            encode { let (name, address) = (name.clone(), address.clone()); }
            decode {
                check_limit("bytes of a member's name", name.len(), NAME_BYTES_MAX)?;
                check_limit("bytes of a member's address", address.len(), ADDRESS_BYTES_MAX)?;
            }
    }
}

convert! {
    required Register<Share> = schema::WrittenShare {
        [count, by, value: "member.share.share"] {Register { count, by, value }}
            = {schema::WrittenShare { count, by, share: value }}
    }
}

convert! {
    required Share = schema::Share {
        [weight] {Share { weight, zone }} = {schema::Share { weight, zone }}
            encode { let zone = zone.clone(); }
            decode { check_limit("bytes of a zone", zone.len(), NAME_BYTES_MAX)?; }
    }
}

same_fields! { RingVersion = schema::RingVersion [epoch, fingerprint] }

convert! {
    required Progress = schema::Progress {
        [seen: "progress.seen"] {Progress { seen, received }} = {schema::Progress { seen, received }}
            encode { let received = received.iter().map(|partition| partition.0).collect(); }
            decode {
                check_limit("partitions", received.len(), PARTITIONS_MAX)?;
                let received = received.into_iter().map(Partition).collect();
            }
    }
}

impl From<&Ring> for schema::Ring {
    fn from(ring: &Ring) -> Self {
        let position: BTreeMap<NodeId, u32> = ring.members().iter().copied().zip(0..).collect();
        let positions =
            |owners: &[NodeId]| owners.iter().filter_map(|owner| position.get(owner)).copied().collect();
        let next = ring.phase().zip(ring.next_homes());
        let len = ring.owners().len();
        let has_one_home_each =
            ring.homes().len() == len && ring.next_homes().is_none_or(|next| next.len() == len);
        Self {
            epoch: ring.epoch().0,
            nodes: ring.members().iter().map(|node| node.0).collect(),
            owners: positions(ring.homes()),
            partitions: if has_one_home_each { 0 } else { ring.partitions() },
            next: next
                .map(|(phase, next)| schema::NextOwners { phase: phase.to_wire(), owners: positions(next) }),
        }
    }
}

impl TryFrom<schema::Ring> for Ring {
    type Error = DecodeError;
    fn try_from(ring: schema::Ring) -> Result<Self, DecodeError> {
        let nodes = nodes(ring.nodes)?;
        let owners = decode_owners(&nodes, &ring.owners)?;
        let decode_next = |schema::NextOwners { phase, owners }| {
            Ok::<_, DecodeError>((Phase::from_wire(phase, "phase")?, decode_owners(&nodes, &owners)?))
        };
        let refused = |_| out_of_range("ring.owners", ring.owners.len());
        let (epoch, next) = (RingEpoch(ring.epoch), ring.next.map(decode_next).transpose()?);
        match ring.partitions {
            0 => Self::from_parts(epoch, owners, next),
            partitions => Self::from_homes(epoch, partitions, owners, next),
        }
        .map_err(refused)
    }
}

fn decode_owners(nodes: &[NodeId], positions: &[u32]) -> Result<Vec<NodeId>, DecodeError> {
    check_limit("homes", positions.len(), HOMES_MAX)?;
    let owner = |&position: &u32| {
        let node = usize::try_from(position).ok().and_then(|position| nodes.get(position));
        node.copied().ok_or_else(|| out_of_range("owner", position))
    };
    positions.iter().map(owner).collect()
}

wire!(required Ring = schema::Ring);

convert! {
    required Register<BTreeMap<NodeId, Change>> = schema::StagedChanges {
        [count, by] {Register { count, by, value }} = {schema::StagedChanges { count, by, changes }}
            encode { let changes = Some(value.iter().map(encode_staged).collect()); }
            decode {
                let changes = required("staged.changes", changes)?;
                let value = decode_list("staged changes", changes, decode_staged)?;
            }
    }
}

pub(super) fn encode_staged((node, change): (&NodeId, &Change)) -> schema::StagedChange {
    schema::StagedChange { node: node.0, change: Some(change.into()) }
}

pub(super) fn decode_staged(staged: schema::StagedChange) -> Result<(NodeId, Change), DecodeError> {
    Ok((NodeId(staged.node), required_choice("staged.change", staged.change)?.try_into()?))
}

convert! {
    required_choice Change = schema::Change {
        [share] {Change::Join(share)} = {schema::Change::Join(share)}
        [share] {Change::Reshare(share)} = {schema::Change::Reshare(share)}
        [] {Change::Leave} = {schema::Change::Leave(NoData {})}
        [with, departure] {Change::Replace { with, departure }}
            = {schema::Change::Replace(schema::Replacement { with, departure })}
        [] {Change::Remove} = {schema::Change::Remove(NoData {})}
    }
}

pub(super) fn encode_entry((name, entry): (&Vec<u8>, &Register<Option<MetadataValue>>)) -> schema::Entry {
    let value = entry.value.as_ref().map(|value| value.0.to_wire());
    schema::Entry { name: name.to_wire(), count: entry.count, by: entry.by.0, value }
}

fn decode_entry(
    schema::Entry { name, count, by, value }: schema::Entry,
) -> Result<(Vec<u8>, Register<Option<MetadataValue>>), DecodeError> {
    check_limit("bytes of an entry's name", name.len(), METADATA_NAME_BYTES_MAX)?;
    let value = value.map(|value| MetadataValue(value.into()));
    Ok((name.into(), Register { count, by: NodeId(by), value }))
}
