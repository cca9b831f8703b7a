use std::ops::RangeInclusive;

use cartwheel_core::Quorum;
use cartwheel_wire::limits::NAME_BYTES_MAX;

use crate::config::endpoint::Endpoint;
use crate::config::web_origin::WebOrigin;

use super::{ConfigError, ConfigFile, Member, QuorumSetting};

/// The upper limit for durations in milliseconds. Anything over an hour was probably meant in another unit.
const TIME_LIMIT_MS: u64 = 3_600_000;
const RETENTION_LIMIT_MS: u64 = 3_650 * 86_400_000;
pub(super) const REAP_LIMIT_MS: u64 = 31 * 24 * 3_600_000;
pub(super) const FLIGHT_BYTES_MIN: u64 = 1 << 20;
pub(super) const FLIGHT_BYTES_MAX: u64 = u64::MAX >> 1;

impl ConfigFile {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.check_names()?;
        self.check_addresses()?;
        self.members.iter().try_for_each(Member::check)?;
        self.check_quorums()?;
        self.check_tls()?;
        self.check_web_origins()?;
        self.check_limits()?;
        self.check_flight()?;
        self.check_reaping()
    }

    fn check_names(&self) -> Result<(), ConfigError> {
        check_name("cluster", &self.cluster)?;
        check_name("node", &self.node)?;
        if self.members.is_empty() {
            return Err(ConfigError::NoMembers);
        }
        let mut names: Vec<&str> = self.members.iter().map(|member| member.name.as_str()).collect();
        names.sort_unstable();
        match names.windows(2).find(|pair| pair[0] == pair[1]) {
            Some(pair) => Err(ConfigError::DuplicateName {
                name: pair[0].to_owned(),
            }),
            None => Ok(()),
        }
    }

    fn check_listeners(&self) -> Result<(), ConfigError> {
        let listeners = [
            ("http", Some(self.http)),
            ("peer", Some(self.peer)),
            ("pb", self.pb),
            ("https", self.https),
        ];
        for (index, &(key, address)) in listeners.iter().enumerate() {
            // With port 0, the operating system chooses a free port.
            let Some(address) = address.filter(|address| address.port() != 0) else {
                continue;
            };
            if let Some(&(other, _)) = listeners[..index]
                .iter()
                .find(|(_, other)| *other == Some(address))
            {
                return Err(ConfigError::ListenerConflict { key, address, other });
            }
        }
        Ok(())
    }

    fn check_addresses(&self) -> Result<(), ConfigError> {
        self.check_listeners()?;
        let mut addresses: Vec<&Endpoint> = self.members.iter().map(|member| &member.peer).collect();
        addresses.sort_unstable();
        if let Some(pair) = addresses.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(ConfigError::DuplicateAddress {
                address: pair[0].clone(),
            });
        }
        let own = self.members.iter().find(|member| member.name == self.node);
        match (own.map(|own| &own.peer), &self.advertise) {
            (Some(own), Some(advertise)) if advertise != own => Err(ConfigError::WrongAdvertise {
                advertise: advertise.clone(),
                listed: own.clone(),
            }),
            (Some(own), None) if own.port() != self.peer.port() => Err(ConfigError::WrongPeerPort {
                peer: self.peer,
                listed_port: own.port(),
            }),
            (None, _) => self.check_new_node(),
            _ => Ok(()),
        }
    }

    /// Catches two common errors: a copied file in which only the name was changed, and a misspelled name.
    fn check_new_node(&self) -> Result<(), ConfigError> {
        let own = self.advertise.clone().unwrap_or_else(|| self.peer.into());
        let Some(member) = self.members.iter().find(|member| member.peer == own) else {
            return Ok(());
        };
        Err(ConfigError::AddressOfMember {
            address: own,
            member: member.name.clone(),
            node: self.node.clone(),
        })
    }

    fn check_web_origins(&self) -> Result<(), ConfigError> {
        let check = |origin: &String| origin.parse::<WebOrigin>().map(drop);
        self.web_origins
            .iter()
            .try_for_each(check)
            .map_err(ConfigError::WebOrigin)
    }

    fn check_quorums(&self) -> Result<(), ConfigError> {
        for (key, QuorumSetting(quorum)) in [("r", self.r), ("w", self.w)] {
            if let Quorum::Count(count) = quorum
                && !(1..=self.n).contains(&count)
            {
                return Err(ConfigError::Quorum {
                    key,
                    count,
                    n: self.n,
                });
            }
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<(), ConfigError> {
        // A peer message carrying a value and all its siblings must fit into one frame, and the store rejects
        // larger records.
        const BODY_BYTES_LIMIT: u64 = 32 << 20;
        // Far below what records and contexts can hold.
        const PAST_ENTRIES_LIMIT: u64 = 1_000;
        // A record can hold eight times this much, because coordinators that are unaware of each other may
        // each accept the limit.
        const KEY_BYTES_LIMIT: u64 = 63 << 20;
        const RATE_LIMIT: u64 = 1_000_000_000;
        // The smallest head buffer that hyper accepts.
        const HEADER_BYTES_MIN: u64 = 8_192;
        const TIME_MS: RangeInclusive<u64> = 1..=TIME_LIMIT_MS;
        let count = |value: Option<u32>| value.map(u64::from);
        for (key, value, allowed) in [
            ("connections_max", count(Some(self.connections_max)), 1..=1 << 20),
            (
                "header_bytes_max",
                count(Some(self.header_bytes_max)),
                HEADER_BYTES_MIN..=1 << 20,
            ),
            (
                "body_bytes_max",
                count(Some(self.body_bytes_max)),
                1..=BODY_BYTES_LIMIT,
            ),
            (
                "bodies_bytes_max",
                count(Some(self.bodies_bytes_max)),
                1..=1 << 31,
            ),
            ("header_timeout_ms", Some(self.header_timeout_ms), TIME_MS),
            ("body_timeout_ms", Some(self.body_timeout_ms), TIME_MS),
            ("slow_request_ms", Some(self.slow_request_ms), 0..=TIME_LIMIT_MS),
            ("peer_queue_max", count(Some(self.peer_queue_max)), 1..=1 << 24),
            (
                "scrub_interval_ms",
                Some(self.scrub_interval_ms),
                0..=REAP_LIMIT_MS,
            ),
            (
                "scrub_bytes_per_second",
                Some(self.scrub_bytes_per_second),
                1 << 10..=1 << 40,
            ),
            ("requests_max", count(self.requests_max), 1..=1 << 24),
            (
                "tombstone_retention_ms",
                self.tombstone_retention_ms,
                0..=RETENTION_LIMIT_MS,
            ),
            ("storage_wait_max_ms", self.storage_wait_max_ms, 0..=TIME_LIMIT_MS),
            ("suspect_after", count(self.suspect_after), 1..=1 << 20),
            ("hedge_after_ms", self.hedge_after_ms, 0..=TIME_LIMIT_MS),
            ("request_timeout_ms", self.request_timeout_ms, TIME_MS),
            ("replica_timeout_ms", self.replica_timeout_ms, TIME_MS),
            ("forward_timeout_ms", self.forward_timeout_ms, TIME_MS),
            ("probe_interval_ms", self.probe_interval_ms, TIME_MS),
            ("hint_interval_ms", self.hint_interval_ms, TIME_MS),
            ("anti_entropy_interval_ms", self.anti_entropy_interval_ms, TIME_MS),
            ("gossip_interval_ms", self.gossip_interval_ms, TIME_MS),
            ("swim_interval_ms", self.swim_interval_ms, 10..=TIME_LIMIT_MS),
            ("start_wait_ms", self.start_wait_ms, 0..=TIME_LIMIT_MS),
            ("founding_wait_ms", self.founding_wait_ms, 0..=TIME_LIMIT_MS),
            ("handoff_interval_ms", self.handoff_interval_ms, TIME_MS),
            ("handoff_batch_max", count(self.handoff_batch_max), 1..=1 << 16),
            ("hint_bytes_max", self.hint_bytes_max, 1..=u64::MAX >> 1),
            ("siblings_bytes_max", self.siblings_bytes_max, 1..=KEY_BYTES_LIMIT),
            (
                "data_type_bytes_max",
                self.data_type_bytes_max,
                1..=KEY_BYTES_LIMIT,
            ),
            (
                "background_latency_target_ms",
                self.background_latency_target_ms,
                0..=TIME_LIMIT_MS,
            ),
            ("background_window_ms", self.background_window_ms, TIME_MS),
            (
                "background_rate_min",
                count(self.background_rate_min),
                1..=RATE_LIMIT,
            ),
            (
                "background_rate_max",
                count(self.background_rate_max),
                1..=RATE_LIMIT,
            ),
            (
                "background_pause_factor",
                count(self.background_pause_factor),
                0..=100,
            ),
            (
                "past_entries_max",
                count(self.past_entries_max),
                1..=PAST_ENTRIES_LIMIT,
            ),
        ] {
            if let Some(value) = value.filter(|value| !allowed.contains(value)) {
                let (min, max) = allowed.into_inner();
                return Err(ConfigError::OutOfRange { key, value, min, max });
            }
        }
        if self.bodies_bytes_max < self.body_bytes_max {
            return Err(ConfigError::BodiesBytes {
                value: self.bodies_bytes_max,
                min: self.body_bytes_max,
            });
        }
        Ok(())
    }

    fn check_flight(&self) -> Result<(), ConfigError> {
        match self.flight_bytes_max {
            Some(value) if value != 0 && !(FLIGHT_BYTES_MIN..=FLIGHT_BYTES_MAX).contains(&value) => {
                Err(ConfigError::FlightBytes { value })
            }
            _ => Ok(()),
        }
    }

    fn check_reaping(&self) -> Result<(), ConfigError> {
        // All in-flight requests must finish before a tombstone is reaped, so the delay must be at least the
        // request timeout.
        let min = self.request_timeout_ms.unwrap_or(5_000);
        match self.reap_after_ms {
            Some(value) if value != 0 && !(min..=REAP_LIMIT_MS).contains(&value) => {
                Err(ConfigError::ReapAfter { value, min })
            }
            _ => Ok(()),
        }
    }
}

impl Member {
    fn check(&self) -> Result<(), ConfigError> {
        check_name("member.name", &self.name)?;
        if self.weight == Some(0) {
            return Err(ConfigError::OutOfRange {
                key: "member.weight",
                value: 0,
                min: 1,
                max: u16::MAX.into(),
            });
        }
        self.zone
            .iter()
            .try_for_each(|zone| check_name("member.zone", zone))
    }
}

fn check_name(key: &'static str, name: &str) -> Result<(), ConfigError> {
    match name {
        "" => Err(ConfigError::EmptyName { key }),
        _ if name.len() > NAME_BYTES_MAX => Err(ConfigError::NameTooLong {
            key,
            bytes: name.len(),
        }),
        _ => Ok(()),
    }
}
