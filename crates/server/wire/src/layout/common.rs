use cartwheel_core::time::WallTime;
use cartwheel_core::version::{
    Actor, Context, Dot, Expiry, RECEIPTS_MAX, Receipt, Receipts, VersionVector, WriteHash,
};
use cartwheel_core::{Key, Quorum};

use crate::codec::{Fields, Fixed64, Inline, Layout, Packed, Result, Via, Writer, out_of_range};
use crate::error::DecodeError;
use crate::key::check_parts;
use crate::limits::{NODES_MAX, VECTOR_ENTRIES_MAX};

pub const NODES: Packed = Packed(("nodes", NODES_MAX));
pub const EXPIRY: Via<Expiry, Option<WallTime>> =
    Via(|expiry| expiry.time(), |time| time.map_or(Expiry::NEVER, Expiry));

impl Layout for Key {
    fn put_fields(&self, out: &mut Writer) {
        put_bucket(out, self.bucket_type(), self.bucket());
        out.slice_unless_empty(3, self.key());
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        let (bucket_type, bucket) = read_bucket(fields)?;
        let key = fields.slice(3)?;
        check_parts([bucket_type, bucket, key])?;
        Ok(Self::typed(bucket_type, bucket, key))
    }
}

/// Appends the first two fields of a `Key` or of `WrittenProps`.
pub fn put_bucket(out: &mut Writer, bucket_type: &[u8], name: &[u8]) {
    if bucket_type != Key::DEFAULT_TYPE {
        out.slice(1, bucket_type);
    }
    out.slice_unless_empty(2, name);
}

pub fn read_bucket<'a>(fields: &Fields<'a>) -> Result<(&'a [u8], &'a [u8])> {
    let bucket_type = if fields.has(1) {
        fields.slice(1)?
    } else {
        Key::DEFAULT_TYPE
    };
    Ok((bucket_type, fields.slice(2)?))
}

message! {
    Dot: 1 node, 2 store, 3 boot, 4 sequence, 5 counter
    => Dot { actor: Actor { node, store, boot, sequence }, counter }, check = check_dot
}

pub fn check_dot(dot: &Dot) -> Result<()> {
    match dot.counter {
        0 => Err(DecodeError::ZeroCounter),
        1..=Dot::COUNTER_MAX => Ok(()),
        counter => Err(out_of_range("counter of a dot", counter)),
    }
}

message!(Context: 1 past as Inline => Context(past));

impl Layout for VersionVector {
    fn put_fields(&self, out: &mut Writer) {
        put_vector(out, self, self.latest());
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_vector(fields, fields.get(2)?)
    }
}

/// Appends the fields of `vector`, with another time.
pub fn put_vector(out: &mut Writer, vector: &VersionVector, latest: WallTime) {
    for dot in vector.entries() {
        out.field(1, dot);
    }
    out.field(2, &latest);

    let receipts = vector.receipts().as_slice();
    if !receipts.is_empty() {
        out.header(3, 2 * size_of::<u64>() * receipts.len());
        for Receipt { written_at, write } in receipts {
            out.bare_number(Fixed64(write.0));
            out.bare_number(Fixed64(written_at.0));
        }
    }
}

pub fn read_vector(fields: &Fields, latest: WallTime) -> Result<VersionVector> {
    let limit = ("entries of a version vector", VECTOR_ENTRIES_MAX);
    let mut dots: Vec<Dot> = fields.repeated(1, limit, Dot::read_fields)?;
    // The sender may use any order. Sorting first makes each insertion an append.
    dots.sort_unstable();
    let vector = VersionVector::from_iter(dots).with_latest(latest);
    Ok(vector.with_receipts(decode_receipts(fields.slice(3)?)))
}

/// Ignores the bytes after the first [`RECEIPTS_MAX`] receipts, so that a later release can keep more.
fn decode_receipts(bytes: &[u8]) -> Receipts {
    let (words, _) = bytes.as_chunks();
    let (pairs, _) = words.as_chunks();
    let receipt = |[write, written_at]: &[[u8; 8]; 2]| Receipt {
        written_at: WallTime(u64::from_le_bytes(*written_at)),
        write: WriteHash(u64::from_le_bytes(*write)),
    };
    pairs.iter().take(RECEIPTS_MAX).map(receipt).collect()
}

// Riak's numbers for the symbolic quorums.
const ONE: u32 = u32::MAX - 1;
const MAJORITY: u32 = u32::MAX - 2;
const ALL: u32 = u32::MAX - 3;
const DEFAULT: u32 = u32::MAX - 4;

/// Returns Riak's number for a quorum.
pub fn encode_quorum(quorum: Quorum) -> u32 {
    match quorum {
        Quorum::One => ONE,
        Quorum::Majority => MAJORITY,
        Quorum::All => ALL,
        Quorum::Default => DEFAULT,
        Quorum::Count(count) => count.into(),
    }
}

/// Converts Riak's number to a quorum.
///
/// # Errors
///
/// Fails, naming `field`, if the number exceeds the N of any cluster.
pub fn decode_quorum(field: &'static str, number: u32) -> Result<Quorum> {
    Ok(match number {
        ONE => Quorum::One,
        MAJORITY => Quorum::Majority,
        ALL => Quorum::All,
        DEFAULT => Quorum::Default,
        count => Quorum::Count(count.try_into().map_err(|_| out_of_range(field, count))?),
    })
}
