//! A program that writes until it is killed or its store fails, and a check of everything it reported. Every
//! update reported as synced must exist, including additions to large sets. The tombstone index must contain
//! exactly the tombstones. The cluster state must be one that was saved, and no older than the last one
//! reported.
//!
//! The program is this test binary. An environment variable tells it to write instead of running the tests.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use cartwheel_core::Key;
use cartwheel_core::datatype::SMALL_BYTES_MAX;
use cartwheel_core::membership::Cluster;
use cartwheel_core::storage::{StorageCompletion, StorageOp};
use cartwheel_core::version::Siblings;
use cartwheel_store::{OpenedStore, Store};

use crate::kept::{cluster, save};
use crate::support::{TestStore, add, delete, elements, identity, key, put, values};

const DIRECTORY: &str = "CARTWHEEL_STORE_WRITER";
const LAST: &str = "CARTWHEEL_STORE_WRITER_LAST";
const TEST: &str = "writer::writes_until_it_is_killed";
/// Reports start with these prefixes, because the test harness writes to the same output.
const BOOT: &str = "boot ";
const STORE: &str = "store ";
const SYNCED: &str = "synced ";
/// Precedes the ticket of an update that the store rejected, for example because its disk was full.
const REFUSED: &str = "refused ";
/// Precedes the count of a saved cluster state.
const KEPT: &str = "kept ";
const IN_FLIGHT: u64 = 40;
/// The additions within each range of this many tickets go to the same set.
const TICKETS_PER_SET: u64 = 200;
/// The cap on the memory for new writes. It is small, to cause flushes and merges.
const MEMORY_MAX: u64 = 64 << 10;

/// Returns the command that runs the program in `dir`, under the command line `tracer` if that is not empty.
/// The program exits after `last` tickets have been synced.
pub fn program(dir: &Path, tracer: &[&OsStr], last: u64) -> Command {
    let this = std::env::current_exe().expect("this binary");
    let arguments = [
        this.as_os_str(),
        "--exact".as_ref(),
        TEST.as_ref(),
        "--nocapture".as_ref(),
    ];
    let mut all = tracer.iter().copied().chain(arguments);
    let mut command = Command::new(all.next().expect("a program"));
    command.args(all).env(DIRECTORY, dir).env(LAST, last.to_string());
    command
}

/// Does nothing unless the environment variable is set.
#[test]
fn writes_until_it_is_killed() {
    if let Some(dir) = std::env::var_os(DIRECTORY) {
        let last = std::env::var(LAST)
            .expect("the parent sets this variable too")
            .parse()
            .expect("a number");
        write(&PathBuf::from(dir), last);
    }
}

/// Everything that the program has reported.
#[derive(Clone, Debug, Default)]
pub struct Promises {
    boot: u64,
    /// `None` until the program has reported its store ID.
    store: Option<u64>,
    /// The last synced ticket of each boot.
    through: BTreeMap<u64, u64>,
    /// The boots and tickets of rejected updates.
    refused: BTreeSet<(u64, u64)>,
    /// The count of the last cluster state that was saved.
    kept: u64,
}

impl Promises {
    pub fn begin_boot(&mut self) {
        self.boot = 0;
    }

    pub fn read_line(&mut self, line: &str) {
        let number = |prefix| {
            line.strip_prefix(prefix)
                .and_then(|number: &str| number.parse().ok())
        };
        if let Some(through) = number(SYNCED) {
            self.through.insert(self.boot, through);
        }
        self.refused
            .extend(number(REFUSED).map(|ticket| (self.boot, ticket)));
        self.boot = number(BOOT).unwrap_or(self.boot);
        self.store = number(STORE).or(self.store);
        self.kept = number(KEPT).unwrap_or(self.kept);
    }

    /// Returns the last synced ticket of the current boot.
    pub fn through(&self) -> u64 {
        self.through.get(&self.boot).copied().unwrap_or(0)
    }

