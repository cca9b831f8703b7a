//! A small driver that submits requests and waits for their completions.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use cartwheel_core::datatype::{MergedValue, Mutation, Op, SetOp, State};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::replica::{UpdateError, Write, WriteContent};
use cartwheel_core::storage::{Page, StorageCompletion, StorageError, StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Expiry, Policy, Pruning, Siblings, Value};
use cartwheel_core::{Change, Key, Update};
use cartwheel_store::{Identity, OpenedStore, Store, StoreHandle};
use tempfile::TempDir;

/// Far longer than a working store needs.
const TIMEOUT: Duration = Duration::from_secs(60);

pub const PARTITIONS: u32 = 8;
pub const HOME: NodeId = NodeId(9);

/// Creates a directory on a RAM disk if possible, where syncs are instant.
pub fn temporary_directory() -> TempDir {
    TempDir::new_in("/dev/shm")
        .or_else(|_| TempDir::new())
        .expect("a directory")
}

/// Returns the content of all files below `dir`, by their relative paths.
pub fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for entry in fs::read_dir(dir)
        .expect("a directory")
        .map(|entry| entry.expect("listed"))
    {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            all.extend(
                files(&entry.path())
                    .into_iter()
                    .map(|(path, bytes)| (name.join(path), bytes)),
            );
        } else {
            all.insert(name, fs::read(entry.path()).expect("a file"));
        }
    }
    all
}

pub fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("created");
    for entry in fs::read_dir(from).expect("listed") {
        let entry = entry.expect("listed");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).expect("copied");
        }
    }
}

pub fn identity() -> Identity {
    Identity {
        cluster: "shop".into(),
        node: "alpha".into(),
    }
}

pub fn open(dir: &Path) -> OpenedStore {
    Store::open(dir, &identity()).expect("our own directory")
}

pub fn key(name: &str) -> Key {
    Key::new(b"carts", name.as_bytes())
}

/// Returns a write with an empty context. `hint_home` is the target of its hint, if any.
pub fn put_with_hint(request: u64, value: &str, hint_home: Option<NodeId>) -> Update {
    Update::Coordinate {
        write: Arc::new(Write {
            request: RequestId(request.into()),
            context: Context::EMPTY,
            value: Value::Data(value.as_bytes().to_vec().into()).into(),
            written_at: WallTime(request),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        }),
        earlier_dot: None,
        new_actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: request,
        },
        continuous_since: 1,
        past_entries_max: 10,
        pruning: Pruning::Always,
        hint_home,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    }
}

pub fn put(request: u64, value: &str) -> Update {
    put_with_hint(request, value, None)
}

/// Returns the delete of a client that has read `seen`.
pub fn delete(request: u64, seen: &Siblings, hint_home: Option<NodeId>) -> Update {
    let mut update = put_with_hint(request, "", hint_home);
    if let Update::Coordinate { write, .. } = &mut update {
        let write = Arc::make_mut(write);
        write.context = seen.context();
        write.value = Value::Tombstone.into();
    }
    update
}

/// Returns a change that adds `elements` to a set.
pub fn add(request: u64, elements: impl IntoIterator<Item = String>) -> Update {
    let op = Op::Set(SetOp {
        adds: elements.into_iter().map(Into::into).collect(),
        removes: Vec::new(),
    });
    let mut update = put(request, "");
    if let Update::Coordinate { write, .. } = &mut update {
        Arc::make_mut(write).value = WriteContent::Changed(Arc::new(Mutation { op, context: None }));
    }
    update
}

pub fn elements(siblings: &Siblings) -> BTreeSet<String> {
    match MergedValue::of_any(siblings).as_ref().map(|value| value.state()) {
        Some(State::Set(set)) => set
            .elements()
            .map(|element| String::from_utf8_lossy(element).into_owned())
            .collect(),
        _ => BTreeSet::new(),
    }
}

/// Returns the values as sorted strings.
pub fn values(siblings: &Siblings) -> Vec<String> {
    let data = siblings
        .versions()
        .iter()
        .filter_map(|version| match &version.value {
            Value::Data(data) => Some(String::from_utf8_lossy(data).into_owned()),
            Value::Tombstone | Value::DataType(_) => None,
        });
    let mut values: Vec<String> = data.collect();
    values.sort();
    values
}

/// Removes the unsolicited completions.
pub fn without_holds(mut done: Vec<StorageCompletion>) -> Vec<StorageCompletion> {
    done.retain(|completion| {
        !matches!(
            completion,
            StorageCompletion::Holds { .. } | StorageCompletion::Damaged { .. }
        )
    });
    done
}

pub struct TestStore {
    handle: StoreHandle,
    completions: Receiver<Vec<StorageCompletion>>,
    next: Cell<u64>,
}

pub fn start(dir: &Path) -> TestStore {
    TestStore::start(open(dir))
}

