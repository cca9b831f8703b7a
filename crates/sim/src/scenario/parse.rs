//! Reads scenario files. Each mistake is reported in one line that names the place, the problem and the allowed values.

use std::fmt;
use std::ops::RangeInclusive;
use std::path::Path;

use cartwheel_core::flaw::Flaw;
use cartwheel_core::ring::Ring;
use cartwheel_core::{InvalidRequest, Quorum, id::NodeId};
use cartwheel_toml::{Mistake, find_line};

use super::{Fault, Promise, Scenario, Span};

const NODES_MAX: u32 = 1_000;

/// A mistake in a scenario file, described in one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct ScenarioError {
    file: String,
    line: Option<usize>,
    key: String,
    message: String,
}

impl fmt::Display for ScenarioError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.file)?;
        if let Some(line) = self.line {
            write!(f, ":{line}")?;
        }
        if !self.key.is_empty() {
            write!(f, ": {}", self.key)?;
        }
        write!(f, ": {}", self.message)
    }
}

impl Scenario {
    /// Reads and checks the file at `path`.
    pub fn load(path: &Path) -> Result<Self, ScenarioError> {
        let file = path.display().to_string();
        let text = std::fs::read_to_string(path).map_err(|error| ScenarioError {
            file: file.clone(),
            line: None,
            key: String::new(),
            message: format!("cannot read it: {error}"),
        })?;
        Self::parse(&file, &text)
    }

    /// Reads and checks `text`, which is the content of `file`.
    pub fn parse(file: &str, text: &str) -> Result<Self, ScenarioError> {
        let scenario = Self::parse_unchecked(file, text)?;
        scenario.check().map_err(|(key, message)| ScenarioError {
            file: file.to_string(),
            line: find_line(text, &key),
            key,
            message,
        })?;
        Ok(scenario)
    }

    /// Reads `text`, without [`Self::check`].
    pub(super) fn parse_unchecked(file: &str, text: &str) -> Result<Self, ScenarioError> {
        cartwheel_toml::parse(text).map_err(|mistake| {
            let (line, key, message) = match mistake {
                Mistake::Syntax { line, message } => (Some(line), String::new(), message),
                Mistake::Value { path, message } => (find_line(text, &path), path, message),
            };
            ScenarioError { file: file.to_string(), line, key, message: in_terms_of_toml(&message) }
        })
    }

    /// Reads and checks a table that was read from `file` and then changed. Errors therefore contain no line numbers.
    #[expect(clippy::needless_pass_by_value, reason = "callers of earlier releases pass the table itself")]
    pub fn of_table(file: &str, table: toml::Table) -> Result<Self, ScenarioError> {
        Self::parse(file, &table.to_string()).map_err(|error| ScenarioError { line: None, ..error })
    }

    /// Checks the rules that the types cannot express.
    pub(crate) fn check(&self) -> Result<(), (String, String)> {
        self.check_cluster()?;
        self.network.latency.check("network.latency")?;
        self.network.reordering_delay.check("network.reordering_delay")?;
        self.disk.read.check("disk.read")?;
        self.disk.write.check("disk.write")?;
        self.disk.sync.check("disk.sync")?;
        self.workload.check()?;
        self.check_progress()?;
        self.check_visits()?;
        self.check_faults()?;
        self.check_museum()?;
        check_range("clock.drift_max_ppm", self.clock.drift_max_ppm, 0..=999_999, None)?;
        if let Some(listing) = self.listing {
            check_interval("listing.every", listing.every)?;
        }
        positive("duration", self.duration)?;
        positive("settle", self.settle)
    }

