//! The log lines about administrative and bulk actions: who has asked for what, and from where.

use std::collections::HashMap;
use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::admin::data::UserBytes;
use crate::security::{Origin, Principal, Scope};

/// How often a bulk action that takes many requests is logged.
const REPEAT_INTERVAL: Duration = Duration::from_mins(1);
const RECENT_MAX: usize = 16_384;

#[derive(Hash)]
pub(crate) struct AuditLine {
    /// `None` while security is off.
    user: Option<String>,
    from: IpAddr,
    action: String,
    bucket_type: Option<String>,
    bucket: Option<String>,
    details: Option<String>,
}

impl AuditLine {
    pub fn new(principal: &Principal, origin: &Origin, action: &str, scope: &Scope) -> Self {
        let (bucket_type, bucket) = match scope {
            Scope::Any => (None, None),
            Scope::Type(name) => (Some(name), None),
            Scope::Bucket(bucket) => (Some(&bucket.bucket_type), Some(&bucket.name)),
        };
        let text = |name: &Vec<u8>| UserBytes(name.clone()).to_string();
        Self {
            user: match principal {
                Principal::Anybody => None,
                Principal::User { name, .. } => Some(name.clone()),
            },
            from: origin.address,
            action: action.to_owned(),
            bucket_type: bucket_type.map(text),
            bucket: bucket.map(text),
            details: None,
        }
    }

    pub fn with_details(self, details: String) -> Self {
        Self {
            details: Some(cartwheel_riak::shorten(details)),
            ..self
        }
    }

    /// Logs an action that is about to begin.
    pub fn log(&self) {
        self.log_with(None);
    }

    fn log_with(&self, status: Option<u16>) {
        tracing::info!(
            target: "audit",
            user = self.user,
            from = %self.from,
            action = self.action,
            r#type = self.bucket_type,
            bucket = self.bucket,
            details = self.details.as_ref().map(tracing::field::display),
            status,
            "request"
        );
    }
}

/// The line about a request, which is logged on drop, so that it appears even if the client hangs up.
pub(crate) struct PendingLine {
    line: AuditLine,
    pub status: Option<u16>,
}

impl PendingLine {
    pub fn new(line: AuditLine) -> Box<Self> {
        Box::new(Self { line, status: None })
    }

    /// Adds the request's JSON `body`. It must have been accepted, because a misspelt field could be a secret.
    pub fn describe(&mut self, body: &[u8]) {
        let mut body = serde_json::from_slice(body).unwrap_or(Value::Null);
        hide_passwords(&mut body);
        self.line.details = (!body.is_null()).then(|| body.to_string());
    }
}

impl Drop for PendingLine {
    fn drop(&mut self) {
        self.line.log_with(self.status);
    }
}

fn hide_passwords(value: &mut Value) {
    for (name, field) in value.as_object_mut().into_iter().flatten() {
        if name.contains("password") || name.contains("hash") {
            *field = "hidden".into();
        }
        hide_passwords(field);
    }
}

/// The bulk actions that were logged a moment ago.
#[derive(Default)]
pub(crate) struct BulkActions(Mutex<HashMap<u64, Instant>>, RandomState);

impl BulkActions {
    pub fn log(&self, line: &AuditLine) {
        let Self(recent, hasher) = self;
        let id = hasher.hash_one(line);
        let mut recent = recent.lock();
        if recent
            .get(&id)
            .is_some_and(|logged| logged.elapsed() < REPEAT_INTERVAL)
        {
            return;
        }
        // Forgetting only costs repeated lines.
        if recent.len() >= RECENT_MAX {
            recent.clear();
        }
        recent.insert(id, Instant::now());
        line.log();
    }
}
