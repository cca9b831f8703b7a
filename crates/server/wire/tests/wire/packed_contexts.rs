//! Tests of format 2 contexts.

use cartwheel_core::id::{NodeId, StoreId};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{
    Actor, Context, Dot, RECEIPTS_MAX, Receipt, Receipts, VersionVector, WriteHash,
};
use cartwheel_wire::{DecodeError, decode_context, encode_context, encode_plain_context};

fn dot(store: u64, boot: u64, sequence: u64, counter: u64) -> Dot {
    Dot {
        actor: Actor {
            node: NodeId(store / 2),
            store: StoreId(store),
            boot,
            sequence,
        },
        counter,
    }
}

/// Each entry is a store, three numbers, and a shift that makes those numbers narrower.
type Entries = Vec<(u8, u64, u64, u64, u8)>;

/// Returns a context that is long enough to be packed.
fn long(entries: Entries) -> Context {
    let random = entries
        .into_iter()
        .map(|(store, boot, sequence, counter, shift)| {
            let [boot, sequence, counter] = [boot, sequence, counter].map(|number| number >> (shift % 64));
            dot(
                u64::from(store % 6),
                boot,
                sequence,
                counter.clamp(1, Dot::COUNTER_MAX),
            )
        });
    Context(random.chain((0..33).map(|boot| dot(9, boot, 7, 1))).collect())
}

fn receipts(pairs: impl IntoIterator<Item = (u64, u64)>) -> Receipts {
    let receipt = |(time, write)| Receipt {
        written_at: WallTime(time),
        write: WriteHash(write),
    };
    pairs.into_iter().map(receipt).collect()
}

fn with_checksum(body: &[u8]) -> Vec<u8> {
    [
        &[2][..],
        &crc32c::crc32c(&[&[2], body].concat()).to_le_bytes(),
        body,
    ]
    .concat()
}

cartwheel_laws::laws! {
    fn both_formats_keep_the_entries_and_the_time(entries: Entries, latest: u64) -> bool {
        let context = Context(long(entries).0.with_latest(WallTime(latest)));
        [(encode_plain_context(&context), 1), (encode_context(&context), 2)].into_iter().all(|(bytes, first)| {
            bytes[0] == first
                && decode_context(&bytes)
                    .is_ok_and(|decoded| decoded == context && decoded.0.latest().0 == latest)
        })
    }

    fn both_formats_keep_the_receipts_apart_from_the_entries(pairs: Vec<(u64, u64)>) -> bool {
        let context = Context(long(Vec::new()).0.with_receipts(receipts(pairs)));
        [encode_plain_context(&context), encode_context(&context)].into_iter().all(|bytes| {
            decode_context(&bytes)
                .is_ok_and(|decoded| decoded == context && decoded.0.receipts() == context.0.receipts())
        })
    }

    fn a_short_context_keeps_its_bytes(entries: Entries, count: usize) -> bool {
        let context = Context(long(entries).0.entries()[..count % 33].iter().copied().collect());
        encode_context(&context) == encode_plain_context(&context)
    }

    fn a_truncated_or_changed_context_is_refused(entries: Entries, at: usize, flip: u8) -> bool {
        let mut bytes = encode_context(&long(entries)).to_vec();
        let at = at % bytes.len();
        bytes[at] ^= flip.max(1);
        decode_context(&bytes).is_err() && decode_context(&bytes[..at]).is_err()
    }

    fn any_body_is_refused_or_has_six_bytes_for_each_entry(
        entries: Entries,
        flips: Vec<(usize, u8)>,
    ) -> bool {
        let body = encode_context(&long(entries)).slice(5..);
        flips.into_iter().all(|(at, flip)| {
            let mut changed = body.to_vec();
            changed[at % body.len()] ^= flip;
            !decode_context(&with_checksum(&changed))
                .is_ok_and(|decoded| 6 * decoded.0.entries().len() > body.len())
        })
    }
}

#[test]
fn impossible_numbers_are_refused() {
    let with_counter = |counter| {
        let mut context = long(Vec::new());
        context.0.insert(dot(1, 1, 1, counter));
        decode_context(&encode_context(&context))
    };
    assert_eq!(with_counter(0), Err(DecodeError::ZeroCounter));
    assert!(matches!(
        with_counter(Dot::COUNTER_MAX + 1),
        Err(DecodeError::OutOfRange { .. })
    ));
    assert!(matches!(
        decode_context(&with_checksum(&[0; 40])),
        Err(DecodeError::TooMany { max: 64, .. })
    ));
}

/// A key has at most 256 actors, plus one for its last write, and attempt entries and receipts in whatever room
/// remains.
#[test]
fn the_longest_contexts_leave_400_of_4096_header_bytes() {
    let random = |seed: u64| seed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    for (stores, writes_per_boot) in [(5, 1_000_000), (20, 1_000), (30, 10)] {
        for actors in [1_u64, 100, 192, 257] {
            let real =
                (0..actors).map(|n| dot(2 + n % stores, 500 + n / stores, random(n) >> 16, writes_per_boot));
            let attempts = (0..32.max((257 - actors) / 2)).map(|n| dot(0, 100_000 + n, random(n), 1 + n % 3));
            let receipts = receipts((1..=RECEIPTS_MAX as u64).map(|n| (random(n), random(n))));
            let context = Context(VersionVector::from_iter(real.chain(attempts)).with_receipts(receipts));
            let base64 = encode_context(&context).len().div_ceil(3) * 4;
            assert!(
                base64 + 400 <= 4_096,
                "{base64} bytes for {actors} actors of {stores} stores"
            );
        }
    }
}
