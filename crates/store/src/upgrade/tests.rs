//! Tests the upgrade from the first release, which stored its data with the library fjall. The data must be complete
//! afterwards, even if the upgrade was interrupted. Damage in the old journal must be reported.

use std::collections::BTreeMap;
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::database::{Database, KEYSPACES, Keyspace};
use crate::open::Store;

/// The content of a database, by keyspace.
type Content = BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>;

fn content(database: &Database) -> Content {
    let snapshot = database.snapshot();
    let entries = |keyspace| {
        let entries = snapshot.iter(keyspace).map(|entry| entry.expect("readable"));
        entries.map(|(key, value)| (key.to_vec(), value.to_vec())).collect()
    };
    KEYSPACES.into_iter().map(|keyspace| (keyspace.name(), entries(keyspace))).collect()
}

fn unpack(archive: &str) -> TempDir {
    let dir = TempDir::new().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(archive);
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
    assert!(unpacked.expect("tar").success());
    dir
}

/// fjall 3.1.13 has written these rounds as one batch each, and has flushed the records after the rounds 99, 199 and 299. It pads
/// its journal with zeros, which the archive lacks.
fn unpack_fjall_database() -> (TempDir, Content) {
    let dir = unpack("src/upgrade/fjall.tar.gz");
    let journal = fs::File::options().write(true).open(dir.path().join("0.jnl"));
    journal.and_then(|journal| journal.set_len(1_200_000)).expect("padded");
    let mut content: Content = KEYSPACES.iter().map(|it| (it.name(), BTreeMap::new())).collect();
    for round in 0..400_u32 {
        for (number, entries) in (0..).zip(content.values_mut()) {
            let key = (round * 7 % 90 + number).to_be_bytes().to_vec();
            // Some values are long enough to be compressed.
            let value = vec![round.to_le_bytes()[0]; (round % 10 * 900) as usize];
            _ = if round % 5 == 4 { entries.remove(&key) } else { entries.insert(key, value) };
        }
        if round == 150 {
            content.insert("index", BTreeMap::new());
        }
    }
    (dir, content)
}

/// Converts a database and opens the result. It returns whether all synced batches could be read, and the content.
fn convert_and_open(from: &Path) -> (bool, Content) {
    let to = TempDir::new().expect("a directory");
    let is_whole = format_1::convert(from, to.path()).expect("converted");
    let (database, found) = Database::open(to.path()).expect("a database");
    assert!(!found.is_loss() && found.torn.is_none(), "{found}");
    (is_whole, content(&database))
}

#[test]
fn tables_and_journal_are_converted() {
    let (dir, written) = unpack_fjall_database();
    assert!(written["records"].len() > 50);
    assert_eq!(convert_and_open(dir.path()), (true, written.clone()));
    assert_eq!(convert_and_open(dir.path()), (true, written), "the old one is as it was");
}

/// Returns the last file of the old journal, and the length of its content.
fn last_journal_file(database: &Path) -> (PathBuf, usize) {
    let files = fs::read_dir(database).expect("a directory").map(|entry| entry.expect("an entry").path());
    let journal = files.filter(|path| path.extension().is_some_and(|it| it == "jnl")).max().expect("one");
    let bytes = fs::read(&journal).expect("readable");
    (journal, bytes.iter().rposition(|byte| *byte != 0).expect("written") + 1)
}

/// The library fjall refuses to open a journal with such a hole, but the upgrade reads it.
#[test]
fn a_hole_in_the_last_batch_loses_only_that_batch() {
    let (dir, written) = unpack_fjall_database();
    let (path, end) = last_journal_file(dir.path());
    let mut bytes = fs::read(&path).expect("readable");
    bytes.truncate(end);
    bytes[end - 60..end - 20].fill(0);
    fs::write(&path, bytes).expect("written");
    let (is_whole, converted) = convert_and_open(dir.path());
    assert!(is_whole, "the batch was never reported as durable");
    let changed =
        |name| converted[name].iter().filter(|(key, value)| written[name].get(*key) != Some(*value)).count();
    assert!(KEYSPACES.iter().all(|it| changed(it.name()) <= 1));
}

