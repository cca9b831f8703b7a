//! Damages random files on all three nodes, after writes that one of them missed.
//! `CARTWHEEL_DAMAGE_TRIALS=0..100` selects the seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::cluster::{Cluster, Node, cartwheel, wait_until, wait_until_all_are_connected};
use crate::damaged_disk::wait_until_caught_up;
use crate::data_types::{create_types, json, update};
use crate::http::{delete, get, put};

const DELETED: Range<usize> = 0..30;
const ON_ALL: Range<usize> = 30..60;
const ON_TWO: Range<usize> = 60..120;
/// Each write of a key also adds its number to this set, which is large enough to be journaled as deltas.
const SET: &str = "/types/sets/buckets/b/datatypes/large";
const FIRST_ELEMENTS: Range<usize> = 1_000..3_000;
/// A checksum covers a block or a batch. Damage farther than this from a value is in a different one.
const BLOCK_BYTES: usize = 16 << 10;
/// A table block ends with the record that fills it. If that is the set, the block is longer by at most this
/// much.
const SET_BYTES: usize = 28 << 10;

fn path(key: usize) -> String {
    format!("/buckets/carts/keys/cart-{key}")
}

/// Returns an incompressible value, so that it can be found in the files.
fn value(key: usize) -> String {
    let mut random = ChaCha8Rng::seed_from_u64(key as u64);
    (0..2_000)
        .map(|_| char::from(b'!' + (random.next_u32() % 90) as u8))
        .collect()
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let mut entries: Vec<PathBuf> = fs::read_dir(dir)
        .expect("listed")
        .map(|entry| entry.expect("listed").path())
        .collect();
    entries.sort();
    entries
        .into_iter()
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect()
}

fn is_journal(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "wal")
}

fn holds_records(file: &Path) -> bool {
    is_journal(file) || file.parent().is_some_and(|dir| dir.ends_with("records/tables"))
}

struct Trial {
    random: ChaCha8Rng,
    cluster: Cluster,
    story: Vec<String>,
}

impl Trial {
    fn below(&mut self, bound: usize) -> usize {
        (self.random.next_u64() % bound.max(1) as u64) as usize
    }

    fn write(&mut self, keys: Range<usize>, nodes: usize) {
        for key in keys {
            let response = put(
                self.cluster.http(key % nodes),
                &format!("{}?w={nodes}", path(key)),
                None,
                &value(key),
            );
            assert_eq!(response.expect("answered").status, 204);
            self.add(key..key + 1, nodes);
        }
        self.flush_some(nodes);
    }

    fn add(&self, numbers: Range<usize>, nodes: usize) {
        let node = numbers.start % nodes;
        let body = serde_json::json!({ "add_all": Vec::from_iter(numbers.map(|number| number.to_string())) });
        let response = update(
            &self.cluster,
            node,
            &format!("{SET}?w={nodes}"),
            None,
            &body.to_string(),
        );
        assert_eq!(response.expect("answered").status, 204);
    }

    /// Flushes the journals of a random subset of the nodes into tables, by running a scrub.
    fn flush_some(&mut self, nodes: usize) {
        for node in 0..nodes {
            if self.below(2) == 0 {
                self.cluster.nodes[node].cluster_command_output(&["scrub"]);
            }
        }
    }

