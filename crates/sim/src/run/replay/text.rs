//! Terminal output for a [`Situation`].

use std::fmt;

use super::{HomeHints, MemberView, NodeState, PendingMessage, RecordState, Situation, VersionState, View};
use crate::util::words::{counted, join, seconds};

/// Longer lists are truncated; `--json` prints them in full.
const LINES_MAX: usize = 40;

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flaw = self
            .flaw
            .as_ref()
            .map(|flaw| format!(", flaw {flaw}"))
            .unwrap_or_default();
        writeln!(f, "scenario      {}, seed {}{flaw}", self.scenario, self.seed)?;

        let phase = match (self.is_over, self.faults_strike) {
            (true, _) => "the run is over",
            (false, true) => "faults and clients are active",
            (false, false) => "faults have ended",
        };
        writeln!(f, "time          {}: {phase}", precise_seconds(self.at_ns))?;
        writeln!(f, "ring          {}", self.ring)?;

        if let Some(place) = &self.key {
            let homes = place.homes.join(" ");
            let fallbacks = place.fallbacks.join(" ");
            let fallbacks = if fallbacks.is_empty() {
                "none".into()
            } else {
                fallbacks
            };
            writeln!(
                f,
                "key           {}: homes {homes}; fallbacks: {fallbacks}",
                place.key
            )?;
        }
        self.write_copies(f)?;

        for node in &self.nodes {
            writeln!(f)?;
            node.fmt(f)?;
        }
        self.write_messages(f)?;

        if let Some(verdict) = &self.verdict {
            writeln!(f, "\nverdict       {verdict}")?;
            for finding in &self.findings {
                writeln!(f, "              {finding}")?;
            }
        }
        write!(f, "trace digest  {}", self.trace_digest)
    }
}

impl Situation {
    fn write_copies(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.key.is_some() {
            return Ok(());
        }
        if self.keys.is_empty() {
            writeln!(f, "keys          nothing has been written yet")?;
        }

        for (number, copies) in self.keys.iter().take(LINES_MAX).enumerate() {
            let label = if number == 0 { "keys" } else { "" };
            let held = join(
                copies.copies.iter().map(|(node, held)| format!("{node} {held}")),
                ", ",
            );
            let agrees = if copies.agrees {
                "homes agree"
            } else {
                "homes DIFFER, or one lacks it"
            };
            writeln!(f, "{label:<13} {}: {agrees}; {held}", copies.key)?;
        }
        write_omitted(f, self.keys.len())
    }

    fn write_messages(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let about = if self.key.is_some() { " about it" } else { "" };
        if self.under_way.is_empty() {
            return writeln!(f, "\nunder way     no message{about}");
        }

        let messages = counted(self.under_way.len(), "message");
        writeln!(f, "\nunder way     {messages}{about}")?;
        for message in self.under_way.iter().take(LINES_MAX) {
            let PendingMessage {
                from,
                to,
                kind,
                text,
                keys,
                sent_ns,
                due_ns,
            } = message;
            let due = due_ns.map_or_else(|| "later".into(), precise_seconds);
            let keys = if self.key.is_some() {
                String::new()
            } else {
                format!(" {}", keys.join(" "))
            };
            let sent = precise_seconds(*sent_ns);
            writeln!(
                f,
                "  {from} -> {to}  {kind}{keys} {text}  (sent {sent}, arrives {due})"
            )?;
        }
        write_omitted(f, self.under_way.len())
    }
}

/// Formats a time in seconds with microseconds, because messages can take less than a millisecond.
fn precise_seconds(ns: u64) -> String {
    format!("{}.{:06} s", ns / 1_000_000_000, ns / 1_000 % 1_000_000)
}

fn write_omitted(f: &mut fmt::Formatter<'_>, lines: usize) -> fmt::Result {
    if lines > LINES_MAX {
        let omitted = lines - LINES_MAX;
        writeln!(f, "              ... and {omitted} more (--json lists all)")?;
    }
    Ok(())
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            node,
            exists,
            is_up,
            since_ns,
            boot,
            record,
            hints,
            view,
        } = self;

        let role = record
            .as_ref()
            .map(|record| format!("{}, ", record.role))
            .unwrap_or_default();
        let since = seconds(*since_ns);
        let state = match (exists, is_up, *boot) {
            (false, _, 0) => "not started yet".to_owned(),
            (false, ..) => format!("permanently gone since {since}"),
            (true, true, boot) => format!("up since {since}, boot {boot}"),
            (true, false, 0) => format!("DOWN since {since}; its disk is new and empty"),
            (true, false, boot) if record.is_none() && hints.is_empty() => {
                format!("DOWN since {since}, boot {boot}")
            }
            (true, false, boot) => format!("DOWN since {since}; its disk, boot {boot}:"),
        };
        writeln!(f, "{node:<4} {role}{state}")?;

        if let Some(record) = record {
            record.fmt(f)?;
        }
        for HomeHints { home, keys, bytes } in hints {
            let noun = if *keys == 1 { "key" } else { "keys" };
            writeln!(
                f,
                "    hints     {keys} {noun}, {bytes} bytes for {home} in total"
            )?;
        }
        if let Some(view) = view {
            view.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for RecordState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.siblings.is_empty() {
            writeln!(f, "    holds     nothing")?;
        }
        for (number, version) in self.siblings.iter().enumerate() {
            let label = if number == 0 { "holds" } else { "" };
            writeln!(f, "    {label:<9} {version}")?;
        }
        if !self.is_durable {
            writeln!(
                f,
                "              not yet durable: a crash now may leave something else"
            )?;
        }

        if !self.owed_to.is_empty() {
            let homes = self.owed_to.join(" ");
            writeln!(f, "    hint      the key is still to be delivered to {homes}")?;
        }
        if let Some(dot) = &self.counts_on {
            writeln!(f, "    counts    on from its last dot, {dot}")?;
        }
        for what in &self.disk_waits {
            writeln!(f, "    disk      has a request {what}")?;
        }
        Ok(())
    }
}

impl fmt::Display for VersionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            write,
            dot,
            past,
            value,
            request,
            written_at,
            ..
        } = self;
        let write = write.as_deref().unwrap_or("?");
        let past = past.join(" ");
        write!(
            f,
            "{write} {value}  dot {dot}  past {{{past}}}  request {request}, written at {written_at}"
        )
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let serves = if self.serves { "serving" } else { "NOT serving" };
        let phase = self
            .phase
            .as_ref()
            .map(|phase| format!(", {phase}"))
            .unwrap_or_default();

        let unusual: Vec<String> = self.members.iter().filter_map(describe_unusual).collect();
        let unusual = if unusual.is_empty() {
            format!("all {} members alive", self.members.len())
        } else {
            unusual.join("; ")
        };
        let running = match self.requests_running {
            0 => String::new(),
            1 => "; coordinating a request".into(),
            running => format!("; coordinating {running} requests"),
        };

        writeln!(
            f,
            "    sees      ring {}{phase}, {serves}; {unusual}{running}",
            self.ring
        )
    }
}

/// Describes a member, unless it is a full member and alive.
fn describe_unusual(member: &MemberView) -> Option<String> {
    let MemberView {
        node,
        status,
        liveness,
    } = member;
    match (status.as_str(), liveness.as_str()) {
        ("member", "alive") => None,
        ("member", _) => Some(format!("{node} {liveness}")),
        (_, "alive") => Some(format!("{node} {status}")),
        _ => Some(format!("{node} {status}, {liveness}")),
    }
}
