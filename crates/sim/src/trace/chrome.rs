//! Export to Chrome's trace event format, which Perfetto (<https://ui.perfetto.dev>) reads. Each node is a
//! process, and all clients share one more. Messages are arrows, client requests are spans, and faults are
//! instants.
//!
//! Arrows must start and end in a slice, so a node's steps at the same time form one slice of at most a
//! microsecond.
//!
//! The `ph` field of an event gives its type: `M` for metadata, `X` for a slice, `s` and `f` for the ends of
//! an arrow, `b` and `e` for the ends of a span, `i` for an instant, and `C` for a counter.

use std::io::{self, Write};
use std::ops::Range;

use serde_json::{Value, json};

use super::describe::request_name;
use super::recording::{Lane, Recording, RequestTrace, Step, StepKind};
use crate::util::index::NodeIndex;
use crate::util::words::join;

/// Nodes are the processes from 1 up. Process 0 has a special meaning for the tools that read this format.
const WORLD_PID: u32 = 1_000_001;
const CLIENTS_PID: u32 = 1_000_000;
const SLICE_NS: u64 = 1_000;

pub(super) fn begin(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "{{\"displayTimeUnit\": \"ms\", \"traceEvents\": [")?;
    names(recording, &mut Events { out, is_first: true })
}

pub(super) fn write(recording: &Recording, out: &mut dyn Write) -> io::Result<()> {
    let mut events = Events { out, is_first: false };
    slices(recording, &mut events)?;
    arrows(recording, &mut events)?;
    for trace in &recording.requests {
        let is_result_known = trace.has_succeeded().is_some();
        if is_result_known {
            request(recording, trace, &mut events)?;
        }
    }
    faults(recording, &mut events)?;
    counters(recording, &mut events)
}

pub(super) fn finish(out: &mut dyn Write) -> io::Result<()> {
    writeln!(out, "\n]}}")
}

/// A writer of the comma-separated elements of `traceEvents`.
struct Events<'a> {
    out: &'a mut dyn Write,
    is_first: bool,
}

impl Events<'_> {
    fn put(&mut self, event: &Value) -> io::Result<()> {
        let separator = if self.is_first { "" } else { ",\n" };
        self.is_first = false;
        write!(self.out, "{separator}{event}")
    }
}

fn pid(lane: Lane) -> u32 {
    match lane {
        Lane::World => WORLD_PID,
        Lane::Node(node) => NodeIndex::new(node).number(),
        Lane::Client(_) => CLIENTS_PID,
    }
}

/// Returns the thread ID of a lane. Each client is a thread of the clients' process, and a node has one
/// thread.
fn tid(lane: Lane) -> u32 {
    if let Lane::Client(client) = lane {
        client + 1
    } else {
        1
    }
}

fn us(ns: u64) -> f64 {
    ns as f64 / 1_000.0
}

/// Writes the names and the order of the processes, and the names of the clients' threads.
fn names(recording: &Recording, events: &mut Events<'_>) -> io::Result<()> {
    let mut processes = vec![
        (WORLD_PID, "world".to_owned()),
        (CLIENTS_PID, "clients".to_owned()),
    ];
    for node in (0..recording.nodes).map(Lane::Node) {
        processes.push((pid(node), recording.lane_name(node)));
    }
    for (index, (pid, name)) in processes.into_iter().enumerate() {
        let order = json!({"sort_index": index});
        events.put(&json!({"ph": "M", "pid": pid, "name": "process_name", "args": {"name": name}}))?;
        events.put(&json!({"ph": "M", "pid": pid, "name": "process_sort_index", "args": order}))?;
    }

    for client in (0..recording.clients).map(Lane::Client) {
        let name = recording.lane_name(client);
        let pid = pid(client);
        let tid = tid(client);
        events.put(
            &json!({"ph": "M", "pid": pid, "tid": tid, "name": "thread_name", "args": {"name": name}}),
        )?;
    }
    Ok(())
}

/// Writes one slice for all steps of a lane at the same time.
fn slices(recording: &Recording, events: &mut Events<'_>) -> io::Result<()> {
    for lane in recording.lanes().into_iter().filter(|lane| *lane != Lane::World) {
        let steps: Vec<&Step> = recording
            .steps
            .iter()
            .filter(|step| step.lane == lane && !step.what.is_noise())
            .collect();
        let moments: Vec<&[&Step]> = steps.chunk_by(|one, other| one.at_ns == other.at_ns).collect();

        for (index, moment) in moments.iter().enumerate() {
            let at_ns = moment[0].at_ns;
            let next_ns = moments
                .get(index + 1)
                .map_or(recording.end_ns.max(at_ns + 1), |next| next[0].at_ns);
            let texts: Vec<String> = moment.iter().map(|step| describe_step(recording, step)).collect();
            events.put(&json!({
                "ph": "X", "pid": pid(lane), "tid": tid(lane), "cat": "step",
                "ts": us(at_ns), "dur": us(SLICE_NS.min(next_ns - at_ns)),
                "name": title(recording, moment[0]), "args": {"steps": texts},
            }))?;
        }
    }
    Ok(())
}

