//! The configuration of a scenario's nodes: a real node's, with the scenario's changes.

use std::time::Duration;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use cartwheel_core::{Config, Quorum, RepairMechanisms};

use super::file::ScenarioFile;
use super::{QuorumSpec, Span, TargetSpec};

const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

impl ScenarioFile {
    /// Returns the settings that all nodes share, in a cluster that starts with `ring`.
    pub fn node_config(&self, ring: Ring) -> Config {
        let keys = &self.cluster;
        let mut config = Config::new(NodeId(1), ring);
        config.set_request_timeout(keys.request_timeout.duration());
        // Simulated clients use no load balancer.
        config.leave_wait = Duration::ZERO;
        if !self.has_real_defaults() {
            self.apply_simulator_defaults(&mut config);
        }
        config.truncates_histories = keys.past_entries_max < 10;
        config.forward_timeout = keys.replica_timeout.duration();
        keys.apply_to(&mut config);

        let queue = self.network.link_limits();
        config.fit_send_queue(queue.messages_max, queue.bytes_max);
        if let Some(chance) = keys.read_repair_chance {
            config.read_repairs_per_million = (chance.value() * 1e6).round() as u32;
        }
        if self.flaw == Some(Flaw::OverloadFeedsItself) {
            config.storage_wait_max = None;
        }
        let can_expire = config.tombstone_retention.is_some() || self.expiry.is_some();
        config.expiry_interval =
            can_expire.then(|| keys.expiry_interval.map_or(EXPIRY_INTERVAL, Span::duration));

        Config {
            founders: (1..=u64::from(keys.nodes)).map(NodeId).collect(),
            shares: self.founders_shares(),
            policy: self.policy(),
            read_policy: self.read_policy(),
            reap_limits: keys.reap_limits(),
            repair: RepairMechanisms {
                anti_entropy: keys.anti_entropy,
                read_repair: keys.read_repair,
                hints: keys.hints,
            },
            flaw: self.flaw,
            ..config
        }
    }

    /// These settings have no key, or one that can be left out.
    fn apply_simulator_defaults(&self, config: &mut Config) {
        config.probe_interval = self.cluster.hint_interval.duration();
        config.handoff_interval = config.probe_interval;
        config.start_wait = self.cluster.gossip_interval.duration();

        config.compares_clocks = self.expiry.is_some();
        config.founding_wait = Duration::ZERO;
        config.tombstone_retention = None;
        config.keeps_inventory = false;
        // Without a retention, each restart would wait for the members, which a real node's does not.
        config.has_original_disk = self.cluster.tombstone_retention.is_none() && !self.may_bring_old_data();
    }
}

/// The value of a key that sets a `T` in the core.
pub(super) trait NodeSetting<T> {
    fn apply_to(&self, setting: &mut T);

    /// Does nothing if the key can be left out.
    fn adopt(&mut self, _: &T) {}
}

impl<T: Copy> NodeSetting<T> for T {
    fn apply_to(&self, setting: &mut T) {
        *setting = *self;
    }

    fn adopt(&mut self, setting: &T) {
        *self = *setting;
    }
}

macro_rules! conversions {
    ($($key:ty, $setting:ty: |$from_key:ident| $apply:expr, |$from_setting:ident| $adopt:expr;)+) => {$(
        impl NodeSetting<$setting> for $key {
            fn apply_to(&self, setting: &mut $setting) {
                let $from_key = *self;
                *setting = $apply;
            }

            fn adopt(&mut self, &$from_setting: &$setting) {
                *self = $adopt;
            }
        }
    )+};
}

conversions! {
    QuorumSpec, Quorum: |quorum| quorum.0, |quorum| QuorumSpec(quorum);
    Span, Duration: |time| time.duration(), |time| span(time);
    Span, Option<Duration>: |time| (!time.is_zero()).then(|| time.duration()), |time| span(time.unwrap_or_default());
    TargetSpec, Option<Duration>: |target| target.0.map(Span::duration), |target| TargetSpec(target.map(span));
    u32, Option<u64>: |bytes| Some(bytes.into()), |bytes| bytes.map_or(u32::MAX, |bytes| bytes as u32);
}

/// A key that is left out changes nothing.
macro_rules! optional {
    ($($key:ty, $setting:ty;)+) => {$(
        impl NodeSetting<$setting> for Option<$key> {
            fn apply_to(&self, setting: &mut $setting) {
                if let Some(value) = self {
                    value.apply_to(setting);
                }
            }
        }
    )+};
}

optional! {
    bool, bool;
    u32, u32;
    Span, Duration;
    Span, Option<Duration>;
}

pub(super) fn span(duration: Duration) -> Span {
    Span::from_ns(duration.as_nanos() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn optional_keys_replace_the_defaults_of_a_node() {
        let with = |keys: &str| {
            let scenario: ScenarioFile = format!("[cluster]\nnodes = 3\n{keys}").parse().unwrap();
            scenario.node_config(scenario.first_ring().unwrap())
        };
        assert!(with("").fallbacks_fill_reads && !with("fallbacks_fill_reads = false").fallbacks_fill_reads);
        assert_eq!(with("").storage_wait_max, Some(with("").request_timeout / 5));
        assert_eq!(
            with("storage_wait_max = '7ms'").storage_wait_max,
            Some(Span::from_ms(7).duration())
        );
        assert_eq!(with("storage_wait_max = '0s'").storage_wait_max, None);
    }
}
