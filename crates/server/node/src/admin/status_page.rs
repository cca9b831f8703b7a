//! The status page (`GET /status`) and its data (`GET /status.json`). The page is a single, read-only file.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use ring::digest::{SHA256, digest};

const STYLE: &str = include_str!("status_page/style.css");
/// In dependency order. The modules are concatenated into one script, so their top-level names must not
/// collide.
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
