//! Export to JSON Lines: one object per step, in order. `docs/lab/inspecting.md` lists the fields.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;

use super::describe::request_name;
use super::recording::{MessageOutcome, Recording, Step, StepKind};

/// One line of the file. Fields that do not apply to a step are omitted.
#[derive(Serialize)]
struct Line<'a> {
    time_ns: u64,
    seq: usize,
    node: String,
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    says: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    keys: Vec<String>,
    #[serde(skip_serializing_if = "str::is_empty")]
    text: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    siblings: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    hints: Option<u32>,
    #[serde(flatten)]
    fields: BTreeMap<&'static str, serde_json::Value>,
}

/// Writes one part of a recording. `steps_before` is the number of steps in the earlier parts.
pub(super) fn write(recording: &Recording, steps_before: usize, out: &mut dyn Write) -> io::Result<()> {
    for (number, step) in (steps_before..).zip(&recording.steps) {
        serde_json::to_writer(&mut *out, &line(recording, number, step))?;
        writeln!(out)?;
    }
    Ok(())
}

fn line<'a>(recording: &'a Recording, number: usize, step: &'a Step) -> Line<'a> {
    let message = step.message.map(|index| &recording.messages[index]);
    let is_lost =
        step.what == StepKind::Send && message.is_some_and(|message| message.outcome == MessageOutcome::Lost);

    // A line has `key` or `keys`, but never both.
    let mut keys: Vec<String> = step.keys.iter().map(ToString::to_string).collect();
    let key = if keys.len() == 1 { keys.pop() } else { None };

    let mut fields = BTreeMap::new();
    let message_fields = message.iter().flat_map(|message| &message.fields);
    for field in step.fields.iter().chain(message_fields) {
        field.add_to_json(&mut fields);
    }

    Line {
        fields,
        time_ns: step.at_ns,
        seq: number + 1,
        node: recording.lane_name(step.lane),
        kind: step.what.name(),
        message: step.message.map(|index| recording.message_number(index)),
        from: message.map(|message| recording.lane_name(message.from)),
        to: message.map(|message| recording.lane_name(message.to)),
        says: message.map(|message| message.kind.name()),
        lost: is_lost.then_some(true),
        request: step.request.map(request_name),
        key,
        keys,
        text: recording.text(step),
        siblings: step.held.map(|held| held.siblings),
        hints: step.held.map(|held| held.hints),
    }
}
