//! Validation of a parsed configuration file, and the allowed range of each numeric setting.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use cartwheel_core::Quorum;
use cartwheel_wire::limits::NAME_BYTES_MAX;

use crate::config::endpoint::Endpoint;
use crate::config::web_origin::WebOrigin;

use super::{ConfigError, ConfigFile, Member, QuorumSetting};

/// The upper limit for durations in milliseconds. Anything over an hour was probably meant in another unit.
const TIME_LIMIT_MS: u64 = 3_600_000;
const TIME_MS: RangeInclusive<u64> = 1..=TIME_LIMIT_MS;
const TIME_MS_OR_ZERO: RangeInclusive<u64> = 0..=TIME_LIMIT_MS;
const RETENTION_LIMIT_MS: u64 = 3_650 * 86_400_000;
pub(super) const REAP_LIMIT_MS: u64 = 31 * 24 * 3_600_000;
pub(super) const FLIGHT_BYTES_MIN: u64 = 1 << 20;
pub(super) const FLIGHT_BYTES_MAX: u64 = u64::MAX >> 1;
/// A peer message carrying a value and all its siblings must fit into one frame, and the store rejects larger
/// records.
const BODY_BYTES_LIMIT: u64 = 32 << 20;
/// Far below what records and contexts can hold.
const PAST_ENTRIES_LIMIT: u64 = 1_000;
/// The largest value or data type that a node can be set to accept. A record can hold eight times this much,
/// because coordinators that are unaware of each other may each accept the limit.
pub const VALUE_BYTES_MAX: u64 = 63 << 20;
const RATE_LIMIT: u64 = 1_000_000_000;
/// The smallest head buffer that hyper accepts.
const HEADER_BYTES_MIN: u64 = 8_192;

impl ConfigFile {
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.check_names()?;
        self.check_addresses()?;
        for member in &self.members {
            member.check()?;
        }
        self.check_quorums()?;
        self.check_tls()?;
        self.check_web_origins()?;

        self.check_node_limits()?;
        self.check_core_limits()?;
        self.check_bodies()?;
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

