//! Prepares the data for the page's scripts. A run can have 100,000 events, so rows are short and texts are shared.

use std::collections::BTreeMap;
use std::io;

use cartwheel_check::{DivergedKey, Guarantee, Ruling};
use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use serde::Serialize;

use crate::scenario::Scenario;
use crate::views::report::{Report, describe_copies};
use crate::views::trace::recording::{Downtime, Sample};
use crate::views::trace::{
    Lane, MessageOutcome, MessagePurpose, MessageTrace, Recording, RequestTrace, Step, request_name,
};

#[derive(Serialize)]
struct Data<'a> {
    #[serde(flatten)]
    head: &'a PageHead,
    begin: u64,
    end: u64,
    /// The time at which the last fault ended, or -1 if the faults never ended.
    peace: i64,
    lanes: Vec<String>,
    /// The lanes in the order in which they are drawn: clients above nodes.
    #[serde(rename = "drawOrder")]
    draw_order: Vec<u32>,
    keys: Vec<String>,
    talks: Vec<&'static str>,
    faults: Vec<FaultRow>,
    downs: Vec<(u32, u64, i64)>,
    samples: Vec<(u64, u32, u32)>,
    requests: Vec<RequestRow>,
    names: Vec<String>,
    kinds: Vec<String>,
    whats: Vec<String>,
    messages: Vec<MessageRow>,
    steps: Vec<StepRow>,
    texts: Vec<String>,
}

#[derive(Serialize)]
struct FaultRow {
    text: String,
    at: u64,
    until: u64,
    /// The lanes of the affected nodes.
    nodes: Vec<u32>,
}

#[derive(Serialize)]
struct RequestRow {
    key: i64,
    began: u64,
    ended: i64,
    /// `None`: the result is unknown.
    ok: Option<bool>,
}

/// The columns are sender, receiver, kind, purpose, keys, text, time of sending, time of arrival, outcome and request.
/// A missing time of arrival or request is -1.
type MessageRow = (u32, u32, u32, u32, Keys, u32, u64, i64, u32, i64);

/// The columns are time, lane, kind of event, message, keys, text and number of siblings. A missing message is -1, and
/// so is the number of siblings if the step updated no record.
type StepRow = (u64, u32, u32, i64, Keys, u32, i64);

/// One key (-1 if there is none), or several.
#[derive(Serialize)]
#[serde(untagged)]
enum Keys {
    One(i64),
    Several(Vec<i64>),
}

/// A table of texts without duplicates.
#[derive(Default)]
struct Texts {
    texts: Vec<String>,
    indices: BTreeMap<String, u32>,
}

impl Texts {
    /// Adds the text if it is new.
    fn index_of(&mut self, text: &str) -> u32 {
        if let Some(index) = self.indices.get(text) {
            return *index;
        }
        let index = self.texts.len() as u32;
        self.texts.push(text.to_owned());
        self.indices.insert(text.to_owned(), index);
        index
    }
}

/// Assigns numbers to everything that rows refer to.
#[derive(Default)]
struct Tables {
    lanes: Vec<Lane>,
    keys: BTreeMap<Key, i64>,
    requests: BTreeMap<RequestId, i64>,
    kinds: Texts,
    whats: Texts,
    texts: Texts,
}

impl Tables {
    fn new(recording: &Recording) -> Self {
        let named = recording.messages.iter().flat_map(|message| &message.keys);
        let named = named.chain(recording.steps.iter().flat_map(|step| &step.keys));
        let mut keys: Vec<&Key> = named.collect();
        keys.sort_unstable();
        keys.dedup();
        // Sort numbers by value: `cart-2` comes before `cart-10`.
        keys.sort_by_cached_key(|key| (key.bucket().to_vec(), key.key().len(), key.key().to_vec()));
        Self {
            lanes: recording.lanes(),
            keys: keys.into_iter().cloned().zip(0..).collect(),
            requests: recording.requests.iter().map(|trace| trace.request).zip(0..).collect(),
            ..Self::default()
        }
    }

    fn lane(&self, lane: Lane) -> u32 {
        self.lanes.iter().position(|other| *other == lane).unwrap_or_default() as u32
    }

    fn key(&self, key: &Key) -> i64 {
        self.keys.get(key).copied().unwrap_or(-1)
    }

