//! Packet delay and loss, injected by routing a link's packets through this process.
//!
//! The sender gets a fake MAC address for the receiver, which belongs to a TAP device on the nodes' bridge.
//! This process reads packets from the device, delays or drops them, and forwards them to the real receiver.
//! That works on any kernel with TAP devices, and allows different faults in each direction. `tc netem` would
//! need a module and filters that many kernels lack.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use cartwheel_sim::streams::Stream;
use tokio::time::{Instant, sleep_until};
use tokio_tun::Tun;

use crate::link_faults::{Link, LinkFault, LinkFaults};
use crate::network::{DETOUR_MAC, NET, mac_address};

/// The size of the two MAC addresses that start an Ethernet frame.
const ADDRESSES_BYTES: usize = 12;
const ETHERTYPE_IPV4: [u8; 2] = [0x08, 0x00];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PacketDelay {
    delay: Duration,
    /// Whether later packets on the same link may arrive first.
    can_be_overtaken: bool,
}

/// Returns the delay of a packet, or `None` if it is lost. `random` returns numbers between 0 and 1.
fn packet_delay(faults: &[LinkFault], mut random: impl FnMut() -> f64) -> Option<PacketDelay> {
    let mut packet_delay = PacketDelay {
        delay: Duration::ZERO,
        can_be_overtaken: false,
    };
    for fault in faults {
        match *fault {
            LinkFault::Cut => return None,
            LinkFault::Slow(by) => packet_delay.delay += by,
            LinkFault::Late { percent, by } => {
                if random() * 100.0 < f64::from(percent) {
                    let exponential = -random().max(f64::MIN_POSITIVE).ln();
                    packet_delay.delay += by.mul_f64(exponential);
                    packet_delay.can_be_overtaken = true;
                }
            }
            LinkFault::Lossy { per_million } => {
                if random() * 1e6 < f64::from(per_million) {
                    return None;
                }
            }
        }
    }
    Some(packet_delay)
}

/// Returns the sender and the receiver of a frame, if it contains an IPv4 packet between two nodes.
fn link_of(frame: &[u8], net: [u8; 3]) -> Option<Link> {
    let ip = frame.get(ADDRESSES_BYTES..)?.strip_prefix(&ETHERTYPE_IPV4)?;
    let source = ip.get(12..16)?;
    let destination = ip.get(16..20)?;
    if !source.starts_with(&net) || !destination.starts_with(&net) {
        return None;
    }

    // Nodes are numbered from 0, and the last bytes of their addresses from 1.
    let node = |address: &[u8]| u32::from(address[3]).checked_sub(1);
    Some((node(source)?, node(destination)?))
}

pub struct Detour {
    pub tap: Tun,
    pub faults: LinkFaults,
    pub random: Stream,
}

const FRAME_BYTES_MAX: usize = 2048;
/// Frames beyond this limit are dropped, as by a full queue.
const DELAYED_FRAMES_MAX: usize = 100_000;

impl Detour {
    pub async fn forward_frames(mut self) -> io::Result<()> {
        let mut delayed = DelayedFrames::default();
        let mut frame = [0; FRAME_BYTES_MAX];
        loop {
            let next = delayed.frames.first_key_value().map(|((at, _), _)| *at);
            tokio::select! {
                // Send the frames that are due before receiving new ones.
                biased;
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {
                    if let Some((_, frame)) = delayed.frames.pop_first() {
                        self.tap.send_all(&frame).await?;
                    }
                }
                length = self.tap.recv(&mut frame) => {
                    let frame = &frame[..length?];
                    if let Some(link) = link_of(frame, NET)
                        && let Some(delay) = packet_delay(&self.faults.of(link), || self.random.unit())
                    {
                        delayed.push(frame, link, delay);
                    }
                }
            }
        }
    }
}

#[derive(Default)]
struct DelayedFrames {
    /// The frames by due time and sequence number.
    frames: BTreeMap<(Instant, u64), Vec<u8>>,
    sequence: u64,
    /// For each link, the due time of the last frame that must stay in order.
    last_in_order: BTreeMap<Link, Instant>,
}

impl DelayedFrames {
    fn push(&mut self, frame: &[u8], link: Link, delay: PacketDelay) {
        let mut at = Instant::now() + delay.delay;
        if !delay.can_be_overtaken {
            let last = self.last_in_order.entry(link).or_insert(at);
            at = at.max(*last);
            *last = at;
        }

        if self.frames.len() < DELAYED_FRAMES_MAX {
            let (_, receiver) = link;
            self.sequence += 1;
            self.frames
                .insert((at, self.sequence), readdress(frame, receiver));
        }
    }
}

/// Addresses a frame to its real receiver. The source address becomes [`DETOUR_MAC`], so that the bridge
/// does not learn the sender's address on this device.
fn readdress(frame: &[u8], to: u32) -> Vec<u8> {
    [&mac_address(to), &DETOUR_MAC, &frame[ADDRESSES_BYTES..]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn random_numbers(random_numbers: &[f64]) -> impl FnMut() -> f64 {
        let mut random_numbers = random_numbers.iter().copied();
        move || {
            random_numbers
                .next()
                .expect("the test provides enough random numbers")
        }
    }

    #[test]
    fn the_delays_of_several_faults_add_up() {
        let ms = Duration::from_millis;
        let slow = [LinkFault::Slow(ms(2)), LinkFault::Slow(ms(3))];
        assert_eq!(
            packet_delay(&slow, random_numbers(&[])),
            Some(PacketDelay {
                delay: ms(5),
                can_be_overtaken: false
            })
        );
        let late = [LinkFault::Late {
            percent: 10,
            by: ms(20),
        }];
        assert_eq!(
            packet_delay(&late, random_numbers(&[0.1])),
            Some(PacketDelay {
                delay: ms(0),
                can_be_overtaken: false
            })
        );
        let one_in_e = (-1.0_f64).exp();
        let PacketDelay {
            delay,
            can_be_overtaken,
        } = packet_delay(&late, random_numbers(&[0.09, one_in_e])).expect("not lost");
        assert!(
            can_be_overtaken && delay.abs_diff(ms(20)) < Duration::from_micros(1),
            "{delay:?}"
        );
        let lossy = [LinkFault::Lossy { per_million: 10_000 }];
        assert_eq!(packet_delay(&lossy, random_numbers(&[0.009])), None);
        assert!(packet_delay(&lossy, random_numbers(&[0.01])).is_some());
        assert_eq!(
            packet_delay(&[LinkFault::Slow(ms(1)), LinkFault::Cut], random_numbers(&[])),
            None
        );
    }

    #[test]
    fn only_packets_between_nodes_are_forwarded() {
        let mut frame = vec![0; 34];
        frame[12..14].copy_from_slice(&[0x08, 0x00]);
        frame[26..30].copy_from_slice(&[10, 77, 0, 3]);
        frame[30..34].copy_from_slice(&[10, 77, 0, 1]);
        let net = [10, 77, 0];
        assert_eq!(link_of(&frame, net), Some((2, 0)));
        assert_eq!(link_of(&frame[..33], net), None);
        assert_eq!(link_of(&frame, [10, 78, 0]), None);
        frame[12] = 0x86;
        assert_eq!(link_of(&frame, net), None);
    }
}