    /// Returns the addresses on which the node listens, with their keys.
    pub(crate) fn listeners(&self) -> [(&'static str, Option<SocketAddr>); 4] {
        [
            ("http", Some(self.http)),
            ("peer", Some(self.peer)),
            ("pb", self.pb),
            ("https", self.https),
        ]
    }

    fn check_listeners(&self) -> Result<(), ConfigError> {
        let listeners = self.listeners();
        for (index, &(key, address)) in listeners.iter().enumerate() {
            // With port 0, the operating system chooses a free port.
            let Some(address) = address.filter(|address| address.port() != 0) else {
                continue;
            };
            if let Some(&(other, _)) = listeners[..index]
                .iter()
                .find(|(_, other)| other.is_some_and(|other| overlap(address, other)))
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

        match (self.own_entry().map(|own| &own.peer), &self.advertise) {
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
        for origin in &self.web_origins {
            origin.parse::<WebOrigin>().map_err(ConfigError::WebOrigin)?;
        }
        Ok(())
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

    fn check_node_limits(&self) -> Result<(), ConfigError> {
        check_range("connections_max", self.connections_max, 1..=1 << 20)?;
        check_range(
            "header_bytes_max",
            self.header_bytes_max,
            HEADER_BYTES_MIN..=1 << 20,
        )?;
        check_range("body_bytes_max", self.body_bytes_max, 1..=BODY_BYTES_LIMIT)?;
        check_range("bodies_bytes_max", self.bodies_bytes_max, 1..=1 << 31)?;
        check_range("header_timeout_ms", self.header_timeout_ms, TIME_MS)?;
        check_range("body_timeout_ms", self.body_timeout_ms, TIME_MS)?;
        check_range("slow_request_ms", self.slow_request_ms, TIME_MS_OR_ZERO)?;

        check_range("peer_queue_max", self.peer_queue_max, 1..=1 << 24)?;
        check_range("scrub_interval_ms", self.scrub_interval_ms, 0..=REAP_LIMIT_MS)?;
        check_range(
            "scrub_bytes_per_second",
            self.scrub_bytes_per_second,
            1 << 10..=1 << 40,
        )
    }

    fn check_core_limits(&self) -> Result<(), ConfigError> {
        check_if_set("requests_max", self.requests_max, 1..=1 << 24)?;
        check_if_set(
            "tombstone_retention_ms",
            self.tombstone_retention_ms,
            0..=RETENTION_LIMIT_MS,
        )?;
        check_if_set("storage_wait_max_ms", self.storage_wait_max_ms, TIME_MS_OR_ZERO)?;
        check_if_set("suspect_after", self.suspect_after, 1..=1 << 20)?;

        check_if_set("hedge_after_ms", self.hedge_after_ms, TIME_MS_OR_ZERO)?;
        check_if_set("request_timeout_ms", self.request_timeout_ms, TIME_MS)?;
        check_if_set("replica_timeout_ms", self.replica_timeout_ms, TIME_MS)?;
        check_if_set("forward_timeout_ms", self.forward_timeout_ms, TIME_MS)?;
        check_if_set("probe_interval_ms", self.probe_interval_ms, TIME_MS)?;
        check_if_set("hint_interval_ms", self.hint_interval_ms, TIME_MS)?;
        check_if_set("anti_entropy_interval_ms", self.anti_entropy_interval_ms, TIME_MS)?;
        check_if_set("gossip_interval_ms", self.gossip_interval_ms, TIME_MS)?;
        check_if_set("swim_interval_ms", self.swim_interval_ms, 10..=TIME_LIMIT_MS)?;
        check_if_set("start_wait_ms", self.start_wait_ms, TIME_MS_OR_ZERO)?;
        check_if_set("founding_wait_ms", self.founding_wait_ms, TIME_MS_OR_ZERO)?;
        check_if_set("stop_wait_ms", self.stop_wait_ms, TIME_MS_OR_ZERO)?;
        check_if_set("leave_wait_ms", self.leave_wait_ms, TIME_MS_OR_ZERO)?;
        check_if_set("handoff_interval_ms", self.handoff_interval_ms, TIME_MS)?;

        check_if_set("handoff_batch_max", self.handoff_batch_max, 1..=1 << 16)?;
        check_if_set("hint_bytes_max", self.hint_bytes_max, 1..=u64::MAX >> 1)?;
        check_if_set("siblings_bytes_max", self.siblings_bytes_max, 1..=VALUE_BYTES_MAX)?;
        check_if_set(
            "data_type_bytes_max",
            self.data_type_bytes_max,
            1..=VALUE_BYTES_MAX,
        )?;

        check_if_set(
            "background_latency_target_ms",
            self.background_latency_target_ms,
            TIME_MS_OR_ZERO,
        )?;
        check_if_set("background_window_ms", self.background_window_ms, TIME_MS)?;
        check_if_set("background_rate_min", self.background_rate_min, 1..=RATE_LIMIT)?;
        check_if_set("background_rate_max", self.background_rate_max, 1..=RATE_LIMIT)?;
        check_if_set("background_pause_factor", self.background_pause_factor, 0..=100)?;

        check_if_set("past_entries_max", self.past_entries_max, 1..=PAST_ENTRIES_LIMIT)
    }

    fn check_bodies(&self) -> Result<(), ConfigError> {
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
        check_if_set("member.weight", self.weight, 1..=u16::MAX.into())?;
        if let Some(zone) = &self.zone {
            check_name("member.zone", zone)?;
        }
        Ok(())
    }
}

fn check_range(
    key: &'static str,
    value: impl Into<u64>,
    allowed: RangeInclusive<u64>,
) -> Result<(), ConfigError> {
    let value = value.into();
    if allowed.contains(&value) {
        return Ok(());
    }
    let (min, max) = allowed.into_inner();
    Err(ConfigError::OutOfRange { key, value, min, max })
}

fn check_if_set(
    key: &'static str,
    value: Option<impl Into<u64>>,
    allowed: RangeInclusive<u64>,
) -> Result<(), ConfigError> {
    match value {
        Some(value) => check_range(key, value, allowed),
        None => Ok(()),
    }
}

fn check_name(key: &'static str, name: &str) -> Result<(), ConfigError> {
    if name.is_empty() {
        return Err(ConfigError::EmptyName { key });
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(ConfigError::NameTooLong {
            key,
            bytes: name.len(),
        });
    }
    Ok(())
}

/// Returns whether two listeners would need the same port of some interface.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
    one == other || (has_wildcard && one.port() == other.port() && one.is_ipv4() == other.is_ipv4())
}
