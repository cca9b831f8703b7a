//! The status page (`GET /status`) and its data (`GET /status.json`). The page is a single, read-only file.

mod advice;
mod findings;
pub(crate) mod shared;
mod supervisor;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use serde_json::Value;

use self::findings::{Finding, Observations};
use self::supervisor::Supervisor;
use crate::admin::cluster::{ClusterReport, MemberReport};

const STYLE: &str = include_str!("status_page/style.css");
/// In dependency order. The modules are concatenated into one script, so their top-level names must not
/// collide.
const MODULES: [&str; 7] = [
    include_str!("status_page/data.js"),
    include_str!("status_page/dom.js"),
    include_str!("status_page/ring.js"),
    include_str!("status_page/findings.js"),
    include_str!("status_page/tables.js"),
    include_str!("status_page/key.js"),
    include_str!("status_page/start.js"),
];

pub(crate) struct StatusPage {
    pub html: String,
    /// A content security policy that allows only the page's own script, and connections only to this node.
    pub policy: HeaderValue,
}

pub(crate) static PAGE: LazyLock<StatusPage> = LazyLock::new(|| {
    // Each import must be on its own line.
    let lines = MODULES
        .iter()
        .flat_map(|module| module.lines())
        .filter(|line| !line.starts_with("import "));
    let script: String = lines
        .flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"])
        .collect();

    let script_hash = STANDARD.encode(digest(&SHA256, script.as_bytes()));
    let style_hash = STANDARD.encode(digest(&SHA256, STYLE.as_bytes()));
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

/// The response to `GET /status.json`.
#[derive(Debug, Serialize)]
pub(crate) struct Overview {
    cluster: ClusterReport,
    /// Each member's summary or `error`. Summaries pass unchanged, because members may run different releases.
    nodes: BTreeMap<String, Value>,
    /// The address of the status page of each member that other machines can reach.
    pages: BTreeMap<String, String>,
    /// The most urgent first.
    findings: Vec<Finding>,
    /// What the transfers are waiting for.
    waits: Vec<String>,
}

impl Overview {
    pub fn new(cluster: ClusterReport, nodes: BTreeMap<String, Value>) -> Self {
        let observations = Observations::new(&cluster, &nodes, Supervisor::of_this_process(&cluster.cluster));
        let findings = observations.findings();
        let waits = observations.waits().map(|wait| wait.text).collect();
        let pages = cluster
            .members
            .iter()
            .filter_map(|member| Some((member.name.clone(), page_of(member)?)));
        Self {
            pages: pages.collect(),
            findings,
            waits,
            cluster,
            nodes,
        }
    }
}

fn page_of(member: &MemberReport) -> Option<String> {
    let addresses = [("https", &member.https), ("http", &member.http)];
    addresses.into_iter().find_map(|(scheme, address)| {
        let address = address
            .as_ref()
            .filter(|address| !member.is_local_only(address))?;
        Some(format!("{scheme}://{address}/status"))
    })
}
