//! The requests with which a backup reads this node, and the notes that it keeps for backups.

use std::fmt::Display;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cartwheel_core::{Key, Quorum};
use cartwheel_riak::props::Owner;
use cartwheel_store::Inspector;
use http::{HeaderValue, StatusCode};

use super::admin::json;
use super::{Response, pages};
use crate::admin::backups::{ErasedRequest, Header, PageRequest, RecordRequest};
use crate::admin::data::UserBytes;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::api::ClientApi;

impl ClientApi {
    /// Fails if the node may lack writes that it has acknowledged. What it fetches for a ring change does not
    /// matter to a backup of all members, because the former homes still have that.
    async fn check_has_lost_nothing(&self) -> Result<(), AdminError> {
        let report = self.node_report().await?;
        let lack_of_data = if report.recovering > 0 {
            report.lack_of_data()
        } else {
            report.held_back
        };
        let Some(why) = lack_of_data else { return Ok(()) };
        let message = format!("cannot back up yet: {why}; wait with `cartwheel cluster transfers --watch`");
        Err(AdminError::new(AdminErrorKind::Incomplete, message))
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

        let read = move |store: &Inspector| {
            let question = request.question.as_ref().map(|question| &question.0[..]);
            store.backup_page(&request.source, &request.tokens, &request.after.0, question)
        };
        let page = self.on_disk(read).await?;
        let content_type = HeaderValue::from_static("application/octet-stream");
        Ok(pages::render(StatusCode::OK, content_type, page))
    }

    pub(super) async fn record_erasure(&self, request: ErasedRequest) -> Result<Response, AdminError> {
        let record = move |store: &Inspector| store.record_erasure(request.time_ms);
        json(&self.on_disk(record).await?)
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
