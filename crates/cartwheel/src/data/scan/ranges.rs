//! Scans keys by reading each partition in the order of the disk from a majority of its homes. That costs the
//! same however the keys are divided into buckets, and much less than a get for each.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use bytes::Bytes;
use cartwheel_bulk::merge::{Chunk, Cursor, Pause, Rules};
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::{Partition, Token};
use cartwheel_node::backups::PageRequest;
use cartwheel_store::BackupPage;
use tokio::sync::mpsc;

use super::Scan;
use super::plan::Plan;
use crate::common::client::Client;
use crate::common::source::{Source, tokens_of};
use crate::common::survey::NodeSurvey;

/// How often reading may fail without progress before the export lists the remaining keys instead.
const ATTEMPTS_MAX: usize = 3;
const PREFETCHED_PAGES_MAX: usize = 2;

/// Why a plan was given up.
enum Trouble {
    Failed(NodeId),
    ClusterChanged,
}

impl Scan<'_> {
    /// Reads the keys of these bucket `types`, and returns whether it got to the end. If not, it has written
    /// those up to `self.written_until`.
    pub async fn read_ranges(
        &mut self,
        client: &Client,
        nodes: &[NodeSurvey],
        types: &BTreeSet<Vec<u8>>,
    ) -> Result<bool> {
        let reachable = |node: &NodeSurvey| Some((NodeId::from_name(&node.name), node.client(client).ok()?));
        let mut members = BTreeMap::from_iter(nodes.iter().filter_map(reachable));
        let mut attempts = 0;
        while attempts < ATTEMPTS_MAX {
            let Some(plan) = Plan::new(&members).await else {
                return Ok(false);
            };

            let start = self.written_until.clone();
            match self.follow(plan, types).await? {
                Ok(()) => return Ok(true),
                Err(Trouble::Failed(node)) => _ = members.remove(&node),
                Err(Trouble::ClusterChanged) => {}
            }
            attempts = if self.written_until == start {
                attempts + 1
            } else {
                0
            };
        }
        Ok(false)
    }

    async fn follow(&mut self, mut plan: Plan, types: &BTreeSet<Vec<u8>>) -> Result<Result<(), Trouble>> {
        let ring = plan.cluster.ring.clone();
        let token = self
            .written_until
            .first_chunk()
            .map_or(0, |bytes| u64::from_be_bytes(*bytes));
        let partitions = ring.partition(Token(token)).0..ring.partitions();

        let mut members = BTreeMap::new();
        let mut pages = BTreeMap::new();
        for (node, source) in std::mem::take(&mut plan.sources) {
            let own = partitions
                .clone()
                .filter(|number| plan.homes[*number as usize].contains(&node));
            let ranges = own.map(|number| tokens_of(Partition(number), &ring)).collect();
            members.insert(node, source.client.clone());
            pages.insert(node, prefetch(source, ranges, self.written_until.clone()));
        }

        let mut rules = Rules {
            cluster: plan.cluster.clone(),
            defaults: plan.defaults,
            types: types.clone(),
            format: self.sink.format(),
            now: plan.now,
        };
        let mut chunk = Chunk::default();
        for number in partitions {
            let homes = &plan.homes[number as usize];
            let mut cursors = Vec::from_iter(homes.iter().map(|_| Cursor::before_first_page()));
            loop {
                match chunk.merge(&mut cursors, &rules)? {
                    Pause::NeedsPage(index) => {
                        let receiver = pages.get_mut(&homes[index]).expect("the homes are sources");
                        let Some(page) = receiver.recv().await else {
                            return Ok(Err(Trouble::Failed(homes[index])));
                        };
                        cursors[index] = Cursor::at(page);
                        self.sink.show_progress(
                            chunk.keys(),
                            &format!("partition {} of {}", number + 1, ring.partitions()),
                        );
                    }
                    Pause::Damaged(index) => return Ok(Err(Trouble::Failed(homes[index]))),
                    Pause::ChunkIsFull => match self.write_if_confirmed(&mut chunk, &plan, &members).await? {
                        Some(later) => rules.now = later.now,
                        None => return Ok(Err(Trouble::ClusterChanged)),
                    },
                    Pause::RangeHasEnded => break,
                }
            }
        }

        let later = self.write_if_confirmed(&mut chunk, &plan, &members).await?;
        Ok(later.map(drop).ok_or(Trouble::ClusterChanged))
    }

    /// Writes the chunk and returns the current plan, unless records may have moved while they were read.
    async fn write_if_confirmed(
        &mut self,
        chunk: &mut Chunk,
        plan: &Plan,
        members: &BTreeMap<NodeId, Client>,
    ) -> Result<Option<Plan>> {
        let later = Plan::new(members)
            .await
            .filter(|later| plan.is_confirmed_by(later));
        if later.is_some() {
            for (key, lines) in chunk.take_sorted() {
                self.sink.add_encoded(&key, &lines)?;
            }
            self.written_until = chunk.last_key.clone();
        }
        Ok(later)
    }
}

/// Fetches the pages of `ranges` that follow the disk key `after`. The channel closes early if one fails.
fn prefetch(
    mut source: Source,
    ranges: Vec<std::ops::RangeInclusive<u64>>,
    mut after: Bytes,
) -> mpsc::Receiver<BackupPage> {
    let (sender, receiver) = mpsc::channel(PREFETCHED_PAGES_MAX);
    tokio::spawn(async move {
        let boot = BackupPage::decode(&source.header)?.source()?;
        for tokens in ranges {
            let mut has_more = true;
            while has_more {
                let slot = sender.reserve().await.ok()?;
                let request = PageRequest {
                    source: boot.clone(),
                    tokens: tokens.clone(),
                    after: after[..].into(),
                    question: None,
                };
                let page = BackupPage::decode(&source.page(&request).await.ok()?)?;

                has_more = page.has_more;
                if let Some((last, _)) = page.entries.last() {
                    after = last.clone();
                }
                slot.send(page);
            }
        }
        Some(())
    });
    receiver
}
