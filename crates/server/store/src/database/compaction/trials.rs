//! Seeded trials that fill a small disk, turn much of its data into garbage, and expect writes to resume.
//! `CARTWHEEL_DISK_TRIALS=0..100` selects the seeds.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use tempfile::TempDir;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::database::disk_space::AllowedUpdates;
use crate::database::{Batch, Builder, Database, Entry, Keyspace, Slice};
use crate::error::EngineError;
use crate::testing::directory;

const MIB: u64 = 1 << 20;
const RESERVE_BYTES: u64 = 8 * MIB;
const BATCH_BYTES: u64 = 128 << 10;
/// Far longer than a working store needs.
const TIMEOUT: Duration = Duration::from_mins(2);

/// A tmpfs in the mount namespace of a child process.
struct SmallDisk {
    owner: Child,
    path: PathBuf,
    _mount_point: TempDir,
}

impl SmallDisk {
    fn new(bytes: u64) -> Self {
        let mount_point = directory();
        let script = format!(r#"mount -t tmpfs -o size={bytes} tmpfs "$0" && echo && exec cat"#);
        let mut owner = Command::new("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", &script])
            .arg(mount_point.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare is installed");
        owner
            .stdout
            .as_mut()
            .expect("a pipe")
            .read_exact(&mut [0])
            .expect("the disk is mounted");
        let path = format!("/proc/{}/root{}", owner.id(), mount_point.path().display()).into();
        Self {
            owner,
            path,
            _mount_point: mount_point,
        }
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // Waiting closes the input of `cat`.
        drop(self.owner.wait());
    }
}

#[derive(Clone, Copy, Debug)]
struct Plan {
    seed: u64,
    disk_bytes: u64,
    value_bytes: u64,
    /// Whether keys arrive one partition after another, as in a handoff.
    writes_partitions: bool,
    removes_partitions: bool,
    /// Whether values are rewritten on the full disk, as when their hints are delivered.
    rewrites: bool,
    /// How much another program takes once the garbage is there.
    foreign_bytes: u64,
}

impl Plan {
    fn draw(seed: u64) -> Self {
        let draw = |name: &str, options: &[u64]| {
            options[(xxh3_64_with_seed(name.as_bytes(), seed) % options.len() as u64) as usize]
        };
        Self {
            seed,
            disk_bytes: draw("disk", &[80, 96, 128, 256]) * MIB,
            value_bytes: draw("value", &[4 << 10, 16 << 10, 64 << 10, 512 << 10]),
            writes_partitions: draw("writes", &[0, 1]) == 1,
            removes_partitions: draw("removes", &[0, 1]) == 1,
            rewrites: draw("rewrites", &[0, 1]) == 1,
            foreign_bytes: draw("foreign", &[0, 0, 8]) * MIB,
        }
    }

    fn key(&self, number: u64) -> [u8; 8] {
        let mut key = xxh3_64_with_seed(&number.to_le_bytes(), self.seed).to_be_bytes();
        if self.writes_partitions {
            let partition = (number * self.value_bytes * 64 / self.disk_bytes * 37 + self.seed) % 64;
            key[0] = (partition as u8) << 2 | key[0] & 3;
        }
        key
    }
}

fn noise() -> Vec<u8> {
    (0..MIB / 4)
        .flat_map(|word| xxh3_64_with_seed(&[], word).to_le_bytes())
        .collect()
}

struct Trial {
    plan: Plan,
    db: Database,
    disk: SmallDisk,
    /// Incompressible bytes, of which each value is a part.
    noise: Vec<u8>,
    /// Where in `noise` each key's value starts, or `None` if the key was removed.
    expected: BTreeMap<[u8; 8], Option<usize>>,
    writes: usize,
}

impl Trial {
    fn new(plan: Plan) -> Self {
        Self::with_tables(plan, |_| ())
    }

    fn with_tables(plan: Plan, add_tables: impl FnOnce(&mut Builder)) -> Self {
        let disk = SmallDisk::new(plan.disk_bytes);
        let engine = disk.path.join("engine");
        std::fs::create_dir(&engine).expect("a directory");
        let mut builder = Builder::new(&engine).expect("a database");
        add_tables(&mut builder);
        let db = builder.finish().expect("a database");
        db.disk_space().keep_free(RESERVE_BYTES);
        Self {
            plan,
            db,
            disk,
            noise: noise(),
            expected: BTreeMap::new(),
            writes: 0,
        }
    }

    fn value(&self, start: usize) -> &[u8] {
        &self.noise[start..][..self.plan.value_bytes as usize]
    }

    fn with_new_values(&mut self, keys: &[[u8; 8]]) -> Vec<([u8; 8], Option<usize>)> {
        let numbers = self.writes..;
        self.writes += keys.len();
        keys.iter()
            .zip(numbers)
            .map(|(key, number)| (*key, Some(number * 70_001 % MIB as usize)))
            .collect()
    }

    /// Commits `changes` if the free space allows that. Returns `false` if it does not.
    fn try_write(&mut self, needs: AllowedUpdates, changes: &[([u8; 8], Option<usize>)]) -> bool {
        let free_bytes = self.db.disk_space().free_bytes();
        assert!(
            free_bytes >= RESERVE_BYTES / 4,
            "the reserve is used up: {}",
            self.describe()
        );
        if self.db.allowed_updates() < needs {
            return false;
        }
        let mut batch = Batch::default();
        batch.needs = Some(needs);
        for (key, start) in changes {
            match start {
                Some(start) => batch.insert(Keyspace::Records, &key[..], self.value(*start)),
                None => batch.remove(Keyspace::Records, &key[..]),
            }
        }
        match self.db.write(batch) {
            Err(EngineError::NoRoom) => return false,
            written => written.expect("written"),
        }
        let removals = changes.iter().filter(|(_, start)| start.is_none()).count();
        self.db.note_freed(removals as u64 * self.plan.value_bytes);
        self.expected.extend(changes.iter().copied());
        true
    }

