//! The events in the format that `run.js` reads. A run can have 200,000 events, so they are stored in columns
//! that compress well: strings are indexes into tables, and times are deltas in microseconds.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::Hash;

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use serde::Serialize;
use serde_json::{Value, json};

use super::clocks::Clocks;
use super::{close_ups, wording};
use crate::trace::fields::Field;
use crate::trace::recording::{Detail, StepKind};
use crate::trace::{Lane, MessageKind, MessageOutcome, MessagePurpose, Recording, Step, request_name};
use crate::util::index::NodeIndex;
use crate::util::words::join;

/// The number of fallbacks that the ring view shows for a key.
const FALLBACKS_MAX: usize = 4;
/// Runs with more requests show no vector clocks, which would only make their pages larger.
const CLOCKED_REQUESTS_MAX: usize = 100;

const MISSING: i64 = -1;

struct Columns<const N: usize> {
    names: [&'static str; N],
    columns: [Vec<i64>; N],
}

impl<const N: usize> Columns<N> {
    fn new(names: [&'static str; N]) -> Self {
        Self {
            names,
            columns: [const { Vec::new() }; N],
        }
    }

    fn push(&mut self, row: [i64; N]) {
        for (column, cell) in self.columns.iter_mut().zip(row) {
            column.push(cell);
        }
    }
}

impl<const N: usize> Serialize for Columns<N> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_map(self.names.iter().zip(&self.columns))
    }
}

/// An interner that numbers items in order of first appearance.
struct Table<T> {
    items: Vec<T>,
    numbers: rustc_hash::FxHashMap<T, i64>,
}

impl<T: Clone + Eq + Hash> Table<T> {
    fn new() -> Self {
        Self {
            items: Vec::new(),
            numbers: rustc_hash::FxHashMap::default(),
        }
    }

    fn intern(&mut self, item: T) -> i64 {
        *self.numbers.entry(item).or_insert_with_key(|item| {
            self.items.push(item.clone());
            self.items.len() as i64 - 1
        })
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Events<'a> {
    #[serde(flatten)]
    frame: Value,
    messages: Columns<9>,
    steps: Columns<3>,
    /// One row for each step that has no message.
    notes: Columns<7>,
    requests: Columns<4>,
    /// The names of the kinds of messages.
    kinds: Vec<&'static str>,
    /// The names of the kinds of steps.
    whats: Vec<&'static str>,
    texts: Vec<Cow<'a, str>>,
    keys: Vec<String>,
    key_sets: Vec<Vec<i64>>,
    rings: Vec<Value>,
}

fn us(ns: u64) -> i64 {
    (ns / 1_000) as i64
}

/// Returns the difference between `value` and `last`, and updates `last`.
fn next_delta(last: &mut i64, value: i64) -> i64 {
    value - std::mem::replace(last, value)
}

pub fn json(recording: &Recording) -> String {
    let mut kinds = Table::new();
    let mut whats = Table::new();
    let mut texts = Table::new();
    let mut key_sets = Table::<&[Key]>::new();
    let messages = message_columns(recording, &mut kinds, &mut texts, &mut key_sets);
    let steps = step_columns(recording, &mut whats);
    let notes = note_columns(recording, &mut texts, &mut key_sets);
    let requests = request_columns(recording, &mut key_sets);

    let mut keys = Table::new();
    let key_sets = key_sets
        .items
        .iter()
        .map(|set| set.iter().map(|key| keys.intern(key)).collect())
        .collect();

    let events = Events {
        frame: frame(recording),
        messages,
        steps,
        notes,
        requests,
        kinds: kinds.items,
        whats: whats.items,
        texts: texts.items,
        key_sets,
        rings: recording
            .rings
            .iter()
            .map(|(ns, table)| ring(*ns, table, recording.n, &keys.items))
            .collect(),
        keys: keys.items.iter().map(ToString::to_string).collect(),
    };
    serde_json::to_string(&events).expect("events consist of JSON's types")
}

fn message_columns<'a>(
    recording: &'a Recording,
    kinds: &mut Table<&'static str>,
    texts: &mut Table<Cow<'a, str>>,
    key_sets: &mut Table<&'a [Key]>,
) -> Columns<9> {
    let requests: BTreeMap<_, _> = recording
        .requests
        .iter()
        .map(|trace| trace.request)
        .zip(0..)
        .collect();

    let mut columns = Columns::new([
        "from", "to", "kind", "keys", "text", "sent", "took", "fate", "request",
    ]);
    let mut sent = 0;
    for message in &recording.messages {
        // The fate is an index into `FATES` in `run.js`.
        let (fate, took) = match message.outcome {
            MessageOutcome::UnderWay(_) => (0, 0),
            MessageOutcome::Lost => (1, 0),
            MessageOutcome::Heard(at) => (2, us(at) - us(message.sent_ns)),
            MessageOutcome::Unheard(at) => (3, us(at) - us(message.sent_ns)),
        };
        let text = if message.copy_of.is_some() {
            format!("{} (a second copy)", message.text).into()
        } else {
            (&message.text).into()
        };
        let request = message
            .request
            .and_then(|request| requests.get(&request).copied());
        // The lowest three bits hold the purpose.
        let kind = kinds.intern(wording::kind(message)) * 8 + message.purpose as i64;

        columns.push([
            lane_number(recording, message.from),
            lane_number(recording, message.to),
            kind,
            key_sets.intern(&message.keys),
            texts.intern(text),
            next_delta(&mut sent, us(message.sent_ns)),
            took,
            fate,
            request.unwrap_or(MISSING),
        ]);
    }
    columns
}

