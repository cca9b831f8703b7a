use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::EngineError;

/// Switches that let tests inject I/O errors. They are checked at run time, so that tests run the same code
/// as a real node, which has no way to turn them on.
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
    if switch.load(Ordering::SeqCst) {
        Err(io::Error::other("an injected fault").into())
    } else {
        Ok(())
    }
}
