//! The requests that make, send, list and delete backups.

use std::fmt::Display;
use std::io::ErrorKind;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cartwheel_core::{Key, Quorum};
use cartwheel_riak::props::Owner;
use cartwheel_store::{Backup, BackupError, Inspector};
use http::{HeaderValue, StatusCode};

use super::admin::json;
use super::{Response, pages};
use crate::admin::backups::{Header, NodeBackup, PageRequest, PruneRequest, RecordRequest};
use crate::admin::data::UserBytes;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::report::{BackupReport, BackupRequest};
use crate::clients::api::ClientApi;
use crate::runtime;
use crate::server::NodeRequest;

impl ClientApi {
    /// Fails if the node is still fetching its data, because the backup would wrongly appear complete.
    async fn check_has_its_data(&self) -> Result<(), AdminError> {
        refuse_if(self.send_request(NodeRequest::LackOfData).await?)
    }

    /// Fails if the node may lack writes that it has acknowledged. What it fetches for a ring change does not
    /// matter to a backup of all members, because the former homes still have that.
    async fn check_has_lost_nothing(&self) -> Result<(), AdminError> {
        let report = self.send_request(NodeRequest::Status).await?;
        if report.recovering > 0 {
            refuse_if(report.lack_of_data())
        } else {
            refuse_if(report.held_back)
        }
    }

    pub(super) async fn back_up(
        &self,
        BackupRequest { name }: BackupRequest,
        query: Option<&str>,
    ) -> Result<Response, AdminError> {
        if !is_valid_name(&name) {
            let message =
                format!("name {name:?}; expected 1 to 128 letters, digits, -, _ and ., not starting with .");
            return Err(AdminError::invalid(message));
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
            Ok(Backup { records, bytes }) => {
                tracing::info!(path, records, bytes, "backup complete");
                json(&BackupReport { path, records, bytes })
            }
            Err(error @ BackupError::Name { .. }) => Err(AdminError::invalid(error.to_string())),
            // With `keep=true`, the caller accepts an existing backup of this node under that name.
            Err(BackupError::Exists { is_own: true, .. }) if query == Some("keep=true") => json(&()),
            Err(error @ BackupError::Exists { .. }) => {
                Err(AdminError::new(AdminErrorKind::Exists, error.to_string()))
            }
            Err(error) => {
                let hint = if is_unwritable(&error) {
                    "; set `backups` in the node's configuration to a directory that it can write to"
                } else {
                    ""
                };
                Err(AdminError::new(
                    AdminErrorKind::StorageFailed,
                    format!("{error}{hint}"),
                ))
            }
        }
    }

    pub(super) async fn backup_header(&self) -> Result<Response, AdminError> {
        self.check_has_lost_nothing().await?;

        let props = self.props_of(&Owner::Type(Key::DEFAULT_TYPE.to_vec())).await?;
        let riak_defaults = props.as_ref().is_some_and(|props| props.riak_defaults);
        let defaults = props.map(|props| props.effective_props);
        let w = defaults.and_then(|defaults| defaults.w.resolve(Quorum::Majority, defaults.n).ok());

        let store = UserBytes(self.on_disk(Inspector::backup_header).await?);
        json(&Header {
            store,
            riak_defaults,
            w,
            now_ms: UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64,
        })
    }

    pub(super) async fn backup_page(&self, request: PageRequest) -> Result<Response, AdminError> {
        self.check_has_lost_nothing().await?;

        let question = request.question.map(|question| question.0);
        let read = move |store: &Inspector| {
            store.backup_page(&request.source, &request.tokens, request.after.0, question)
        };
        let page = self.on_disk(read).await?;
        let content_type = HeaderValue::from_static("application/octet-stream");
        Ok(pages::render(StatusCode::OK, content_type, page))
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
        match self.with_store(prune).await? {
            Ok(()) => json(&()),
            Err(error) if error.kind() == ErrorKind::InvalidInput => {
                Err(AdminError::invalid(error.to_string()))
            }
            Err(error) => Err(AdminError::new(AdminErrorKind::StorageFailed, error.to_string())),
        }
    }

    pub(super) async fn record_backup(&self, request: RecordRequest) -> Result<Response, AdminError> {
        let age = Duration::from_secs(request.age_seconds);
        let began = SystemTime::now().checked_sub(age).unwrap_or(UNIX_EPOCH);
        json(&self.on_disk(move |store| store.record_backup(began)).await?)
    }

    /// Runs `work` on a thread that may block on the disk.
    async fn on_disk<T: Send + 'static, E: Display + Send + 'static>(
        &self,
        work: impl FnOnce(&Inspector) -> Result<T, E> + Send + 'static,
    ) -> Result<T, AdminError> {
        let result = self.with_store(work).await?;
        result.map_err(|error| AdminError::new(AdminErrorKind::StorageFailed, error.to_string()))
    }
}

fn refuse_if(lack_of_data: Option<String>) -> Result<(), AdminError> {
    let Some(why) = lack_of_data else { return Ok(()) };
    let message = format!("cannot back up yet: {why}; wait with `cartwheel cluster transfers --watch`");
    Err(AdminError::new(AdminErrorKind::Incomplete, message))
}

/// Returns whether `name` is a plain file name, which cannot lead out of the directory of backups.
fn is_valid_name(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    (1..=128).contains(&name.len()) && !name.starts_with('.') && name.bytes().all(is_plain)
}

fn is_unwritable(error: &BackupError) -> bool {
    let BackupError::Io { source, .. } = error else {
        return false;
    };
    matches!(
        source.kind(),
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
    )
}
