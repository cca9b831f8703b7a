use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::database::EngineError;

/// Lets tests switch on I/O errors of the store. This happens at run time, so that tests run the same code as a node.
/// A node has no way to switch the errors on.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    commit: Arc<AtomicBool>,
    sync: Arc<AtomicBool>,
}

impl Faults {
    pub fn fail_commits(&self) {
        self.commit.store(true, Ordering::SeqCst);
    }

    pub fn fail_syncs(&self) {
        self.sync.store(true, Ordering::SeqCst);
    }

    pub(crate) fn commit(&self) -> Result<(), EngineError> {
        check(&self.commit)
    }

    pub(crate) fn sync(&self) -> Result<(), EngineError> {
        check(&self.sync)
    }
}

fn check(switch: &AtomicBool) -> Result<(), EngineError> {
    if switch.load(Ordering::SeqCst) { Err(io::Error::other("a planted fault").into()) } else { Ok(()) }
}
