//! Periodic test writes, so that even an idle node notices when its disk hangs, fails or disappears.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cartwheel_store::Inspector;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::verdict::{DiskFacts, Space, WriteError};
use cartwheel_runtime as runtime;

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const FILE: &str = "probe.tmp";

pub(crate) struct DiskProbe {
    path: PathBuf,
    inspector: Inspector,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running_since: Option<Instant>,
    write: Option<Result<(), WriteError>>,
    space: Option<Space>,
}

impl DiskProbe {
    pub fn new(data: &Path, inspector: Inspector) -> Self {
        Self {
            path: data.join(FILE),
            inspector,
            state: Mutex::default(),
        }
    }

    pub fn facts(&self) -> DiskFacts {
        let state = self.state.lock();
        let probe_wait = state
            .running_since
            .map(|since| since.elapsed())
            .unwrap_or_default();
        DiskFacts {
            probe_wait,
            write: state.write.clone(),
            space: state.space,
        }
    }

    /// Runs probes sequentially, so a hung disk ties up only one thread.
    pub async fn run(self: Arc<Self>) -> ! {
        let mut file = None;
        loop {
            self.state.lock().running_since = Some(Instant::now());
            let path = self.path.clone();
            let inspector = self.inspector.clone();
            let probe = move || {
                inspector.check_in_place();
                (write(file, &path), measure_space(&inspector))
            };
            let (written, space) = runtime::blocking(probe).await;

            let write = written.as_ref().map(drop).map_err(classify);
            *self.state.lock() = State {
                running_since: None,
                write: Some(write),
                space,
            };
            file = written.ok();
            tokio::time::sleep(PROBE_INTERVAL).await;
        }
    }
}

/// Writes and syncs one byte, and returns the file for the next probe. Overwriting it needs no free space.
fn write(file: Option<File>, path: &Path) -> io::Result<File> {
    let file = match file {
        Some(file) => file,
        None => create_unlinked(path)?,
    };
    file.write_all_at(&[0], 0)?;
    file.sync_data()?;
    Ok(file)
}

/// Unlinks the file immediately, so that it does not appear in the data directory.
fn create_unlinked(path: &Path) -> io::Result<File> {
    let file = File::create(path)?;
    fs::remove_file(path)?;
    Ok(file)
}

fn classify(error: &io::Error) -> WriteError {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => WriteError::NoSpace,
        _ => WriteError::Other(error.to_string()),
    }
}

fn measure_space(inspector: &Inspector) -> Option<Space> {
    let (usage, _) = inspector.health()?;
    // The store reports `u64::MAX` if the operating system does not report a size.
    if usage.disk_bytes == u64::MAX {
        return None;
    }
    Some(Space {
        disk_bytes: usage.disk_bytes,
        free_bytes: usage.free_bytes,
        needed_bytes: usage.needed_bytes,
    })
}
