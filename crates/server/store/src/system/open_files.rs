//! The process's limit on open files.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// The soft limit that every version of macOS accepts. Some reject their own hard limit, "unlimited".
const OPEN_MAX: u64 = 10_240;

/// Raises this process's soft limit on open files as far as the system allows. Returns the resulting limit,
/// or `None` if there is none.
///
/// The usual soft limit is 1,024 on Linux and 256 on macOS, which the tables of one store can use up.
pub fn raise_open_file_limit() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile);
    let current = limit.current?;

    for wanted in [limit.maximum, Some(current.max(OPEN_MAX))] {
        let raised = Rlimit {
            current: wanted,
            ..limit
        };
        if setrlimit(Resource::Nofile, raised).is_ok() {
            return wanted;
        }
    }
    Some(current)
}