    /// Damages up to three files, and returns the byte range of each that may be lost.
    fn damage(&mut self, node: usize) -> BTreeMap<PathBuf, Range<usize>> {
        let mut damaged = BTreeMap::new();
        for _ in 0..self.below(4) {
            let mut all = files(&self.cluster.nodes[node].data());
            if self.below(2) == 0 && all.iter().any(|file| holds_records(file)) {
                all.retain(|file| holds_records(file));
            }
            let file = all.swap_remove(self.below(all.len()));
            let mut bytes = fs::read(&file).expect("readable");
            let at = self.below(bytes.len());
            let (what, lost) = match self.below(4) {
                0 => ("removed", fs::remove_file(&file).map(|()| 0..usize::MAX)),
                1 => ("cut", fs::write(&file, &bytes[..at]).map(|()| at..usize::MAX)),
                _ => {
                    bytes
                        .iter_mut()
                        .skip(at)
                        .take(1)
                        .for_each(|byte| *byte ^= 1 << (at % 8));
                    ("flipped", fs::write(&file, bytes).map(|()| at..at + 1))
                }
            };
            self.story.push(format!("{what} at {at}: {}", file.display()));
            damaged
                .entry(file)
                .and_modify(|both| *both = 0..usize::MAX)
                .or_insert(lost.expect("damaged"));
        }
        damaged
    }
}

/// Returns the keys whose values are in the files of `node`, away from the `damaged` bytes.
fn readable_keys(node: &Node, damaged: &BTreeMap<PathBuf, Range<usize>>) -> Vec<usize> {
    let starts: BTreeMap<Vec<u8>, usize> = (ON_ALL.start..ON_TWO.end)
        .map(|key| (value(key)[..16].into(), key))
        .collect();
    let mut readable = Vec::new();
    for file in files(&node.data()).into_iter().filter(|file| holds_records(file)) {
        let bytes = fs::read(&file).expect("readable");
        let set_at = bytes
            .windows(5)
            .position(|name| name == b"large")
            .filter(|_| !is_journal(&file));
        let is_far = |at: usize| {
            let precedes_set = set_at.is_some_and(|set_at| (at..at + BLOCK_BYTES).contains(&set_at));
            let block_end = at + BLOCK_BYTES + if precedes_set { SET_BYTES } else { 0 };
            damaged
                .get(&file)
                .is_none_or(|lost| block_end < lost.start || at > lost.end.saturating_add(BLOCK_BYTES))
        };
        let found = bytes.windows(16).enumerate().filter(|(_, start)| start[0] != 0);
        readable.extend(found.filter_map(|(at, start)| starts.get(start).filter(|_| is_far(at))));
    }
    readable
}

/// Performs the writes and returns the stopped cluster.
fn prepare(seed: u64) -> Trial {
    let settings = [
        "reap_after_ms = 1000",
        "tombstone_retention_ms = 0",
        "request_timeout_ms = 1000",
        "flight_bytes_max = 0",
        "scrub_interval_ms = 300",
    ];
    let mut trial = Trial {
        random: ChaCha8Rng::seed_from_u64(seed),
        cluster: Cluster::of_three_with(&settings),
        story: Vec::new(),
    };
    let url = format!("http://{}", trial.cluster.http(0));
    assert!(
        cartwheel()
            .args(["admin", "security", "add-user", "oscar", "--node", &url])
            .output()
            .expect("run")
            .status
            .success()
    );
    create_types(&trial.cluster, &["set"]);
    trial.add(FIRST_ELEMENTS, 3);
    trial.write(DELETED.start..ON_ALL.end, 3);
    for key in DELETED {
        assert_eq!(
            delete(trial.cluster.http(0), &format!("{}?w=3", path(key)), None)
                .expect("answered")
                .status,
            204
        );
    }
    for node in &trial.cluster.nodes {
        wait_until("the tombstones are reaped", || {
            node.status()["reaped"].as_u64() >= Some(DELETED.len() as u64)
        });
    }
    trial.flush_some(3);
    trial.cluster.nodes[2].kill();
    trial.write(ON_TWO.start..90, 2);
    trial.write(90..ON_TWO.end, 2);
    for node in 0..2 {
        if trial.below(2) == 0 {
            trial.cluster.nodes[node].kill();
        } else {
            _ = trial.cluster.nodes[node].terminate();
        }
    }
    trial
}