    /// Checks that the store contains everything that was reported.
    pub fn check(&self, opened: OpenedStore) {
        assert!(
            self.store.is_none_or(|store| store == opened.store.0),
            "nothing is lost, so it is the same store"
        );
        let state = opened.cluster.as_ref().map_or(0, |cluster| cluster.staged.count);
        assert!(
            state >= self.kept,
            "state {state}, although {} was saved",
            self.kept
        );
        let store = TestStore::start(opened);
        let mut tombstones: Vec<Key> = Vec::new();
        for (boot, through) in &self.through {
            let is_promised = |ticket: &u64| !is_state(*ticket) && !self.refused.contains(&(*boot, *ticket));
            for ticket in (1..=*through).filter(is_promised) {
                let name = name(*boot, ticket);
                if is_addition(ticket) {
                    let set = store.read(&set_key(*boot, ticket)).expect("readable");
                    assert!(
                        elements(&set).contains(&name),
                        "the element {name} of {through} is missing"
                    );
                    continue;
                }
                let siblings = store.read(&key(&name)).expect("readable");
                let expected = if is_delete(ticket) {
                    vec![]
                } else {
                    vec![name.clone()]
                };
                assert!(
                    !siblings.is_empty() && values(&siblings) == expected,
                    "{name} of {through} is missing"
                );
            }
            let candidates = (1..=through + IN_FLIGHT).map(|ticket| key(&name(*boot, ticket)));
            tombstones.extend(candidates.filter(|key| {
                store
                    .read(key)
                    .is_ok_and(|siblings| !siblings.is_empty() && !siblings.is_found())
            }));
        }
        tombstones.sort();
        let all_tombstones = store.tombstones();
        assert!(
            all_tombstones
                .iter()
                .all(|key| store.read(key).is_ok_and(|siblings| !siblings.is_found()))
        );
        let indexed: Vec<Key> = all_tombstones
            .into_iter()
            .filter(|key| tombstones.contains(key))
            .collect();
        assert_eq!(indexed, tombstones);
    }
}

fn is_delete(ticket: u64) -> bool {
    ticket.is_multiple_of(3)
}

fn is_addition(ticket: u64) -> bool {
    ticket % 6 == 1
}

fn set_key(boot: u64, ticket: u64) -> Key {
    key(&format!("set-{boot}-{}", ticket / TICKETS_PER_SET))
}

/// Returns whether `ticket` saves a cluster state.
fn is_state(ticket: u64) -> bool {
    ticket.is_multiple_of(7)
}

/// Returns the `n`th cluster state that the program saves in this boot.
fn state(boot: u64, n: u64) -> Cluster {
    let mut state = cluster(3);
    state.staged.count = boot * 1_000_000 + n;
    state
}

/// Returns the key that the program writes under `ticket` in this boot. The value is the same text.
fn name(boot: u64, ticket: u64) -> String {
    format!("{boot}-{ticket}")
}

/// Keeps writes in flight and reports each synced ticket up to `last`, then exits as if killed. Also exits if
/// the store fails or cannot be opened, because a node would then reopen it.
fn write(dir: &Path, last: u64) -> ! {
    let Ok(opened) = Store::open(dir, &identity()) else {
        std::process::exit(0)
    };
    opened.set_memory_max(MEMORY_MAX);
    let boot = opened.number;
    if boot.is_multiple_of(2) {
        // There is just enough free space for writes, so the store compacts itself.
        let disk = rustix::fs::statvfs(dir).expect("a disk");
        opened.keep_free(disk.f_bavail * disk.f_frsize / 5 * 4);
    }
    // Start a new line, because the test harness has written to this one.
    report(&format!("\n{STORE}{}\n{BOOT}{boot}", opened.store.0));
    let store = TestStore::start(opened);
    let mut submitted = 0;
    let mut completed = 0;
    let mut states = 0;
    let mut saved = 0;
    while completed < last {
        while submitted < completed + IN_FLIGHT {
            submitted += 1;
            if is_state(submitted) {
                states += 1;
                store.submit(save(state(boot, states)));
                continue;
            }
            let name = name(boot, submitted);
            if is_addition(submitted) {
                // The first additions make the set large, so that the later ones are journaled as deltas.
                let padding =
                    (submitted % TICKETS_PER_SET < 12).then(|| "x".repeat(SMALL_BYTES_MAX as usize));
                let update = add(submitted, padding.into_iter().chain([name]));
                store.submit(StorageOp::Apply {
                    key: set_key(boot, submitted),
                    update,
                });
                continue;
            }
            let write = put(submitted, &name);
            let update = if is_delete(submitted) {
                delete(submitted, &Siblings::default(), None)
            } else {
                write
            };
            store.submit(StorageOp::Apply {
                key: key(&name),
                update,
            });
        }
        for completion in store.receive() {
            match completion {
                StorageCompletion::Synced { through: now } => {
                    completed = completed.max(now.0);
                    report(&format!("{SYNCED}{}", now.0));
                }
                StorageCompletion::Applied {
                    ticket,
                    result: Err(_),
                } => {
                    completed = completed.max(ticket.0);
                    report(&format!("{REFUSED}{}", ticket.0));
                }
                StorageCompletion::Saved { result, .. } => {
                    saved += 1;
                    if result.is_ok() {
                        report(&format!("{KEPT}{}", state(boot, saved).staged.count));
                    }
                }
                StorageCompletion::SyncFailed => std::process::exit(0),
                _ => {}
            }
        }
    }
    std::process::exit(0)
}

/// Prints a line. A test can make any system call fail, even this one, so it is retried.
fn report(line: &str) {
    let mut stdout = std::io::stdout().lock();
    let mut print = || writeln!(stdout, "{line}").and_then(|()| stdout.flush());
    assert!((0..3).any(|_| print().is_ok()), "the parent reads");
}
