use std::path::PathBuf;

use cartwheel_store::CloseError;

use crate::peers::endpoint::Endpoint;
use cartwheel_runtime::tasks::Crash;

/// Why a running node stopped on its own.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Everything that was acknowledged is durable. The store rejects every operation until it is reopened,
    /// so a node that kept running would fail every request immediately.
    #[error("the store failed")]
    StoreFailed,
    /// The store's files are no longer at their paths. Only an operator may restart the node: a new store
    /// could end up below an empty mount point, or in a directory that is still being copied or deleted.
    #[error(
        "{} was deleted, moved, replaced or unmounted while the node was running; stop the node, put its \
         data directory back, and start the node again. With an empty directory, it fetches what the other \
         members have, and any writes that only it had are lost",
        path.display()
    )]
    Displaced { path: PathBuf },
    /// The data directory is a stale copy: peers have seen a later boot of this store. It may contain data
    /// that has since been deleted.
    #[error(
        "its data lacks writes that it had at start {seen}: it is a stale copy, or its disk has lost \
         data; this was start {number}"
    )]
    Outdated { seen: u64, number: u64 },
    /// The node has no data, and its name has left the cluster. It can rejoin as `name`, the next generation
    /// of that name.
    #[error("its name has left the cluster; it can join again as {name}")]
    Gone {
        name: String,
        members: Vec<(String, Endpoint)>,
    },
    /// The node hit a bug or a contract violation. Had it continued, it might have acknowledged writes that
    /// are not durable, or looked healthy without doing its work.
    #[error("the node crashed: {0}")]
    Crashed(#[from] Crash),
    /// No acknowledged write is lost.
    #[error("the store was not closed cleanly: {0}")]
    Close(CloseError),
    /// No acknowledged write is lost.
    #[error("the store was not closed cleanly: the disk hangs; the next start recovers as after a crash")]
    DiskHangs,
}
