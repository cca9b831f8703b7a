//! One member's part of a `top`: it reads the partitions that it was assigned, and counts requests meanwhile.

use std::time::Instant;

use cartwheel_core::ring::Partition;
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Policy;
use cartwheel_core::{Answer, Key, Record};
use cartwheel_store::Inspector;
use serde::{Deserialize, Serialize};

use crate::admin::error::AdminError;
use crate::admin::key_size::size_of_key;
use crate::admin::top::Name;
use crate::admin::top::tally::{Counts, Ranking, TALLY_BYTES_MAX, Tally};
use crate::clients::api::ClientApi;
use crate::clients::memory::COPIES;
use cartwheel_driver::peers::inquiry::{Content, InquiryError, TopQuestion};

/// The size of a part's three rankings together.
pub(super) const PART_BYTES_MAX: usize = 1 << 20;
/// Three tallies, each of which is copied when it is ranked.
pub(super) const WORK_BYTES_MAX: usize = 3 * COPIES * TALLY_BYTES_MAX;

/// What a member knows about writes that it or others lack.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Readiness {
    pub is_fetching: bool,
    pub has_hints_for: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Part {
    pub stored: Stored,
    pub requests: u64,
    pub hot_keys: Ranking,
}

#[derive(Serialize, Deserialize)]
pub(super) struct Stored {
    pub tokens_read: u128,
    pub keys_read: u64,
    pub damaged_records: u64,
    /// The weight is in bytes, and the detail is the number of keys.
    pub buckets: Ranking,
    /// The weight is in bytes, and the detail is 1 if the key has siblings.
    pub keys: Ranking,
}

impl ClientApi {
    pub(in crate::surveys) async fn own_readiness(&self) -> Content {
        let report = self.node_report().await.map_err(remote)?;
        if !report.serves {
            return Err(InquiryError::Remote(report.why_not_serving()));
        }

        let hints = report.hints.iter().filter(|hints| hints.keys > 0);
        let readiness = Readiness {
            has_hints_for: hints.map(|hints| hints.home.clone()).collect(),
            is_fetching: report.lack_of_data().is_some(),
        };
        Ok(serde_json::to_vec(&readiness)?.into())
    }

    pub(in crate::surveys) async fn own_part(&self, question: TopQuestion) -> Content {
        let mut memory = self.bodies.budget.nothing();
        let reserved = memory.resize(WORK_BYTES_MAX).await;
        reserved.map_err(|error| remote(error.into()))?;
        self.measure_part(question).await
    }

    /// The caller must have reserved [`WORK_BYTES_MAX`].
    pub(super) async fn measure_part(&self, question: TopQuestion) -> Content {
        let duration = question.duration();
        let partitions = Vec::from_iter(question.partitions.into_iter().map(Partition));
        let deadline = Instant::now() + duration;
        let read = self.with_store(move |store| read_partitions(store, &partitions, deadline));

        let watch = async {
            let window = self.with_server(|server| server.observer.hot_keys.open()).await?;
            tokio::time::sleep(duration).await;
            Ok(window.close())
        };
        let (stored, traffic) = tokio::try_join!(read, watch).map_err(remote)?;

        let part = Part {
            stored: stored.or(Err(InquiryError::UnreadableStore))?,
            requests: traffic.requests,
            hot_keys: traffic.keys.into_ranking(PART_BYTES_MAX / 4),
        };
        Ok(serde_json::to_vec(&part)?.into())
    }
}

fn read_partitions(
    store: &Inspector,
    partitions: &[Partition],
    deadline: Instant,
) -> Result<Stored, StorageError> {
    let mut keys_read = 0;
    let mut buckets = Tally::default();
    let mut keys = Tally::default();
    let count = |key: &Key, record: &Record| {
        if !record.siblings.is_found() {
            return;
        }
        // Siblings take space even in a bucket that shows only one of them.
        let size = size_of_key(Answer::new(
            &record.siblings,
            Policy::KeepSiblings,
            None,
            Vec::new(),
        ));
        let with = |detail| Counts {
            weight: size.bytes,
            detail,
        };
        keys_read += 1;
        buckets.add(Name::of_bucket(key), with(1));
        keys.add(Name::of_key(key), with(size.keys_with_siblings));
    };

    let extent = store.sample(partitions, deadline, count)?;
    Ok(Stored {
        tokens_read: extent.tokens,
        keys_read,
        damaged_records: extent.damaged,
        buckets: buckets.into_ranking(PART_BYTES_MAX / 2),
        keys: keys.into_ranking(PART_BYTES_MAX / 4),
    })
}

fn remote(error: AdminError) -> InquiryError {
    InquiryError::Remote(error.message)
}
