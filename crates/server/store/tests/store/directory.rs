//! Tests of directories that the store rejects. Each error says what is wrong, where, and what was expected.

use std::fs;
use std::path::Path;

use cartwheel_store::{Identity, OpenError, Store};
use tempfile::TempDir;

use crate::support::{TestStore, identity, new_store, open, start};

fn open_error(dir: &Path, identity: &Identity) -> OpenError {
    match Store::open(dir, identity) {
        Ok(_) => panic!("{} was opened", dir.display()),
        Err(error) => error,
    }
}

fn create_store() -> TempDir {
    let dir = TempDir::new().expect("a directory");
    start(dir.path()).close();
    dir
}

#[test]
fn a_missing_directory_is_created() {
    let parent = TempDir::new().expect("a directory");
    let dir = parent.path().join("a").join("b");
    TestStore::start(open(&dir)).close();
    assert!(dir.join("identity").exists());
}

#[test]
fn the_data_of_another_cluster_is_refused() {
    let dir = create_store();
    let error = open_error(
        dir.path(),
        &Identity {
            cluster: "bank".into(),
            ..identity()
        },
    );
    assert!(
        matches!(&error, OpenError::OtherCluster { expected, found, .. } if expected == "bank" && found == "shop")
    );
    let path = dir.path().join("identity");
    let message = format!(
        "the data in {} belongs to the cluster \"shop\"; expected \"bank\"",
        path.display()
    );
    assert_eq!(error.to_string(), message);
}

#[test]
fn the_data_of_another_node_is_refused() {
    let dir = create_store();
    let error = open_error(
        dir.path(),
        &Identity {
            node: "beta".into(),
            ..identity()
        },
    );
    assert!(
        matches!(&error, OpenError::OtherNode { expected, found, .. } if expected == "beta" && found == "alpha")
    );
}

#[test]
fn a_refusal_consumes_no_boot_number() {
    let dir = create_store();
    open_error(
        dir.path(),
        &Identity {
            node: "beta".into(),
            ..identity()
        },
    );
    let opened = open(dir.path());
    assert_eq!((opened.number, opened.continuous_since), (2, 1));
}

#[test]
fn the_engine_of_another_node_is_refused() {
    let dir = create_store();
    let other = TempDir::new().expect("a directory");
    let beta = Identity {
        node: "beta".into(),
        ..identity()
    };
    drop(Store::open(other.path(), &beta).expect("a fresh directory"));
    fs::remove_dir_all(dir.path().join("engine")).expect("removed");
    fs::rename(other.path().join("engine"), dir.path().join("engine")).expect("moved");
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(&error, OpenError::OtherNode { path, found, .. } if path.ends_with("engine") && found == "beta")
    );
}

#[test]
fn a_directory_in_use_is_refused_until_it_is_released() {
    let (dir, store) = new_store();
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(&error, OpenError::InUse { path } if path == dir.path()),
        "{error}"
    );
    store.close();
    drop(open(dir.path()));
}

#[test]
fn a_foreign_directory_is_refused_and_not_changed() {
    let dir = TempDir::new().expect("a directory");
    fs::write(dir.path().join("thesis.tex"), "").expect("written");
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(&error, OpenError::Foreign { found, .. } if found == "thesis.tex"),
        "{error}"
    );
    assert_eq!(
        fs::read_dir(dir.path()).expect("listed").count(),
        1,
        "not even a lock file was created"
    );
}

#[test]
fn a_lost_or_edited_identity_is_taken_from_the_engine() {
    let dir = create_store();
    let path = dir.path().join("identity");
    let before = open(dir.path()).store;
    let text = fs::read_to_string(&path).expect("text");
    fs::remove_file(&path).expect("removed");
    let other = cartwheel_store::Identity {
        node: "beta".into(),
        ..identity()
    };
    assert!(matches!(
        open_error(dir.path(), &other),
        OpenError::OtherNode { .. }
    ));
    assert_eq!(open(dir.path()).store, before);
    fs::write(&path, text.replace("node = alpha", "node = alphb")).expect("written");
    assert_eq!(open(dir.path()).store, before);
    assert_eq!(fs::read_to_string(&path).expect("text"), text);
}

#[test]
fn a_file_is_not_a_directory() {
    let dir = TempDir::new().expect("a directory");
    let file = dir.path().join("file");
    fs::write(&file, "").expect("written");
    assert!(matches!(open_error(&file, &identity()), OpenError::NotADirectory { path } if path == file));
}

