//! Power cuts after any operation, even during recovery from the previous cut. No synced batch may be lost,
//! and a power cut must never be reported as disk corruption.

use cartwheel_journal::Journal;
use cartwheel_journal::simulated_disk::{Directory, PowerCut};

use crate::support::{Model, Rng};

const IMAGES: u64 = 5_000;
const CUTS: usize = 4;

#[test]
#[ignore = "second tier: slow"]
fn synced_batches_survive_every_power_cut() {
    for seed in 0..IMAGES {
        survives_cuts(seed, |_, _| ());
    }
}

#[test]
#[ignore = "second tier: slow"]
fn synced_batches_survive_failed_syncs_and_full_disks_before_a_power_cut() {
    for seed in 0..IMAGES {
        survives_cuts(seed, |directory, rng| match rng.below(3) {
            0 => directory.fail_sync_after(rng.below(20) as u64),
            1 => directory.limit(Some(directory.bytes() + rng.below(60_000))),
            _ => {}
        });
    }
}

#[test]
fn a_journal_that_has_failed_stays_failed() {
    let mut directory = Journal::create(Directory::default(), 1, 7)
        .expect("the journal is created")
        .files()
        .clone();
    directory.cut_power_after(20);
    let mut model = Model::default();
    let (mut journal, _) = model.reopen(directory, 8);
    journal.begin().expect("the power is still on");
    write_until_failure(&mut journal, &mut model, &mut Rng(1));

    for result in [journal.begin(), journal.sync()] {
        assert!(format!("{result:?}").contains("must be reopened"), "{result:?}");
    }
}

/// Runs a program that crashes [`CUTS`] times, usually from a power cut. `prepare` can inject disk faults
/// before each run.
fn survives_cuts(seed: u64, prepare: impl Fn(&mut Directory, &mut Rng)) {
    let mut rng = Rng(seed);
    let mut model = Model::default();
    let journal = Journal::create(Directory::default(), 1, 7).expect("the journal is created");
    let mut directory = journal.files().clone();
    for _ in 0..CUTS {
        let salt = u32::try_from(rng.below(1 << 32)).expect("32 bits");
        directory.limit(None);
        prepare(&mut directory, &mut rng);
        directory.cut_power_after(rng.below(60) as u64);
        let (mut journal, _) = model.reopen(directory, salt);
        if journal.begin().is_ok() {
            // All batches that were read are durable from now on.
            model.synced = model.synced.max(journal.last_sequence());
            write_until_failure(&mut journal, &mut model, &mut rng);
        }
        // One time in four, only the process is killed, so the next process sees writes that may not be on
        // disk.
        directory = journal.files().clone();
        if rng.below(4) > 0 {
            directory =
                directory.after_power_cut(PowerCut::draw(directory.unsynced(), |limit| rng.below(limit)));
        }
    }
    directory.limit(None);
    model.reopen(directory, 9);
}

/// Runs operations until the journal fails, at most 30 of them.
fn write_until_failure(journal: &mut Journal<Directory>, model: &mut Model, rng: &mut Rng) {
    for _ in 0..30 {
        match model.step(journal, rng) {
            Ok(()) | Err(cartwheel_journal::FileError::NoRoom) => {}
            Err(_) => return,
        }
    }
}
