//! The body of a format 2 context, which lists each store only once.
//!
//! The body is a string of [bits](super::bits). It starts with the time of the latest write (64 bits),
//! followed by this for each store:
//!
//! | bits | content |
//! |---|---|
//! | 64 and 64 | the node and the store |
//! | variable | the number of entries |
//! | 3 times 6 | the usual widths of an entry's three numbers, minus [`WIDTHS_MIN`] |
//! | variable | for each entry: its boot minus the previous entry's, its sequence, and its counter |
//!
//! A receipt is written as a store without entries, which release 0.1.5 skips. Its hash takes the place of
//! the node, and its timestamp that of the store.
//!
//! With byte-aligned numbers, the longest context of a busy key would not fit in 4 KiB of HTTP headers.

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Dot, Receipt, VersionVector, WriteHash};

use super::bits::{BitReader, BitWriter, width_of};
use crate::error::DecodeError;
use crate::layout::common::check_dot;

/// The smallest usual widths of an entry's boot, sequence and counter. The minimum for the sequence makes
/// every entry take more than six bytes, so that a short context cannot decode to much memory. It wastes
/// little, because a sequence has 48 random bits anyway.
const WIDTHS_MIN: [u32; 3] = [0, 47, 0];
const WIDTH_BITS: u32 = 6;
const USUAL_COUNT_WIDTH: u32 = 4;
/// No receipt is added to a longer body, so that the context leaves 400 of 4,096 header bytes in base64.
const BYTES_BEFORE_RECEIPT_MAX: usize = 2_746;

pub fn encode(vector: &VersionVector) -> Vec<u8> {
    let mut out = BitWriter::default();
    out.fixed(vector.latest().0, 64);

    let store_of = |dot: &Dot| (dot.actor.node, dot.actor.store);
    for dots in vector.entries().chunk_by(|a, b| store_of(a) == store_of(b)) {
        encode_store(&mut out, dots);
    }
    for receipt in vector.receipts().as_slice() {
        if out.whole_bytes() <= BYTES_BEFORE_RECEIPT_MAX {
            encode_receipt(&mut out, receipt);
        }
    }
    out.finish()
}

fn encode_receipt(out: &mut BitWriter, receipt: &Receipt) {
    out.fixed(receipt.write.0, 64);
    out.fixed(receipt.written_at.0, 64);
    out.variable(0, USUAL_COUNT_WIDTH);
    out.fixed(0, 3 * WIDTH_BITS);
}

/// Writes the entries of one store, which must be sorted. There must be at least one.
fn encode_store(out: &mut BitWriter, dots: &[Dot]) {
    out.fixed(dots[0].actor.node.0, 64);
    out.fixed(dots[0].actor.store.0, 64);
    out.variable(dots.len() as u64, USUAL_COUNT_WIDTH);

    let mut entries = Vec::with_capacity(dots.len());
    let mut previous_boot = 0;
    for &Dot { actor, counter } in dots {
        entries.push([actor.boot - previous_boot, actor.sequence, counter]);
        previous_boot = actor.boot;
    }

    let widths = [0, 1, 2].map(|column| median_width(&entries, column).clamp(WIDTHS_MIN[column], 63));
    for (width, min) in widths.into_iter().zip(WIDTHS_MIN) {
        out.fixed((width - min).into(), WIDTH_BITS);
    }

    for entry in entries {
        for (number, width) in entry.into_iter().zip(widths) {
            out.variable(number, width);
        }
    }
}

fn median_width(entries: &[[u64; 3]], column: usize) -> u32 {
    let mut widths: Vec<u32> = entries.iter().map(|entry| width_of(entry[column])).collect();
    *widths.select_nth_unstable(entries.len() / 2).1
}

pub fn decode(body: &[u8]) -> Result<VersionVector, DecodeError> {
    let mut bits = BitReader::new(body);
    let latest = WallTime(bits.fixed(64)?);

    let mut dots = Vec::new();
    let mut receipts = Vec::new();
    while !bits.is_at_end() {
        let node = bits.fixed(64)?;
        let store = bits.fixed(64)?;
        let count = bits.variable(USUAL_COUNT_WIDTH)?;

        let mut widths = WIDTHS_MIN;
        for width in &mut widths {
            *width += bits.fixed(WIDTH_BITS)? as u32;
        }

        if count == 0 {
            receipts.push(Receipt {
                written_at: WallTime(store),
                write: WriteHash(node),
            });
        }

        let mut boot = 0_u64;
        for _ in 0..count {
            let step = bits.variable(widths[0])?;
            boot = boot.checked_add(step).ok_or(DecodeError::OutOfRange {
                field: "boot of a dot",
                got: step,
            })?;
            let sequence = bits.variable(widths[1])?;
            let counter = bits.variable(widths[2])?;
            let actor = Actor {
                node: NodeId(node),
                store: StoreId(store),
                boot,
                sequence,
            };
            check_dot(dots.push_mut(Dot { actor, counter }))?;
        }
    }

    // In a sorted vector, each insertion is an append.
    dots.sort_unstable();
    let vector = VersionVector::from_iter(dots).with_latest(latest);
    Ok(vector.with_receipts(receipts.into_iter().collect()))
}
