//! The data of the status page, which all its viewers share.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::admin::error::AdminError;
use crate::admin::status_page::Overview;
use crate::clients::api::ClientApi;
use crate::peers::inquiry::Question;
use crate::server::NodeRequest;

/// The last overview, and when it was completed. The lock is held during a survey, so that any number of
/// viewers take only one of [`SURVEYS_MAX`](super::SURVEYS_MAX) from operators' commands.
#[derive(Default)]
pub(crate) struct SharedOverview(Mutex<Option<(Instant, Arc<Overview>)>>);

impl SharedOverview {
    /// Returns the result of the survey that is in flight, or else runs `survey`.
    async fn join(
        &self,
        survey: impl Future<Output = Result<Overview, AdminError>>,
    ) -> Result<Arc<Overview>, AdminError> {
        let asked_at = Instant::now();
        let mut last = self.0.lock().await;
        if let Some((completed_at, overview)) = &*last
            && *completed_at > asked_at
        {
            return Ok(Arc::clone(overview));
        }

        let overview = Arc::new(survey.await?);
        *last = Some((Instant::now(), Arc::clone(&overview)));
        Ok(overview)
    }
}

impl ClientApi {
    pub async fn overview(&self) -> Result<Arc<Overview>, AdminError> {
        self.overview.join(Box::pin(self.survey_for_overview())).await
    }

    async fn survey_for_overview(&self) -> Result<Overview, AdminError> {
        let directory = self.send_request(NodeRequest::Directory).await?;

        let mut nodes = BTreeMap::<String, Value>::new();
        for (node, content) in self.survey(&directory, Question::summary()).await {
            let summary = content.and_then(|json| Ok(serde_json::from_slice(&json)?));
            let entry = summary.unwrap_or_else(|error| json!({ "error": error.to_string() }));
            nodes.insert(directory.name(node), entry);
        }

        let cluster = self.send_request(NodeRequest::Cluster).await?;
        Ok(Overview::new(cluster, nodes))
    }
}
