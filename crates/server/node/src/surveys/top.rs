//! Finds the largest buckets and keys, and the hottest keys, in two rounds of inquiries.
//!
//! The first shows which members answer, and which of them lack writes. Each partition is then assigned to
//! one of its homes, so that no key counts twice. In the second round, every member reads its partitions and
//! counts its clients' requests (`part`).

mod part;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::id::NodeId;
use futures_util::future::join_all;

use self::part::{PART_BYTES_MAX, Part, Readiness, WORK_BYTES_MAX};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::top::tally::{TALLY_BYTES_MAX, Tally};
use crate::admin::top::{HotKey, LargeBucket, LargeKey, Sizes, TopReport, TopRequest, Traffic};
use crate::clients::api::ClientApi;
use crate::clients::memory::COPIES;
use crate::server::inquiries;
use crate::server::inquiries::homes_of_partitions;
use cartwheel_driver::peers::inquiry::{Content, Directory, Question, TopQuestion};

const RING_TOKENS: u128 = 1 << 64;

impl ClientApi {
    pub async fn top(&self, request: TopRequest) -> Result<TopReport, AdminError> {
        let Ok(_permit) = self.top.try_acquire() else {
            let busy = "this node is already serving a `top`; try again when it has ended";
            return Err(AdminError::new(AdminErrorKind::Overloaded, busy));
        };
        let homes = self.ask(homes_of_partitions).await??;
        let directory = self.ask(inquiries::directory).await?;

        let mut missing = BTreeMap::new();
        let mut ready = BTreeMap::new();
        for (node, content) in self.survey(&directory, Question::top_readiness()).await {
            let parse = |json: bytes::Bytes| Ok(serde_json::from_slice(&json)?);
            match content.and_then(parse) {
                Ok(readiness) => _ = ready.insert(node, readiness),
                Err(error) => _ = missing.insert(directory.name(node), error.to_string()),
            }
        }
        let plan = Plan::new(&homes, &ready, |node| directory.name(node));

        // One reservation covers this node's own part too, which could otherwise wait for this one.
        let mut memory = self.bodies.budget.nothing();
        let bytes = WORK_BYTES_MAX + COPIES * PART_BYTES_MAX * ready.len();
        memory.resize(bytes).await?;

        let parts = plan.readers.iter().map(|(&node, partitions)| {
            let question = TopQuestion {
                seconds: request.seconds,
                partitions: partitions.clone(),
            };
            let directory = &directory;
            async move { (node, self.ask_for_part(directory, node, question).await) }
        });
        let mut sum = Sum::default();
        for (node, content) in join_all(parts).await {
            match content.and_then(|json| Ok(serde_json::from_slice(&json)?)) {
                Ok(part) => sum.add(directory.name(node), part),
                Err(error) => _ = missing.insert(directory.name(node), error.to_string()),
            }
        }
        Ok(sum.into_report(request, &plan, missing))
    }

    async fn ask_for_part(&self, directory: &Directory, node: NodeId, top: TopQuestion) -> Content {
        let question = Question::top(top.clone());
        if node == directory.me {
            return question.in_time(self.measure_part(top)).await;
        }
        directory.ask(node, &question).await
    }
}

/// Which member reads which partitions.
#[derive(Debug, Default)]
struct Plan {
    /// Every member that has answered, even if it only counts requests.
    readers: BTreeMap<NodeId, Vec<u32>>,
    partitions: u32,
    without_first_home: u32,
    behind: u32,
}

impl Plan {
    /// `homes` lists the homes of each partition in order.
    fn new(
        homes: &[Vec<NodeId>],
        ready: &BTreeMap<NodeId, Readiness>,
        name: impl Fn(NodeId) -> String,
    ) -> Self {
        let hinted = BTreeSet::from_iter(ready.values().flat_map(|member| &member.has_hints_for));
        // A home that waits for hints lacks a few keys, whereas one that is fetching may lack all.
        let lack = |node: NodeId| (ready[&node].is_fetching, hinted.contains(&name(node)));

        let mut plan = Self {
            readers: ready.keys().map(|node| (*node, Vec::new())).collect(),
            ..Self::default()
        };
        for (partition, homes) in (0..).zip(homes) {
            plan.partitions += 1;
            let answering = homes.iter().copied().filter(|home| ready.contains_key(home));
            let Some(reader) = answering.min_by_key(|home| lack(*home)) else {
                continue;
            };

            plan.readers.entry(reader).or_default().push(partition);
            plan.without_first_home += u32::from(reader != homes[0]);
            plan.behind += u32::from(lack(reader) != (false, false));
        }
        plan
    }
}

