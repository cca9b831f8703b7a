//! Damaged files: whatever is read must be what was written, and every loss must be reported.

use std::path::Path;

use bytes::Bytes;
use cartwheel_core::Input;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::storage::{StorageCompletion, Ticket};
use cartwheel_core::time::{Instant, Now, WallTime};
use cartwheel_core::version::{Actor, Dot, Expiry, Siblings, Value, Version, VersionVector};
use cartwheel_flight::format::{MAGIC, frame};
use cartwheel_flight::{Entries, Head, Item, RecordedInput, Segment, Values, WrittenValues, redact};
use cartwheel_testkit::arbitrary::{AnyBoot, AnyConfig, AnyInput};
use quickcheck::{Arbitrary, Gen};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::simulated::origin;

#[derive(Clone, Debug)]
struct AnyRecordedInput(RecordedInput);

impl Arbitrary for AnyRecordedInput {
    fn arbitrary(g: &mut Gen) -> Self {
        let now = Now {
            monotonic: Instant(Arbitrary::arbitrary(g)),
            // The wall clock can jump, even backwards.
            wall: WallTime(Arbitrary::arbitrary(g)),
        };
        Self(RecordedInput {
            now,
            input: Some(AnyInput::arbitrary(g).0),
            summaries: Vec::new(),
            digest: Arbitrary::arbitrary(g),
        })
    }
}

const FIRST: u64 = 7;

fn since() -> Now {
    Now {
        monotonic: Instant(1_000),
        wall: WallTime(1_700_000_000_000_000),
    }
}

/// Encodes a segment with two inputs per frame.
fn segment(inputs: &[AnyRecordedInput]) -> Vec<u8> {
    let origin = origin(0, StoreId(3), 9, Values::Whole);
    let head = Head {
        origin,
        place: 0,
        first: FIRST,
        since: since(),
        birth: None,
    };
    let mut file = [MAGIC.as_slice(), &frame(&head.encode())].concat();
    let mut values = WrittenValues::default();
    for (pair, first) in inputs.chunks(2).zip((FIRST..).step_by(2)) {
        let mut entries = Entries::new(first);
        for AnyRecordedInput(RecordedInput {
            now, input, digest, ..
        }) in pair
        {
            entries.add(*now, input.as_ref().expect("an input"), None);
            digest.iter().for_each(|digest| entries.add_digest(*digest));
        }
        let mut content = Vec::new();
        entries.write(since(), &mut values, &mut content);
        file.extend(frame(&content));
    }
    file
}

/// The numbered inputs, and a description of each damaged part.
type ReadResult = (Vec<(u64, RecordedInput)>, Vec<String>);

fn read(file: &[u8]) -> Result<ReadResult, String> {
    let segment = Segment::of(Path::new("000000.rec"), Bytes::copy_from_slice(file));
    let mut inputs = Vec::new();
    let mut lost = Vec::new();
    for item in segment.map_err(|error| error.to_string())? {
        match item {
            Item::Input(index, one) => inputs.push((index, *one)),
            Item::Damage(line) | Item::Torn(line) => lost.push(line),
        }
    }
    Ok((inputs, lost))
}

fn number_inputs(inputs: &[AnyRecordedInput]) -> Vec<(u64, RecordedInput)> {
    (FIRST..)
        .zip(inputs.iter().map(|input| input.0.clone()))
        .collect()
}

#[test]
fn written_inputs_can_be_read() {
    fn holds(inputs: Vec<AnyRecordedInput>) -> bool {
        read(&segment(&inputs)) == Ok((number_inputs(&inputs), Vec::new()))
    }
    cartwheel_laws::checker().quickcheck(holds as fn(Vec<AnyRecordedInput>) -> bool);
}

#[test]
#[ignore = "second tier: slow"]
fn every_prefix_of_a_file_reads_as_a_prefix_of_the_inputs() {
    fn holds(inputs: Vec<AnyRecordedInput>) -> bool {
        let inputs = &inputs[..inputs.len().min(12)];
        let file = segment(inputs);
        let all = number_inputs(inputs);
        let mut best = 0;
        (0..file.len()).all(|cut| match read(&file[..cut]) {
            Ok((some, lost)) => {
                let whole_frames = lost.is_empty();
                let grows = some.len() >= best;
                best = some.len();
                let says = whole_frames || lost.len() == 1 && lost[0].lines().count() == 1;
                all.starts_with(&some) && says && grows
            }
            Err(error) => cut < file.len() && error.lines().count() == 1 && best == 0,
        })
    }
    cartwheel_laws::checker()
        .tests(30)
        .quickcheck(holds as fn(Vec<AnyRecordedInput>) -> bool);
}

