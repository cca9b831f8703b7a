//! Runs the workers of both clients. Python's are in `ci/real/one_fault_load.py`.

use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, ChildStdout, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use cartwheel_client::{Client, Error};
use cartwheel_testkit::traffic::Worker;
use tokio::runtime::Runtime;
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;

use super::deployment::{Deployment, PASSWORD, USER};
use super::report;
use super::sharing::{self, Share};
use crate::cluster::command;

const WORKERS: usize = 6;
const SHARERS: usize = 8;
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
    sharers: JoinSet<Result<Share, Error>>,
    client: Client,
    python: Child,
    python_replies: BufReader<ChildStdout>,
    /// Each worker holds the read lock during a step.
    turns: Arc<RwLock<()>>,
}

#[derive(Default)]
struct Tally {
    steps: usize,
    problems: usize,
}

async fn work(
    client: Client,
    number: usize,
    began: Instant,
    hurry_until: watch::Receiver<Instant>,
    turns: Arc<RwLock<()>>,
) -> Tally {
    let mut tally = Tally::default();
    while tally.problems < PROBLEMS_MAX {
        // After a problem, the content of a key is unknown, so the traffic continues in new buckets.
        let bucket = format!("rust-{number}-{}", tally.problems);
        let mut worker = Worker::new(bucket.clone(), getrandom::u64().expect("a seed"), began.into());
        let run = async {
            while hurry_until.has_changed().is_ok() {
                let turn = turns.read().await;
                worker.step(&client).await?;
                drop(turn);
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

async fn share(
    client: Client,
    number: usize,
    mut hurry_until: watch::Receiver<Instant>,
) -> Result<Share, Error> {
    let mut share = Share::default();
    while hurry_until.has_changed().is_ok() {
        share.step(&client, number).await?;
        if *hurry_until.borrow() < Instant::now() {
            // A step is five writes, so the rest is long, and a fault must cut it short.
            _ = tokio::time::timeout(20 * REST, hurry_until.changed()).await;
        }
    }
    Ok(share)
}

impl Load {
    pub fn start(runtime: &Runtime, deployment: &Deployment) -> Self {
        let client = deployment.client();
        let began = Instant::now();
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut python = command(std::env::var_os("PYTHON").expect("PYTHON names a Python with httptools"))
            .arg(root.join("ci/real/one_fault_load.py"))
            .arg(
                UNIX_EPOCH
                    .elapsed()
                    .expect("after 1970")
                    .as_secs_f64()
                    .to_string(),
            )
            .arg(deployment.authority.ca())
            .args([USER, PASSWORD])
            .args(&deployment.urls)
            .env("PYTHONPATH", root.join("python/src"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("Python");

        let turns = Arc::default();
        let hurry_until = watch::Sender::new(began);
        let mut workers = JoinSet::new();
        for number in 0..WORKERS {
            workers.spawn_on(
                work(
                    client.clone(),
                    number,
                    began,
                    hurry_until.subscribe(),
                    Arc::clone(&turns),
                ),
                runtime.handle(),
            );
        }
        let mut sharers = JoinSet::new();
        for number in 0..SHARERS {
            sharers.spawn_on(
                share(client.clone(), number, hurry_until.subscribe()),
                runtime.handle(),
            );
        }

        Self {
            sharers,
            client,
            began,
            hurry_until,
            workers,
            python_replies: BufReader::new(python.stdout.take().expect("a pipe")),
            python,
            turns,
        }
    }

    /// Makes the workers run without pausing, and returns while they do, so that a fault hits writes at every
    /// stage.
    pub fn hurry(&mut self) {
        self.hurry_until.send_replace(Instant::now() + HURRY_TIME);
        self.tell_python("hurry");
        std::thread::sleep(2 * REST);
    }

    /// Runs `outage` while only the shared keys have traffic. With two homes down, a read may be stale, and
    /// no dictionary could then predict a worker's key.
    pub fn without_workers(&mut self, outage: impl FnOnce(&mut Self)) {
        let turns = Arc::clone(&self.turns);
        let all_turns = turns.blocking_write();
        self.tell_python("hold");
        let mut line = String::new();
        self.python_replies.read_line(&mut line).expect("a pipe");
        assert_eq!(line, "held\n", "Python has ended");

        outage(self);
        self.tell_python("continue");
        drop(all_turns);
    }

    fn tell_python(&mut self, command: &str) {
        writeln!(self.python.stdin.as_mut().expect("a pipe"), "{command}").expect("Python runs");
    }

    /// Stops the traffic, and reads every key. Returns `true` if neither client has found a problem.
    pub async fn finish(mut self) -> bool {
        drop(self.hurry_until);
        let python = self.python.wait().expect("a child");
        let tallies = self.workers.join_all().await;
        let steps: usize = tallies.iter().map(|tally| tally.steps).sum();
        let problems: usize = tallies.iter().map(|tally| tally.problems).sum();
        report(self.began, &format!("Rust: {steps} steps, {problems} problems"));

        let shares: Result<Vec<Share>, Error> = self.sharers.join_all().await.into_iter().collect();
        let differences = match shares {
            Ok(shares) => {
                let steps: usize = shares.iter().map(|share| share.steps).sum();
                report(self.began, &format!("Rust: {steps} steps on shared keys"));
                sharing::differences(&self.client, &shares).await
            }
            Err(error) => Err(error),
        };
        let differences =
            differences.unwrap_or_else(|error| vec![format!("a call on a shared key failed: {error}")]);
        for difference in &differences {
            report(self.began, &format!("PROBLEM: {difference}"));
        }
        python.success() && problems == 0 && differences.is_empty()
    }
}
