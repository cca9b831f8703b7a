//! Keeps clients from using the file descriptors that the store and the peer connections need.

use super::port::PROBES_MAX;

/// Enough for the store's open tables and the most peer connections.
const RESERVED_FILES: u64 = 1_536;
const CLIENT_PORTS: u64 = 3;
const WAITING_MAX: u64 = 500;

/// The limits on client connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FileBudget {
    pub connections_max: u32,
    /// The connections of each port that may wait for one of the others to end.
    pub waiting_max: usize,
}

impl FileBudget {
    /// Raises the process's limit on open files, and lowers `connections_max` if that is not enough.
    pub fn of_process(connections_max: u32) -> Self {
        let allowed = cartwheel_store::raise_open_file_limit().unwrap_or(u64::MAX);
        let budget = Self::within(allowed, connections_max);
        if budget.connections_max < connections_max {
            tracing::warn!(
                allowed,
                wanted = u64::from(connections_max) + RESERVED_FILES + extra_connections(WAITING_MAX),
                connections = budget.connections_max,
                "the system allows fewer open files than connections_max needs, so the node admits fewer \
                 connections: raise the limit (ulimit -n), or lower connections_max"
            );
        }
        budget
    }

    fn within(files: u64, connections_max: u32) -> Self {
        let for_clients = files - RESERVED_FILES.min(files / 4 * 3);
        let waiting_max = (for_clients / 16).clamp(1, WAITING_MAX);
        let connections = for_clients.saturating_sub(extra_connections(waiting_max));
        Self {
            connections_max: connections.min(connections_max.into()).max(1) as u32,
            waiting_max: waiting_max as usize,
        }
    }
}

/// Returns how many connections the ports hold beyond `connections_max`.
fn extra_connections(waiting_max: u64) -> u64 {
    CLIENT_PORTS * waiting_max + u64::from(PROBES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_never_get_the_reserved_files() {
        for (files, left) in [(256, 192), (1_024, 768), (4_096, 1_536), (12_000, 1_536)] {
            let budget = FileBudget::within(files, 10_000);
            let used = u64::from(budget.connections_max) + extra_connections(budget.waiting_max as u64);
            assert_eq!(files - used, left);
        }
        assert_eq!(FileBudget::within(65_536, 10_000).connections_max, 10_000);
    }
}
