use std::cell::RefCell;
use std::collections::BTreeMap;

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::membership::{
    Change, Cluster, Contact, Departure, LastBoot, METADATA_NAME_BYTES_MAX, Member, MemberStatus, Metadata,
    MetadataValue, Progress, Register, Share,
};
use cartwheel_core::ring::{HOMES_MAX, Phase, Ring, RingVersion};

use super::common::NODES;
use super::props;
use crate::cluster::memo::Memo;
use crate::codec::{
    FIXED, Fields, Fixed64, Form, Inline, Layout, List, Optional, Packed, Result, Short, Via, Writer,
    decode_copying, out_of_range,
};
use crate::error::check_limit;
use crate::limits::{
    ADDRESS_BYTES_MAX, BUCKETS_MAX, MEMBERS_MAX, METADATA_MAX, NAME_BYTES_MAX, NONCES_MAX, PARTITIONS_MAX,
    STORES_MAX, TYPES_MAX,
};

const MEMBERS: List = List(("members", MEMBERS_MAX));
const BUCKETS: List = List(("buckets with properties", BUCKETS_MAX));
const TYPES: List = List(("bucket types", TYPES_MAX));
const ENTRIES: List = List(("metadata entries", METADATA_MAX));
const FOUNDING: Optional<Via<u64, Fixed64>> = Optional(FIXED);

impl Layout for Cluster {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            members,
            ring,
            staged,
            fence,
            n,
            founding,
            props,
            types,
            metadata,
        } = self;
        out.list(1, members.iter(), put_member);
        put_fields!(out, 2 ring, 3 staged, 4 n, 5 founding as FOUNDING, 6 fence);
        if !props.is_empty() {
            out.list(7, props, props::put_written);
        }
        if !types.is_empty() {
            out.list(8, types, props::put_type);
        }
        if !metadata.is_empty() {
            out.list(
                9,
                metadata.iter(),
                |out, (name, entry)| put_fields!(out, 1 name, 2 entry as Inline),
            );
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 3 staged, 4 n, 5 founding as FOUNDING, 6 fence);
        let metadata: Metadata = ENTRIES.read_any(fields, 9, |entry| {
            read_fields!(entry, 1 name as ENTRY_NAME, 2 register as Inline);
            Ok((name, register))
        })?;

        // This entry exists if N has ever been changed. Properties may then have been set under a higher N
        // that has since been reverted, so they cannot be checked against any particular N.
        let n_max = if metadata.contains_key(&b"cluster-n"[..]) {
            u8::MAX
        } else {
            n
        };
        Ok(Self {
            members: MEMBERS.read_with(fields, 1, read_member)?,
            ring: Ring::with_founding_n(&decode_shared_ring(fields.slice(2)?)?, n),
            staged,
            fence,
            n,
            founding,
            props: BUCKETS.read_any(fields, 7, |written| props::read_written(written, n_max))?,
            types: TYPES.read_any(fields, 8, |written| props::read_type(written, n_max))?,
            metadata,
        })
    }
}

const ENTRY_NAME: Short = Short(("bytes of an entry's name", METADATA_NAME_BYTES_MAX));
pub const VALUE: Optional<Via<MetadataValue, Vec<u8>>> =
    Optional(Via(|value| value.0.clone(), MetadataValue));

message!(Register<Option<MetadataValue>>: 2 count, 3 by, 4 value as VALUE => Register { count, by, value });

const STORES: List = List(("stores of a member", STORES_MAX));

fn put_member(out: &mut Writer, (node, member): (&NodeId, &Member)) {
    let Member {
        status,
        contact,
        share,
        progress,
        boots,
        lost,
    } = member;
    put_fields!(out, 1 node, 2 status, 3 contact, 4 share, 5 progress);
    out.list(6, boots, |out, (store, LastBoot { number, nonces })| {
        put_fields!(out, 1 store, 2 number);
        out.packed(3, nonces.iter().copied().map(Fixed64));
    });
    out.field(7, lost);
}

fn read_member(fields: &Fields) -> Result<(NodeId, Member)> {
    read_fields!(fields, 1 node, 2 status, 3 contact, 4 share, 5 progress);
    let boots = STORES.read_with(fields, 6, read_boot)?;
    let lost = Layout::read_fields(&fields.message_or_empty(7)?)?;
    Ok((
        node,
        Member {
            status,
            contact,
            share,
            progress,
            boots,
            lost,
        },
    ))
}

fn read_boot(fields: &Fields) -> Result<(StoreId, LastBoot)> {
    read_fields!(fields, 1 store, 2 number);
    let nonces: Vec<Fixed64> = fields.numbers(3)?;
    check_limit("boots of one number", nonces.len(), NONCES_MAX)?;
    let nonces = nonces.iter().map(|nonce| nonce.0).collect();
    Ok((store, LastBoot { number, nonces }))
}

