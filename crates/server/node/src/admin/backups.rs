//! The requests and responses about backups. Paths start with `/cartwheel/`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::UNIX_EPOCH;

use cartwheel_store::StoredBackup;
use serde::{Deserialize, Serialize};

use crate::AdminError;
use crate::clients::api::ClientApi;
use crate::data::UserBytes;
use crate::peers::inquiry::Question;
use crate::server::NodeRequest;

/// The response to `POST data/backup-header`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Header {
    /// What a [`cartwheel_store::Download`] starts with.
    pub store: UserBytes,
    /// The node's setting, which decides whether clients see the siblings of untyped buckets.
    pub riak_defaults: bool,
}

/// `POST data/backup-page`, which returns the next records for a [`cartwheel_store::Download`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PageRequest {
    pub source: String,
    pub tokens: RangeInclusive<u64>,
    /// The last disk key of the previous page. Empty for the first.
    pub after: UserBytes,
}

/// `POST backups/record`, which tells a node that it is part of a complete backup.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecordRequest {
    /// The time since the backup began. A date would depend on the caller's clock.
    pub age_seconds: u64,
}

/// An entry in the response to `GET backups`.
#[derive(Debug, Serialize, Deserialize)]
pub struct NodeBackup {
    pub name: String,
    /// Milliseconds since the Unix epoch.
    pub began_ms: u64,
    pub bytes: u64,
    pub finished: bool,
}

impl From<StoredBackup> for NodeBackup {
    fn from(StoredBackup { name, began, bytes, is_finished }: StoredBackup) -> Self {
        let began_ms = began.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
        Self { name, began_ms, bytes, finished: is_finished }
    }
}

/// `POST backups/prune`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PruneRequest {
    /// A backup that stays. Unless it is intact, nothing is deleted.
    pub keep: String,
    pub delete: Vec<String>,
}

/// The response to `GET cluster/backups`: each member's
/// [`backed_up_at`](crate::DiskReport::backed_up_at), or `None` if it did not report it.
pub type LastBackups = BTreeMap<String, Option<u64>>;

impl ClientApi {
    pub(crate) async fn last_backups(&self) -> Result<LastBackups, AdminError> {
        let directory = self.send_request(NodeRequest::Directory).await?;
        let mut times = LastBackups::new();
        for (node, summary) in self.survey(&directory, Question::summary()).await {
            let summary: serde_json::Value =
                serde_json::from_slice(&summary.unwrap_or_default()).unwrap_or_default();
            times.insert(directory.name(node), summary["status"]["disk"]["backed_up_at"].as_u64());
        }
        Ok(times)
    }
}