pub fn new_store() -> (TempDir, TestStore) {
    let dir = TempDir::new().expect("a directory");
    let store = start(dir.path());
    (dir, store)
}

impl TestStore {
    pub fn start(opened: OpenedStore) -> Self {
        let (sender, completions) = mpsc::channel();
        // The receiver is gone when a test ends without closing.
        let handle = opened.start(PARTITIONS, move |done| {
            let done = without_holds(done);
            if !done.is_empty() {
                drop(sender.send(done));
            }
        });
        Self {
            handle: handle.expect("threads"),
            completions,
            next: Cell::new(1),
        }
    }

    pub fn submit(&self, op: StorageOp) -> Ticket {
        let ticket = Ticket(self.next.replace(self.next.get() + 1));
        self.handle.submit(StorageRequest { ticket, op });
        ticket
    }

    pub fn receive(&self) -> Vec<StorageCompletion> {
        self.completions.recv_timeout(TIMEOUT).expect("the store answers")
    }

    /// Applies an update, and waits until it is durable.
    pub fn apply(&self, key: &Key, update: Update) -> Result<Result<Change, UpdateError>, StorageError> {
        let ticket = self.submit(StorageOp::Apply {
            key: key.clone(),
            update,
        });
        let mut outcome = None;
        loop {
            for completion in self.receive() {
                match completion {
                    StorageCompletion::Applied { ticket: of, result } if of == ticket => {
                        outcome = Some(result);
                    }
                    StorageCompletion::Synced { through } if through >= ticket => {
                        return outcome.expect("applied before synced");
                    }
                    other => panic!("unexpected {other:?}"),
                }
            }
            if let Some(Err(_) | Ok(Err(_))) = outcome {
                return outcome.expect("just matched");
            }
        }
    }

    /// Like `apply`, but panics unless the store accepts the update.
    #[track_caller]
    pub fn write(&self, key: &Key, update: Update) -> Change {
        self.apply(key, update).expect("stored").expect("applied")
    }

    pub fn read(&self, key: &Key) -> Result<Siblings, StorageError> {
        let ticket = self.submit(StorageOp::Read { key: key.clone() });
        match self.receive().as_slice() {
            [StorageCompletion::Read { ticket: of, result }] if *of == ticket => result.clone(),
            other => panic!("unexpected {other:?}"),
        }
    }

    pub fn hints_for(&self, home: NodeId, after: Option<&Key>, limit: u32) -> Vec<(Key, Siblings)> {
        let ticket = self.submit(StorageOp::ScanHints {
            home,
            after: after.cloned(),
            limit,
        });
        match self.receive().as_slice() {
            [StorageCompletion::Hints { ticket: of, result }] if *of == ticket => {
                result.clone().expect("readable")
            }
            other => panic!("unexpected {other:?}"),
        }
    }

    pub fn keys_with_hint_for(&self, home: NodeId) -> Vec<Key> {
        self.hints_for(home, None, u32::MAX)
            .into_iter()
            .map(|(key, _)| key)
            .collect()
    }

    /// Executes a request that has a single completion.
    pub fn execute(&self, op: StorageOp) -> StorageCompletion {
        self.submit(op);
        let mut completions = self.receive();
        assert_eq!(completions.len(), 1, "unexpected {completions:?}");
        completions.remove(0)
    }

    pub fn page(&self, op: StorageOp) -> Page {
        match self.execute(op) {
            StorageCompletion::Page { result, .. } => result.expect("readable"),
            other => panic!("unexpected {other:?}"),
        }
    }

    /// Reads all pages of at most `limit` records each. Returns their keys and the number of pages.
    pub fn read_pages(&self, limit: u32, scan: impl Fn(Option<Key>, u32) -> StorageOp) -> (Vec<Key>, usize) {
        let mut keys = Vec::new();
        let mut pages = 0;
        let mut after = None;
        loop {
            let page = self.page(scan(after, limit));
            assert!(
                page.records.len() <= limit as usize,
                "{} records",
                page.records.len()
            );
            assert!(
                page.next.is_none() || !page.records.is_empty(),
                "only the last page may be empty"
            );
            keys.extend(page.records.into_iter().map(|(key, _)| key));
            after = page.next;
            pages += 1;
            if after.is_none() {
                return (keys, pages);
            }
        }
    }

    pub fn tombstones(&self) -> Vec<Key> {
        self.read_pages(3, |after, limit| StorageOp::ScanTombstones { after, limit })
            .0
    }

    /// Saves a cluster state, and waits until it is durable.
    pub fn save_cluster(&self, op: StorageOp) -> Result<(), StorageError> {
        match self.execute(op) {
            StorageCompletion::Saved { result, .. } => result,
            other => panic!("unexpected {other:?}"),
        }
    }

    pub fn close(self) {
        self.handle.close().expect("a clean stop");
    }

    pub fn into_handle(self) -> StoreHandle {
        self.handle
    }
}
