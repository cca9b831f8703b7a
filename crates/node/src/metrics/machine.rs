//! Reads the memory and the load of the machine. Only Linux provides them as files; on other systems, the statistics lack them.

use std::fs;

use serde_json::{Map, Value};

pub(super) fn add_stats(stats: &mut Map<String, Value>) {
    let read = |file: &str| fs::read_to_string(format!("/proc/{file}")).unwrap_or_default();
    let memory = read("meminfo");
    let total = bytes(&memory, "MemTotal");
    let available = bytes(&memory, "MemAvailable");
    let mut add = |name: &str, value: Option<u64>| {
        stats.extend(value.map(|value| (name.to_owned(), value.into())));
    };
    add("mem_total", total);
    add("mem_allocated", total.zip(available).map(|(total, available)| total.saturating_sub(available)));
    add("memory_total", bytes(&read("self/status"), "VmRSS"));
    let load = read("loadavg");
    for (name, average) in ["cpu_avg1", "cpu_avg5", "cpu_avg15"].into_iter().zip(load.split(' ')) {
        // Erlang returns 256 for a load of 1.
        add(name, average.parse().ok().map(|load: f64| (load * 256.0) as u64));
    }
}

/// Returns the size in a line such as `MemTotal:  1024 kB`.
fn bytes(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    line.trim().strip_suffix(" kB")?.parse::<u64>().ok().map(|kib| kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_read_in_bytes() {
        let text = "MemTotal:       16384 kB\nMemAvailable:    1 kB\nHugePages_Total:       0\n";
        assert_eq!(bytes(text, "MemTotal"), Some(16 << 20));
        assert_eq!([bytes(text, "Mem"), bytes(text, "HugePages_Total"), bytes("", "MemTotal")], [None; 3]);
    }
}
