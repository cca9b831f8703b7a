//! Bit flips in every field of every format, zeroed pages, and truncated or deleted files. The journal must
//! report every missing batch.

use std::collections::BTreeSet;

use cartwheel_journal::simulated_disk::Directory;
use cartwheel_journal::{DamageReport, Files, Journal};

use crate::support::{Model, Rng};

const BATCHES: u64 = 70;
const PAGE: usize = 4096;

/// Creates a journal with [`BATCHES`] batches in two segments.
fn create_journal() -> (Directory, Model) {
    let mut model = Model::default();
    let mut rng = Rng(5);
    let mut journal = Journal::create(Directory::default(), 1, 3).expect("a new journal");
    for batch in 0..BATCHES {
        model.write(&mut journal, &mut rng).expect("no fault is injected");
        if batch == BATCHES / 2 {
            journal.rotate().expect("no fault is injected");
        }
    }
    (journal.files().clone(), model)
}

/// Returns the sequence numbers of all readable batches.
fn read_batches(directory: &Directory, model: &Model) -> (Vec<u64>, DamageReport) {
    let mut read = Vec::new();
    let take = |sequence, payload: &[u8]| {
        assert!(
            model.written[&sequence] == payload,
            "{sequence} is not what was written"
        );
        read.push(sequence);
    };
    let (_, report) = Journal::open(directory.clone(), model.checkpoint, 1, take).expect("the journal opens");
    (read, report)
}

/// Counts the batches that are missing after `damage`, and checks that the journal has reported all of them.
fn missing_after(damage: impl FnOnce(&mut Directory)) -> (u64, DamageReport) {
    let (mut directory, model) = create_journal();
    damage(&mut directory);
    let (read, report) = read_batches(&directory, &model);
    let missing = BATCHES - read.len() as u64;
    assert!(
        missing == 0 || report.is_loss() || report.torn.is_some(),
        "{missing} are missing, but no loss is reported"
    );
    let reported: u64 = report
        .damaged
        .iter()
        .map(|(from, through)| through - from + 1)
        .sum();
    assert_eq!(missing, reported + u64::from(report.torn.is_some()), "{report}");
    (missing, report)
}

#[test]
fn a_report_names_all_that_is_missing() {
    let report = DamageReport {
        damaged: vec![(3, 4)],
        lost_segments: vec![2],
        torn: Some(9),
    };
    assert_eq!(
        report.to_string(),
        "batches 3 to 4 are damaged, 2.wal is missing or unreadable, batch 9 is incomplete"
    );
}

#[test]
fn a_flipped_bit_damages_at_most_one_batch_and_is_reported() {
    let (directory, model) = create_journal();
    for name in directory.list().expect("listed") {
        let size = directory.read(&name, 0..u64::MAX).expect("read").len();
        // These offsets cover both segment headers, both headers of each frame, payloads, and unused bytes.
        let places = (0..size)
            .filter(|at| at % 512 < 36 || at % 512 >= 490)
            .step_by(29);
        for at in places {
            let mut directory = directory.clone();
            directory.damage(&name, |bytes| bytes[at] ^= 1 << (at % 8));
            let (read, report) = read_batches(&directory, &model);
            let missing = BATCHES - read.len() as u64;
            assert!(
                missing <= 1,
                "{missing} are missing after a bit flip at {at} of {name}"
            );
            assert_eq!(
                missing == 1,
                report.is_loss() || report.torn.is_some(),
                "at {at} of {name}: {report}"
            );
            // This also applies to the last batch, because its seal is on the disk.
            assert_eq!(missing == 1, report.is_loss(), "at {at} of {name}: {report}");
        }
    }
}

#[test]
fn a_flipped_bit_in_the_last_batch_is_reported_even_without_its_seal() {
    let (mut directory, model) = create_journal();
    let size = directory.read("2.wal", 0..u64::MAX).expect("read").len();
    directory.damage("2.wal", |bytes| bytes.truncate(size - PAGE));
    let last = model.written[&BATCHES].len();
    let begin = size - PAGE - (last + 40).next_multiple_of(PAGE);
    for at in (begin..begin + 20 + last).step_by(7).chain(begin..begin + 40) {
        let mut directory = directory.clone();
        directory.damage("2.wal", |bytes| bytes[at] ^= 16);
        let (read, report) = read_batches(&directory, &model);
        let is_intact = read.len() as u64 == BATCHES;
        assert_eq!(report.torn, (!is_intact).then_some(BATCHES), "byte {at}");
    }
}

#[test]
fn a_page_of_zeros_is_reported() {
    let mut damaged = 0;
    let size = create_journal().0.read("2.wal", 0..u64::MAX).expect("read").len();
    for page in 0..size / PAGE {
        let (missing, report) = missing_after(|directory| {
            directory.damage("2.wal", |bytes| bytes[page * PAGE..][..PAGE].fill(0));
        });
        assert!(missing <= 1);
        damaged += report.damaged.len();
    }
    assert!(
        damaged > 30,
        "the segment has two headers, many batches and a seal"
    );
}

#[test]
fn a_truncated_segment_is_reported() {
    // The second segment header records that batches up to 63 were synced.
    let (missing, report) = missing_after_damage_to_last_segment(|bytes| bytes.truncate(4 * PAGE));
    assert!(missing > 20, "{missing}");
    assert_eq!(report.damaged.last().map(|(_, through)| *through), Some(63));
}

