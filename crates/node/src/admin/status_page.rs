//! Serves the status page (`GET /status`), and what it shows (`GET /status.json`). The page is one file, and only reads.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

use crate::admin::cluster::AdminError;
use crate::clients::api::ClientApi;
use crate::peers::inquiry::Question;
use crate::server::NodeRequest;

const STYLE: &str = include_str!("status_page/style.css");
/// Each module comes after those that it imports. The page has them as one, so their names must differ.
const MODULES: [&str; 7] = [
    include_str!("status_page/data.js"),
    include_str!("status_page/dom.js"),
    include_str!("status_page/ring.js"),
    include_str!("status_page/problems.js"),
    include_str!("status_page/tables.js"),
    include_str!("status_page/key.js"),
    include_str!("status_page/start.js"),
];

pub(crate) struct StatusPage {
    pub html: String,
    /// The content security policy lets the browser run only the page's own script, and talk only to this node.
    pub policy: HeaderValue,
}

pub(crate) static PAGE: LazyLock<StatusPage> = LazyLock::new(|| {
    // Each import must have a line of its own.
    let lines = MODULES.iter().flat_map(|module| module.lines()).filter(|line| !line.starts_with("import "));
    let script: String =
        lines.flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"]).collect();
    let [script_hash, style_hash] =
        [&script, STYLE].map(|it| STANDARD.encode(digest(&SHA256, it.as_bytes())));
    let policy = format!(
        "default-src 'none'; script-src 'sha256-{script_hash}'; style-src 'sha256-{style_hash}'; \
         connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    StatusPage {
        html: include_str!("status_page/index.html")
            .replace("{{STYLE}}", STYLE)
            .replace("{{SCRIPT}}", &script),
        policy: policy.parse().expect("the policy is ASCII"),
    }
});

impl ClientApi {
    /// Returns this node's part of the page.
    pub async fn summary(&self) -> Result<Value, String> {
        let status = self.full_report().await.map_err(|refused| refused.message)?;
        Ok(json!({ "status": status, "latencies": self.metrics.latencies() }))
    }

    /// The summaries of other members are passed on as they are, because these may run another release.
    pub async fn status_of_all(&self) -> Result<Value, AdminError> {
        let directory = self.send_request(NodeRequest::Directory).await?;
        let entry = |(node, content): (_, Result<bytes::Bytes, String>)| {
            let summary =
                content.and_then(|it| serde_json::from_slice(&it).map_err(|error| error.to_string()));
            (directory.name(node), summary.unwrap_or_else(|error| json!({ "error": error })))
        };
        let nodes = self.survey(&directory, Question::summary()).await.into_iter().map(entry);
        let nodes: serde_json::Map<String, Value> = nodes.collect();
        Ok(json!({ "cluster": self.send_request(NodeRequest::Cluster).await?, "nodes": nodes }))
    }
}