    fn check_cluster(&self) -> Result<(), (String, String)> {
        let cluster = &self.cluster;
        let wrong = |key: &str, message: String| Err((format!("cluster.{key}"), message));
        check_range("cluster.nodes", cluster.nodes, 1..=NODES_MAX, None)?;
        check_range("cluster.n", cluster.n.into(), 1..=cluster.nodes, Some("cluster.nodes"))?;
        for (key, quorum) in [("r", cluster.r), ("w", cluster.w)] {
            if let Err(InvalidRequest::Quorum { asked, n }) = quorum.0.resolve(Quorum::Majority, cluster.n) {
                return wrong(key, format!("{asked}; allowed: 1 to {n} (cluster.n), one, quorum, all"));
            }
        }
        if let Err(error) = Ring::new(&[NodeId(1)], cluster.partitions, 1) {
            return wrong("partitions", error.to_string());
        }
        check_nonzero("cluster.suspect_after", cluster.suspect_after.into())?;
        check_range("cluster.spares", cluster.spares, 0..=NODES_MAX - cluster.nodes, None)?;
        if cluster.swim_interval.ns() < 10_000_000 {
            return wrong("swim_interval", format!("{}; allowed: 10ms or more", cluster.swim_interval));
        }
        check_interval("cluster.gossip_interval", cluster.gossip_interval)?;
        check_interval("cluster.request_timeout", cluster.request_timeout)?;
        check_interval("cluster.replica_timeout", cluster.replica_timeout)?;
        check_nonzero("cluster.hint_bytes_max", cluster.hint_bytes_max)?;
        check_nonzero("cluster.siblings_bytes_max", cluster.siblings_bytes_max.unwrap_or(u64::MAX))?;
        if let Some(target) = cluster.background_latency_target.0 {
            positive("cluster.background_latency_target", target)?;
        }
        positive("cluster.background_window", cluster.background_window)?;
        let (min, max) = (cluster.background_rate_min, cluster.background_rate_max);
        if min == 0 || min > max {
            let allowed = format!("{min}; allowed: 1 to {max} (cluster.background_rate_max)");
            return wrong("background_rate_min", allowed);
        }
        check_interval("cluster.anti_entropy_interval", cluster.anti_entropy_interval)?;
        if !cluster.reap_after.is_zero() {
            check_interval("cluster.reap_after", cluster.reap_after)?;
        }
        check_interval("cluster.hint_interval", cluster.hint_interval)
    }

    fn check_museum(&self) -> Result<(), (String, String)> {
        let Some(museum) = &self.museum else { return Ok(()) };
        if museum.flaw.parse::<Flaw>().is_err() {
            let all = Flaw::ALL.iter().map(Flaw::to_string).collect::<Vec<_>>().join(", ");
            return Err(("museum.flaw".into(), format!("{}; allowed: {all}", museum.flaw)));
        }
        let known = Promise::oracles();
        let Some(unknown) = museum.oracles.iter().find(|name| !known.contains(*name)) else { return Ok(()) };
        Err(("museum.oracles".into(), format!("{unknown}; allowed: {}", Vec::from_iter(known).join(", "))))
    }

    fn check_visits(&self) -> Result<(), (String, String)> {
        let (workload, nodes) = (&self.workload, self.cluster.nodes);
        let clients = format!("workload.{}.clients", workload.kind.name());
        let keys = format!("workload.{}.{}", workload.kind.name(), workload.kind.keys_name());
        let last_key = format!("{keys} - 1");
        for (index, visit) in self.visit.iter().enumerate() {
            let key = format!("visit[{index}]");
            check_range(&format!("{key}.client"), visit.client, 1..=workload.clients, Some(&clients))?;
            check_range(&format!("{key}.cart"), visit.cart, 0..=workload.keys - 1, Some(&last_key))?;
            check_range(&format!("{key}.reads"), visit.reads, 1..=workload.keys, Some(&keys))?;
            if let Some(node) = visit.nodes().find(|node| !(1..=nodes).contains(node)) {
                return Err((key, format!("node {node}; allowed: 1 to {nodes} (cluster.nodes)")));
            }
            let needed = if visit.does.reads_first() { visit.read } else { visit.write };
            if needed.is_none() {
                let message = "allowed: with a `read`, or, when it does `add_blindly` or `update`, a `write`";
                return Err((key, message.into()));
            }
        }
        Ok(())
    }