/// For some flipped bits, the library fjall would drop all later batches without an error.
#[test]
fn a_flipped_bit_in_the_old_journal_loses_one_batch_and_is_reported() {
    let (dir, written) = unpack_fjall_database();
    let (path, end) = last_journal_file(dir.path());
    let whole = fs::read(&path).expect("readable")[..end].to_vec();
    for place in (0..15).map(|part| end * part / 20) {
        let mut bytes = whole.clone();
        bytes[place] ^= 4;
        fs::write(&path, bytes).expect("written");
        let (is_whole, converted) = convert_and_open(dir.path());
        let differ = KEYSPACES.iter().any(|it| converted[it.name()] != written[it.name()]);
        assert!(!is_whole || !differ, "data is missing, but no loss is reported, at {place} of {end}");
        let lost =
            written["records"].iter().filter(|(key, value)| converted["records"].get(*key) != Some(*value));
        assert!(lost.count() <= 1, "at {place} of {end}");
    }
}

fn identity() -> Identity {
    Identity { cluster: "shop".into(), node: "n1".into() }
}

fn unpack_format_1() -> (TempDir, PathBuf) {
    let parent = unpack("../cartwheel/tests/real/formats/1/data.tar.gz");
    let dir = parent.path().join("data");
    (parent, dir)
}

#[test]
fn an_interrupted_upgrade_is_completed_by_the_next_start() {
    let (_parent, untouched) = unpack_format_1();
    let (_, store) = Identity::read(&untouched).expect("readable").expect("the path exists");
    let records = |dir: &Path| {
        let opened = Store::open(dir, &identity()).expect("the store opens");
        assert_eq!(
            (opened.store, opened.hint_totals.len()),
            (store, 1),
            "the store keeps its id and its hints"
        );
        let mut records = BTreeMap::new();
        opened.tamper(Keyspace::Records.name(), |stored| records.clone_from(stored));
        records
    };
    let all = records(&untouched);
    assert!(all.len() > 4);
    for done in 0..=STEPS.len() {
        let (_parent, dir) = unpack_format_1();
        let upgrade = Upgrade { dir: dir.clone(), identity: identity(), store };
        STEPS[..done].iter().for_each(|step| step(&upgrade).expect("the step succeeds"));
        if done == 1 {
            fs::remove_dir_all(engine::new_directory(&dir).join("records"))
                .expect("the directory is removed");
        }
        assert_eq!(records(&dir), all, "after {done} steps");
        let names =
            fs::read_dir(&dir).expect("a directory").map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<String> = names.map(|name| name.to_string_lossy().into_owned()).collect();
        names.sort();
        assert_eq!(
            names,
            ["LOCK", "boot", "cluster", "cluster.copy", "engine", "flight", "identity"],
            "after {done} steps"
        );
        let text = fs::read_to_string(Identity::path(&dir)).expect("text");
        assert!(text.contains("\nformat = 3\n"), "the identity file names format 3: {text}");
    }
}

#[test]
fn a_store_that_lost_batches_of_the_old_journal_gets_a_new_id() {
    let (_parent, dir) = unpack_format_1();
    let (_, store) = Identity::read(&dir).expect("readable").expect("the path exists");
    let (path, end) = last_journal_file(&engine::directory(&dir));
    let mut bytes = fs::read(&path).expect("readable");
    bytes[end / 2] ^= 1;
    fs::write(&path, bytes).expect("written");
    let opened = Store::open(&dir, &identity()).expect("the store opens");
    assert_ne!(opened.store, store);
    assert!(opened.cluster.is_some() && crate::database::Gaps::read(opened.engine.path()).is_some());
}