const NAME: Short = Short(("bytes of a member's name", NAME_BYTES_MAX));
const ADDRESS: Short = Short(("bytes of a member's address", ADDRESS_BYTES_MAX));
const ZONE: Short = Short(("bytes of a zone", NAME_BYTES_MAX));
const PARTITIONS: Packed = Packed(("partitions", PARTITIONS_MAX));
const _: () = assert!(
    PARTITIONS_MAX == Ring::PARTITIONS_MAX as usize,
    "the limit must equal that of the ring"
);

codes!(MemberStatus, "member status", { 1 Self::Joining, 2 Self::Member, 3 Self::Leaving, 4 Self::Left, 5 Self::Removed });
message! {
    Register<Contact>: 1 count, 2 by, 3 name as NAME, 4 address as ADDRESS
    => Register { count, by, value: Contact { name, address } }
}
message!(Register<bool>: 1 count, 2 by, 3 value => Register { count, by, value });
message!(Register<Share>: 1 count, 2 by, 3 value => Register { count, by, value });
message!(Share { 1 weight, 2 zone as ZONE });
message!(RingVersion { 1 epoch, 2 fingerprint as FIXED });
message!(Progress { 1 seen, 2 received as PARTITIONS });

const STAGED: List = List(("staged changes", MEMBERS_MAX));

impl Layout for Register<BTreeMap<NodeId, Change>> {
    fn put_fields(&self, out: &mut Writer) {
        let Self { count, by, value } = self;
        put_fields!(out, 1 count, 2 by);
        out.list(3, value, put_staged);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 count, 2 by);
        Ok(Self {
            count,
            by,
            value: STAGED.read_with(fields, 3, read_staged)?,
        })
    }
}

pub fn put_staged(out: &mut Writer, (node, change): (&NodeId, &Change)) {
    put_fields!(out, 1 node, 2 change as Inline);
}

pub fn read_staged(fields: &Fields) -> Result<(NodeId, Change)> {
    Ok((fields.get(1)?, Change::read_fields(fields)?))
}

codes!(Departure, "departure", { 1 Self::Alive, 2 Self::Dead });

choice!(Change, {
    2 share => Self::Join(share),
    3 share => Self::Reshare(share),
    4 {} => Self::Leave,
    5 { 1 with, 2 departure } => Self::Replace { with, departure },
    6 {} => Self::Remove,
});

codes!(Phase, "phase", { 1 Self::Copying, 2 Self::Switching });

/// Homes are encoded as indexes into the members, because there are many partitions but few members.
impl Layout for Ring {
    fn put_fields(&self, out: &mut Writer) {
        let position = |home: &NodeId| self.members().partition_point(|member| member < home);
        out.field(1, &self.epoch());
        out.packed(2, self.members().iter().copied());
        out.packed(3, self.homes().iter().map(position));
        if let Some((phase, next)) = self.phase().zip(self.next_homes()) {
            out.nested(4, |out| {
                out.field(1, &phase);
                out.packed(2, next.iter().map(position));
            });
        }

        let len = self.owners().len();
        let has_one_home_each =
            self.homes().len() == len && self.next_homes().is_none_or(|next| next.len() == len);
        if !has_one_home_each {
            out.field(5, &self.partitions());
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        let nodes: Vec<NodeId> = NODES.read(fields, 2)?;
        let homes = read_homes(fields, 3, &nodes)?;
        let mut next = None;
        if fields.has(4) {
            let fields = fields.message_or_empty(4)?;
            next = Some((fields.get(1)?, read_homes(&fields, 2, &nodes)?));
        }

        let len = homes.len();
        let ring = match fields.get(5)? {
            // Without a number of partitions, there is one node for each instead of all its homes.
            0 => Self::from_parts(fields.get(1)?, homes, next),
            partitions => Self::from_homes(fields.get(1)?, partitions, homes, next),
        };
        ring.map_err(|_| out_of_range("ring.owners", len))
    }
}

fn read_homes(fields: &Fields, tag: u32, nodes: &[NodeId]) -> Result<Vec<NodeId>> {
    let positions: Vec<u32> = Packed(("homes", HOMES_MAX)).read(fields, tag)?;
    let home = |position: u32| {
        nodes
            .get(position as usize)
            .copied()
            .ok_or_else(|| out_of_range("owner", position))
    };
    positions.into_iter().map(home).collect()
}

/// Decodes a ring, or shares the previous one if it is the same. Gossip nearly always repeats the ring, and
/// its preference lists take most of the time and memory of a decoded cluster.
fn decode_shared_ring(encoded: &[u8]) -> Result<Ring> {
    thread_local! {
        static LAST: RefCell<Memo<Vec<u8>, Ring, 1>> = const { RefCell::new(Memo::new()) };
    }
    LAST.with_borrow_mut(|last| {
        if let Some(ring) = last.find(|known| known == encoded) {
            return Ok(ring);
        }
        let ring: Ring = decode_copying(encoded)?;
        last.insert(encoded.to_vec(), ring.clone());
        Ok(ring)
    })
}
