//! Tests of the upgrade from the first release, which stored its data with fjall. The data must be complete
//! afterwards, even if the upgrade was interrupted, and damage in the old journal must be reported.

use std::collections::BTreeMap;
use std::process::Command;

use tempfile::TempDir;

use super::*;
use crate::database::{Database, KEYSPACES, Keyspace};
use crate::lifecycle::open::Store;

/// The content of a database, by keyspace.
type Content = BTreeMap<&'static str, BTreeMap<Vec<u8>, Vec<u8>>>;

fn content(database: &Database) -> Content {
    let snapshot = database.snapshot();
    let entries = |keyspace| {
        let entries = snapshot.iter(keyspace).map(|entry| entry.expect("readable"));
        entries
            .map(|(key, value)| (key.to_vec(), value.to_vec()))
            .collect()
    };
    KEYSPACES
        .into_iter()
        .map(|keyspace| (keyspace.name(), entries(keyspace)))
        .collect()
}

fn unpack(archive: &str) -> TempDir {
    let dir = TempDir::new().expect("a directory");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(archive);
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(dir.path())
        .status();
    assert!(unpacked.expect("tar").success());
    dir
}

/// Unpacks a database, and returns it with its expected contents. fjall 3.1.13 wrote each round below as one
/// batch, and flushed the records after rounds 99, 199 and 299. It pads its journal with zeros, which the
/// archive omits.
fn unpack_fjall_database() -> (TempDir, Content) {
    let dir = unpack("src/lifecycle/upgrade/fjall.tar.gz");
    let journal = fs::File::options().write(true).open(dir.path().join("0.jnl"));
    journal
        .and_then(|journal| journal.set_len(1_200_000))
        .expect("padded");
    let mut content: Content = KEYSPACES
        .iter()
        .map(|keyspace| (keyspace.name(), BTreeMap::new()))
        .collect();
    for round in 0..400_u32 {
        for (number, entries) in (0..).zip(content.values_mut()) {
            let key = (round * 7 % 90 + number).to_be_bytes().to_vec();
            // Some values are long enough to be compressed.
            let value = vec![round.to_le_bytes()[0]; (round % 10 * 900) as usize];
            _ = if round % 5 == 4 {
                entries.remove(&key)
            } else {
                entries.insert(key, value)
            };
        }
        if round == 150 {
            content.insert("index", BTreeMap::new());
        }
    }
    (dir, content)
}

/// Converts a database and opens the result. Returns whether all synced batches were readable, and the
/// contents.
fn convert_and_open(from: &Path) -> (bool, Content) {
    let to = TempDir::new().expect("a directory");
    let is_intact = format_1::convert(from, to.path()).expect("converted");
    let (database, found) = Database::open(to.path()).expect("a database");
    assert!(!found.is_loss() && found.torn.is_none(), "{found}");
    (is_intact, content(&database))
}

#[test]
fn tables_and_journal_are_converted() {
    let (dir, written) = unpack_fjall_database();
    assert!(written["records"].len() > 50);
    assert_eq!(convert_and_open(dir.path()), (true, written.clone()));
    assert_eq!(
        convert_and_open(dir.path()),
        (true, written),
        "the old database is unchanged"
    );
}

/// Returns the last file of the old journal, and the length of its content.
fn last_journal_file(database: &Path) -> (PathBuf, usize) {
    let files = fs::read_dir(database)
        .expect("a directory")
        .map(|entry| entry.expect("an entry").path());
    let journal = files
        .filter(|path| path.extension().is_some_and(|extension| extension == "jnl"))
        .max()
        .expect("one");
    let bytes = fs::read(&journal).expect("readable");
    (
        journal,
        bytes.iter().rposition(|byte| *byte != 0).expect("written") + 1,
    )
}

/// fjall refuses to open a journal with such a hole, but the upgrade reads it.
#[test]
fn a_hole_in_the_last_batch_loses_only_that_batch() {
    let (dir, written) = unpack_fjall_database();
    let (path, end) = last_journal_file(dir.path());
    let mut bytes = fs::read(&path).expect("readable");
    bytes.truncate(end);
    bytes[end - 60..end - 20].fill(0);
    fs::write(&path, bytes).expect("written");
    let (is_intact, converted) = convert_and_open(dir.path());
    assert!(is_intact, "the batch was never reported as durable");
    let changed = |name| {
        converted[name]
            .iter()
            .filter(|(key, value)| written[name].get(*key) != Some(*value))
            .count()
    };
    assert!(KEYSPACES.iter().all(|keyspace| changed(keyspace.name()) <= 1));
}

/// For some bit flips, fjall would silently drop all later batches.
#[test]
fn a_flipped_bit_in_the_old_journal_loses_one_batch_and_is_reported() {
    let (dir, written) = unpack_fjall_database();
    let (path, end) = last_journal_file(dir.path());
    let intact = fs::read(&path).expect("readable")[..end].to_vec();
    for offset in (0..15).map(|part| end * part / 20) {
        let mut bytes = intact.clone();
        bytes[offset] ^= 4;
        fs::write(&path, bytes).expect("written");
        let (is_intact, converted) = convert_and_open(dir.path());
        let differ = KEYSPACES
            .iter()
            .any(|keyspace| converted[keyspace.name()] != written[keyspace.name()]);
        assert!(
            !is_intact || !differ,
            "data is missing, but no loss is reported, at {offset} of {end}"
        );
        let lost = written["records"]
            .iter()
            .filter(|(key, value)| converted["records"].get(*key) != Some(*value));
        assert!(lost.count() <= 1, "at {offset} of {end}");
    }
}

fn identity() -> Identity {
    Identity {
        cluster: "shop".into(),
        node: "n1".into(),
    }
}

fn unpack_format_1() -> (TempDir, PathBuf) {
    let parent = unpack("../../cartwheel/tests/real/formats/1/data.tar.gz");
    let dir = parent.path().join("data");
    (parent, dir)
}

#[test]
fn an_interrupted_upgrade_is_completed_by_the_next_start() {
    let (_parent, untouched) = unpack_format_1();
    let (_, store) = Identity::read(&untouched)
        .expect("readable")
        .expect("the path exists");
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
        let upgrade = Upgrade {
            dir: dir.clone(),
            identity: identity(),
            store,
        };
        STEPS[..done]
            .iter()
            .for_each(|step| step(&upgrade).expect("the step succeeds"));
        if done == 1 {
            fs::remove_dir_all(engine::new_directory(&dir).join("records"))
                .expect("the directory is removed");
        }
        assert_eq!(records(&dir), all, "after {done} steps");
        let names = fs::read_dir(&dir)
            .expect("a directory")
            .map(|entry| entry.expect("an entry").file_name());
        let mut names: Vec<String> = names.map(|name| name.to_string_lossy().into_owned()).collect();
        names.sort();
        assert_eq!(
            names,
            [
                "LOCK",
                "boot",
                "cluster",
                "cluster.copy",
                "engine",
                "flight",
                "identity"
            ],
            "after {done} steps"
        );
        let text = fs::read_to_string(Identity::path(&dir)).expect("text");
        assert!(
            text.contains("\nformat = 3\n"),
            "the identity file has format 3: {text}"
        );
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
