//! How long a run waits for its cluster to converge.

use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;

const PATIENCE_MIN: Span = Span::from_ms(60 * 1_000);
const PATIENCE_MAX: Span = Span::from_ms(24 * 60 * 60 * 1_000);

impl ScenarioFile {
    /// Returns the longest time in which a healthy cluster may make no visible progress.
    fn patience(&self) -> Span {
        let cluster = &self.cluster;
        let ttls = self
            .expiry
            .iter()
            .flat_map(|expiry| expiry.write_ttls.iter().chain([&expiry.bucket_ttl]));
        let longest_ttl = Span::from_ms(1_000 * ttls.max().map_or(0, |ttl| u64::from(*ttl)));
        let own_waits = [
            cluster.probe_interval,
            cluster.handoff_interval,
            cluster.start_wait,
            cluster.leave_wait,
            cluster.expiry_interval,
        ];
        let partition_replicas = u64::from(cluster.partitions) * u64::from(cluster.n);

        // Each background mechanism gets several of its rounds.
        let times = |count: u64, span: Span| Span::from_ns(span.ns().saturating_mul(count));
        let waits = [
            times(2 * partition_replicas, cluster.anti_entropy_interval),
            times(16, cluster.reap_after),
            times(4, cluster.hint_interval.max(cluster.request_timeout)),
            times(4, own_waits.into_iter().flatten().max().unwrap_or_default()),
            times(60, cluster.gossip_interval.max(cluster.swim_interval)),
            times(2, longest_ttl),
        ];
        waits.into_iter().fold(PATIENCE_MIN, Span::max).min(PATIENCE_MAX)
    }

    /// Lets runs wait for convergence as long as the cluster makes progress.
    pub(crate) fn settle_while_progressing(&mut self) {
        self.settle = self.patience();
        self.has_default_settle = true;
    }

    /// Returns whether `settle` starts again after progress, because nobody has set it.
    pub(crate) fn settles_while_progressing(&self) -> bool {
        self.has_default_settle && self.settle == self.patience()
    }
}
