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
    use std::collections::BTreeSet;
    use std::net::SocketAddr;
    use std::time::Duration;

    use procfs::net::{TcpState, tcp, tcp6};
    use procfs::process::{FDTarget, Process, all_processes};

    pub fn listening_at(addresses: &[SocketAddr]) -> Vec<i32> {
        let sockets = tcp().into_iter().chain(tcp6()).flatten().filter(|socket| {
            socket.state == TcpState::Listen
                && addresses
                    .iter()
                    .any(|address| accepts(socket.local_address, *address))
        });
        let inodes: BTreeSet<u64> = sockets.map(|socket| socket.inode).collect();

        let processes = all_processes().into_iter().flatten().flatten();
        processes
            .filter(|process| has_socket(process, &inodes))
            .map(|process| process.pid())
            .collect()
    }

    fn accepts(bound: SocketAddr, wanted: SocketAddr) -> bool {
        let ip = bound.ip().to_canonical();
        bound.port() == wanted.port() && (ip == wanted.ip().to_canonical() || ip.is_unspecified())
    }

    fn has_socket(process: &Process, inodes: &BTreeSet<u64>) -> bool {
        let mut files = process.fd().into_iter().flatten().flatten();
        files.any(|file| matches!(file.target, FDTarget::Socket(inode) if inodes.contains(&inode)))
    }

    pub fn cpu_time(pid: i32) -> Option<Duration> {
        let stat = Process::new(pid).ok()?.stat().ok()?;
        Some(Duration::from_secs_f64(
            (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64,
        ))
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
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("an address");
        let own = std::process::id() as i32;
        assert_eq!(listening_at(&[address]), [own]);
        drop(listener);
        assert!(listening_at(&[address]).is_empty());
    }

    #[test]
    fn cpu_time_is_known_while_the_process_runs() {
        let own = std::process::id() as i32;
        assert_eq!(cpu_time(&[own]).expect("this process").len(), 1);
        assert_eq!(cpu_time(&[own, i32::MAX]), None);
    }
}