fn title(recording: &Recording, step: &Step) -> String {
    let Some(index) = step.message else {
        return step.what.name().to_owned();
    };

    let message = &recording.messages[index];
    let kind = message.kind.name();
    if step.what == StepKind::Receive {
        format!("{kind} from {}", recording.lane_name(message.from))
    } else {
        format!("{kind} to {}", recording.lane_name(message.to))
    }
}

fn describe_step(recording: &Recording, step: &Step) -> String {
    let title = if step.message.is_some() {
        format!("{} {}", step.what.name(), title(recording, step))
    } else {
        step.what.name().to_owned()
    };
    [title, join(&step.keys, " "), recording.text(step).to_owned()]
        .join(" ")
        .trim_end()
        .to_owned()
}

/// Writes an arrow for each received message, from the slice in which it was sent to the slice in which it
/// arrived.
fn arrows(recording: &Recording, events: &mut Events<'_>) -> io::Result<()> {
    for step in &recording.steps {
        if step.what != StepKind::Receive {
            continue;
        }
        let Some(index) = step.message else { continue };
        let message = &recording.messages[index];

        // A duplicate has the number of its original, but needs its own arrow.
        let id = 2 * recording.message_number(index) + usize::from(message.copy_of.is_some());
        let end = |ph: &str, lane: Lane, at_ns: u64| {
            json!({
                "ph": ph, "bp": "e", "id": id, "cat": message.purpose.name(), "name": message.kind.name(),
                "pid": pid(lane), "tid": tid(lane), "ts": us(at_ns),
            })
        };
        events.put(&end("s", message.from, message.sent_ns))?;
        events.put(&end("f", message.to, step.at_ns))?;
    }
    Ok(())
}

/// Writes a span for a request and a nested span for each attempt. They are async spans because they overlap.
fn request(recording: &Recording, trace: &RequestTrace, events: &mut Events<'_>) -> io::Result<()> {
    let RequestTrace {
        request,
        client,
        key,
        kind,
        began_ns,
        attempts,
    } = trace;
    let id = request_name(*request);
    let event = |ph: &str, name: &str, at_ns: u64, args: Value| {
        json!({
            "ph": ph, "cat": "request", "id": id, "name": name, "ts": us(at_ns), "args": args,
            "pid": CLIENTS_PID, "tid": client + 1,
        })
    };

    let ended_ns = trace.ended_ns().unwrap_or(recording.end_ns);
    let name = format!("{kind} {key}");
    let result = if trace.has_succeeded() == Some(true) {
        "ok"
    } else {
        "failed"
    };
    let args = json!({"request": id, "result": result, "attempts": attempts.len()});
    events.put(&event("b", &name, *began_ns, args))?;

    for attempt in attempts {
        let name = format!("at {}", recording.lane_name(Lane::Node(attempt.node)));
        let args = json!({"outcome": attempt.outcome});
        let ended_ns = attempt.ended_ns.unwrap_or(recording.end_ns);
        events.put(&event("b", &name, attempt.began_ns, args))?;
        events.put(&event("e", &name, ended_ns, json!({})))?;
    }

    events.put(&event("e", &name, ended_ns, json!({})))
}

/// Writes an instant and a span for each fault, and a span for each period in which a node is down.
fn faults(recording: &Recording, events: &mut Events<'_>) -> io::Result<()> {
    for (number, fault) in recording.faults.iter().enumerate() {
        fault_instant(&fault.text, fault.at_ns, events)?;
        if fault.until_ns > fault.at_ns {
            let id = format!("fault {number}");
            fault_span(&fault.text, WORLD_PID, &id, fault.at_ns..fault.until_ns, events)?;
        }
    }
    if let Some(peace_ns) = recording.peace_ns {
        fault_instant("faults cease", peace_ns, events)?;
    }

    for (number, down) in recording.downs.iter().enumerate() {
        let id = format!("down {number}");
        let period = down.from_ns..down.until_ns.unwrap_or(recording.end_ns);
        fault_span("down", pid(Lane::Node(down.node)), &id, period, events)?;
    }
    Ok(())
}

fn fault_instant(name: &str, at_ns: u64, events: &mut Events<'_>) -> io::Result<()> {
    events.put(&json!({
        "ph": "i", "s": "g", "cat": "fault", "name": name, "ts": us(at_ns), "pid": WORLD_PID, "tid": 1,
    }))
}

fn fault_span(name: &str, pid: u32, id: &str, period: Range<u64>, events: &mut Events<'_>) -> io::Result<()> {
    for (ph, at_ns) in [("b", period.start), ("e", period.end)] {
        events.put(&json!({
            "ph": ph, "cat": "fault", "id": id, "name": name, "ts": us(at_ns), "pid": pid, "tid": 1,
        }))?;
    }
    Ok(())
}

fn counters(recording: &Recording, events: &mut Events<'_>) -> io::Result<()> {
    for sample in &recording.samples {
        let ts = us(sample.at_ns);
        let siblings = json!({"most": sample.siblings_max});
        events.put(
            &json!({"ph": "C", "pid": WORLD_PID, "name": "siblings of one key", "ts": ts, "args": siblings}),
        )?;

        for (node, hints) in sample.hints.iter().enumerate() {
            let pid = NodeIndex::from_position(node).number();
            let hints = json!({"held": hints});
            events.put(&json!({"ph": "C", "pid": pid, "name": "hints", "ts": ts, "args": hints}))?;
        }
    }
    Ok(())
}
