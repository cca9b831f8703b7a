//! Validation of a parsed configuration file.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use cartwheel_core::Quorum;
use cartwheel_wire::limits::NAME_BYTES_MAX;

use crate::config::web_origin::WebOrigin;
use cartwheel_driver::peers::endpoint::Endpoint;

use super::{ConfigError, ConfigFile, Member, QuorumSetting};

pub(super) const REAP_LIMIT_MS: u64 = 31 * 24 * 3_600_000;
pub(super) const FLIGHT_BYTES_MIN: u64 = 1 << 20;
pub(super) const FLIGHT_BYTES_MAX: u64 = u64::MAX >> 1;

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

        self.check_ranges()?;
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
        check_range("member.weight", self.weight.map(u64::from), 1..=u16::MAX.into())?;
        if let Some(zone) = &self.zone {
            check_name("member.zone", zone)?;
        }
        Ok(())
    }
}

pub(super) fn check_range(
    key: &'static str,
    value: Option<u64>,
    allowed: RangeInclusive<u64>,
) -> Result<(), ConfigError> {
    match value {
        Some(value) if !allowed.contains(&value) => {
            let (min, max) = allowed.into_inner();
            Err(ConfigError::OutOfRange { key, value, min, max })
        }
        _ => Ok(()),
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
