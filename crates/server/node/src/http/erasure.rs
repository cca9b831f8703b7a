//! What an erasure needs from each node besides a compaction.

use std::io;
use std::path::PathBuf;
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use cartwheel_store::{Inspector, Store};

use super::Response;
use super::admin::json;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::api::ClientApi;
use crate::server::flight;

const DISCARD_TIMEOUT: Duration = Duration::from_secs(25);

impl ClientApi {
    /// Deletes everything that the flight recorder has recorded so far, in any boot.
    pub(super) async fn discard_recordings(&self) -> Result<Response, AdminError> {
        let discarding = self
            .with_server(|server| server.observer.flight.discard())
            .await?;
        let dir = self.data.join(flight::DIRECTORY);
        let discard = move |_: &_| match discarding.map(|result| result.recv_timeout(DISCARD_TIMEOUT)) {
            Some(Ok(result)) => result,
            Some(Err(RecvTimeoutError::Timeout)) => Err(io::ErrorKind::TimedOut.into()),
            // No recorder is writing, but an earlier one may have left files.
            Some(Err(RecvTimeoutError::Disconnected)) | None => cartwheel_flight::delete_all(&dir),
        };

        let discarded = self.with_store(discard).await?;
        discarded.map_err(|error| failed("the flight recordings cannot be deleted", &error))?;
        json(&serde_json::json!({}))
    }

    pub(super) async fn list_copies(&self) -> Result<Response, AdminError> {
        let data = self.data.clone();
        let backups = self.backups.clone();
        let found = self.with_store(move |_| Store::other_copies(&data, &backups));
        respond_with(found.await?)
    }

    pub(super) async fn list_unlisted_tables(&self) -> Result<Response, AdminError> {
        respond_with(self.with_store(Inspector::unlisted_tables).await?)
    }
}

fn respond_with(paths: io::Result<Vec<PathBuf>>) -> Result<Response, AdminError> {
    let paths = paths.map_err(|error| failed("`data` or `backups` cannot be listed", &error))?;
    json(&Vec::from_iter(
        paths.iter().map(|path| path.display().to_string()),
    ))
}

fn failed(what: &str, error: &io::Error) -> AdminError {
    AdminError::new(AdminErrorKind::StorageFailed, format!("{what}: {error}"))
}
