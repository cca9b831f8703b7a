//! Writes the format of ShiViz (<https://bestchai.bitbucket.io/shiviz/>). Each node and each client is a host, and each
//! event has the vector clock of its host. Every event of a host increments the host's own entry. When a host receives
//! a message, it first merges the clock with which the message was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use super::recording::{Lane, MessagePurpose, Recording, Step, StepKind};
use crate::views::words::join;

/// The regular expression that ShiViz needs to read the file. Enter it under "Log parsing regular expression".
pub const SHIVIZ_PARSER: &str = r"(?<host>\S+) (?<clock>\{.*\})\n(?<time>\S+) s (?<event>.*)";

type Clock = BTreeMap<Lane, u64>;

#[derive(Debug, Default)]
pub(super) struct Clocks {
    of_hosts: BTreeMap<Lane, Clock>,
    /// The clock with which each message was sent, by its number.
    sent: BTreeMap<usize, Clock>,
}

pub(super) fn write(recording: &Recording, state: &mut Clocks, out: &mut dyn Write) -> io::Result<()> {
    let Clocks { of_hosts: clocks, sent } = state;
    // A part begins with the messages of earlier parts that may still arrive.
    let numbers: BTreeSet<usize> =
        (0..recording.messages.len()).map(|at| recording.message_number(at)).collect();
    sent.retain(|number, _| numbers.contains(number));
    for step in recording.steps.iter().filter(|step| is_shown(recording, step)) {
        let clock = clocks.entry(step.lane).or_default();
        let message = step.message.map(|index| recording.message_number(index));
        if let (StepKind::Receive, Some(carried)) =
            (step.what, message.and_then(|message| sent.get(&message)))
        {
            for (lane, count) in carried {
                let known = clock.entry(*lane).or_default();
                *known = (*known).max(*count);
            }
        }
        *clock.entry(step.lane).or_default() += 1;
        if let (StepKind::Send, Some(message)) = (step.what, message) {
            sent.insert(message, clock.clone());
        }
        let entries = clock.iter().map(|(lane, count)| format!("\"{}\":{count}", host(recording, *lane)));
        writeln!(out, "{} {{{}}}", host(recording, step.lane), join(entries, ", "))?;
        let (seconds, ns) = (step.at_ns / 1_000_000_000, step.at_ns % 1_000_000_000);
        writeln!(out, "{seconds}.{ns:09} s {}", event(recording, step))?;
    }
    Ok(())
}

/// ShiViz allows no spaces in the name, and the clock contains it between quotes.
fn host(recording: &Recording, lane: Lane) -> String {
    let is_special = |char: char| char.is_whitespace() || char.is_control() || matches!(char, '"' | '\\');
    recording.lane_name(lane).replace(is_special, "-")
}

/// Checks whether the file contains this step. Messages to a node that is down are no events. Gossip, probes and hash
/// trees would hide everything else, and the clocks ignore them, too.
fn is_shown(recording: &Recording, step: &Step) -> bool {
    let purpose = step.message.map(|index| recording.messages[index].purpose);
    let is_background = matches!(purpose, Some(MessagePurpose::Membership | MessagePurpose::Trees));
    !is_background && !step.what.is_noise() && step.what != StepKind::Unheard
}

fn event(recording: &Recording, step: &Step) -> String {
    let mut words = vec![step.what.name().to_owned()];
    if let Some(message) = step.message.map(|index| &recording.messages[index]) {
        let peer = if step.what == StepKind::Send {
            format!("to {}", host(recording, message.to))
        } else {
            format!("from {}", host(recording, message.from))
        };
        words.extend([message.kind.to_owned(), peer]);
    }
    words.extend(step.keys.iter().map(ToString::to_string));
    words.push(recording.text(step).replace(['\n', '\r'], " "));
    words.retain(|word| !word.is_empty());
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::views::trace::Format;
    use crate::{run_recorded, swarm};
    use regex::Regex;

    /// Parses a file as ShiViz does. It returns the host, the clock and the text of each event.
    fn parse_events(text: &str) -> Vec<(String, BTreeMap<String, u64>, String)> {
        let parser = Regex::new(SHIVIZ_PARSER).unwrap();
        let found: Vec<_> = parser
            .captures_iter(text)
            .map(|event| {
                let clock = serde_json::from_str(&event["clock"]).unwrap();
                (event["host"].to_owned(), clock, event["event"].to_owned())
            })
            .collect();
        let covered: usize = parser.find_iter(text).map(|event| event.as_str().lines().count()).sum();
        assert_eq!(covered, text.lines().count(), "every line belongs to an event");
        found
    }

    #[test]
    fn shiviz_reads_valid_vector_clocks() {
        let (_, recording) = run_recorded(&swarm::scenario(3), 3);
        let mut file = Vec::new();
        recording.write(Format::Shiviz, &mut file).unwrap();
        let events = parse_events(&String::from_utf8(file).unwrap());
        let steps: Vec<&Step> = recording.steps.iter().filter(|step| is_shown(&recording, step)).collect();
        assert_eq!(events.len(), steps.len());
        let mut last: BTreeMap<&str, &BTreeMap<String, u64>> = BTreeMap::new();
        let mut sends: BTreeMap<usize, &BTreeMap<String, u64>> = BTreeMap::new();
        let mut receives = 0;
        for ((host, clock, event), step) in events.iter().zip(steps) {
            let before = last.insert(host, clock);
            let count = |clock: &BTreeMap<String, u64>, host: &str| clock.get(host).copied().unwrap_or(0);
            let own_before = before.map_or(0, |before| count(before, host));
            assert_eq!(clock[host], own_before + 1, "{host} {event}");
            let covers =
                |other: &BTreeMap<String, u64>| other.iter().all(|(host, at)| count(clock, host) >= *at);
            assert!(before.is_none_or(covers), "{host} forgets: {event}");
            let message = step.message.map(|index| recording.messages[index].copy_of.unwrap_or(index));
            match (step.what, message) {
                (StepKind::Send, Some(message)) => drop(sends.insert(message, clock)),
                (StepKind::Receive, Some(message)) => {
                    receives += 1;
                    assert!(covers(sends[&message]), "{host} does not dominate what it hears: {event}");
                }
                _ => {}
            }
        }
        assert!(receives > 1_000, "{receives}");
    }
}
