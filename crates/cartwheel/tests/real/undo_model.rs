//! Compares real nodes and their backups with a [model], on seeded histories of writes, backups, damage and undos.
//!
//! `CARTWHEEL_UNDO_HISTORIES=0..200` chooses the seeds.

mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use serde_json::{Value, json};

use self::model::{KINDS, Key, Kind, Model, Snapshot, Time, Undo, rows};
use crate::cluster::{Cluster, wait_until_all_are_connected};
use crate::data_commands::{JSON, command_at, create_type, run, run_json};
use crate::export::path_in;
use crate::http::{delete, get, put, send};
use crate::rollback::now;

const STEPS: usize = 8;
const KEYS_PER_KIND: u32 = 2;
const KEPT: usize = 3;
const HISTORIES_PER_CLUSTER: usize = 10;

#[test]
fn a_few_histories_match_the_model() {
    let seeds = std::env::var("CARTWHEEL_UNDO_HISTORIES").unwrap_or_else(|_| "0..3".to_owned());
    let (first, end) = seeds.split_once("..").expect("a range");
    let seeds = Vec::from_iter(first.parse::<u64>().expect("a seed")..end.parse().expect("a seed"));

    let mut failed = Vec::new();
    for seeds in seeds.chunks(HISTORIES_PER_CLUSTER) {
        let mut cluster = Cluster::of_three();
        for kind in &KINDS[1..] {
            create_type(
                &cluster,
                &kind.bucket_type(),
                &json!({ "datatype": kind.bucket_type() }),
            );
        }
        for &seed in seeds {
            let mut history = History::new(&mut cluster, seed);
            if catch_unwind(AssertUnwindSafe(|| history.play())).is_err() {
                failed.push(format!(
                    "seed {seed} has failed after: {}",
                    history.log.join(", ")
                ));
            }
        }
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
}

struct History<'a> {
    cluster: &'a mut Cluster,
    random: ChaCha8Rng,
    bucket: String,
    folder: String,
    model: Model,
    /// From the oldest.
    backups: Vec<(String, Snapshot)>,
    /// All that each key has had.
    items: BTreeMap<Key, Vec<String>>,
    erased: Vec<String>,
    /// The node that is down.
    dead: Option<usize>,
    log: Vec<String>,
}

impl<'a> History<'a> {
    fn new(cluster: &'a mut Cluster, seed: u64) -> Self {
        Self {
            folder: path_in(cluster, &format!("backups-{seed}")),
            cluster,
            random: ChaCha8Rng::seed_from_u64(seed),
            bucket: format!("b{seed}"),
            model: Model::default(),
            backups: Vec::new(),
            items: BTreeMap::new(),
            erased: Vec::new(),
            dead: None,
            log: Vec::new(),
        }
    }

    fn draw(&mut self, count: usize) -> usize {
        self.random.next_u32() as usize % count
    }

    fn play(&mut self) {
        self.change(20);
        self.back_up();
        for _ in 0..STEPS {
            self.change(4);
            match self.draw(16) {
                0..=4 => self.accident(),
                5..=7 => self.back_up(),
                8 | 9 => self.erase(),
                10 => self.interrupt_backup(),
                11 | 12 => self.flip_bit(),
                13 | 14 => self.prune(),
                _ => self.kill(),
            }
        }
        self.check_cluster();
        self.check_backups();
    }

    fn key(&mut self, kinds: &[Kind]) -> Key {
        (
            kinds[self.draw(kinds.len())],
            self.draw(KEYS_PER_KIND as usize) as u32,
        )
    }

    /// Returns a node that is up, and the path of `key` with quorums of all such nodes.
    fn locate(&mut self, (kind, key): Key, resource: &str) -> (std::net::SocketAddr, String) {
        let up = Vec::from_iter((0..3).filter(|node| Some(*node) != self.dead));
        let node = up[self.draw(up.len())];
        let path = format!(
            "/types/{}/buckets/{}/{resource}/{key}",
            kind.bucket_type(),
            self.bucket
        );
        (self.cluster.http(node), format!("{path}?r={0}&w={0}", up.len()))
    }