/// The parts of the members, added up.
#[derive(Default)]
struct Sum {
    members: Vec<String>,
    tokens_read: u128,
    keys_read: u64,
    damaged_records: u64,
    requests: u64,
    buckets: Tally,
    large_keys: Tally,
    hot_keys: Tally,
}

impl Sum {
    fn add(
        &mut self,
        member: String,
        Part {
            stored,
            requests,
            hot_keys,
        }: Part,
    ) {
        self.members.push(member);
        self.tokens_read += stored.tokens_read;
        self.keys_read += stored.keys_read;
        self.damaged_records += stored.damaged_records;
        self.requests += requests;
        self.buckets.merge(stored.buckets);
        self.large_keys.merge(stored.keys);
        self.hot_keys.merge(hot_keys);
    }

    fn into_report(
        mut self,
        request: TopRequest,
        plan: &Plan,
        missing: BTreeMap<String, String>,
    ) -> TopReport {
        let share = self.tokens_read as f64 / RING_TOKENS as f64;
        let estimate = |count: u64| (count as f64 / share).round() as u64;

        let buckets = self.buckets.into_ranking(TALLY_BYTES_MAX);
        let undercount_max = estimate(buckets.losses.undercount_max);
        let buckets = buckets.first(request.rows).map(|(name, counts)| LargeBucket {
            name,
            bytes: estimate(counts.weight),
            keys: estimate(counts.detail),
        });
        let keys = self.large_keys.into_ranking(TALLY_BYTES_MAX).first(request.rows);
        let keys = keys.map(|(name, counts)| LargeKey {
            name,
            bytes: counts.weight,
            has_siblings: counts.detail > 0,
        });
        let sizes = Sizes {
            is_sample: self.tokens_read < RING_TOKENS,
            share,
            keys_read: self.keys_read,
            damaged_records: self.damaged_records,
            partitions: plan.partitions,
            partitions_without_first_home: plan.without_first_home,
            partitions_behind: plan.behind,
            undercount_max,
            buckets: buckets.collect(),
            keys: keys.collect(),
        };

        let hot = self.hot_keys.into_ranking(TALLY_BYTES_MAX);
        let undercount_max = hot.losses.undercount_max;
        let hot = hot.first(request.rows).map(|(name, counts)| HotKey {
            name,
            reads: counts.weight - counts.detail,
            writes: counts.detail,
        });
        self.members.sort();
        let traffic = Traffic {
            seconds: request.seconds,
            members: self.members,
            requests: self.requests,
            undercount_max,
            keys: hot.collect(),
        };
        TopReport {
            sizes,
            traffic,
            missing,
        }
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Key;

    use super::*;
    use crate::admin::top::Name;
    use crate::admin::top::tally::Counts;

    #[test]
    fn each_partition_is_read_by_the_first_home_that_lacks_least() {
        let [down, fetching, hinted, complete] = [1, 2, 3, 4].map(NodeId);
        let mut ready = BTreeMap::from([fetching, hinted, complete].map(|node| (node, Readiness::default())));
        ready.entry(fetching).or_default().is_fetching = true;
        ready.entry(complete).or_default().has_hints_for = vec![hinted.to_string()];

        let homes = [
            vec![complete, hinted],
            vec![down, hinted, complete],
            vec![fetching, hinted],
            vec![down],
        ];
        let plan = Plan::new(&homes, &ready, |node| node.to_string());
        let expected = [(fetching, vec![]), (hinted, vec![2]), (complete, vec![0, 1])];
        assert_eq!(plan.readers, expected.into());
        assert_eq!((plan.partitions, plan.without_first_home, plan.behind), (4, 2, 1));
    }

    #[test]
    fn a_sample_scales_buckets_but_not_keys() {
        let key = Key::new(b"carts", b"alice");
        let counts = Counts {
            weight: 100,
            detail: 1,
        };
        let mut sum = Sum {
            tokens_read: RING_TOKENS / 8,
            ..Sum::default()
        };
        sum.buckets.add(Name::of_bucket(&key), counts);
        sum.large_keys.add(Name::of_key(&key), counts);

        let request = TopRequest { seconds: 1, rows: 1 };
        let TopReport { sizes, .. } = sum.into_report(request, &Plan::default(), BTreeMap::new());
        assert!(sizes.is_sample);
        assert_eq!((sizes.buckets[0].bytes, sizes.buckets[0].keys), (800, 8));
        assert_eq!(sizes.keys[0].bytes, 100);
    }
}