    fn keys(&self, keys: &[Key]) -> Keys {
        match keys {
            [] => Keys::One(-1),
            [key] => Keys::One(self.key(key)),
            keys => Keys::Several(keys.iter().map(|key| self.key(key)).collect()),
        }
    }

    fn message(&mut self, message: &MessageTrace) -> MessageRow {
        let (received_ns, outcome) = match message.outcome {
            MessageOutcome::UnderWay(_) => (-1, 0),
            MessageOutcome::Lost => (-1, 1),
            MessageOutcome::Heard(at) => (at as i64, 2),
            MessageOutcome::Unheard(at) => (at as i64, 3),
        };
        let purpose = message.purpose as u32;
        let request = message.request.and_then(|request| self.requests.get(&request)).copied().unwrap_or(-1);
        let copy = if message.copy_of.is_some() { " (a second copy)" } else { "" };
        let text = self.texts.index_of(&format!("{}{copy}", message.text));
        let (from, to) = (self.lane(message.from), self.lane(message.to));
        let kind = self.kinds.index_of(message.kind);
        let keys = self.keys(&message.keys);
        (from, to, kind, purpose, keys, text, message.sent_ns, received_ns, outcome, request)
    }

    fn step(&mut self, recording: &Recording, step: &Step) -> StepRow {
        let text = self.texts.index_of(recording.text(step));
        let what = self.whats.index_of(step.what.name());
        let message = step.message.map_or(-1, |message| message as i64);
        let siblings = step.held.map_or(-1, |held| i64::from(held.siblings));
        (step.at_ns, self.lane(step.lane), what, message, self.keys(&step.keys), text, siblings)
    }

    fn request(&self, trace: &RequestTrace) -> RequestRow {
        RequestRow {
            key: self.key(&trace.key),
            began: trace.began_ns,
            ended: trace.ended_ns().map_or(-1, |at| at as i64),
            ok: trace.has_succeeded(),
        }
    }
}

/// The texts above and beside the diagrams.
#[derive(Clone, Debug, Default, Serialize)]
pub struct PageHead {
    pub title: String,
    /// The paragraph below the title.
    pub about: String,
    pub facts: String,
    /// The verdict is either `green` or `red`.
    pub verdict: String,
    /// The verdict in one sentence, without the full stop.
    pub summary: String,
    /// Each guarantee in the words of the README, its ruling, and the colour for that: `green`, `red` or none.
    pub guarantees: Vec<(String, String, String)>,
    /// These notes limit the verdict. They list exemptions, oracles without a case, and faults that never struck.
    pub notes: Vec<(String, Vec<String>)>,
    /// Problems and other findings, grouped under titles.
    pub findings: Vec<(String, Vec<String>)>,
    pub kept: Vec<String>,
    /// The flag is true if the expectation was met.
    pub expectations: Vec<(String, bool)>,
    pub counters: Vec<(String, u64)>,
}

impl PageHead {
    pub(super) fn of(scenario: &Scenario, report: &Report, recording: &Recording) -> Self {
        let flaw = report.flaw.as_ref().map(|flaw| format!("flaw {flaw} · ")).unwrap_or_default();
        let shown = recording.steps.iter().filter(|step| !step.what.is_noise()).count();
        let (seed, digest) = (report.seed, &report.trace_digest);
        let end = crate::views::words::seconds(recording.end_ns);
        Self {
            title: report.scenario.clone(),
            about: scenario.about.trim().to_owned(),
            facts: format!(
                "seed {seed} · {flaw}{end} simulated · {shown} events shown · trace digest {digest} · build {}",
                report.build
            ),
            verdict: report.verdict.clone(),
            summary: report.summary(),
            guarantees: report.judgement.guarantees.iter().map(guarantee).collect(),
            notes: notes(report),
            findings: findings(report),
            kept: report.kept_promises(),
            expectations: report.expectations.iter().map(|found| (found.what.clone(), found.holds)).collect(),
            counters: report.counters.iter().map(|(counter, count)| (counter.name(), *count)).collect(),
        }
    }
}

