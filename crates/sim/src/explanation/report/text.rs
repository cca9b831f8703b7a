//! Formats a report for the terminal.

use std::collections::BTreeMap;
use std::fmt;

use cartwheel_check::{DivergedKey, Guarantee, Ruling};

use super::{Expectation, Measurements, NodeLoad, Quantiles, Report, Requests, percent};
use crate::explanation::words::{counted, join, seconds};
use crate::internal::{Counter, Promise};

/// The text has all lists.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_verdict(f)?;
        self.write_requests(f)?;
        self.write_mechanisms(f)?;
        self.write_faults(f)?;
        self.write_oracles(f)?;
        self.write_expectations(f, |it| it.holds && !it.what.contains(" broken: "))?;
        self.findings(f)?;
        self.write_end(f)
    }
}

impl Report {
    /// A run with a leader has the ruling on linearizability under this name in `oracles`. Its cases are keys.
    pub const LINEARIZABLE: &str = "Linearizable";

    /// Returns the text without its long lists. A run that is not as expected shows no measurements either.
    #[doc(hidden)]
    pub fn brief(&self) -> impl fmt::Display {
        fmt::from_fn(|f| {
            self.write_verdict(f)?;
            if self.expectations_hold {
                self.write_requests(f)?;
                self.write_faults(f)?;
            }
            let checked = self.oracles.values().filter(|it| it.cases() > 0).count();
            let (kept, idle) = (self.kept_promises().len(), self.oracles.len() - checked);
            writeln!(
                f,
                "oracles       {kept} of {checked} checked ones hold, and {idle} were not checked; --details lists all"
            )?;
            self.write_end(f)
        })
    }

    fn write_verdict(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flaw = self.flaw.as_ref().map(|flaw| format!(", flaw {flaw}")).unwrap_or_default();
        writeln!(f, "scenario      {}, seed {}{flaw}", self.scenario, self.seed)?;
        writeln!(f, "verdict       {}: {}", self.verdict, self.summary())?;
        self.write_expectations(f, |it| !it.holds && !it.what.contains(" broken: "))?;
        write!(f, "{}", self.judgement)?;
        let Some(ruling) = self.oracles.get(Self::LINEARIZABLE) else { return Ok(()) };
        writeln!(
            f,
            "{:13} The requests of each key take effect one at a time: {ruling}",
            Self::LINEARIZABLE
        )?;
        ruling.examples().iter().take(3).try_for_each(|example| writeln!(f, "              {example}"))
    }