    fn change(&mut self, count: usize) {
        for _ in 0..count {
            let key = self.key(&KINDS);
            if self.draw(4) == 0 {
                self.delete(key);
            } else {
                self.write(key);
            }
        }
    }

    fn delete(&mut self, key: Key) {
        self.log.push(format!("delete {key:?}"));
        let (node, path) = self.locate(key, "keys");
        let expected = if self.model.values.contains_key(&key) {
            204
        } else {
            404
        };
        assert_eq!(delete(node, &path, None).unwrap().status, expected, "{path}");
        self.model.delete(key);
    }

    fn write(&mut self, key: Key) {
        let item = format!("{:016x}{:016x}", self.random.next_u64(), self.random.next_u64());
        let amount = 1 + self.draw(3) as i64;
        let is_unusual = self.draw(3) == 0;
        self.log.push(format!("write {key:?} {amount} {is_unusual}"));
        self.items.entry(key).or_default().push(item.clone());

        let (node, path) = self.locate(key, if key.0 == Kind::Plain { "keys" } else { "datatypes" });
        let read = get(node, &path).unwrap();
        let is_blind = is_unusual && self.model.now != Time::Window && self.model.values.contains_key(&key);
        let content = self.model.write(key);
        let body = match key.0 {
            Kind::Plain => {
                content.items.retain(|_| is_blind);
                content.items.insert(item.clone());
                let vclock = read.vclock().filter(|_| !is_blind);
                return assert_eq!(put(node, &path, vclock, &item).unwrap().status, 204);
            }
            Kind::Counter => json!(amount),
            Kind::Set if is_unusual && let Some(old) = content.items.pop_first() => {
                let context = &serde_json::from_str::<Value>(&read.body).unwrap()["context"];
                json!({ "add": item, "remove": old, "context": context })
            }
            Kind::Set | Kind::Gset | Kind::Hll => json!({ "add": item }),
            Kind::Map => json!({ "update": { "n_counter": amount, "s_set": { "add": item } } }),
        };
        if matches!(key.0, Kind::Counter | Kind::Map) {
            content.count += amount;
        }
        if key.0 != Kind::Counter {
            content.items.insert(item);
        }
        let response = send(node, "POST", &path, &[JSON], &body.to_string()).unwrap();
        assert_eq!(response.status, 204, "{path}: {}", response.body);
    }

    fn back_up(&mut self) {
        let is_full = self.draw(6) == 0;
        self.log.push(format!("back up, full: {is_full}"));
        let mut words = vec!["backup", "create", &self.folder, "--keep", "3"];
        words.extend(is_full.then_some("--full"));
        let made = run_json(&self.cluster.nodes[0], &words, 0);
        let path = made["path"].as_str().unwrap().to_owned();

        for file in files_in(path.as_ref()) {
            let content = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
            let kept = self.erased.iter().find(|item| content.contains(*item));
            assert!(kept.is_none(), "a new backup has an erased value");
        }
        self.check(&["--from-backup", &path], &self.model.values);
        self.backups.push((path, self.model.values.clone()));
        self.check_kept(KEPT);
    }

    /// The next backup may resume this one, and would lack later writes.
    fn interrupt_backup(&mut self) {
        self.log.push("interrupt a backup".to_owned());
        let words = [
            "backup",
            "create",
            &self.folder,
            "--keep",
            "4",
            "--rate-limit",
            "1kB",
        ];
        let mut command = command_at(&self.cluster.nodes[0], &words);
        let mut child = command
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        std::thread::sleep(Duration::from_millis(self.draw(400) as u64));
        child.kill().unwrap();
        child.wait().unwrap();

        if self.draw(2) == 0 {
            self.erase();
        }
        self.back_up();
    }

    fn prune(&mut self) {
        self.log.push("prune".to_owned());
        run(
            &self.cluster.nodes[0],
            &["backup", "prune", &self.folder, "--keep", "2"],
            0,
        );
        self.check_kept(2);
    }

    fn check_kept(&mut self, count: usize) {
        self.backups.drain(..self.backups.len().saturating_sub(count));
        let found = fs::read_dir(&self.folder)
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let expected = self.backups.iter().map(|(path, _)| PathBuf::from(path));
        assert_eq!(
            BTreeSet::from_iter(found),
            expected.collect(),
            "other backups were kept"
        );
    }

