//! Lets all viewers of the status page share one survey.

use std::sync::Arc;

use tokio::sync::Mutex;
use tokio::time::Instant;

use super::Overview;
use crate::admin::error::AdminError;

/// The last overview, and when it was completed. The lock is held during a survey, so that any number of
/// viewers take only one of the concurrent surveys from operators' commands.
#[derive(Default)]
pub(crate) struct SharedOverview(Mutex<Option<(Instant, Arc<Overview>)>>);

impl SharedOverview {
    /// Returns the result of the survey that is in flight, or else runs `survey`.
    pub async fn join(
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
