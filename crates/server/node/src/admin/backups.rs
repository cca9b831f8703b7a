//! The requests and responses about backups. Paths start with `/cartwheel/`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::admin::data::UserBytes;

/// The response to `POST data/backup-header`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    /// What a [`cartwheel_store::Download`] starts with.
    pub store: UserBytes,
    /// The node's setting, which decides whether clients see the siblings of untyped buckets.
    pub riak_defaults: bool,
    /// The node's default write quorum.
    pub w: Option<u8>,
    /// The node's clock, which decides what has expired.
    pub now_ms: u64,
}

/// `POST data/backup-page`, which returns the next records for a [`cartwheel_store::Download`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PageRequest {
    pub source: String,
    pub tokens: RangeInclusive<u64>,
    /// The last disk key of the previous page. Empty for the first.
    pub after: UserBytes,
    /// Asks for hashes of the Merkle tree, or for the records of some of its leaves, instead of all records.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub question: Option<UserBytes>,
}

/// `POST backups/record`, which tells a node that it is part of a usable backup.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordRequest {
    /// The time since the backup began. A date would depend on the caller's clock.
    pub age_seconds: u64,
}

/// `POST backups/erased`, which makes the next backup drop all replaced records.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ErasedRequest {
    /// Milliseconds since the Unix epoch. All members get the same time, so that any of them can tell it.
    pub time_ms: u64,
}

/// The response to `GET cluster/backups`: when the last backup of each member's data began, as in
/// [`backed_up_at`](crate::DiskReport::backed_up_at), or `None` if the member did not respond.
pub type LastBackups = BTreeMap<String, Option<u64>>;

/// Reads the times from the members' summaries, by name.
pub(crate) fn last_of_summaries(summaries: &BTreeMap<String, Value>) -> LastBackups {
    let mut times = LastBackups::new();
    let mut of_cluster = 0;
    for (name, summary) in summaries {
        let disk = &summary["status"]["disk"];
        times.insert(name.clone(), disk["backed_up_at"].as_u64());
        of_cluster = of_cluster.max(disk["cluster_backed_up_at"].as_u64().unwrap_or(0));
    }

    // A usable backup also has the data of members that were down, or that have joined since.
    for time in times.values_mut().flatten() {
        *time = of_cluster.max(*time);
    }
    times
}