fn missing_after_damage_to_last_segment(damage: impl FnOnce(&mut Vec<u8>)) -> (u64, DamageReport) {
    let (mut directory, model) = create_journal();
    directory.damage("2.wal", damage);
    let (read, report) = read_batches(&directory, &model);
    (BATCHES - read.len() as u64, report)
}

#[test]
fn a_lost_segment_is_reported_until_the_loss_is_acknowledged() {
    for lost in ["1.wal", "2.wal"] {
        let (mut directory, model) = create_journal();
        directory.remove(lost).expect("removed");
        let (read, report) = read_batches(&directory, &model);
        assert!(!read.is_empty() && report.lost_segments.len() == 1, "{report}");

        let open = |directory| Journal::open(directory, 0, 1, |_, _| ()).expect("the journal opens");
        let (mut journal, _) = open(directory);
        journal.write(|payload| payload.push(1)).expect("written");
        journal.sync().expect("synced");
        let (mut journal, again) = open(journal.files().clone());
        assert_eq!(
            again.lost_segments, report.lost_segments,
            "the loss is reported until it is acknowledged"
        );
        journal.acknowledge_losses().expect("there is enough space");
        let (_, after) = open(journal.files().clone());
        assert_eq!(after, DamageReport::default());
    }
}

#[test]
fn a_journal_without_any_file_is_a_loss() {
    let (mut journal, report) =
        Journal::open(Directory::default(), 0, 1, |_, _| ()).expect("the journal opens");
    assert!(report.is_loss());
    journal.begin().expect("there is enough space");
    let (_, report) = Journal::open(journal.files().clone(), 0, 2, |_, _| ()).expect("the journal opens");
    assert!(report.is_loss(), "the loss is reported until it is acknowledged");
}

#[test]
fn batches_stored_elsewhere_are_not_reported_as_missing() {
    let (mut directory, _) = create_journal();
    directory.damage("1.wal", |bytes| bytes.fill(0));
    let (mut journal, _) = Journal::open(directory, 36, 1, |_, _| ()).expect("the journal opens");
    journal.retire(1).expect("retired");
    let (_, report) = Journal::open(journal.files().clone(), 36, 1, |_, _| ()).expect("the journal opens");
    assert_eq!(report, DamageReport::default());
}

fn payload_of(sequence: u64) -> Vec<u8> {
    format!("batch {sequence};").into_bytes()
}

/// Flips a bit in each copy of a batch, or zeroes its page.
fn damage_batch(directory: &mut Directory, sequence: u64, rng: &mut Rng) {
    let payload = payload_of(sequence);
    for name in directory.list().expect("listed") {
        directory.damage(&name, |bytes| {
            for page in bytes
                .as_chunks_mut::<PAGE>()
                .0
                .iter_mut()
                .filter(|page| page[20..].starts_with(&payload))
            {
                if rng.below(2) == 0 {
                    page[20] ^= 1;
                } else {
                    page.fill(0);
                }
            }
        });
    }
}

#[test]
fn replay_and_report_stay_exact_under_repeated_damage() {
    for seed in 0..100 {
        let mut rng = Rng(seed);
        let mut journal = Journal::create(Directory::default(), 1, 3).expect("a new journal");
        let mut intact = Vec::new();
        let mut unhandled = BTreeSet::new();
        for salt in 10..16 {
            for _ in 0..3 + rng.below(3) {
                if rng.below(8) == 0 {
                    journal.rotate().expect("rotated");
                }
                let payload = payload_of(journal.last_sequence() + 1);
                intact.push(journal.write(|bytes| bytes.extend(payload)).expect("written"));
                journal.sync().expect("synced");
            }
            let mut directory = journal.files().clone();
            for _ in 0..rng.below(3) {
                let victim = intact.remove(rng.below(intact.len()));
                damage_batch(&mut directory, victim, &mut rng);
                unhandled.insert(victim);
            }
            let mut read = Vec::new();
            let take = |sequence, payload: &[u8]| read.push((sequence, payload.to_vec()));
            let (opened, report) = Journal::open(directory, 0, salt, take).expect("the journal opens");
            assert_eq!(
                read,
                Vec::from_iter(intact.iter().map(|&sequence| (sequence, payload_of(sequence)))),
                "seed {seed}"
            );
            let reported = report.damaged.iter().flat_map(|(from, through)| *from..=*through);
            assert_eq!(BTreeSet::from_iter(reported), unhandled, "seed {seed}");
            assert_eq!(
                (report.lost_segments, report.torn),
                (Vec::new(), None),
                "seed {seed}"
            );
            journal = opened;
            if rng.below(4) > 0 {
                journal.acknowledge_losses().expect("there is enough space");
                unhandled.clear();
            }
        }
    }
}

#[test]
fn a_second_lost_segment_is_reported() {
    let mut directory = create_journal().0;
    for lost in [2, 1] {
        directory.remove(&format!("{lost}.wal")).expect("removed");
        let (mut journal, report) = Journal::open(directory, 0, 1, |_, _| ()).expect("the journal opens");
        assert_eq!(report.lost_segments, [lost]);
        journal.acknowledge_losses().expect("there is enough space");
        directory = journal.files().clone();
    }
}