/// Checks the set and returns its size. It must contain every element held by a node with undamaged records.
/// One flipped bit in a journal may lose the last update. After more damage, it must contain a prefix of the
/// updates.
fn check_set(cluster: &Cluster, damaged: &[BTreeMap<PathBuf, Range<usize>>; 3]) -> Result<usize, String> {
    let set = json(&get(cluster.http(0), &format!("{SET}?r=3")).expect("answered"));
    let number = |element: &serde_json::Value| element.as_str()?.parse().ok();
    let found: BTreeSet<usize> = set["value"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(number)
        .collect();
    let count_of = |(files, end): (&BTreeMap<PathBuf, Range<usize>>, usize)| match Vec::from_iter(
        files.iter().filter(|(file, _)| holds_records(file)),
    )[..]
    {
        [] => FIRST_ELEMENTS.len() + end,
        [(file, bytes)] if bytes.len() == 1 && is_journal(file) => FIRST_ELEMENTS.len() + end - 1,
        _ => 0,
    };
    let count_min = damaged
        .iter()
        .zip([ON_TWO.end, ON_TWO.end, ON_ALL.end])
        .map(count_of)
        .max()
        .unwrap_or(0);
    let expected = FIRST_ELEMENTS
        .chain(0..ON_TWO.end)
        .take(found.len().max(count_min))
        .collect();
    if found == expected {
        Ok(found.len())
    } else {
        Err(format!("{:?}", Vec::from_iter(&found ^ &expected)))
    }
}

/// Returns the counts of writes with a readable copy, resurrected keys, damaged files and set elements.
fn run_trial(seed: u64) -> [usize; 4] {
    let mut trial = prepare(seed);
    let damaged = [0, 1, 2].map(|node| trial.damage(node));
    let mut readable: Vec<usize> = (0..3)
        .flat_map(|node| readable_keys(&trial.cluster.nodes[node], &damaged[node]))
        .collect();
    readable.sort_unstable();
    readable.dedup();

    let Trial {
        mut cluster, story, ..
    } = trial;
    cluster.nodes.iter_mut().for_each(Node::spawn);
    cluster.nodes.iter_mut().for_each(Node::wait_until_ready);
    cluster
        .nodes
        .iter()
        .for_each(|node| drop(node.cluster_command(&["scrub"])));
    cluster.nodes.iter().for_each(wait_until_caught_up);
    wait_until_all_are_connected(&cluster.nodes);
    cluster.wait_until_drained();
    let read = |key: usize| {
        get(cluster.http(key % 3), &format!("{}?r=3", path(key)))
            .expect("answered")
            .values()
    };
    for key in &readable {
        assert!(
            read(*key) == [value(*key)],
            "seed {seed} has lost key {key}: {story:#?}"
        );
    }
    let returned = DELETED.filter(|key| !read(*key).is_empty()).count();
    assert!(
        returned == 0 || damaged.iter().all(|files| !files.is_empty()),
        "seed {seed} has revived {returned} keys: {story:#?}"
    );
    for node in &cluster.nodes {
        assert!(
            node.get_page::<serde_json::Value>("security")
                .to_string()
                .contains("oscar"),
            "seed {seed}: {story:#?}"
        );
    }
    let elements = check_set(&cluster, &damaged);
    let elements =
        elements.unwrap_or_else(|wrong| panic!("seed {seed} has wrong elements {wrong}: {story:#?}"));
    [readable.len(), returned, story.len(), elements]
}

#[test]
#[ignore = "second tier: slow"]
#[expect(clippy::print_stdout, reason = "a long series shows its progress")]
fn each_write_with_a_readable_copy_survives_and_no_deleted_key_returns() {
    let seeds = std::env::var("CARTWHEEL_DAMAGE_TRIALS").unwrap_or_else(|_| "0..2".into());
    let (first, end) = seeds.split_once("..").expect("a range such as 0..100");
    for seed in first.parse().expect("a number")..end.parse().expect("a number") {
        let [readable, returned, damaged, elements] = run_trial(seed);
        println!(
            "seed {seed}: {damaged} faults, {readable} readable writes are read, {returned} deleted \
             keys returned, the set has {elements} elements"
        );
    }
}
