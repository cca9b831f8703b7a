//! Runs the workers of both clients. Python's are in `ci/real/one_fault_load.py`.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

use cartwheel_client::Client;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::report;
use super::traffic::Worker;
use crate::cluster::{Cluster, command};

const WORKERS: usize = 6;
const REST: Duration = Duration::from_millis(100);
const HURRY_TIME: Duration = Duration::from_secs(3);
/// A worker gives up after this many problems.
const PROBLEMS_MAX: usize = 10;

pub struct Load {
    /// The origin of all reported times.
    pub began: Instant,
    /// The workers do not pause before this time. They stop when the sender is dropped.
    hurry_until: watch::Sender<Instant>,
    workers: JoinSet<Tally>,
    python: Child,
}

#[derive(Default)]
struct Tally {
    steps: usize,
    problems: usize,
}

async fn work(client: Client, number: usize, began: Instant, hurry_until: watch::Receiver<Instant>) -> Tally {
    let mut tally = Tally::default();
    while tally.problems < PROBLEMS_MAX {
        // After a problem, the content of a key is unknown, so the traffic continues in new buckets.
        let bucket = format!("rust-{number}-{}", tally.problems);
        let mut worker = Worker::new(bucket.clone(), getrandom::u64().expect("a seed"), began.into());
        let run = async {
            while hurry_until.has_changed().is_ok() {
                worker.step(&client).await?;
                tally.steps += 1;
                if *hurry_until.borrow() < Instant::now() {
                    tokio::time::sleep(REST).await;
                }
            }
            worker.verify(&client).await
        };
        let Err(problem) = run.await else { break };
        report(
            began,
            &format!("PROBLEM, so {bucket} is not checked further: {problem}"),
        );
        tally.problems += 1;
    }
    tally
}

impl Load {
    pub fn start(runtime: &Runtime, client: &Client, cluster: &Cluster) -> Self {
        let began = Instant::now();
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
        let python = command(std::env::var_os("PYTHON").expect("PYTHON names a Python with h11 and urllib3"))
            .arg(root.join("ci/real/one_fault_load.py"))
            .arg(
                UNIX_EPOCH
                    .elapsed()
                    .expect("after 1970")
                    .as_secs_f64()
                    .to_string(),
            )
            .args(cluster.nodes.iter().map(|node| node.http.to_string()))
            .env("PYTHONPATH", root.join("python/src"))
            .stdin(Stdio::piped())
            .spawn();
        let hurry_until = watch::Sender::new(began);
        let mut workers = JoinSet::new();
        for number in 0..WORKERS {
            workers.spawn_on(
                work(client.clone(), number, began, hurry_until.subscribe()),
                runtime.handle(),
            );
        }
        Self {
            began,
            hurry_until,
            workers,
            python: python.expect("Python"),
        }
    }

    /// Makes the workers run without pausing, and returns while they do, so that a fault hits writes at every
    /// stage.
    pub fn hurry(&mut self) {
        self.hurry_until.send_replace(Instant::now() + HURRY_TIME);
        writeln!(self.python.stdin.as_mut().expect("a pipe")).expect("Python runs");
        std::thread::sleep(2 * REST);
    }

    /// Stops the traffic, and reads every key. Returns `true` if neither client has found a problem.
    pub async fn finish(mut self) -> bool {
        drop(self.hurry_until);
        let python = self.python.wait().expect("a child");
        let tallies = self.workers.join_all().await;
        let steps: usize = tallies.iter().map(|tally| tally.steps).sum();
        let problems: usize = tallies.iter().map(|tally| tally.problems).sum();
        report(self.began, &format!("Rust: {steps} steps, {problems} problems"));
        python.success() && problems == 0
    }
}
