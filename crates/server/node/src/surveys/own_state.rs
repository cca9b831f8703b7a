//! What this node reports about itself, to operators and to the inquiries of other members.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::storage::StorageError;
use cartwheel_store::{Inspector, Store};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::admin::disk::DiskReport;
use crate::admin::error::AdminError;
use crate::admin::report::Report;
use crate::clients::api::ClientApi;
use crate::health::{Check, CheckState};
use crate::server::common_settings::with_security;
use crate::telemetry::machine::MemoryReport;
use cartwheel_driver::peers::inquiry::{Content, InquiryError, Question, REPLY_BYTES_MAX, Responder};

const DISK_TIMEOUT: Duration = Duration::from_secs(1);

impl ClientApi {
    /// Returns the function with which the peer port answers inquiries.
    pub fn responder(self: &Arc<Self>) -> Responder {
        // Peer connections can outlive the API, and must not keep its channels open.
        let api = Arc::downgrade(self);
        Arc::new(move |question| {
            let api = api.upgrade().ok_or(InquiryError::Stopping);
            Box::pin(async move { api?.reply_to(question).await })
        })
    }

    pub async fn reply_to(&self, question: Question) -> Content {
        if let Some(top) = question.top {
            return self.own_part(top).await;
        }
        match question.key {
            Some(key) => self.own_record(&key).await,
            None if question.wants_readiness => self.own_readiness().await,
            None if question.wants_standing => self.own_standing().await,
            None if question.wants_summary => {
                let summary = self
                    .summary()
                    .await
                    .map_err(|error| InquiryError::Remote(error.message))?;
                Ok(summary.to_string().into())
            }
            None => Ok(
                serde_json::to_vec(&with_security(&self.settings, &self.gate, &self.certificates))?.into(),
            ),
        }
    }

    async fn own_record(&self, key: &[u8]) -> Content {
        let key = cartwheel_wire::decode_key(key)?;
        let record = match self.with_store(move |store| store.record(&key)).await {
            Ok(Ok(Some(record))) => record,
            Ok(Ok(None)) => return Ok(Bytes::new()),
            Ok(Err(StorageError::Corrupt)) => return Err(InquiryError::CorruptRecord),
            _ => return Err(InquiryError::UnreadableStore),
        };

        let bytes = record.siblings.value_bytes();
        if bytes > REPLY_BYTES_MAX as u64 {
            return Err(InquiryError::TooLarge { bytes });
        }
        Ok(cartwheel_wire::encode_record(&record)?.into())
    }

    /// Returns this node's part of the status page.
    pub async fn summary(&self) -> Result<Value, AdminError> {
        let status = self.full_report().await?;
        Ok(json!({
            "status": status,
            "latencies": self.metrics.latencies(),
            "refused": self.rejections.recent.counts(),
            "last_refused_at_tls": self.rejections.recent.last_at_tls(),
        }))
    }

    /// Returns the server task's report, plus the parts that the server task does not have or must not block
    /// on.
    pub async fn full_report(&self) -> Result<Report, AdminError> {
        let report = self.node_report().await?;
        let certificates = self.certificates.report();
        let strangers = self.rejections.report();
        let disk = self.disk_report().await;
        let memory = MemoryReport::read();
        let health = Some(self.health.report());
        let quarantined = if disk.is_some() {
            self.quarantined().await
        } else {
            Vec::new()
        };
        Ok(Report {
            draining: self.health.why_draining().map(str::to_owned),
            needs_restart: self.reloader.needs_restart(),
            quarantined,
            user_certificates: self.gate.user_certificates.report(&self.gate.policy()),
            health,
            disk,
            memory,
            certificates,
            strangers,
            ..report
        })
    }

    async fn quarantined(&self) -> Vec<String> {
        let data = self.data.clone();
        let found = timeout(DISK_TIMEOUT, self.with_store(move |_| Store::quarantined(&data))).await;
        let paths = found.ok().and_then(Result::ok).unwrap_or_default();
        paths.iter().map(|path| path.display().to_string()).collect()
    }

    /// Returns `None` if the disk hangs, so that the rest of the status can still be shown.
    pub async fn disk_report(&self) -> Option<DiskReport> {
        // Do not touch a disk that is known to hang, or every request would leave one more thread blocked.
        if self.health.report().state(Check::DiskHung) == CheckState::Failed {
            return None;
        }

        let damaged_files = self.damaged_files.load(Ordering::Relaxed);
        let read = move |inspector: &Inspector| {
            Some(DiskReport {
                backed_up_at: inspector.last_backup().unwrap_or(0),
                cluster_backed_up_at: inspector.last_backup().unwrap_or(0),
                ..DiskReport::of(inspector.health()?, inspector.key_counts(), damaged_files)
            })
        };
        timeout(DISK_TIMEOUT, self.with_store(read)).await.ok()?.ok()?
    }
}