    fn write_requests(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "simulated     {}, {} events", seconds(self.simulated_ns), self.events)?;
        writeln!(f, "requests      {}", requests("gets", &self.gets))?;
        writeln!(f, "              {}", requests("puts", &self.puts))?;
        let missed = self.count_of(Counter::MissedVisits);
        if missed > 0 {
            writeln!(
                f,
                "              {missed} visits never began, because their clients were busy; they count as failed"
            )?;
        }
        if let Some(left @ 1..) = self.measurements.requests_after_duration {
            writeln!(
                f,
                "              {left} requests of the file were not played, because `duration` ends before them"
            )?;
        }
        self.write_availability(f)?;
        writeln!(f, "latency       {}", latency("get", &self.gets))?;
        writeln!(f, "              {}", latency("put", &self.puts))?;
        if let Some(elections) = self.measurements.elections {
            let conflicts = self.measurements.conflicts;
            return writeln!(
                f,
                "leaders       {elections} were elected anew; {conflicts} times a put met a conflict, and was repeated"
            );
        }
        let siblings = self.count_of(Counter::SiblingReads);
        writeln!(f, "siblings      {siblings} reads met several versions, at most {}", self.siblings_max)
    }

    fn write_mechanisms(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.measurements.elections.is_some() {
            return self.write_measurements(f);
        }
        let count = |counter| self.count_of(counter);
        let (stored, delivered) = (count(Counter::HintsStored), count(Counter::HintsDelivered));
        let refused = count(Counter::HintsRefused);
        let refused = if refused > 0 { format!(", {refused} refused") } else { String::new() };
        let left = self.hints_left;
        let replaced =
            if stored > delivered + left { ", others were replaced or lost with a disk" } else { "" };
        writeln!(f, "hints         {stored} stored, {delivered} delivered{refused}, {left} left{replaced}")?;
        writeln!(
            f,
            "repairs       {} read repairs, {} anti-entropy repairs, {} sloppy writes, {} forwards, {} suspicions",
            count(Counter::ReadRepairs),
            count(Counter::AntiEntropyRepairs),
            count(Counter::SloppyWrites),
            count(Counter::Forwards),
            count(Counter::Suspicions)
        )?;
        self.write_measurements(f)
    }

    fn write_faults(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "faults        {}", self.faults())?;
        self.missed_faults.iter().try_for_each(|missed| writeln!(f, "never struck  {missed}"))
    }

    fn write_expectations(
        &self,
        f: &mut fmt::Formatter<'_>,
        is_shown: fn(&&Expectation) -> bool,
    ) -> fmt::Result {
        self.expectations.iter().filter(is_shown).try_for_each(|expectation| {
            let holds = if expectation.holds { "holds" } else { "FAILS" };
            writeln!(f, "expectation   {holds}  {}", expectation.what)
        })
    }

    fn write_end(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let result = if self.expectations_hold { "as expected" } else { "NOT as expected" };
        writeln!(f, "result        {result}")?;
        writeln!(f, "build         {}", self.build)?;
        write!(f, "trace digest  {}", self.trace_digest)
    }

    fn write_availability(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "availability  {}", percent(self.availability))?;
        let Measurements { visits, visits_succeeded, .. } = self.measurements;
        if !self.availability.is_nan() {
            let first = percent(self.first_attempt_availability());
            write!(f, ", {first} at the first attempt; {visits_succeeded} of {visits} visits succeeded")?;
        }
        writeln!(f)
    }

    fn write_measurements(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let measured = &self.measurements;
        let count = |counter| self.count_of(counter);
        if self.violations_of(Promise::Merged).is_none() {
            let (stale, conflicts) = (count(Counter::StaleReads), count(Counter::FalseConflicts));
            writeln!(f, "gets          {stale} were stale, {conflicts} showed a false conflict")?;
        }
        if let Some((writes, reads)) =
            measured.read_your_writes_violations.zip(measured.monotonic_reads_violations)
        {
            writeln!(f, "sessions      {writes} gets broke read-your-writes, {reads} broke monotonic reads")?;
        }
        if count(Counter::ItemsRemoved) > 0 {
            let (undone, removed) = (count(Counter::RemovalsUndone), count(Counter::ItemsRemoved));
            writeln!(
                f,
                "removals      {undone} of {removed} removed items came back with a union of siblings"
            )?;
        }
        if let Some(mean) = measured.clock_entries_mean {
            writeln!(
                f,
                "vector clocks {mean:.1} entries on average, at most {}",
                measured.clock_entries_max
            )?;
        }
        let bytes = measured.bytes.iter().filter(|(_, bytes)| **bytes > 0);
        let bytes = bytes.map(|(traffic, bytes)| {
            format!("{} {}", bytes.div_ceil(1_000), traffic.name().replace('_', " "))
        });
        if self.bytes_received > 0 {
            writeln!(f, "kB received   {}", join(bytes, ", "))?;
        }
        let range = |of: fn(&NodeLoad) -> u64| {
            let counts = || measured.nodes.iter().filter(|node| node.is_member).map(of);
            format!("{} to {}", counts().min().unwrap_or(0), counts().max().unwrap_or(0))
        };
        let (copies, clients, disk) =
            (range(|it| it.copies), range(|it| it.client_requests), range(|it| it.disk_requests));
        writeln!(
            f,
            "each node     {copies} copies, {clients} requests of clients, {disk} reads and updates"
        )?;
        let times = [
            (measured.gap_us, "at most without service for a key"),
            (measured.converge_us, "to converge"),
            (measured.detect_first_us, "until a node suspects a stopped one"),
            (measured.detect_all_us, "until all do"),
            (measured.spread_us, "until all know new properties"),
        ];
        let times: Vec<String> = times
            .iter()
            .filter_map(|(us, what)| Some(format!("{} {what}", seconds((*us)? * 1_000))))
            .collect();
        if times.is_empty() { Ok(()) } else { writeln!(f, "times         {}", times.join(", ")) }
    }

    fn write_oracles(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (kept, checked) =
            (self.kept_promises(), self.oracles.values().filter(|it| it.cases() > 0).count());
        let with_cases = kept.iter().map(|name| format!("{name} ({})", self.oracles[name].cases()));
        writeln!(
            f,
            "oracles       {} of {checked} checked ones hold: {}",
            kept.len(),
            join(with_cases, ", ")
        )?;
        self.unchecked_oracles().iter().try_for_each(|line| writeln!(f, "not checked   {line}"))
    }

    /// Returns a line for each reason why oracles were not checked.
    pub(super) fn unchecked_oracles(&self) -> Vec<String> {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, ruling) in &self.oracles {
            if let Ruling::NotChecked { why } = ruling {
                by_reason.entry(why).or_default().push(name);
            }
        }
        by_reason.iter().map(|(why, names)| format!("{}: {why}", names.join(", "))).collect()
    }

    fn faults(&self) -> String {
        let injected: Vec<String> = Counter::FAULTS
            .iter()
            .filter(|counter| self.count_of(**counter) > 0)
            .map(|counter| format!("{} {}", self.count_of(*counter), counter.name().replace('_', " ")))
            .collect();
        if injected.is_empty() { "none".into() } else { injected.join(", ") }
    }

    fn findings(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (guarantee, ruling) in self.judgement.convictions() {
            for example in ruling.examples().iter().take(3) {
                writeln!(f, "{:13} {example}", guarantee.to_string())?;
            }
        }
        for why in self.lost.iter().take(3) {
            writeln!(f, "lost          {why}.")?;
        }
        if self.lost_writes > 3 {
            let (more, max) = (self.lost_writes - 3, Self::EXAMPLES_MAX);
            writeln!(f, "              ... and {more} more (--json names up to {max})")?;
        }
        for diverged in self.wrongly_diverged().iter().take(3) {
            writeln!(f, "diverged      {}: {}", diverged.key, describe_copies(diverged))?;
        }
        for unfinished in self.unfinished.iter().take(8) {
            writeln!(f, "unfinished    {unfinished}")?;
        }
        for (promise, broken) in self.violations_by_promise() {
            for example in broken.examples.iter().take(3) {
                writeln!(f, "{:13} {example}", promise.to_string())?;
            }
        }
        Ok(())
    }

    pub fn summary(&self) -> String {
        let mut parts: Vec<String> = self.describe_writes().into_iter().collect();
        parts.push(match self.diverged_keys {
            0 => "all replicas agree".into(),
            keys if self.wrongly_diverged().is_empty() => {
                format!("{keys} keys differ between replicas that nothing repairs")
            }
            keys => format!("{keys} keys differ between replicas"),
        });
        if let Some(keys @ 1..) = self.oracles.get(Self::LINEARIZABLE).map(Ruling::violations) {
            parts.push(format!("the history is not linearizable for {}", counted(keys as usize, "key")));
        }
        let guarantees: Vec<String> = self.judgement.convictions().map(|(it, _)| it.to_string()).collect();
        if !guarantees.is_empty() {
            parts.push(format!("broken guarantees: {}", guarantees.join(" ")));
        }
        if !self.unfinished.is_empty() {
            parts.push(format!("{} things were still under way", self.unfinished.len()));
        }
        if self.hints_left > 0 {
            parts.push(format!("{} hints were never delivered", self.hints_left));
        }
        let promises =
            self.violations_by_promise().filter(|(_, broken)| broken.count > 0).map(|(promise, _)| promise);
        let promises = join(promises, " ");
        if !promises.is_empty() {
            parts.push(format!("broken oracles: {promises}"));
        }
        parts.join(", ")
    }

    /// Returns `None` if another part of the summary says that writes are missing, or if nobody has looked.
    fn describe_writes(&self) -> Option<String> {
        let is_broken = |ruling: Option<&Ruling>| ruling.is_some_and(|ruling| ruling.violations() > 0);
        let (acked, changes) = (self.acked_writes, self.puts.succeeded);
        Some(match self.lost_writes {
            0 if is_broken(self.guarantee(Guarantee::Kept)) || is_broken(self.oracles.get("Merged")) => {
                return None;
            }
            0 if acked > 0 && !self.has_checked(super::NO_LOST_ACK) => return None,
            0 if acked > 0 => format!("all {acked} acknowledged writes are there"),
            0 if changes > 0 => format!("all {changes} acknowledged changes of data types are there"),
            0 => "no write was acknowledged".into(),
            lost => format!("{lost} of {acked} acknowledged writes were lost"),
        })
    }
}

pub fn describe_copies(diverged: &DivergedKey) -> String {
    let copies =
        diverged.copies.iter().map(|copy| format!("{} has [{}]", copy.node, join(&copy.versions, " ")));
    join(copies, ", ")
}

fn requests(kind: &str, requests: &Requests) -> String {
    format!("{} {kind} ({} failed)", requests.attempted, requests.failed.total())
}

fn latency(kind: &str, requests: &Requests) -> String {
    if requests.succeeded == 0 {
        return format!("{kind} unknown, because none succeeded");
    }
    let Quantiles { p50_us, p99_us, p999_us, .. } = requests.latency;
    format!("{kind} p50 {} p99 {} p99.9 {}", ms(p50_us), ms(p99_us), ms(p999_us))
}

fn ms(us: u64) -> String {
    format!("{}.{:02} ms", us / 1_000, us % 1_000 / 10)
}
