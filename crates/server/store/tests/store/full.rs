//! Tests with a disk that is full of the store's own data.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use cartwheel_core::storage::StorageError;

use crate::support::{TestStore, delete, key, open, put, temporary_directory};

const KEYS: u64 = 3_000;
/// The cap, in bytes, on the memory for new writes and on the size of a table.
const MEMORY_MAX: u64 = 1 << 16;
/// Far longer than a working store needs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the size of all files in `dir`. Tables may be deleted while they are counted.
fn bytes_in(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let size = |path: &Path| {
        if path.is_dir() {
            bytes_in(path)
        } else {
            fs::metadata(path).map_or(0, |file| file.len())
        }
    };
    entries.map(|entry| size(&entry.path())).sum()
}

/// Starts a store whose reserve is larger than the free space, but less than twice as large.
fn start_on_full_disk(dir: &Path) -> TestStore {
    let disk = rustix::fs::statvfs(dir).expect("a disk");
    let opened = open(dir);
    opened.set_memory_max(MEMORY_MAX);
    opened.keep_free(disk.f_bavail * disk.f_frsize / 2 * 3);
    TestStore::start(opened)
}

#[test]
#[ignore = "second tier: slow"]
fn a_full_disk_accepts_deletes_which_free_space() {
    let dir = temporary_directory();
    let opened = open(dir.path());
    opened.set_memory_max(MEMORY_MAX);
    let store = TestStore::start(opened);
    for n in 0..KEYS {
        // The text is incompressible.
        let value: String = (n * 256..(n + 1) * 256)
            .map(|word| format!("{:016x}", (word + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15)))
            .collect();
        store.write(&key(&n.to_string()), put(n, &value));
    }
    store.close();
    let tables = dir.path().join("engine/records");
    let before = bytes_in(&tables);

    let store = start_on_full_disk(dir.path());
    assert_eq!(
        store.apply(&key("new"), put(KEYS, "milk")),
        Err(StorageError::Failed)
    );
    for n in 0..KEYS {
        let key = key(&n.to_string());
        let seen = store.read(&key).expect("readable");
        store.write(&key, delete(KEYS + n, &seen, None));
    }
    let began = Instant::now();
    while bytes_in(&tables) > before / 4 {
        assert!(
            began.elapsed() < TIMEOUT,
            "{} of {before} bytes are left",
            bytes_in(&tables)
        );
        assert_eq!(
            store.apply(&key("new"), put(KEYS, "milk")),
            Err(StorageError::Failed)
        );
    }
    assert_eq!(store.tombstones().len() as u64, KEYS);
}

/// A process is killed before its last sync, and the next one starts on a full disk. The last write is
/// readable, but may exist only in the page cache.
#[test]
#[cfg(target_os = "linux")]
fn the_last_write_before_a_start_on_a_full_disk_does_not_count_as_durable() {
    use std::fs::File;
    use std::os::unix::fs::symlink;
    use std::sync::mpsc;

    use cartwheel_core::Update;
    use cartwheel_core::storage::StorageCompletion;
    use cartwheel_core::version::Policy;

    use crate::support::{PARTITIONS, start};

    let dir = temporary_directory();
    let opened = open(dir.path());
    let id = opened.store;
    let store = TestStore::start(opened);
    let written = store.write(&key("alice"), put(1, "milk")).siblings;
    drop(store);
    let engine = dir.path().join("engine");
    let merge = Update::Merge {
        siblings: written,
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    // The journal writes each new segment under this name first.
    symlink("/dev/full", engine.join("next")).expect("created");
    let (sender, completions) = mpsc::channel();
    let handle = open(dir.path())
        .start(PARTITIONS, move |done| drop(sender.send(done)))
        .expect("threads");
    let at_start = completions.recv().expect("sent at the start");
    let [
        StorageCompletion::Holds { commits: found },
        StorageCompletion::Holds { commits: durable },
    ] = at_start[..]
    else {
        panic!("{at_start:?}")
    };
    assert_eq!(
        durable + 1,
        found,
        "the store has found everything, so it is not a stale copy"
    );
    drop(handle);
    let store = start(dir.path());
    assert!(store.read(&key("alice")).expect("readable").is_found());
    assert_eq!(
        store.apply(&key("alice"), merge.clone()),
        Err(StorageError::Failed),
        "it changes nothing"
    );
    assert!(store.into_handle().close().is_err(), "not everything is durable");
    fs::remove_file(engine.join("next")).expect("removed");

    // Simulate a power cut. The write and the seal after it take one page each.
    let journal = File::options()
        .write(true)
        .open(engine.join("2.wal"))
        .expect("the last segment");
    journal
        .set_len(journal.metadata().expect("metadata").len() - 2 * 4096)
        .expect("truncated");
    let opened = open(dir.path());
    assert_eq!(opened.store, id, "nothing durable is lost");
    let store = TestStore::start(opened);
    assert!(!store.read(&key("alice")).expect("readable").is_found());
    store.write(&key("alice"), merge);
}