/// The result is safe to put into an HTML script element.
pub(super) fn json(head: &PageHead, recording: &Recording) -> io::Result<String> {
    let mut tables = Tables::new(recording);
    let messages = recording.messages.iter().map(|message| tables.message(message)).collect();
    let shown = recording.steps.iter().filter(|step| !step.what.is_noise());
    let steps = shown.map(|step| tables.step(recording, step)).collect();
    let mut keys: Vec<(i64, String)> =
        tables.keys.iter().map(|(key, index)| (*index, key.to_string())).collect();
    keys.sort_unstable();
    let clients = (0..recording.clients).map(|client| tables.lane(Lane::Client(client)));
    let mut nodes: Vec<u32> = (0..recording.nodes).collect();
    // Nodes without a recording have the last lanes.
    nodes.sort_by_key(|lane| recording.names.get(*lane as usize));
    let fault = |fault: &crate::views::trace::FaultTrace| FaultRow {
        text: fault.text.clone(),
        at: fault.at_ns,
        until: fault.until_ns,
        nodes: fault.nodes.iter().map(|number| tables.lane(Lane::Node(number - 1))).collect(),
    };
    let down = |down: &Downtime| {
        (tables.lane(Lane::Node(down.node)), down.from_ns, down.until_ns.map_or(-1, |at| at as i64))
    };
    let sample = |sample: &Sample| (sample.at_ns, sample.hints.iter().sum(), sample.siblings_max);
    let data = Data {
        head,
        begin: recording.begin_ns,
        end: recording.end_ns,
        peace: recording.peace_ns.map_or(-1, |at| at as i64),
        lanes: tables.lanes.iter().map(|lane| recording.lane_name(*lane)).collect(),
        draw_order: clients.chain(nodes).collect(),
        keys: keys.into_iter().map(|(_, key)| key).collect(),
        talks: MessagePurpose::ALL.iter().map(|purpose| purpose.name()).collect(),
        faults: recording.faults.iter().map(fault).collect(),
        downs: recording.downs.iter().map(down).collect(),
        samples: recording.samples.iter().map(sample).collect(),
        requests: recording.requests.iter().map(|trace| tables.request(trace)).collect(),
        names: recording.requests.iter().map(|trace| request_name(trace.request)).collect(),
        messages,
        steps,
        kinds: tables.kinds.texts.clone(),
        whats: tables.whats.texts.clone(),
        texts: tables.texts.texts.clone(),
    };
    // A `</script>` in a text must not end the element.
    Ok(serde_json::to_string(&data)?.replace("</", "<\\/").replace("<!--", "<\\u0021--"))
}

fn guarantee((guarantee, ruling): (&Guarantee, &Ruling)) -> (String, String, String) {
    let colour = match ruling {
        Ruling::Held { .. } => "green",
        Ruling::Broken { .. } => "red",
        Ruling::NotChecked { .. } => "",
    };
    (guarantee.words().into(), ruling.to_string(), colour.into())
}

fn notes(report: &Report) -> Vec<(String, Vec<String>)> {
    let exemptions =
        report.judgement.exemptions.iter().map(|(it, uses)| format!("{}: {uses} times", it.limit()));
    let notes = [
        ("Exemptions used", exemptions.collect()),
        ("Not checked", report.unchecked_oracles()),
        ("Faults that never struck", report.missed_faults.clone()),
    ];
    notes
        .into_iter()
        .filter(|(_, lines)| !lines.is_empty())
        .map(|(title, lines)| (title.into(), lines))
        .collect()
}

fn findings(report: &Report) -> Vec<(String, Vec<String>)> {
    let broken =
        report.judgement.broken().map(|(it, ruling)| (it.problem().to_owned(), ruling.examples().to_vec()));
    let mut found: Vec<(String, Vec<String>)> = broken.collect();
    found.push((format!("Acknowledged writes lost: {}", report.lost_writes), report.lost.clone()));
    for (promise, broken) in report.promises.iter().filter(|(_, broken)| broken.count > 0) {
        found.push((format!("{promise}: broken {} times", broken.count), broken.examples.clone()));
    }
    let differs = |diverged: &DivergedKey| format!("{}: {}", diverged.key, describe_copies(diverged));
    found.push(("Replicas differ".into(), report.diverged.iter().map(differs).collect()));
    found.push(("Unfinished".into(), report.unfinished.clone()));
    found.retain(|(_, sentences)| !sentences.is_empty());
    found
}
