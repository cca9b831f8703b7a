//! The plan of a run, derived from its seed: cluster size, network latency, number of clients, load duration,
//! and faults.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use crate::drills::Drill;
use crate::names::Lookups;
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
    pub naming: Naming,
    pub faults: Vec<Fault>,
    /// What happens to which node once the cluster has recovered from the faults.
    pub drill: (Drill, usize),
}

/// How the configuration lists the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    Addresses,
    Names,
    /// Each name also has an IPv6 address, which does not work.
    DualStackNames,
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
    Lookups(Lookups),
    /// The process restarts at once at a new address. The name server and the configuration follow at the end.
    Move(usize),
    /// The process restarts on a full disk, and must recover by itself.
    FullDisk(usize),
    /// The data directory is moved away. At the end, it is put back, and the process is restarted.
    Displace(usize),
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

        // Lookups only matter while a link is broken, so their faults are long.
        let naming = [
            Naming::Addresses,
            Naming::Names,
            Naming::Names,
            Naming::DualStackNames,
        ][random.below(4)];
        if naming != Naming::Addresses {
            for _ in 0..random.below(3) {
                let slow = Lookups::Slow(random.time(100..3_000));
                faults.push(Fault {
                    at: random.time(0..load_ms / 2),
                    lasts: random.time(1_000..load_ms),
                    kind: Kind::Lookups([slow, slow, Lookups::Failing, Lookups::Silent][random.below(4)]),
                });
            }
        }
        faults.sort_by_key(|fault| fault.at);
        spare_starting_nodes(&mut faults);

        let latency = if random.below(2) == 0 {
            latency(200..2_000)
        } else {
            latency(1_000..10_000)
        };
        let clients = random.within(3..9);
        let carts = random.within(1..5);
        let drill = (Drill::ALL[random.below(Drill::ALL.len())], random.below(nodes));

        Self {
            seed,
            nodes,
            clients,
            carts,
            load,
            latency,
            naming,
            faults,
            drill,
        }
    }

    /// Returns the nodes whose disk fails at some time.
    pub fn bad_disks(&self) -> Vec<usize> {
        let mut nodes = Vec::new();
        for fault in &self.faults {
            if let Kind::FullDisk(node) | Kind::Displace(node) = fault.kind {
                nodes.push(node);
            }
        }
        if let (Drill::FullDisk | Drill::Displace, node) = self.drill {
            nodes.push(node);
        }
        nodes
    }
}

/// Kills a node instead of displacing its data, if an earlier fault may have left it starting. It would
/// create a new directory, as after the loss of its disk.
fn spare_starting_nodes(faults: &mut [Fault]) {
    for index in 0..faults.len() {
        if let Kind::Displace(node) = faults[index].kind
            && faults[..index].iter().any(|earlier| earlier.kind.restarts(node))
        {
            faults[index].kind = Kind::Kill(node);
        }
    }
}

impl Kind {
    fn restarts(&self, node: usize) -> bool {
        match self {
            Self::KillAll => true,
            Self::Kill(own)
            | Self::Stop(own)
            | Self::Move(own)
            | Self::FullDisk(own)
            | Self::Displace(own) => *own == node,
            _ => false,
        }
    }

    fn sample(random: &mut RandomSource, nodes: usize) -> Self {
        let node = random.below(nodes);
        let other = (node + random.within(1..nodes)) % nodes;

        match random.below(16) {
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
            12 => Self::Move(node),
            13 => Self::FullDisk(node),
            14 => Self::Displace(node),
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
            Self::Lookups(lookups) => write!(f, "lookups are {lookups:?}"),
            Self::Move(node) => write!(f, "{} has a new address, which is not published", name(node)),
            Self::FullDisk(node) => write!(f, "{} starts on a full disk", name(node)),
            Self::Displace(node) => write!(f, "the data of {} is moved away", name(node)),
        }
    }
}