fn request_columns<'a>(recording: &'a Recording, key_sets: &mut Table<&'a [Key]>) -> Columns<4> {
    let mut columns = Columns::new(["keys", "began", "took", "ok"]);
    let mut began = 0;
    for trace in &recording.requests {
        let keys = key_sets.intern(std::slice::from_ref(&trace.key));
        let took = us(trace.ended_ns().unwrap_or(recording.end_ns)) - us(trace.began_ns);
        let ok = trace.has_succeeded().map_or(MISSING, i64::from);
        columns.push([keys, next_delta(&mut began, us(trace.began_ns)), took, ok]);
    }
    columns
}

fn note_columns<'a>(
    recording: &'a Recording,
    texts: &mut Table<Cow<'a, str>>,
    key_sets: &mut Table<&'a [Key]>,
) -> Columns<7> {
    let shows_clocks = recording.requests.len() <= CLOCKED_REQUESTS_MAX;
    let mut clocks = Clocks::default();
    let notes = recording
        .steps
        .iter()
        .filter(|step| !step.what.is_noise() && step.message.is_none());

    let mut columns = Columns::new(["at", "lane", "keys", "text", "siblings", "holds", "clocks"]);
    let mut last_at = 0;
    for step in notes {
        let siblings = step.held.map_or(MISSING, |held| held.siblings.into());
        let holds = match holds(step) {
            Some(text) => texts.intern(text.into()),
            None => MISSING,
        };
        let clocks = if shows_clocks && let Some(text) = clocks.after(step) {
            texts.intern(text.into())
        } else {
            MISSING
        };

        let text = texts.intern(wording::note(recording, step));
        let keys = key_sets.intern(&step.keys);
        let lane = lane_number(recording, step.lane);
        let at = next_delta(&mut last_at, us(step.at_ns));
        columns.push([at, lane, keys, text, siblings, holds, clocks]);
    }
    columns
}

fn step_columns(recording: &Recording, whats: &mut Table<&'static str>) -> Columns<3> {
    let mut columns = Columns::new(["seq", "what", "back"]);
    let mut last_seq = 0;
    let mut newest_message = 0;
    for (seq, step) in (1..).zip(&recording.steps) {
        if step.what.is_noise() {
            continue;
        }

        // A step refers to its message by the distance from the newest one so far.
        let mut back = 0;
        if let Some(index) = step.message {
            back = newest_message - index as i64;
            newest_message = newest_message.max(index as i64);
        }

        // The lowest bit says whether the step has a message.
        let what = whats.intern(step.what.name()) * 2 + i64::from(step.message.is_some());
        columns.push([next_delta(&mut last_seq, seq), what, back]);
    }
    columns
}

/// Returns the index of a lane: nodes first, then clients, then the world.
fn lane_number(recording: &Recording, lane: Lane) -> i64 {
    i64::from(match lane {
        Lane::Node(node) => node,
        Lane::Client(client) => recording.nodes + client,
        Lane::World => recording.nodes + recording.clients,
    })
}

/// Describes the versions and hints that a node holds after `step`, if that is an update.
fn holds(step: &Step) -> Option<String> {
    let Detail::Record(change) = step.detail.as_deref()? else {
        return None;
    };
    let hints = if change.hints.is_empty() {
        ""
    } else {
        ", hint for "
    };
    Some(format!(
        "{}{hints}{}",
        change.after.names(),
        join(&change.hints, " ")
    ))
}

fn lanes_of(nodes: &[u32]) -> Vec<u32> {
    nodes
        .iter()
        .map(|number| NodeIndex::from_number(*number).index())
        .collect()
}

#[derive(Default)]
struct Exchange {
    partition: Option<u32>,
    /// The indexes of its messages so far.
    messages: Vec<usize>,
}

