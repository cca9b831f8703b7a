//! Export to the log format of ShiViz (<https://bestchai.bitbucket.io/shiviz/>). Each node and each client is
//! a host, and each event carries its host's vector clock. Every event increments the host's own entry. A
//! host that receives a message first merges the clock with which the message was sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};

use super::recording::{Lane, MessagePurpose, Recording, Step, StepKind};
use crate::util::words::join;

/// The regular expression that ShiViz needs to read the file. Enter it under "Log parsing regular
/// expression".
pub const SHIVIZ_PARSER: &str = r"(?<host>\S+) (?<clock>\{.*\})\n(?<time>\S+) s (?<event>.*)";

type Clock = BTreeMap<Lane, u64>;

/// The vector clocks, which carry over from one part of a recording to the next.
#[derive(Debug, Default)]
pub(super) struct Clocks {
    of_hosts: BTreeMap<Lane, Clock>,
    /// The clock with which each message was sent, by its number.
    sent: BTreeMap<usize, Clock>,
}

impl Clocks {
    /// Advances the clock of the step's host, and returns it. `message` is the number of its message.
    fn advance(&mut self, step: &Step, message: Option<usize>) -> &Clock {
        let clock = self.of_hosts.entry(step.lane).or_default();
        if step.what == StepKind::Receive
            && let Some(message) = message
            && let Some(carried) = self.sent.get(&message)
        {
            for (lane, count) in carried {
                let known = clock.entry(*lane).or_default();
                *known = (*known).max(*count);
            }
        }

        *clock.entry(step.lane).or_default() += 1;

        if step.what == StepKind::Send
            && let Some(message) = message
        {
            self.sent.insert(message, clock.clone());
        }
        clock
    }
}

pub(super) fn write(recording: &Recording, clocks: &mut Clocks, out: &mut dyn Write) -> io::Result<()> {
    // A part starts with the messages from earlier parts that may still arrive.
    let numbers: BTreeSet<usize> = (0..recording.messages.len())
        .map(|index| recording.message_number(index))
        .collect();
    clocks.sent.retain(|number, _| numbers.contains(number));

    for step in recording.steps.iter().filter(|step| is_shown(recording, step)) {
        let message = step.message.map(|index| recording.message_number(index));
        let clock = clocks.advance(step, message);
        let entries = clock
            .iter()
            .map(|(lane, count)| format!("\"{}\":{count}", host(recording, *lane)));
        writeln!(out, "{} {{{}}}", host(recording, step.lane), join(entries, ", "))?;

        let seconds = step.at_ns / 1_000_000_000;
        let ns = step.at_ns % 1_000_000_000;
        writeln!(out, "{seconds}.{ns:09} s {}", event(recording, step))?;
    }
    Ok(())
}

/// Returns the host name of a lane. ShiViz allows no spaces in it, and it appears in quotes inside the clock.
fn host(recording: &Recording, lane: Lane) -> String {
    let is_special = |char: char| char.is_whitespace() || char.is_control() || matches!(char, '"' | '\\');
    recording.lane_name(lane).replace(is_special, "-")
}

/// Returns whether the file includes this step. A message that reaches a stopped node is not an event.
/// Gossip, probes and Merkle trees would drown out everything else, so they are omitted from both the events
/// and the clocks.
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
        words.extend([message.kind.name().to_owned(), peer]);
    }
    words.extend(step.keys.iter().map(ToString::to_string));
    words.push(recording.text(step).replace(['\n', '\r'], " "));

    words.retain(|word| !word.is_empty());
    words.join(" ")
}
