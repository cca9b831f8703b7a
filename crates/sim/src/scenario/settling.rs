//! How long a run waits for its cluster to converge.

use crate::scenario::Span;
use crate::scenario::file::Scenario;

impl Scenario {
    /// Returns the longest time in which a healthy cluster may make no visible progress.
    fn patience(&self) -> Span {
        let cluster = &self.cluster;
        let ttls = self
            .expiry
            .iter()
            .flat_map(|expiry| expiry.write_ttls.iter().chain([&expiry.bucket_ttl]));
        let waits = [
            (Span::from_ms(60_000), 1),
            (
                cluster.anti_entropy_interval,
                2 * u64::from(cluster.partitions) * u64::from(cluster.n),
            ),
            (cluster.reap_after, 16),
            (cluster.hint_interval.max(cluster.request_timeout), 4),
            (cluster.gossip_interval.max(cluster.swim_interval), 60),
            (Span::from_ms(2_000), ttls.max().map_or(0, |ttl| u64::from(*ttl))),
        ];
        let longest_ns = waits
            .iter()
            .map(|(span, times)| span.ns().saturating_mul(*times))
            .max();
        Span::from_ns(longest_ns.unwrap_or(0)).min(Span::from_ms(86_400_000))
    }

    /// Lets runs wait for convergence as long as the cluster makes progress.
    pub(crate) fn settle_while_progressing(&mut self) {
        self.settle = self.patience();
        self.further.has_default_settle = true;
    }

    /// Returns whether `settle` starts again after progress, because nobody has set it.
    pub(crate) fn settles_while_progressing(&self) -> bool {
        self.further.has_default_settle && self.settle == self.patience()
    }
}