    fn check_faults(&self) -> Result<(), (String, String)> {
        for (index, fault) in self.fault.iter().enumerate() {
            self.check_fault(fault).map_err(|(key, message)| (format!("fault[{index}]{key}"), message))?;
        }
        let Some(nemesis) = &self.nemesis else { return Ok(()) };
        let weights = nemesis.weights();
        if weights.iter().all(|(_, _, weight)| *weight == 0) {
            let names = weights.map(|(_, name, _)| name).join(", ");
            return Err(("nemesis".into(), format!("no fault has a weight; allowed: {names} above 0")));
        }
        check_interval("nemesis.every", nemesis.every)?;
        positive("nemesis.lasts", nemesis.lasts)
    }

    /// Checks one fault. The key of an error is relative to the fault.
    fn check_fault(&self, fault: &Fault) -> Result<(), (String, String)> {
        let wrong = |key: &str, message: String| Err((key.to_owned(), message));
        let nodes = self.cluster.nodes + self.cluster.spares;
        if let Some(node) = fault.nodes().into_iter().find(|node| !(1..=nodes).contains(node)) {
            let message = format!("node {node}; allowed: 1 to {nodes} (cluster.nodes + cluster.spares)");
            return wrong("", message);
        }
        let (n, keys, buckets) = (self.cluster.n, self.workload.keys, self.workload.buckets);
        let (kind, named) = (self.workload.kind.name(), self.workload.kind.keys_name());
        match fault {
            Fault::SetBucketProps { n_val: Some(n_val), .. } if !(1..=n).contains(n_val) => {
                return wrong(".set_props.n_val", format!("{n_val}; allowed: 1 to {n} (cluster.n)"));
            }
            Fault::SetBucketProps { node_confirms: Some(confirms), .. }
            | Fault::SetProps { node_confirms: Some(confirms), .. }
            | Fault::SetType { node_confirms: Some(confirms), .. }
                if *confirms > n =>
            {
                let message = format!("{confirms}; allowed: 0 to {n} (cluster.n)");
                return wrong(&format!(".{}.node_confirms", fault.name()), message);
            }
            Fault::SetBucketProps { bucket, .. } | Fault::SetProps { bucket, .. } if *bucket >= buckets => {
                let last = buckets - 1;
                let message = format!("bucket {bucket}; allowed: 0 to {last} (workload.{kind}.buckets - 1)");
                return wrong(".set_props", message);
            }
            Fault::WipeKey { carts, .. } | Fault::CorruptRecord { carts, .. } => {
                if let Some(cart) = carts.iter().find(|cart| **cart >= keys) {
                    let last = keys - 1;
                    let message = format!("cart {cart}; allowed: 0 to {last} (workload.{kind}.{named} - 1)");
                    return wrong(&format!(".{}", fault.name()), message);
                }
            }
            Fault::LateLink { percent, .. } => check_range(".late_link.percent", *percent, 1..=100, None)?,
            Fault::SlowNode { factor, .. } => check_nonzero(".slow_node.factor", (*factor).into())?,
            Fault::ReadErrors { one_in: 0, .. } | Fault::WriteErrors { one_in: 0, .. } => {
                return wrong("", "one_in 0; allowed: 1 or more".into());
            }
            _ => {}
        }
        if fault.every().is_some_and(|every| every.ns() < 1_000_000) {
            return wrong("", "every below 1ms; allowed: 1ms or more".into());
        }
        if fault.at() > self.duration {
            return wrong("", format!("at {}; allowed: up to {} (duration)", fault.at(), self.duration));
        }
        Ok(())
    }
}

/// Checks that `value` is in `range`. `limit` names the setting that determines the end of the range.
pub(super) fn check_range(
    key: &str,
    value: u32,
    range: RangeInclusive<u32>,
    limit: Option<&str>,
) -> Result<(), (String, String)> {
    if range.contains(&value) {
        return Ok(());
    }
    let limit = limit.map(|limit| format!(" ({limit})")).unwrap_or_default();
    Err((key.into(), format!("{value}; allowed: {} to {}{limit}", range.start(), range.end())))
}

fn check_nonzero(key: &str, value: u64) -> Result<(), (String, String)> {
    if value == 0 { Err((key.into(), "0; allowed: 1 or more".into())) } else { Ok(()) }
}