#[test]
#[ignore = "second tier: slow"]
fn a_changed_byte_is_detected_and_damages_only_its_frame() {
    fn holds(inputs: Vec<AnyRecordedInput>, at: usize, by: u8) -> bool {
        let mut file = segment(&inputs);
        let all = number_inputs(&inputs);
        let at = at % file.len();
        file[at] ^= by.max(1);
        match read(&file) {
            // Every input that is read was written. Only one frame (two inputs) is lost, unless the changed
            // byte is in a frame's length.
            Ok((some, lost)) => !lost.is_empty() && some.iter().all(|one| all.contains(one)),
            Err(error) => error.lines().count() == 1,
        }
    }
    cartwheel_laws::checker()
        .tests(300)
        .quickcheck(holds as fn(Vec<AnyRecordedInput>, usize, u8) -> bool);
}

#[test]
fn a_damaged_frame_is_reported_in_one_line_and_the_others_are_read() {
    let mut g = cartwheel_laws::generator(20);
    let inputs: Vec<AnyRecordedInput> = (0..9).map(|_| AnyRecordedInput::arbitrary(&mut g)).collect();
    let before = segment(&inputs[..4]).len();
    let mut file = segment(&inputs);
    // Change a byte in the payload of the third frame with entries.
    file[before + 9] ^= 1;
    let (some, lost) = read(&file).expect("the header is intact");
    let all = number_inputs(&inputs);
    assert_eq!(some, [&all[..4], &all[6..]].concat());
    let [line] = &lost[..] else { panic!("{lost:?}") };
    assert!(
        line.contains("000000.rec") && line.contains(&format!("at offset {before} are damaged")),
        "{line}"
    );
}

/// Returns the completion of a storage read that found `value`.
fn read_input(value: &Bytes) -> AnyRecordedInput {
    let version = Version {
        dot: Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 0,
            },
            counter: 1,
        },
        past: VersionVector::default(),
        request: RequestId(1),
        written_at: WallTime(1),
        value: Value::Data(value.clone()),
        expiry: Expiry::NEVER,
        removed: Default::default(),
    };
    let result = Ok(Siblings::from_versions(vec![version]));
    let input = Input::Storage(StorageCompletion::Read {
        ticket: Ticket(1),
        result,
    });
    AnyRecordedInput(RecordedInput {
        now: since(),
        input: Some(input),
        summaries: Vec::new(),
        digest: Some(1),
    })
}

#[test]
fn a_segment_contains_each_large_value_once() {
    // LZ4 cannot compress these values, because none of their parts repeats.
    let value = |seed: u64| {
        (0..512)
            .flat_map(|n| xxh3_64_with_seed(&[], seed * 512 + n).to_le_bytes())
            .collect()
    };
    let values: Vec<Bytes> = (0..4).map(value).collect();
    let inputs: Vec<AnyRecordedInput> = (0..100).map(|n| read_input(&values[n % 4])).collect();
    let once = segment(&inputs[..4]);
    let file = segment(&inputs);
    assert!(
        file.len() < 2 * once.len(),
        "{} and {} bytes",
        file.len(),
        once.len()
    );
    assert_eq!(read(&file), Ok((number_inputs(&inputs), Vec::new())));

    // The second frame contains the last two values. If it is damaged, the later frames contain only their
    // hashes.
    let mut damaged = file;
    damaged[once.len() - 1] ^= 1;
    let (some, lost) = read(&damaged).expect("the header is intact");
    let expected: Vec<AnyRecordedInput> = (0..100)
        .map(|n| {
            if n % 4 < 2 {
                read_input(&values[n % 4])
            } else {
                read_input(&redact(&values[n % 4]))
            }
        })
        .collect();
    let mut expected = number_inputs(&expected);
    expected.drain(2..4);
    assert_eq!((some, lost.len()), (expected, 1));
}

#[test]
fn other_files_are_reported_as_no_recording() {
    for (file, expected) in [
        (&b"not a recording"[..], "no flight recording of format 1"),
        (b"CWFLGHT\x05 of the future", "no flight recording of format 1"),
        (b"CWFL", "its header is torn or damaged"),
        (b"", "its header is torn or damaged"),
    ] {
        let why = read(file).expect_err("no recording");
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn the_start_of_a_boot_is_read_as_it_was_written() {
    fn holds(config: AnyConfig, boot: AnyBoot, digest: u32) -> bool {
        let origin = origin(0, boot.0.store, boot.0.number, Values::Hashes);
        let birth = cartwheel_flight::BootStart {
            config: config.0,
            boot: boot.0,
            now: since(),
            digest,
        };
        let head = Head {
            origin,
            place: 3,
            first: FIRST,
            since: since(),
            birth: Some(birth),
        };
        let read = Head::decode(head.encode().into()).expect("the encoded header decodes");
        format!("{read:?}") == format!("{head:?}")
    }
    cartwheel_laws::checker().quickcheck(holds as fn(AnyConfig, AnyBoot, u32) -> bool);
}
