//! Restores that are interrupted or fail.

use std::fs;
use std::path::{Path, PathBuf};

use cartwheel_store::{OpenError, RestoreError, Store};
use tempfile::TempDir;

use crate::support::{identity, open};

struct Machine {
    backup: PathBuf,
    data: PathBuf,
    beside: PathBuf,
    inside: PathBuf,
    _root: TempDir,
}

impl Machine {
    fn with_backup() -> Self {
        let root = TempDir::new().expect("a directory");
        let backup = root.path().join("monday");
        drop(open(&backup));

        let data = root.path().join("data");
        let inside = data.join("restore.partial");
        Self {
            backup,
            data,
            inside,
            beside: root.path().join("data.partial"),
            _root: root,
        }
    }

    fn restore_to(&self, dir: &Path) -> Result<(), RestoreError> {
        Store::restore(&self.backup, dir, &identity(), |cluster| cluster)
    }

    /// Asserts that the store does not open, and returns what the error advises to delete.
    fn assert_refuses_to_open(&self) -> Vec<PathBuf> {
        match Store::open(&self.data, &identity()).map(drop) {
            Err(OpenError::UnfinishedRestore { leftovers, .. }) => leftovers,
            other => panic!("{other:?}"),
        }
    }

    fn assert_opens_only_after_another_restore(&self) {
        self.assert_refuses_to_open();
        self.restore_to(&self.data).expect("restored");
        assert!(!self.inside.exists() && !self.beside.exists());
        assert_eq!(open(&self.data).store, open(&self.backup).store);
    }
}

#[test]
fn a_restore_that_was_killed_while_copying_can_be_repeated() {
    for is_data_created_later in [false, true] {
        let machine = Machine::with_backup();
        fs::create_dir_all(machine.beside.join("engine")).expect("created");
        if is_data_created_later {
            fs::create_dir(&machine.data).expect("created");
        }
        machine.assert_opens_only_after_another_restore();
    }
}

#[test]
fn a_restore_that_was_killed_while_moving_its_entries_can_be_repeated() {
    for moved in [&[][..], &["boot"], &["engine"], &["boot", "engine"]] {
        let machine = Machine::with_backup();
        machine.restore_to(&machine.inside).expect("copied");
        for name in moved {
            fs::rename(machine.inside.join(name), machine.data.join(name)).expect("moved");
        }
        assert_eq!(machine.assert_refuses_to_open().len(), 1 + moved.len());
        machine.assert_opens_only_after_another_restore();
    }
}

#[test]
fn a_failed_restore_frees_its_space_and_blocks_the_start_until_it_is_given_up() {
    let machine = Machine::with_backup();
    std::os::unix::fs::symlink("nowhere", machine.backup.join("unreadable")).expect("linked");
    machine
        .restore_to(&machine.data)
        .expect_err("a file cannot be copied");

    for leftover in machine.assert_refuses_to_open() {
        fs::remove_dir(leftover).expect("it is empty");
    }
    assert_eq!(open(&machine.data).number, 1);
}

#[test]
fn data_that_was_put_back_is_kept_and_can_be_quarantined() {
    let machine = Machine::with_backup();
    let store = open(&machine.data).store;
    machine.restore_to(&machine.inside).expect("copied");
    machine.restore_to(&machine.beside).expect("copied");

    assert!(matches!(
        machine.restore_to(&machine.data),
        Err(RestoreError::Occupied { .. })
    ));
    assert_eq!(open(&machine.data).store, store);

    Store::set_aside(&machine.data).expect("moved");
    assert_ne!(open(&machine.data).store, store);
}

#[test]
fn a_restore_deletes_neither_foreign_files_nor_its_source() {
    let mut machine = Machine::with_backup();
    machine.restore_to(&machine.inside).expect("copied");
    fs::write(machine.data.join("notes"), "").expect("written");
    assert!(matches!(
        machine.restore_to(&machine.data),
        Err(RestoreError::Occupied { .. })
    ));

    machine.backup = machine.inside.clone();
    assert!(matches!(
        machine.restore_to(&machine.data),
        Err(RestoreError::Staged { .. })
    ));
}
