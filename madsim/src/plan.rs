//! The plan of a run, derived from its seed: cluster size, network latency, number of clients, load duration,
//! and faults.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use crate::random::RandomSource;

#[derive(Debug)]
pub struct Plan {
    pub seed: u64,
    /// Each key has three homes among these nodes.
    pub nodes: usize,
    pub clients: usize,
    pub carts: usize,
    /// Clients run for this long, or until all faults have ended if that is later.
    pub load: Duration,
    /// The latency of packets, unless a fault changes it.
    pub latency: Range<Duration>,
    pub faults: Vec<Fault>,
}

#[derive(Debug)]
pub struct Fault {
    pub at: Duration,
    pub lasts: Duration,
    pub kind: Kind,
}

/// A kind of fault. Nodes are numbered from 0.
#[derive(Clone, Debug)]
pub enum Kind {
    /// The process is killed, and started again.
    Kill(usize),
    /// All processes are killed at once, and started again.
    KillAll,
    /// The process is told to stop, and started again.
    Stop(usize),
    Pause(usize),
    /// No packets pass between these nodes and the others, in either direction.
    Partition(Vec<usize>),
    OneWay {
        from: usize,
        to: usize,
    },
    /// The node receives no packets, not even from clients.
    Deaf(usize),
    /// No packets from the node arrive, not even at clients.
    Mute(usize),
    Slow(Range<Duration>),
    /// This many packets per 1,000 are lost and retransmitted.
    Lossy(u32),
}

fn latency(us: Range<u64>) -> Range<Duration> {
    Duration::from_micros(us.start)..Duration::from_micros(us.end)
}

impl Plan {
    pub fn of(seed: u64) -> Self {
        let random = &mut RandomSource::new(seed, 0);
        let nodes = random.within(3..6);
        let load = random.time(3_000..7_000);

        let load_ms = load.as_millis() as usize;
        let mut faults = Vec::new();
        for _ in 0..random.within(2..7) {
            faults.push(Fault {
                at: random.time(100..load_ms),
                lasts: random.time(200..3_000),
                kind: Kind::sample(random, nodes),
            });
        }
        faults.sort_by_key(|fault| fault.at);

        let latency = if random.below(2) == 0 {
            latency(200..2_000)
        } else {
            latency(1_000..10_000)
        };
        let clients = random.within(3..9);
        let carts = random.within(1..5);

        Self {
            seed,
            nodes,
            clients,
            carts,
            load,
            latency,
            faults,
        }
    }
}

impl Kind {
    fn sample(random: &mut RandomSource, nodes: usize) -> Self {
        let node = random.below(nodes);
        let other = (node + random.within(1..nodes)) % nodes;

        match random.below(13) {
            0..=2 => Self::Kill(node),
            3 => Self::KillAll,
            4 | 5 => Self::Stop(node),
            6 => Self::Pause(node),
            7 => Self::Partition(vec![node]),
            8 => Self::Partition(vec![node, other]),
            9 => Self::OneWay {
                from: node,
                to: other,
            },
            10 => {
                if random.below(2) == 0 {
                    Self::Deaf(node)
                } else {
                    Self::Mute(node)
                }
            }
            11 => Self::Slow(latency(20_000..120_000)),
            _ => Self::Lossy(random.within(5..100) as u32),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |node: &usize| format!("n{}", node + 1);
        match self {
            Self::Kill(node) => write!(f, "{} is killed", name(node)),
            Self::KillAll => f.write_str("all are killed"),
            Self::Stop(node) => write!(f, "{} is told to stop", name(node)),
            Self::Pause(node) => write!(f, "{} pauses", name(node)),
            Self::Partition(side) => {
                let names: Vec<String> = side.iter().map(name).collect();
                write!(f, "{} cut off", names.join("+"))
            }
            Self::OneWay { from, to } => write!(f, "{} does not reach {}", name(from), name(to)),
            Self::Deaf(node) => write!(f, "{} is deaf", name(node)),
            Self::Mute(node) => write!(f, "{} is mute", name(node)),
            Self::Slow(_) => f.write_str("the network is slow"),
            Self::Lossy(rate) => write!(f, "{rate} of 1,000 packets are lost"),
        }
    }
}