/// Returns the indexes of the messages of each Merkle exchange that has found differing keys. Most exchanges
/// find none.
fn useful_exchanges(recording: &Recording) -> Vec<Vec<usize>> {
    // Keyed by the lanes of the initiator and its peer.
    let mut running: BTreeMap<(i64, i64), Exchange> = BTreeMap::new();
    let mut useful = Vec::new();

    for (index, message) in recording.messages.iter().enumerate() {
        let from = lane_number(recording, message.from);
        let to = lane_number(recording, message.to);
        match message.kind {
            MessageKind::Compare | MessageKind::Keys => {
                let partition = message.fields.iter().find_map(|field| match field {
                    Field::Partition(partition) => Some(partition.0),
                    _ => None,
                });
                let exchange = running.entry((from, to)).or_default();
                if exchange.partition != partition {
                    exchange.partition = partition;
                    exchange.messages.clear();
                }
                exchange.messages.push(index);
            }
            MessageKind::Differ => {
                let trees_agree = message
                    .fields
                    .iter()
                    .any(|field| matches!(field, Field::Count(0)));
                if trees_agree {
                    running.remove(&(to, from));
                } else {
                    running.entry((to, from)).or_default().messages.push(index);
                }
            }
            MessageKind::KeysDiffer => {
                let mut exchange = running.remove(&(to, from)).unwrap_or_default();
                exchange.messages.push(index);
                if !message.keys.is_empty() {
                    useful.push(exchange.messages);
                }
            }
            _ => {}
        }
    }
    useful
}

/// Returns the parts of the data that are not stored in columns, such as lanes, faults and downtimes.
fn frame(recording: &Recording) -> Value {
    let lanes = (0..recording.nodes)
        .map(Lane::Node)
        .chain((0..recording.clients).map(Lane::Client))
        .chain([Lane::World]);

    let events = (1..)
        .zip(&recording.steps)
        .filter(|(_, step)| step.what == StepKind::Fault)
        .map(|(seq, _)| seq);
    let faults = recording.faults.iter().zip(events).map(|(fault, seq): (_, u64)| {
        let cuts = fault
            .cuts
            .iter()
            .map(|groups| json!([lanes_of(&groups[0]), lanes_of(&groups[1])]));
        json!({
            "name": fault.name,
            "text": fault.text,
            "at": us(fault.at_ns),
            "until": us(fault.until_ns),
            "nodes": lanes_of(&fault.nodes),
            "cuts": Value::from_iter(cuts),
            "seq": seq,
        })
    });

    let downs = recording.downs.iter().map(|down| {
        json!([
            down.node,
            us(down.from_ns),
            us(down.until_ns.unwrap_or(recording.end_ns))
        ])
    });
    let samples = recording.samples.iter().map(|sample| {
        json!([
            us(sample.at_ns),
            sample.hints.iter().sum::<u32>(),
            sample.siblings_max
        ])
    });

    json!({
        "begin": us(recording.begin_ns),
        "end": us(recording.end_ns),
        "peace": recording.peace_ns.map_or(MISSING, us),
        "nodes": recording.nodes,
        "lanes": Value::from_iter(lanes.map(|lane| recording.lane_name(lane))),
        "talks": Value::from_iter(MessagePurpose::ALL.iter().map(|purpose| purpose.name())),
        "faults": Value::from_iter(faults),
        "exchanges": useful_exchanges(recording),
        "closeUps": close_ups::json(recording),
        "downs": Value::from_iter(downs),
        "samples": Value::from_iter(samples),
        "names": Value::from_iter(recording.requests.iter().map(|trace| request_name(trace.request))),
    })
}

/// Returns the owners of `ring`, with the partition and the preference list of each of `keys`.
fn ring(at_ns: u64, ring: &Ring, n: u8, keys: &[&Key]) -> Value {
    let lanes =
        |nodes: &[NodeId]| Value::from_iter(nodes.iter().map(|node| NodeIndex::from_id(*node).index()));
    let partitions: Vec<_> = keys.iter().map(|key| ring.partition(key.token())).collect();

    let mut lists = BTreeMap::new();
    for partition in &partitions {
        lists.entry(partition.0).or_insert_with(|| {
            let placement = ring.partition_placement(*partition, n);
            let homes = placement.homes();
            let fallbacks: Vec<_> = placement
                .list
                .fallbacks()
                .iter()
                .copied()
                .filter(|node| !homes.contains(node))
                .take(FALLBACKS_MAX)
                .collect();
            json!({ "homes": lanes(&homes), "fallbacks": lanes(&fallbacks) })
        });
    }

    let partitions = Value::from_iter(partitions.iter().map(|partition| partition.0));
    json!({ "at": us(at_ns), "owners": lanes(ring.owners()), "partitions": partitions, "lists": lists })
}
