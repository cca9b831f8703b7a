//! The `[network]` section, and the latencies published in "Probabilistically Bounded Staleness" (PBS).

use serde::{Deserialize, Serialize};

use super::key_error::KeyError;
use super::latency::Share;
use super::{Latency, Probability, Span};

/// The properties of all links between nodes, and between clients and nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NetworkSpec {
    /// The one-way latency of a message, unless its kind has a specific latency below.
    pub latency: Latency,
    /// The latency added to each message that crosses zones.
    pub between_zones: Option<Latency>,
    /// A published set of latencies that provides the defaults for `write`, `ack`, `read` and `response`.
    pub published: Option<PublishedLatencies>,
    /// The latency of a write to a replica: W in the PBS paper.
    pub write: Option<Latency>,
    /// The latency of a replica's reply to a write: A in the PBS paper.
    pub ack: Option<Latency>,
    /// The latency of a read from a replica: R in the PBS paper.
    pub read: Option<Latency>,
    /// The latency of a replica's reply to a read: S in the PBS paper.
    pub response: Option<Latency>,
    /// The latency of a client's request, and of its response.
    pub client: Option<Latency>,
    /// The probability that a message between nodes is lost. Defaults to 0.
    pub loss: Probability,
    /// The probability that a message between nodes arrives twice.
    pub duplication: Probability,
    /// The probability that a message between nodes is delayed, so that later messages overtake it.
    pub reordering: Probability,
    /// The delay added to `latency` for a reordered message. The default averages 20 ms.
    pub reordering_delay: Latency,
    /// The one-way capacity of a link, in KiB per second. Messages queue for it. 0 means unlimited.
    pub bandwidth_kib: u64,
    /// Whether nodes queue and encode messages as real ones do, and send them over ordered byte streams.
    /// Required for the peer protocol keys below.
    pub connections: Option<bool>,
    /// Whether messages on a link arrive in order. Applies with or without a leader, and does not require
    /// `connections`.
    pub ordered: Option<bool>,
    /// The probability that a write breaks its connection.
    pub reset: Option<Probability>,
    /// The maximum number of messages queued for one peer. Defaults to that of a real node.
    pub peer_queue_max: Option<u32>,
    /// The maximum bytes of values queued for one peer. Cannot exceed a real node's limit.
    pub peer_queue_bytes_max: Option<u32>,
    /// The size above which messages are split into chunks. Cannot exceed a real node's limit.
    pub small_message_bytes_max: Option<u32>,
}

impl Default for NetworkSpec {
    fn default() -> Self {
        Self {
            latency: Latency::LogNormal {
                median: Span::from_us(500),
                sigma: 0.5,
            },
            between_zones: None,
            published: None,
            write: None,
            ack: None,
            read: None,
            response: None,
            client: None,
            loss: Probability::default(),
            duplication: Probability::default(),
            reordering: Probability::default(),
            reordering_delay: Latency::Exponential {
                min: Span::default(),
                mean: Span::from_ms(20),
            },
            bandwidth_kib: 0,
            connections: None,
            ordered: None,
            reset: None,
            peer_queue_max: None,
            peer_queue_bytes_max: None,
            small_message_bytes_max: None,
        }
    }
}

impl NetworkSpec {
    /// Returns the latencies of writes, acks, reads and responses.
    pub(crate) fn wars(&self) -> [Latency; 4] {
        let [write, ack, read, response] = match self.published {
            Some(published) => published.wars(),
            None => std::array::from_fn(|_| self.latency.clone()),
        };
        [
            self.write.clone().unwrap_or(write),
            self.ack.clone().unwrap_or(ack),
            self.read.clone().unwrap_or(read),
            self.response.clone().unwrap_or(response),
        ]
    }

    pub(crate) fn client_latency(&self) -> &Latency {
        self.client.as_ref().unwrap_or(&self.latency)
    }

    pub(super) fn check(&self) -> Result<(), KeyError> {
        let latencies = [
            ("latency", Some(&self.latency)),
            ("between_zones", self.between_zones.as_ref()),
            ("write", self.write.as_ref()),
            ("ack", self.ack.as_ref()),
            ("read", self.read.as_ref()),
            ("response", self.response.as_ref()),
            ("client", self.client.as_ref()),
            ("reordering_delay", Some(&self.reordering_delay)),
        ];

        for (key, latency) in latencies {
            if let Some(latency) = latency {
                latency.check(&format!("network.{key}"))?;
            }
        }
        Ok(())
    }
}

/// The fitted distributions in table 3 of Bailis et al., VLDB 2012. They include disk time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display, strum::EnumString)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum PublishedLatencies {
    /// Voldemort at LinkedIn, on SSDs.
    LnkdSsd,
    /// Voldemort at LinkedIn, on spinning disks.
    LnkdDisk,
    /// Riak at Yammer.
    Ymmr,
    /// The latencies of `lnkd-disk`, and 75 ms between sites.
    Wan,
}

impl PublishedLatencies {
    /// All sets, in the paper's order.
    pub const ALL: [Self; 4] = [Self::LnkdSsd, Self::LnkdDisk, Self::Ymmr, Self::Wan];

    /// Returns the latencies of writes, acks, reads and responses.
    pub fn wars(self) -> [Latency; 4] {
        let ssd = fit(9_122, 235, 10.0, 1.66);
        let (write, others) = match self {
            Self::LnkdSsd => (ssd.clone(), ssd),
            Self::LnkdDisk | Self::Wan => (fit(3_800, 1_050, 1.51, 0.183), ssd),
            // The table lists an alpha of 3.35, but the authors' code uses 3.5, and only that reproduces
            // their results.
            Self::Ymmr => (fit(9_390, 3_000, 3.5, 0.002_8), fit(9_820, 1_500, 3.8, 0.021_7)),
        };
        [write, others.clone(), others.clone(), others]
    }

    /// Returns the latency added to each message between two sites.
    pub fn between_sites(self) -> Option<Latency> {
        (self == Self::Wan).then_some(Latency::Fixed {
            value: Span::from_ms(75),
        })
    }
}

/// Returns a mixture of a Pareto body, with weight `body` out of 10,000, and an exponential tail with rate
/// `lambda` per millisecond.
fn fit(body: u32, min_us: u64, alpha: f64, lambda: f64) -> Latency {
    let pareto = Latency::Pareto {
        min: Span::from_us(min_us),
        alpha,
        max: Span::from_ms(10_000),
    };
    let tail = Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ns((1e6 / lambda) as u64),
    };

    let of = vec![
        Share {
            weight: body,
            latency: pareto,
        },
        Share {
            weight: 10_000 - body,
            latency: tail,
        },
    ];
    Latency::Mixture { of }
}