#[test]
fn a_later_format_is_refused() {
    let dir = create_store();
    let path = dir.path().join("identity");
    let text = fs::read_to_string(&path)
        .expect("text")
        .replace("format = 3", "format = 4");
    // A later format may have another checksum.
    fs::write(&path, text.replace("crc32c = ", "sha1 = ")).expect("written");
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(
            error,
            OpenError::NewerFormat {
                found: 4,
                known: 3,
                ..
            }
        ),
        "{error}"
    );
}

/// With a lower boot count, the store would reissue the same dots.
#[test]
fn an_edited_boot_file_gives_the_store_a_new_id() {
    let dir = create_store();
    let path = dir.path().join("boot");
    let before = open(dir.path()).store;
    let text = fs::read_to_string(&path).expect("text");
    fs::write(&path, text.replace("number = ", "number = 1")).expect("written");
    assert_ne!(open(dir.path()).store, before);
}

#[test]
fn an_engine_without_a_list_of_tables_is_not_treated_as_empty() {
    let dir = create_store();
    fs::remove_file(dir.path().join("engine/records/current")).expect("removed");
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(&error, OpenError::Blocks { path } if path.ends_with("engine")),
        "{error}"
    );
}

#[test]
fn a_damaged_engine_can_be_rebuilt_although_the_identity_file_is_damaged_too() {
    let dir = create_store();
    fs::remove_file(dir.path().join("engine/records/current")).expect("removed");
    fs::write(dir.path().join("identity"), "").expect("written");
    assert!(matches!(
        open_error(dir.path(), &identity()),
        OpenError::Blocks { .. }
    ));
    Store::rebuild(dir.path(), &identity()).expect("rebuilt");
    drop(open(dir.path()));
}

/// A node retries after disk errors, but exits after configuration errors.
#[test]
fn a_journal_that_cannot_be_written_counts_as_a_disk_error() {
    let dir = create_store();
    // The journal writes each new segment to a file with this name.
    let next = dir.path().join("engine/next");
    fs::create_dir(&next).expect("created");
    let error = open_error(dir.path(), &identity());
    assert!(
        matches!(error, OpenError::Engine { .. }) && error.is_disk_problem(),
        "{error}"
    );
    fs::remove_dir(next).expect("removed");
    drop(open(dir.path()));
}

#[test]
fn a_backup_can_be_restored_to_a_path_with_a_trailing_slash() {
    let parent = TempDir::new().expect("a directory");
    let backup = parent.path().join("monday");
    drop(open(&backup));
    let restored = parent.path().join("data/");
    fs::create_dir(&restored).expect("created");
    Store::restore(&backup, &restored, &identity(), |cluster| cluster).expect("restored");
    drop(open(&restored));
}

#[test]
fn files_from_a_crash_during_the_first_open_are_accepted() {
    let dir = TempDir::new().expect("a directory");
    fs::write(dir.path().join("LOCK"), "").expect("written");
    fs::write(dir.path().join("identity.tmp"), "form").expect("written");
    drop(open(dir.path()));

    // A crash a little later leaves the identity file, and an incomplete engine.
    let dir = create_store();
    let engine = dir.path().join("engine");
    fs::rename(&engine, dir.path().join("engine.tmp")).expect("moved");
    drop(open(dir.path()));
}

#[test]
fn a_name_that_is_not_a_line_of_text_is_refused() {
    let dir = TempDir::new().expect("a directory");
    for node in ["", "a\nb", " a"] {
        let error = open_error(
            dir.path(),
            &Identity {
                node: node.into(),
                ..identity()
            },
        );
        assert!(matches!(error, OpenError::Name { what: "node", .. }), "{error}");
    }
}

#[test]
fn a_linked_directory_stays_on_its_disk_when_it_is_set_aside_and_restored() {
    let disk = TempDir::new().expect("a directory");
    let parent = TempDir::new().expect("a directory");
    fs::create_dir(disk.path().join("lost+found")).expect("created");
    let dir = parent.path().join("data");
    std::os::unix::fs::symlink(disk.path(), &dir).expect("linked");
    let first = open(&dir).store;
    assert_eq!(Store::set_aside(&dir.join("")).expect("moved"), dir.join("old-1"));
    assert_ne!(open(&dir).store, first);
    assert_eq!(Store::set_aside(&dir).expect("moved"), dir.join("old-2"));
    Store::restore(&dir.join("old-1"), &dir, &identity(), |cluster| cluster).expect("restored");
    assert_eq!(open(&dir).store, first);
    assert!(dir.is_symlink() && disk.path().join("engine").is_dir());
    assert_eq!(fs::read_dir(parent.path()).expect("listed").count(), 1);
}
