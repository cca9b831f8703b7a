//! The survey for the status page.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};

use crate::admin::error::AdminError;
use crate::admin::status_page::Overview;
use crate::clients::api::ClientApi;
use crate::server::inquiries;
use crate::server::report::cluster_report;
use cartwheel_driver::peers::inquiry::Question;

impl ClientApi {
    pub async fn overview(&self) -> Result<Arc<Overview>, AdminError> {
        self.overview.join(Box::pin(self.survey_for_overview())).await
    }

    async fn survey_for_overview(&self) -> Result<Overview, AdminError> {
        let directory = self.ask(inquiries::directory).await?;

        let mut nodes = BTreeMap::<String, Value>::new();
        for (node, content) in self.survey(&directory, Question::summary()).await {
            let summary = content.and_then(|json| Ok(serde_json::from_slice(&json)?));
            let entry = summary.unwrap_or_else(|error| json!({ "error": error.to_string() }));
            nodes.insert(directory.name(node), entry);
        }

        let cluster = self.ask(cluster_report).await?;
        Ok(Overview::new(cluster, nodes))
    }
}
