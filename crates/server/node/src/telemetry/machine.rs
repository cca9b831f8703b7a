//! The machine's memory and load, read from files that only Linux provides. On other systems, these
//! statistics are omitted.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryReport {
    /// The resident memory of the process.
    pub bytes: u64,
    /// The machine's memory, or the container's or service's limit if that is lower.
    pub(crate) limit_bytes: u64,
}

impl MemoryReport {
    pub(crate) fn read() -> Option<Self> {
        let read = |path: &Path| fs::read_to_string(path).ok();
        let total = bytes(&read(Path::new("/proc/meminfo"))?, "MemTotal")?;
        let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
        // A cgroup without a limit reports `max`, which fails to parse and is skipped.
        let limits = limit_files(&groups).filter_map(|file| read(&file)?.trim().parse().ok());

        let bytes = bytes(&read(Path::new("/proc/self/status"))?, "VmRSS")?;
        Some(Self {
            bytes,
            limit_bytes: limits.fold(total, u64::min),
        })
    }
}

/// Returns the memory limit files of the process's cgroups and all their ancestors, for cgroup v1 and v2.
///
/// `groups` is the text of `/proc/self/cgroup`, whose lines look like `ID:CONTROLLERS:/PATH`. The line for
/// v2 names no controller.
fn limit_files(groups: &str) -> impl Iterator<Item = PathBuf> {
    let groups = groups
        .lines()
        .filter_map(|line| match line.split_once(':')?.1.split_once(":/")? {
            ("", group) => Some(("/sys/fs/cgroup", group, "memory.max")),
            ("memory", group) => Some(("/sys/fs/cgroup/memory", group, "memory.limit_in_bytes")),
            _ => None,
        });
    groups.flat_map(|(root, group, file)| {
        Path::new(group)
            .ancestors()
            .map(move |group| Path::new(root).join(group).join(file))
    })
}

/// Adds the machine's memory and load to `stats`, under Riak's names.
pub(crate) fn add_stats(stats: &mut Map<String, Value>) {
    let read = |file: &str| fs::read_to_string(format!("/proc/{file}")).unwrap_or_default();
    let mut add = |name: &str, value: Option<u64>| {
        if let Some(value) = value {
            stats.insert(name.to_owned(), value.into());
        }
    };

    let memory = read("meminfo");
    let total = bytes(&memory, "MemTotal");
    let available = bytes(&memory, "MemAvailable");
    add("mem_total", total);
    add(
        "mem_allocated",
        total
            .zip(available)
            .map(|(total, available)| total.saturating_sub(available)),
    );
    add("memory_total", bytes(&read("self/status"), "VmRSS"));

    let load = read("loadavg");
    for (name, average) in ["cpu_avg1", "cpu_avg5", "cpu_avg15"]
        .into_iter()
        .zip(load.split(' '))
    {
        // Erlang reports a load of 1 as 256.
        add(name, average.parse().ok().map(|load: f64| (load * 256.0) as u64));
    }
}

/// Returns the size in a line such as `MemTotal:  1024 kB`.
fn bytes(text: &str, name: &str) -> Option<u64> {
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    let kib: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_of_any_group_above_the_process_counts() {
        let files: Vec<PathBuf> = limit_files("5:cpu:/a\n4:memory:/\n0::/system.slice/db\n").collect();
        let expected = [
            "memory/memory.limit_in_bytes",
            "system.slice/db/memory.max",
            "system.slice/memory.max",
            "memory.max",
        ];
        assert_eq!(files, expected.map(|file| Path::new("/sys/fs/cgroup").join(file)));
    }

    #[test]
    fn sizes_are_read_in_bytes() {
        let text = "MemTotal:       16384 kB\nMemAvailable:    1 kB\nHugePages_Total:       0\n";
        assert_eq!(bytes(text, "MemTotal"), Some(16 << 20));
        assert_eq!(
            [
                bytes(text, "Mem"),
                bytes(text, "HugePages_Total"),
                bytes("", "MemTotal")
            ],
            [None; 3]
        );
    }
}