/// Refuses intervals so short that a run would hardly make progress.
fn check_interval(key: &str, span: Span) -> Result<(), (String, String)> {
    const MIN: Span = Span::from_us(1);
    if span < MIN { Err((key.into(), format!("{span}; allowed: {MIN} or more"))) } else { Ok(()) }
}

fn positive(key: &str, span: Span) -> Result<(), (String, String)> {
    if span.is_zero() { Err((key.into(), "0s; allowed: more than that".into())) } else { Ok(()) }
}

/// Rewrites an error message of serde in the terms of TOML.
fn in_terms_of_toml(message: &str) -> String {
    if message.starts_with("wanted exactly 1 element, more than 1") {
        return "several kinds; allowed: one of them".into();
    }
    let mut words: Vec<&str> = Vec::new();
    let mut rest = message.split_whitespace().peekable();
    while let Some(word) = rest.next() {
        words.push(match word {
            "f64" => "a number",
            "u8" | "u32" | "u64" => "a whole number of 0 or more",
            "i64" => "a whole number",
            "struct" if rest.peek() == Some(&"variant") => {
                rest.nth(1);
                "a table with its keys"
            }
            "struct" => {
                rest.next();
                "a table"
            }
            other => other,
        });
    }
    words.join(" ")
}

/// Tests and the shrinker read scenarios from memory.
impl std::str::FromStr for Scenario {
    type Err = ScenarioError;
    fn from_str(text: &str) -> Result<Self, ScenarioError> {
        Self::parse("scenario", text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GOOD: &str = r#"
name = "test"
about = "A test."
duration = "10s"
settle = "5s"
[cluster]
nodes = 3
[workload.cart]
clients = 2
carts = 1
think = { fixed = { value = "5ms" } }
"#;

    fn error_after(from: &str, to: &str) -> String {
        let text = GOOD.replace(from, to);
        assert_ne!(text, GOOD);
        Scenario::parse("a.toml", &text).unwrap_err().to_string()
    }

    #[test]
    fn a_valid_file_can_be_written_and_read_again() {
        let scenario: Scenario = GOOD.parse().unwrap();
        assert_eq!(toml::to_string(&scenario).unwrap().parse(), Ok(scenario));
    }

    #[test]
    fn intervals_can_be_as_short_as_a_microsecond() {
        for key in [
            "replica_timeout",
            "request_timeout",
            "hint_interval",
            "gossip_interval",
            "anti_entropy_interval",
        ] {
            let with = |span: &str| GOOD.replace("nodes = 3", &format!("nodes = 3\n{key} = \"{span}\""));
            assert!(with("1us").parse::<Scenario>().is_ok(), "{key}");
            let why = with("999ns").parse::<Scenario>().unwrap_err().to_string();
            assert!(why.ends_with(&format!("cluster.{key}: 999ns; allowed: 1us or more")), "{why}");
        }
    }

    #[test]
    fn each_error_is_one_line_with_the_place_and_the_allowed_values() {
        let negative = error_after("5ms", "-5ms");
        assert_eq!(
            negative,
            "a.toml:11: workload.cart.think.fixed.value: invalid value: string \"-5ms\", expected a duration of 0 or more \
             with its unit, such as \"250us\", \"5ms\" or \"1m 30s\""
        );
        let typo = error_after("settle", "setle");
        assert!(typo.starts_with("a.toml:5: setle: unknown field `setle`, expected one of `name`"), "{typo}");
        let many = error_after("nodes = 3", "nodes = 2");
        assert_eq!(many, "a.toml:6: cluster.n: 3; allowed: 1 to 2 (cluster.nodes)");
        let count = error_after("nodes = 3", "nodes = -5");
        assert!(count.ends_with("integer `-5`, expected a whole number of 0 or more"), "{count}");
        let kind = error_after("fixed", "fixd");
        assert!(
            kind.contains("workload.cart.think") && kind.contains("unknown variant `fixd`, expected one of"),
            "{kind}"
        );
        let syntax = error_after("nodes = 3", "nodes 3");
        assert!(syntax.starts_with("a.toml:7: "), "{syntax}");
        let quorum = error_after("nodes = 3", "nodes = 3\nw = 4");
        assert!(quorum.contains("cluster.w") && quorum.contains("1 to 3"), "{quorum}");
        let loss = error_after("[workload", "[network]\nloss = 1.5\n[workload");
        assert!(loss.contains("network.loss") && loss.contains("0 to 1"), "{loss}");
        let node = error_after(
            "[workload",
            "[[fault]]\ncrash = { at = \"1s\", lasts = \"1s\", node = 4 }\n[workload",
        );
        assert_eq!(node, "a.toml:8: fault[0]: node 4; allowed: 1 to 3 (cluster.nodes + cluster.spares)");
        let second = "[[fault]]\ncrash = { at = \"1s\", lasts = \"1s\", node = 1 }\n\n[[fault]]\nclock_jump = { at = \"1s\", by_ms = 1, node = 4 }\n";
        let second = error_after("[workload", &format!("{second}[workload"));
        assert!(second.starts_with("a.toml:11: fault[1]: node 4"), "{second}");
        let visit = |visit: &str| error_after("[workload", &format!("[[visit]]\n{visit}\n[workload"));
        let client = visit("at = \"1s\"\nclient = 3\ncart = 0\nread = { node = 1 }");
        assert_eq!(client, "a.toml:10: visit[0].client: 3; allowed: 1 to 2 (workload.cart.clients)");
        let blind = visit("at = \"1s\"\nclient = 1\ncart = 0\ndoes = \"add_blindly\"\nread = { node = 1 }");
        assert!(blind.starts_with("a.toml:8: visit[0]: allowed: with a `read`"), "{blind}");
        for line in [negative, typo, many, kind, syntax, quorum, loss, node] {
            assert!(!line.contains('\n'), "{line}");
        }
    }

    #[test]
    fn errors_in_workloads_use_the_names_of_their_section() {
        let kind = |section: &str| {
            let start = GOOD.find("[workload.cart]").unwrap();
            let text = format!("{}[workload.{section}\n", &GOOD[..start]);
            Scenario::parse("a.toml", &text).unwrap_err().to_string()
        };
        let think = "think = { fixed = { value = \"5ms\" } }";
        assert_eq!(
            kind("registers]\nclients = 1\nkeys = 0\nrate = 1"),
            "a.toml:10: workload.registers.keys: 0; allowed: 1 to 1000000"
        );
        assert_eq!(
            kind("counters]\nclients = 1\nkeys = 1\nrate = 0"),
            "a.toml:11: workload.counters.rate: 0; allowed: 0.001 to 1000000 visits a second"
        );
        let neither = kind("counters]\nclients = 1\nkeys = 1");
        assert!(neither.ends_with("neither `think` nor `rate`; allowed: one of them"), "{neither}");
        let both = kind(&format!("counters]\nclients = 1\nkeys = 1\nrate = 5\n{think}"));
        assert!(both.ends_with("both `think` and `rate`; allowed: one of them"), "{both}");
        let foreign = kind("registers]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"a\"");
        assert!(
            foreign.starts_with("a.toml:12: workload.registers.mix: unknown field `mix`, expected one of"),
            "{foreign}"
        );
        let mix = kind("ycsb]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"g\"");
        assert!(
            mix.starts_with(
                "a.toml:12: workload.ycsb.mix: unknown variant `g`, expected one of `a`, `b`, `c`"
            ),
            "{mix}"
        );
        let zipf = "popularity = { zipfian = { theta = -1 } }";
        assert_eq!(
            kind(&format!("ycsb]\nclients = 1\nkeys = 1\nrate = 1\nmix = \"a\"\n{zipf}")),
            "a.toml:13: workload.ycsb.popularity.zipfian.theta: -1; allowed: 0 to 10"
        );
        let section = kind("queues]\nclients = 1");
        assert!(
            section.contains("unknown variant `queues`, expected one of `cart`, `registers`"),
            "{section}"
        );
    }
}
