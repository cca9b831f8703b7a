//! Reads the keys of many buckets from a cluster, for an export or a rollback.

mod plan;
mod ranges;

use anyhow::{Context, Result};
use bytes::Bytes;
use cartwheel_bulk::plain::Format;
use cartwheel_core::Key;
use cartwheel_node::data::KeyLine;

use super::names::Bucket;
use super::pages;
use crate::common::client::Client;
use crate::common::survey::NodeSurvey;

/// Listing a bucket costs about as much as reading this much of a node's disk.
const BYTES_PER_LISTING: u64 = 256 << 10;

/// Takes the keys that a scan finds.
pub trait Sink {
    fn format(&self) -> Format;
    fn add(&mut self, line: &KeyLine) -> Result<()>;
    /// Takes the `lines` that a file of this sink's format has for `key`.
    fn add_encoded(&mut self, key: &Key, lines: &[u8]) -> Result<()>;
    /// `unwritten` keys have been read, but not added yet.
    fn show_progress(&self, unwritten: usize, place: &str);
}

pub struct Scan<'a> {
    sink: &'a mut dyn Sink,
    /// The disk key up to which the sink has all keys.
    written_until: Bytes,
}

/// Returns the number of buckets beyond which reading all records of the `nodes` is cheaper than listing each.
pub fn listings_max(nodes: &[NodeSurvey]) -> usize {
    let disks = nodes
        .iter()
        .filter_map(|node| node.report.as_ref()?.disk.as_ref());
    (disks.map(|disk| disk.data_bytes).sum::<u64>() / BYTES_PER_LISTING) as usize
}

impl<'a> Scan<'a> {
    pub fn new(sink: &'a mut dyn Sink) -> Self {
        Self {
            sink,
            written_until: Bytes::new(),
        }
    }

    /// Reads the keys that the sink does not have yet, with a listing for each bucket and a get for each key.
    pub async fn read_listings(&mut self, client: &Client, buckets: Vec<Bucket>) -> Result<()> {
        for bucket in buckets {
            let mut pages = pages::prefetch_export(client.clone(), bucket.request());
            while let Some(lines) = pages.recv().await.context("the requests have stopped")?? {
                for line in lines {
                    if !self.has_written(&line) {
                        self.sink.add(&line)?;
                    }
                }
                self.sink.show_progress(0, &bucket.to_string());
            }
        }
        Ok(())
    }

    fn has_written(&self, line: &KeyLine) -> bool {
        let key = || Key::typed(&line.bucket_type.0, &line.bucket.0, &line.key.0);
        !self.written_until.is_empty() && cartwheel_wire::encode_key(&key()) <= self.written_until
    }
}
