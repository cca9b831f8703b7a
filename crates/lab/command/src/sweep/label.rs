//! Plot labels and units, derived from column names.
//!
//! The rules use only the name, because a merged table has no other information. A name that matches no rule
//! is used as is, with spaces for underscores.

use std::fmt;

use crate::data_file::frame::{Cell, text};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Unit {
    Count,
    /// The values are between 0 and 1.
    Share,
    /// A value of 1 represents this many seconds.
    Time(f64),
    Bytes,
    Other(&'static str),
}

use Unit::{Bytes, Count, Other, Share, Time};

/// Patterns with their labels and units; the first match wins. The part matched by `*` is translated
/// recursively, and its unit replaces `Count`.
const RULES: &[(&str, &str, Unit)] = &[
    ("r", "read quorum R", Count),
    ("w", "write quorum W", Count),
    ("n", "replicas N", Count),
    ("operations", "requests", Count),
    ("availability", "requests that succeed", Share),
    (
        "first_attempt_availability",
        "requests that succeed at the first attempt",
        Share,
    ),
    ("any_*", "runs with *", Share),
    ("first_loss", "time of the first loss", Count),
    ("as_expected", "runs that go as expected", Share),
    ("simulated_s", "simulated time", Time(1.0)),
    ("converge", "time until the replicas agree", Count),
    (
        "detect_first",
        "time until one node suspects a stopped one",
        Count,
    ),
    ("detect_all", "time until all nodes suspect a stopped one", Count),
    ("spread", "time until all nodes know a change", Count),
    ("gap", "longest time without service for a key", Count),
    ("network_between_zones", "latency between zones", Count),
    ("behind", "time by which a get is behind", Count),
    ("hedge_after", "delay of hedged reads", Count),
    ("read_repair_chance", "chance of read repair", Share),
    ("linearizable_broken", "keys that are not linearizable", Count),
    ("storage_wait_max", "limit of the disk's queue", Count),
    (
        "slow_node_factor",
        "slowness of one node",
        Other("times the usual latency"),
    ),
    ("settle", "time to settle", Count),
    ("throughput_per_s", "throughput", Other("requests per second")),
    ("ring_change", "duration of a ring change", Count),
    ("get_mean", "mean latency of gets", Count),
    ("put_mean", "mean latency of puts", Count),
    ("get_max", "slowest get", Count),
    ("put_max", "slowest put", Count),
    ("clock_entries", "entries in a vector clock", Count),
    ("past_entries_max", "limit of entries in a vector clock", Count),
    ("imbalance", "load of the busiest disk", Other("times the mean")),
    ("out_of_balance", "nodes out of balance", Share),
    (
        "read_your_writes_violations",
        "gets that break read-your-writes",
        Count,
    ),
    (
        "monotonic_reads_violations",
        "gets that break monotonic reads",
        Count,
    ),
    ("items_removed", "removed items", Count),
    ("merkle_trees", "Merkle trees", Count),
    ("anti_entropy", "anti-entropy", Count),
    ("anti_entropy_*", "anti-entropy *", Count),
    ("network_loss", "lost messages", Share),
    ("network_duplication", "duplicated messages", Share),
    ("network_reordering", "delayed messages", Share),
    ("network_bandwidth_kib", "bandwidth", Other("KiB per second")),
    (
        "background_rate",
        "rate of background work",
        Other("records per second"),
    ),
    ("workload_file", "file of requests", Count),
    ("workload_*rate", "load", Other("visits per second")),
    ("workload_*strict", "strict requests", Share),
    (
        "workload_*primary",
        "requests that need a majority of homes",
        Share,
    ),
    ("workload_*crash", "requests whose client crashes", Share),
    ("workload_*read", "visits that only read", Share),
    ("workload_*blind", "visits that write without reading", Share),
    ("workload_*remove", "visits that remove", Share),
    ("workload_*delete", "visits that delete", Share),
    ("workload_cart_*", "*", Count),
    ("workload_registers_*", "*", Count),
    ("workload_counters_*", "*", Count),
    ("workload_data_types_*", "*", Count),
    ("workload_ycsb_*", "*", Count),
    ("workload_*", "*", Count),
    ("experiment_*", "*", Count),
    ("cluster_*", "*", Count),
    ("*_ns", "*", Time(1e-9)),
    ("*_us", "*", Time(1e-6)),
    ("*_ms", "*", Time(1e-3)),
    ("*_s", "*", Time(1.0)),
    ("*_per_second", "*", Other("per second")),
    ("*_sigma", "sigma of *", Other("")),
    ("*_ppm", "*", Other("parts per million")),
    ("*_share", "*", Share),
    ("*_availability", "availability of *", Share),
    ("bytes_received", "traffic between nodes", Bytes),
    ("bytes_*", "traffic for *", Bytes),
    ("*_bytes", "* size", Bytes),
    ("*_p50", "median of *s", Count),
    ("*_p95", "95th percentile of *s", Count),
    ("*_p99", "99th percentile of *s", Count),
    ("*_p999", "99.9th percentile of *s", Count),
    ("*_max", "maximum *", Count),
    ("*_min", "minimum *", Count),
    ("*_mean", "mean *", Count),
    ("*_median", "median *", Count),
    ("*_fixed_value", "*", Count),
    ("node_*", "* of a node", Count),
    ("*_succeeded", "successful *", Count),
    ("*_first_attempt", "* that succeed at the first attempt", Count),
    ("gets_failed_*", "gets that fail with \"*\"", Count),
    ("puts_failed_*", "puts that fail with \"*\"", Count),
    ("*_broken", "violations of \"*\"", Count),
    ("*_cases", "checks of \"*\"", Count),
    ("exempt_*", "uses of the exemption \"*\"", Count),
    ("*_lasts", "duration of the *", Count),
    ("*_at", "start of the *", Count),
    ("*_every", "interval of the *", Count),
];

/// The name of a quantity, and the unit in which a plot shows it.
#[derive(Debug)]
pub struct Label {
    words: String,
    unit: String,
    /// The factor that converts table values to this unit.
    pub factor: f64,
}

impl Label {
    /// Returns the label for `column`, with a unit that suits values up to `largest`.
    pub fn of(column: &str, largest: f64) -> Self {
        let (words, unit) = translate(column);
        let (unit, factor) = unit.suiting(largest);
        Self {
            words,
            unit: unit.to_owned(),
            factor,
        }
    }

    /// Like [`Self::of`], but also accepts the ratio of two columns.
    pub fn of_quantity(name: &str, largest: f64) -> Self {
        match name.split_once('/') {
            Some((column, divisor)) => Self::of_ratio(column, divisor, largest),
            None => Self::of(name, largest),
        }
    }

    pub fn without_unit(column: &str) -> Self {
        Self {
            words: translate(column).0,
            unit: String::new(),
            factor: 1.0,
        }
    }

    #[must_use]
    pub fn per_second(self) -> Self {
        let unit = format!("{} per second", self.unit).trim_start().to_owned();
        Self { unit, ..self }
    }

    pub fn is_percentage(&self) -> bool {
        self.unit.starts_with('%')
    }

    /// Labels a ratio either as a rate, such as `kB per request`, or as a multiple of the divisor, such as
    /// `% of successful gets`. Two counts form a rate if their ratio exceeds 1 and the divisor is not a mean.
    fn of_ratio(column: &str, divisor: &str, largest: f64) -> Self {
        let (words, unit) = translate(column);
        let divides_by_mean = divisor.split('_').any(|word| word == "mean");
        let (divisor, divisor_unit) = translate(divisor);

        let per = |name: &str, divisor_factor: f64| {
            let (unit, factor) = unit.suiting(largest / divisor_factor);
            (
                format!("{unit} per {name}").trim_start().to_owned(),
                factor / divisor_factor,
            )
        };
        let multiple = |factor: f64| {
            if largest * factor <= 1.0 {
                (format!("% of {divisor}"), factor * 100.0)
            } else {
                (format!("times the {divisor}"), factor)
            }
        };

        let (unit, factor) = match (unit, divisor_unit) {
            (Time(seconds), Time(divisor_seconds)) => multiple(seconds / divisor_seconds),
            (_, Time(seconds)) => per(&format!("second of {divisor}"), seconds),
            (Count, Count) if largest > 1.0 && !divides_by_mean => per(&singular(&divisor), 1.0),
            _ if unit == divisor_unit => multiple(1.0),
            (_, Count) => per(&singular(&divisor), 1.0),
            _ => {
                let (divisor_unit, divisor_factor) = divisor_unit.suiting(1.0);
                per(
                    &format!("{} of {divisor}", singular(divisor_unit)),
                    divisor_factor,
                )
            }
        };
        Self { words, unit, factor }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { words, unit, .. } = self;
        if unit.is_empty() {
            f.write_str(words)
        } else {
            write!(f, "{words} ({unit})")
        }
    }
}

/// Returns the name of a quantity in a printed table, its unit with a leading space, and the factor that
/// converts to that unit. Like the summary, such tables use milliseconds and percentages.
pub fn printed(name: &str, largest: f64) -> (&str, &'static str, f64) {
    if let Some(stem) = name.strip_suffix("_us")
        && !name.starts_with("any_")
        && !name.contains('/')
    {
        return (stem, " ms", 1e-3);
    }

    let label = Label::of_quantity(name, largest);
    if label.is_percentage() {
        (name, " %", label.factor)
    } else {
        (name, "", 1.0)
    }
}

/// Returns the value of a setting with its unit.
pub fn value(column: &str, cell: &Cell) -> String {
    match (cell.as_bool(), cell.as_f64()) {
        (Some(is_on), _) => if is_on { "on" } else { "off" }.to_owned(),
        (_, Some(number)) => {
            let (unit, factor) = translate(column).1.suiting(number.abs());
            // Round to twelve digits to hide the floating-point error of the product.
            let number: f64 = format!("{:.11e}", number * factor).parse().unwrap_or(number);
            format!("{number} {unit}").trim_end().to_owned()
        }
        _ => text(cell),
    }
}

impl Unit {
    /// Returns the name of a unit in which `largest` has few digits, and the factor that converts values to
    /// it.
    fn suiting(self, largest: f64) -> (&'static str, f64) {
        match self {
            Count => ("", 1.0),
            Share => ("%", 100.0),
            Other(name) => (name, 1.0),
            Time(seconds) if largest * seconds >= 2.0 => ("s", seconds),
            Time(seconds) if largest > 0.0 && largest * seconds < 1e-4 => ("µs", seconds * 1e6),
            Time(seconds) => ("ms", seconds * 1e3),
            Bytes => {
                let units = [("GB", 1e-9), ("MB", 1e-6), ("kB", 1e-3)];
                units
                    .into_iter()
                    .find(|(_, factor)| largest * factor >= 2.0)
                    .unwrap_or(("bytes", 1.0))
            }
        }
    }
}

/// Returns the words and the unit for a column name. For example, `get_p99_us` matches `*_us` and then
/// `*_p99`, which gives "99th percentile of gets" in microseconds.
fn translate(name: &str) -> (String, Unit) {
    if let Some((index, rest)) = name.strip_prefix("fault_").and_then(|rest| rest.split_once('_'))
        && let Ok(index) = index.parse::<u16>()
    {
        let (words, unit) = translate(rest);
        if index == 0 {
            return (words, unit);
        }
        let number = u32::from(index) + 1;
        return (format!("{words} in fault no. {number}"), unit);
    }

    for &(pattern, words, unit) in RULES {
        if let Some(translation) = apply_rule(name, pattern, words, unit) {
            return translation;
        }
    }
    (name.replace('_', " "), Count)
}

fn apply_rule(name: &str, pattern: &str, words: &str, unit: Unit) -> Option<(String, Unit)> {
    let Some((prefix, suffix)) = pattern.split_once('*') else {
        return (pattern == name).then(|| (words.to_owned(), unit));
    };
    let (inner, inner_unit) = translate(name.strip_prefix(prefix)?.strip_suffix(suffix)?);

    // A word that is already plural gets no second `s`.
    let words = if inner.ends_with('s') {
        words.replace("*s", "*")
    } else {
        words.to_owned()
    };
    let unit = if unit == Count { inner_unit } else { unit };
    Some((words.replace('*', &inner), unit))
}

/// Converts the first plural word to its singular.
fn singular(words: &str) -> String {
    let mut words: Vec<String> = words.split(' ').map(str::to_owned).collect();
    if let Some(plural) = words
        .iter_mut()
        .find(|word| word.ends_with('s') && !word.ends_with("ss"))
    {
        let endings = [("ies", "y"), ("shes", "sh"), ("ches", "ch"), ("s", "")];
        let replace = |(from, to)| Some(format!("{}{to}", plural.strip_suffix::<&str>(from)?));
        *plural = endings.into_iter().find_map(replace).unwrap_or_default();
    }
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_gets_words_and_a_unit_that_suits_its_values() {
        for (name, largest, title, shown) in [
            ("get_p99_us", 8_400.0, "99th percentile of gets (ms)", 8.4),
            (
                "fault_0_partition_lasts_us",
                1e7,
                "duration of the partition (s)",
                10.0,
            ),
            (
                "fault_1_crash_at_us",
                5e5,
                "start of the crash in fault no. 2 (ms)",
                500.0,
            ),
            ("bytes_merkle_trees", 3e5, "traffic for Merkle trees (kB)", 300.0),
            ("hint_bytes_max", 4e6, "maximum hint size (MB)", 4.0),
            ("availability", 0.5, "requests that succeed (%)", 50.0),
            ("workload_ycsb_rate", 400.0, "load (visits per second)", 400.0),
            ("workload_cart_clients", 8.0, "clients", 8.0),
            ("some_new_wait_us", 50.0, "some new wait (µs)", 50.0),
            (
                "stale_reads/gets_succeeded",
                0.38,
                "stale reads (% of successful gets)",
                38.0,
            ),
            (
                "messages_sent/operations",
                12.0,
                "messages sent (per request)",
                12.0,
            ),
            (
                "bytes_hints/crashes",
                5e3,
                "traffic for hints (kB per crash)",
                5.0,
            ),
            (
                "events/simulated_s",
                9.0,
                "events (per second of simulated time)",
                9.0,
            ),
            (
                "put_max_us/get_p50_us",
                3.0,
                "slowest put (times the median of gets)",
                3.0,
            ),
            (
                "converge_us/simulated_s",
                1e5,
                "time until the replicas agree (% of simulated time)",
                10.0,
            ),
        ] {
            let label = Label::of_quantity(name, largest);
            assert_eq!(label.to_string(), title);
            assert!((largest * label.factor - shown).abs() < 1e-9, "{label:?}");
        }
    }

    #[test]
    fn a_setting_has_its_value_with_a_unit() {
        assert_eq!(value("hint_interval_us", &200_000.into()), "200 ms");
        assert_eq!(value("network_loss", &0.07.into()), "7 %");
        assert_eq!(value("anti_entropy", &false.into()), "off");
        assert_eq!(value("w", &"quorum".into()), "quorum");
    }
}