    fn write(&mut self, step: &str, needs: AllowedUpdates, changes: &[([u8; 8], Option<usize>)]) {
        let began = Instant::now();
        while !self.try_write(needs, changes) {
            assert!(
                began.elapsed() < TIMEOUT,
                "the disk stays too full to {step}: {}",
                self.describe()
            );
            thread::sleep(Duration::from_millis(10));
        }
    }

    fn next_batch(&mut self) -> Vec<([u8; 8], Option<usize>)> {
        let numbers = (self.expected.len() as u64..).take(self.batch_keys());
        self.with_new_values(&Vec::from_iter(numbers.map(|number| self.plan.key(number))))
    }

    fn batch_keys(&self) -> usize {
        BATCH_BYTES.div_ceil(self.plan.value_bytes) as usize
    }

    fn live_bytes(&self) -> u64 {
        self.expected.values().flatten().count() as u64 * self.plan.value_bytes
    }

    /// Adds keys until the values take `bytes`, and then until the first refusal.
    fn fill(&mut self, step: &str, bytes: u64) {
        loop {
            let batch = self.next_batch();
            if self.live_bytes() < bytes {
                self.write(step, AllowedUpdates::Everything, &batch);
            } else if !self.try_write(AllowedUpdates::Everything, &batch) {
                return;
            }
        }
    }

    fn run(&mut self) {
        // Keys, indexes and filters take the rest.
        let capacity_bytes = self.db.usage().capacity_bytes / 16 * 15;
        self.fill("reach its capacity", capacity_bytes);
        let keys = Vec::from_iter((0..self.expected.len() as u64).map(|number| self.plan.key(number)));
        if self.plan.rewrites {
            for keys in keys[..keys.len() / 4].chunks(self.batch_keys()) {
                let batch = self.with_new_values(keys);
                self.write("rewrite values", AllowedUpdates::Removals, &batch);
            }
        }
        let byte = if self.plan.removes_partitions { 0 } else { 7 };
        let removals = Vec::from_iter(
            keys.iter()
                .filter(|key| key[byte] & 4 == 0)
                .map(|key| (*key, None)),
        );
        for batch in removals.chunks(64) {
            self.write("remove keys", AllowedUpdates::Removals, batch);
        }
        let foreign = vec![1; self.plan.foreign_bytes as usize];
        std::fs::write(self.disk.path.join("foreign"), foreign).expect("written");
        self.fill("reuse the space", capacity_bytes - self.plan.foreign_bytes);
        for (key, start) in &self.expected {
            let found = self.db.get(Keyspace::Records, key).expect("readable");
            assert!(
                found.as_deref() == start.map(|start| self.value(start)),
                "{key:?}: {}",
                self.describe()
            );
        }
    }

    fn describe(&self) -> String {
        let runs = self.db.shared.trees[Keyspace::Records as usize].runs();
        let runs = Vec::from_iter(runs.all().iter().map(|run| run.bytes()));
        format!(
            "{} live bytes, runs {runs:?}, {:?}, {:?}",
            self.live_bytes(),
            self.plan,
            self.db.usage()
        )
    }
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn a_full_disk_regains_its_capacity() {
    let seeds = std::env::var("CARTWHEEL_DISK_TRIALS").unwrap_or_else(|_| "9..11".into());
    let (first, end) = seeds.split_once("..").expect("a range");
    for seed in first.parse().expect("a number")..end.parse().expect("a number") {
        Trial::new(Plan::draw(seed)).run();
    }
}

#[test]
#[ignore = "second tier: slow, needs unshare"]
fn tables_from_a_backup_or_a_larger_disk_leave_room_for_writes() {
    let plan = Plan {
        disk_bytes: 80 * MIB,
        value_bytes: MIB,
        ..Plan::draw(0)
    };
    let value = Slice::from(noise());
    let entries = || (0..22).map(|key| Entry::new(Slice::from([key]), 1, value.clone()));
    let restored = Trial::with_tables(plan, |builder| {
        builder
            .add(Keyspace::Records, entries().map(Ok))
            .expect("written");
    });
    let copied = Trial::with_tables(plan, |builder| {
        let entries = entries().map(|entry| Ok(Entry::new(entry.key, entry.sequence, Some(entry.value))));
        builder.trees[Keyspace::Records as usize]
            .load(20 * MIB..=20 * MIB, entries)
            .expect("written");
    });
    for mut trial in [restored, copied] {
        trial.fill("use the rest", 8 * MIB);
    }
}

#[test]
#[ignore = "second tier: needs unshare"]
fn the_needed_space_includes_a_value_that_did_not_fit() {
    let trial = Trial::new(Plan {
        disk_bytes: 32 * MIB,
        ..Plan::draw(0)
    });
    let mut batch = Batch::default();
    batch.needs = Some(AllowedUpdates::Everything);
    batch.insert(Keyspace::Records, "key", vec![7; 10 << 20]);
    assert!(matches!(trial.db.write(batch), Err(EngineError::NoRoom)));
    let usage = trial.db.usage();
    assert!(usage.needed_bytes > usage.free_bytes, "{usage:?}");
}
