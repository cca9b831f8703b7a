//! Tests of the journal on a disk that works, or at least reports its errors.

use cartwheel_journal::simulated_disk::{Directory, PowerCut};
use cartwheel_journal::{FileError, Files, Journal};

use crate::support::{Model, Rng};

fn new_journal() -> Journal<Directory> {
    Journal::create(Directory::default(), 1, 3).expect("a new journal")
}

fn write_synced(journal: &mut Journal<Directory>, batch: &[u8]) -> Result<u64, FileError> {
    let sequence = journal.write(|payload| payload.extend_from_slice(batch))?;
    journal.sync()?;
    Ok(sequence)
}

fn read_batches(directory: Directory) -> Vec<(u64, Vec<u8>)> {
    let mut read = Vec::new();
    Journal::open(directory, 0, 1, |sequence, payload| {
        read.push((sequence, payload.to_vec()));
    })
    .expect("read");
    read
}

#[test]
fn after_a_failed_sync_the_batch_is_durable_in_a_new_file() {
    let mut journal = new_journal();
    let mut directory = journal.files().clone();
    directory.fail_sync_after(2);
    (journal, _) = Journal::open(directory, 0, 9, |_, _| ()).expect("read");
    journal.begin().expect("the first two syncs work");
    assert_eq!(
        write_synced(&mut journal, b"milk"),
        Ok(1),
        "the third one does not, and the batch is rewritten"
    );
    assert_eq!(write_synced(&mut journal, b"bread"), Ok(2));
    let after = journal.files().after_power_cut(PowerCut::Nothing);
    assert_eq!(
        read_batches(after),
        [(1, b"milk".to_vec()), (2, b"bread".to_vec())]
    );
}

#[test]
fn a_full_disk_refuses_only_batches_that_do_not_fit() {
    let mut directory = new_journal().files().clone();
    directory.limit(Some(directory.bytes() + 30_000));
    let (mut journal, _) = Journal::open(directory, 0, 9, |_, _| ()).expect("read");
    assert_eq!(write_synced(&mut journal, b"milk"), Ok(1));
    assert_eq!(write_synced(&mut journal, &[7; 50_000]), Err(FileError::NoRoom));
    assert_eq!(write_synced(&mut journal, b"bread"), Ok(2), "a smaller one fits");
    assert_eq!(
        read_batches(journal.files().clone()),
        [(1, b"milk".to_vec()), (2, b"bread".to_vec())]
    );
}

#[test]
fn a_journal_opens_on_a_full_disk_and_accepts_batches_when_there_is_room() {
    let mut journal = new_journal();
    write_synced(&mut journal, b"milk").expect("written");
    let mut directory = journal.files().clone();
    directory.limit(Some(directory.bytes()));
    let (mut journal, report) = Journal::open(directory, 0, 9, |_, _| ()).expect("read");
    assert!(!report.is_loss());
    assert_eq!(journal.begin(), Err(FileError::NoRoom));
    assert_eq!(write_synced(&mut journal, b"bread"), Err(FileError::NoRoom));
    let mut directory = journal.files().clone();
    directory.limit(None);
    let (mut journal, _) = Journal::open(directory, 0, 9, |_, _| ()).expect("read");
    assert_eq!(write_synced(&mut journal, b"bread"), Ok(2));
}

#[test]
fn retired_segments_are_reused() {
    let mut journal = new_journal();
    let mut rng = Rng(1);
    let mut model = Model::default();
    let mut sizes = Vec::new();
    for _ in 0..20 {
        (0..10).for_each(|_| model.write(&mut journal, &mut rng).expect("written"));
        let old = journal.rotate().expect("rotated");
        model.checkpoint = model.synced;
        assert!(journal.bytes() <= 8_192, "a restart has little to replay");
        journal.retire(old).expect("retired");
        sizes.push(journal.files().list().expect("listed").len());
    }
    assert_eq!(sizes, [3; 20], "a segment, the spare, and the `segments` file");
    for _ in 0..2 {
        journal.remove_spare().expect("removed, or not there any more");
        assert_eq!(journal.files().list().expect("listed").len(), 2);
    }
    model.write(&mut journal, &mut rng).expect("written");
    let directory = journal.files().clone();
    let (journal, _) = model.reopen(directory, 5);
    assert_eq!(journal.last_sequence(), 201);
}

#[test]
fn frames_inside_a_payload_are_ignored() {
    let mut inner = new_journal();
    (0..5).for_each(|_| drop(write_synced(&mut inner, b"inner")));
    let copy = inner.files().read("1.wal", 0..u64::MAX).expect("read");
    let mut journal = Journal::create(Directory::default(), 1, 4).expect("a new journal");
    write_synced(&mut journal, b"milk").expect("written");
    // The copy is aligned with the pages of the outer journal.
    write_synced(&mut journal, &[&[0; 4096 - 20][..], &copy].concat()).expect("written");
    let mut directory = journal.files().clone();
    directory.damage("1.wal", |bytes| bytes[4 * 4096] ^= 1);
    let mut read = Vec::new();
    let (_, report) = Journal::open(directory, 0, 1, |sequence, _| read.push(sequence)).expect("read");
    assert_eq!((read, report.damaged), (vec![1], vec![(2, 2)]));
}

#[test]
fn a_batch_that_the_next_start_may_find_is_not_refused_for_lack_of_room() {
    let mut journal = new_journal();
    journal.write(|payload| payload.push(1)).expect("written");
    let bytes = journal.files().bytes();
    journal.files_mut().limit(Some(bytes));
    journal.files_mut().fail_sync_after(0);
    assert!(matches!(journal.sync(), Err(FileError::Failed(_))));
}
