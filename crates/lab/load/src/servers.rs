//! Finds the server processes, if they run on this machine, and measures their CPU time.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub pid: i32,
    /// User and system time of all threads since the process started.
    pub cpu: Duration,
}

#[derive(Clone, Debug)]
pub(crate) struct CpuUsage {
    /// The CPU time that each server used, or `None` if the servers' processes were not found.
    pub servers: Option<Vec<Server>>,
    pub own: Option<Duration>,
}

impl CpuUsage {
    pub fn now(pids: &[i32]) -> Self {
        let own = system::cpu_time(std::process::id().cast_signed());
        Self {
            servers: if pids.is_empty() { None } else { cpu_time(pids) },
            own,
        }
    }

    /// Applies `operation` to the two times of each process.
    pub fn combine(&self, other: &Self, operation: fn(Duration, Duration) -> Duration) -> Self {
        let server = |(a, b): (&Server, &Server)| Server {
            pid: a.pid,
            cpu: operation(a.cpu, b.cpu),
        };
        let servers = self.servers.as_ref().zip(other.servers.as_ref());
        let servers = servers.map(|(a, b)| a.iter().zip(b).map(server).collect());
        Self {
            servers,
            own: self.own.zip(other.own).map(|(a, b)| operation(a, b)),
        }
    }
}

/// Returns the IDs of the processes listening on `addresses`. Finds only this user's processes on this
/// machine.
pub(crate) fn listening_at(addresses: &[SocketAddr]) -> Vec<i32> {
    let local: Vec<_> = addresses
        .iter()
        .copied()
        .filter(|address| is_local(address.ip()))
        .collect();
    if local.is_empty() {
        Vec::new()
    } else {
        system::listening_at(&local)
    }
}

/// Returns `None` if one of the processes has exited.
fn cpu_time(pids: &[i32]) -> Option<Vec<Server>> {
    pids.iter()
        .map(|pid| {
            Some(Server {
                pid: *pid,
                cpu: system::cpu_time(*pid)?,
            })
        })
        .collect()
}

/// Returns whether `ip` belongs to this machine, by trying to bind to it. Sends no data.
fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(target_os = "linux")]
mod system {
    use std::fs;
    use std::net::{IpAddr, SocketAddr};
    use std::path::{Path, PathBuf};
    use std::time::Duration;

    pub fn listening_at(addresses: &[SocketAddr]) -> Vec<i32> {
        let tables =
            ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default());
        let mut sockets = Vec::new();
        for (bound, inode) in tables.concat().lines().filter_map(listener) {
            if addresses.iter().any(|address| accepts(bound, *address)) {
                sockets.push(PathBuf::from(format!("socket:[{inode}]")));
            }
        }

        entries(Path::new("/proc"))
            .filter(|process| has_socket(process, &sockets))
            .filter_map(|process| process.file_name()?.to_str()?.parse().ok())
            .collect()
    }

    /// Returns the address and the inode in a line of /proc/net/tcp, if its socket is listening.
    fn listener(line: &str) -> Option<(SocketAddr, &str)> {
        let [_, local, _, "0A", _, _, _, _, _, inode, ..] = Vec::from_iter(line.split_whitespace())[..]
        else {
            return None;
        };

        // The address consists of 32-bit words in the machine's byte order.
        let (words, port) = local.split_once(':')?;
        let mut bytes = Vec::new();
        for start in (0..words.len()).step_by(8) {
            bytes.extend(
                u32::from_str_radix(words.get(start..start + 8)?, 16)
                    .ok()?
                    .to_ne_bytes(),
            );
        }
        let ip = match <[u8; 4]>::try_from(bytes) {
            Ok(bytes) => IpAddr::from(bytes),
            Err(bytes) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?),
        };
        Some((SocketAddr::new(ip, u16::from_str_radix(port, 16).ok()?), inode))
    }

    fn accepts(bound: SocketAddr, wanted: SocketAddr) -> bool {
        let ip = bound.ip().to_canonical();
        bound.port() == wanted.port() && (ip == wanted.ip().to_canonical() || ip.is_unspecified())
    }

    fn has_socket(process: &Path, sockets: &[PathBuf]) -> bool {
        entries(&process.join("fd"))
            .any(|file| file.read_link().is_ok_and(|target| sockets.contains(&target)))
    }

    fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.map(|entry| entry.path())
    }

    pub fn cpu_time(pid: i32) -> Option<Duration> {
        // The process's name, in parentheses, can contain anything. The 12th and 13th fields after it are the times.
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let stat = String::from_utf8_lossy(&stat);
        let times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        let ticks: u64 = times.map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<_>>()?;
        let ticks_per_second = rustix::param::clock_ticks_per_second();
        Some(Duration::from_secs_f64(ticks as f64 / ticks_per_second as f64))
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::net::SocketAddr;
    use std::time::Duration;

    pub fn listening_at(_: &[SocketAddr]) -> Vec<i32> {
        Vec::new()
    }

    pub fn cpu_time(_: i32) -> Option<Duration> {
        None
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_process_is_found_by_its_listening_address() {
        for bound in ["127.0.0.1:0", "0.0.0.0:0", "[::ffff:127.0.0.1]:0"] {
            let listener = TcpListener::bind(bound).expect("a port");
            let port = listener.local_addr().expect("an address").port();
            let address = SocketAddr::from(([127, 0, 0, 1], port));
            assert_eq!(listening_at(&[address]), [std::process::id() as i32], "{bound}");
            drop(listener);
            assert!(listening_at(&[address]).is_empty());
        }
    }

    #[test]
    fn cpu_time_is_known_while_the_process_runs() {
        let own = std::process::id() as i32;
        assert_eq!(cpu_time(&[own]).expect("this process").len(), 1);
        assert_eq!(cpu_time(&[own, i32::MAX]), None);
    }
}
