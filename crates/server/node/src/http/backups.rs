//! The requests that make, send, list and delete backups.

use std::fmt::Display;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cartwheel_core::Key;
use cartwheel_riak::props::Owner;
use cartwheel_store::{Backup, BackupError, Inspector};
use http::{HeaderValue, StatusCode};

use super::admin::json;
use super::{Response, pages};
use crate::backups::{Header, NodeBackup, PageRequest, PruneRequest, RecordRequest};
use crate::clients::api::ClientApi;
use crate::data::UserBytes;
use crate::server::NodeRequest;
use crate::{AdminError, BackupReport, BackupRequest, runtime};

impl ClientApi {
    /// Fails if the node is still fetching its data, because the backup would wrongly appear complete.
    async fn check_has_its_data(&self) -> Result<(), AdminError> {
        let Some(why) = self.send_request(NodeRequest::LackOfData).await? else { return Ok(()) };
        Err(AdminError::new(
            "incomplete",
            format!("cannot back up yet: {why}; wait with `cartwheel cluster transfers --watch`"),
        ))
    }

    pub(super) async fn back_up(
        &self,
        BackupRequest { name }: BackupRequest,
        query: Option<&str>,
    ) -> Result<Response, AdminError> {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
        if name.is_empty() || name.len() > 128 || name.starts_with('.') || !name.bytes().all(is_plain) {
            let message =
                format!("name {name:?}; expected 1 to 128 letters, digits, -, _ and ., not starting with .");
            return Err(AdminError::new("invalid", message));
        }
        let permit = self.inspect()?;
        self.check_has_its_data().await?;
        let inspector = self.inspector.clone();
        let to = self.backups.join(name);
        let path = to.display().to_string();
        tracing::info!(path, "backup started");
        let back_up = move || {
            let _permit = permit;
            inspector.back_up(&to)
        };
        match runtime::blocking(back_up).await {
            Ok(Ok(Backup { records, bytes })) => {
                tracing::info!(path, records, bytes, "backup complete");
                json(&BackupReport { path, records, bytes })
            }
            Ok(Err(error @ BackupError::Name { .. })) => Err(AdminError::new("invalid", error.to_string())),
            Ok(Err(BackupError::Exists { is_own: true, .. })) if query == Some("keep=true") => json(&()),
            Ok(Err(error @ BackupError::Exists { .. })) => Err(AdminError::new("exists", error.to_string())),
            Ok(Err(error)) => {
                let hint = if is_refused(&error) {
                    "; set `backups` in the node's configuration to a directory that it can write to"
                } else {
                    ""
                };
                Err(AdminError::new("storage_failed", format!("{error}{hint}")))
            }
            Err(_) => Err(AdminError::new("stopping", "the node is stopping")),
        }
    }

    pub(super) async fn backup_header(&self) -> Result<Response, AdminError> {
        self.check_has_its_data().await?;
        let props = self.props_of(&Owner::Type(Key::DEFAULT_TYPE.to_vec())).await?;
        let store = UserBytes(self.on_disk(Inspector::backup_header).await?);
        json(&Header { store, riak_defaults: props.is_some_and(|props| props.riak_defaults) })
    }

    pub(super) async fn backup_page(&self, request: PageRequest) -> Result<Response, AdminError> {
        self.check_has_its_data().await?;
        let PageRequest { source, tokens, after } = request;
        let page = self.on_disk(move |store| store.backup_page(&source, &tokens, after.0)).await?;
        Ok(pages::render(StatusCode::OK, HeaderValue::from_static("application/octet-stream"), page))
    }

    pub(super) async fn list_backups(&self) -> Result<Response, AdminError> {
        let dir = self.backups.clone();
        let found = self.on_disk(move |store| store.backups(&dir)).await?;
        json(&found.into_iter().map(NodeBackup::from).collect::<Vec<_>>())
    }

    pub(super) async fn prune_backups(&self, request: PruneRequest) -> Result<Response, AdminError> {
        let permit = self.inspect()?;
        let dir = self.backups.clone();
        tracing::info!(?request, "pruning backups");
        let prune = move |store: &Inspector| {
            let _permit = permit;
            store.prune_backups(&dir, &request.keep, &request.delete)
        };
        json(&self.on_disk(prune).await?)
    }

    pub(super) async fn record_backup(&self, request: RecordRequest) -> Result<Response, AdminError> {
        let began = SystemTime::now().checked_sub(Duration::from_secs(request.age_seconds));
        json(&self.on_disk(move |store| store.record_backup(began.unwrap_or(UNIX_EPOCH))).await?)
    }

    async fn on_disk<T: Send + 'static, E: Display + Send + 'static>(
        &self,
        work: impl FnOnce(&Inspector) -> Result<T, E> + Send + 'static,
    ) -> Result<T, AdminError> {
        let inspector = self.inspector.clone();
        let result = runtime::blocking(move || work(&inspector)).await;
        let result = result.map_err(|_| AdminError::new("stopping", "the node is stopping"))?;
        result.map_err(|error| AdminError::new("storage_failed", error.to_string()))
    }
}

fn is_refused(error: &BackupError) -> bool {
    use std::io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
    matches!(error, BackupError::Io { source, .. } if matches!(source.kind(), PermissionDenied | ReadOnlyFilesystem))
}