    fn erase(&mut self) {
        let key = self.key(&[Kind::Plain, Kind::Set]);
        self.log.push(format!("erase {key:?}"));
        if self.model.values.contains_key(&key) {
            let words = [
                "erase",
                "-t",
                &key.0.bucket_type(),
                &self.bucket,
                &key.1.to_string(),
            ];
            run(&self.cluster.nodes[0], &words, 0);
            self.model.delete(key);
            self.erased.extend(self.items.remove(&key).unwrap_or_default());
        }
    }

    /// Only n1 is damaged, because a backup can do without one member.
    fn flip_bit(&mut self) {
        let backup = self.draw(self.backups.len());
        let files = files_in(&Path::new(&self.backups[backup].0).join("n1"));
        let file = &files[self.draw(files.len())];
        let mut bytes = fs::read(file).unwrap();
        let position = self.draw(bytes.len());
        self.log.push(format!("flip {position} of {}", file.display()));
        bytes[position] ^= 1 << self.draw(8);
        fs::write(file, bytes).unwrap();
        self.check_backups();
    }

    fn kill(&mut self) {
        let node = self.draw(3);
        self.log.push(format!("kill {node}"));
        self.cluster.nodes[node].kill();
        self.dead = Some(node);
        self.change(4);
        self.dead = None;
        self.cluster.nodes[node].start();
        wait_until_all_are_connected(&self.cluster.nodes);
        self.cluster.wait_until_drained();
    }

    fn accident(&mut self) {
        self.back_up();
        let (backup, snapshot) = self.backups.last().unwrap().clone();
        let since = now();
        self.model.begin_accident();
        self.change(14);
        let until = now();
        self.model.now = Time::Later;

        for _ in 0..4 {
            let count = self.draw(3);
            self.change(count);
            let undo = [
                Undo::Rollback,
                Undo::Rollback,
                Undo::KeepBoth,
                Undo::KeepBoth,
                Undo::Undelete,
                Undo::Load,
            ][self.draw(6)];
            self.log.push(format!("{undo:?}"));
            let window = ["--rollback", "--since", &since, "--until", &until];
            let options = match undo {
                Undo::Rollback => &window[..],
                Undo::KeepBoth => &[&window[..], &["--keep-both"]].concat(),
                Undo::Undelete => &["--undelete"],
                Undo::Load => &[],
            };
            let words = [&["import", &backup], options].concat();
            let output = command_at(&self.cluster.nodes[0], &words).output().unwrap();
            let may_fail = self.model.undo(undo, &snapshot);
            assert!(
                output.status.success() || (may_fail && output.status.code() == Some(1)),
                "{output:?}"
            );
            self.check_cluster();
        }
    }

    fn check_cluster(&self) {
        self.check(&[], &self.model.values);
    }

    fn check_backups(&self) {
        for (path, snapshot) in &self.backups {
            self.check(&["--from-backup", path], snapshot);
        }
    }

    fn check(&self, options: &[&str], expected: &Snapshot) {
        let words = [&["export", "-", "--format", "jsonl"], options].concat();
        let output = command_at(&self.cluster.nodes[0], &words).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            matches!(output.status.code(), Some(0 | 3)),
            "{options:?} cannot be read: {error}"
        );

        let lines = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
        let own = lines
            .map(Result::unwrap)
            .filter(|row| row["bucket"] == self.bucket);
        let mut found =
            Vec::from_iter(own.map(|row| json!([row["bucket_type"], row["key"], row["value"]]).to_string()));
        found.sort();
        let expected = Vec::from_iter(rows(expected));
        let [surplus, missing] = [(&found, &expected), (&expected, &found)]
            .map(|(some, others)| Vec::from_iter(some.iter().filter(|row| !others.contains(row))));
        assert!(
            found == expected,
            "{options:?} has {surplus:?} instead of {missing:?}"
        );
    }
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let paths = BTreeSet::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    paths
        .into_iter()
        .flat_map(|path| {
            if path.is_dir() {
                files_in(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}
