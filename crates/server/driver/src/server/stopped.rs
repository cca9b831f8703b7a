//! What is left of a node when its server task has ended.

use cartwheel_store::StoreHandle;

use crate::error::RunError;

/// Dropping this waits for threads that may hang on the disk, so a task must not do it.
pub struct Stopped<O> {
    pub result: Result<(), RunError>,
    pub store: StoreHandle,
    pub observer: O,
}

impl<O> Stopped<O> {
    /// Closes all files, and returns how the node has ended. Blocks on the disk.
    pub fn close(self) -> Result<(), RunError> {
        let result = match self.result {
            Ok(()) => self.store.close().map_err(RunError::Close),
            Err(RunError::StoreFailed) => Err(why_failed(&self.store)),
            Err(error) => Err(error),
        };
        drop(self.observer);
        result
    }
}

fn why_failed(store: &StoreHandle) -> RunError {
    // A flush or a read can fail on a missing file before any check has run.
    store.inspector().check_in_place();
    match store.displaced_path() {
        Some(path) => RunError::Displaced {
            path: path.to_owned(),
        },
        None => RunError::StoreFailed,
    }
}
