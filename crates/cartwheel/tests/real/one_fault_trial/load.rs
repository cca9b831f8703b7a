//! Puts new keys with both clients, and deletes every other one. `ci/one_fault_load.py` does the same as
//! [`visit`].

use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use cartwheel_client::{Bucket, Client, Error};
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::cluster::{Cluster, command};

const WORKERS: usize = 6;
const REST: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
pub enum Fate {
    Kept,
    Deleted,
    Failed,
}

type Fates = Vec<(String, Fate)>;

pub struct Load {
    /// The workers do not pause before this time. They stop when the sender is dropped.
    hurry_until: watch::Sender<Instant>,
    workers: JoinSet<Fates>,
    python: Child,
    python_output: PathBuf,
}

async fn visit(bucket: &Bucket, key: String, number: usize) -> Result<Fate, Error> {
    let ttl = Duration::from_hours(number.is_multiple_of(3).into());
    bucket.put(key.clone(), key.clone()).ttl(ttl).await?;
    if number.is_multiple_of(2) {
        // A read may be stale, and a delete removes only what was read.
        let found = bucket.get(key.clone()).await?;
        if found.is_found() {
            return bucket.delete(key).context(found.context).await.map(|()| Fate::Deleted);
        }
    }
    Ok(Fate::Kept)
}

async fn work(bucket: Bucket, worker: usize, hurry_until: watch::Receiver<Instant>) -> Fates {
    let mut fates = Vec::new();
    while hurry_until.has_changed().is_ok() {
        let key = format!("rust-{worker}-{}", fates.len());
        let fate = visit(&bucket, key.clone(), fates.len()).await.unwrap_or(Fate::Failed);
        fates.push((key, fate));
        if *hurry_until.borrow() < Instant::now() {
            tokio::time::sleep(REST).await;
        }
    }
    fates
}

impl Load {
    pub fn start(runtime: &Runtime, client: &Client, cluster: &Cluster) -> Self {
        let hurry_until = watch::Sender::new(Instant::now());
        let mut workers = JoinSet::new();
        for worker in 0..WORKERS {
            workers.spawn_on(work(client.bucket("trial"), worker, hurry_until.subscribe()), runtime.handle());
        }
        let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../..");
        let python_output = cluster.dir.path().join("python.json");
        let python = command(std::env::var_os("PYTHON").expect("PYTHON names a Python with h11 and urllib3"))
            .arg(root.join("ci/one_fault_load.py"))
            .args(cluster.nodes.iter().map(|node| node.http.to_string()))
            .env("PYTHONPATH", root.join("python/src"))
            .stdin(Stdio::piped())
            .stdout(File::create(&python_output).expect("a file"))
            .spawn();
        Self { hurry_until, workers, python: python.expect("Python"), python_output }
    }

    /// Makes the workers run without pausing, and returns while they do, so that a fault hits writes at every
    /// stage.
    pub fn hurry(&mut self) {
        self.hurry_until.send_replace(Instant::now() + 2 * REST);
        writeln!(self.python.stdin.as_mut().expect("a pipe")).expect("Python runs");
        std::thread::sleep(REST * 3 / 2);
    }

    pub async fn finish(mut self) -> [(&'static str, Fates); 2] {
        drop(self.hurry_until);
        assert!(self.python.wait().expect("a child").success());
        let python = serde_json::from_slice(&fs::read(self.python_output).expect("a file")).expect("JSON");
        [("Rust", self.workers.join_all().await.concat()), ("Python", python)]
    }
}
