//! A member from which a backup or an export reads stored records, range by range.

use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use cartwheel_core::anti_entropy::Leaf;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::{Partition, Ring};
use cartwheel_http::Connection;
use cartwheel_node::backups::{Header, PageRequest};
use cartwheel_store::Download;

use super::client::{Client, NoResponse};

/// How long to wait for a lost connection.
const CONNECTION_WAIT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A member that has agreed to be copied.
pub struct Source {
    pub client: Client,
    pub header: Bytes,
    pub cluster: Cluster,
    pub riak_defaults: bool,
    pub w: Option<u8>,
    pub now_ms: u64,
    connection: Option<Connection>,
}

impl Source {
    pub async fn connect(client: Client) -> Result<Self> {
        let Header {
            store,
            riak_defaults,
            w,
            now_ms,
        } = client.post("/cartwheel/data/backup-header", &()).await?;
        let header = Bytes::from(store.0);
        let cluster = Download::cluster_in(&header).context("it has not saved a cluster state yet")?;
        Ok(Self {
            client,
            header,
            cluster,
            riak_defaults,
            w,
            now_ms,
            connection: None,
        })
    }

    /// Returns whether this member, `name`, is in the same boot as when it saved the state `earlier`.
    ///
    /// A page request identifies the boot only by its number, which a node reuses after it is restored from a
    /// backup. So this compares the member's boots as the cluster state records them.
    pub fn has_run_since(&self, name: &str, earlier: &Cluster) -> bool {
        let node = NodeId::from_name(name);
        let [before, after] = [earlier, &self.cluster].map(|state| state.members.get(&node));
        before.map(|member| &member.boots) == after.map(|member| &member.boots)
    }

    /// Fetches a page. A lost connection is retried, because a failure costs the partition's earlier pages.
    pub async fn page(&mut self, request: &PageRequest) -> Result<Bytes> {
        let path = "/cartwheel/data/backup-page";
        let started = Instant::now();
        loop {
            match self.client.download(&mut self.connection, path, request).await {
                Err(error) if error.is::<NoResponse>() && started.elapsed() < CONNECTION_WAIT => {
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                result => return result,
            }
        }
    }
}

pub fn tokens_of(partition: Partition, ring: &Ring) -> std::ops::RangeInclusive<u64> {
    let (first, _) = Leaf(0).tokens(partition, ring.partitions());
    let (_, last) = Leaf(u16::MAX).tokens(partition, ring.partitions());
    first.0..=last.0
}
