//! The rule for a failed request: which nodes each attempt needed, and what kept them from answering.

mod attempt;

use cartwheel_check::{Service, Violation};
use cartwheel_core::ClientError;

use super::obstacles::{self, Kind};
use super::trail::{Event, Trail};
use super::{Cause, circumstances, settings};
use crate::report::percent;
use crate::scenario::counter::Counter;
use crate::trace::fields::Error;
use crate::trace::recording::StepKind;
use crate::trace::{Lane, MessageKind};
use crate::util::words::{counted, seconds};

/// If a request has more attempts than this, only the last ones are described.
const ATTEMPTS_MAX: usize = 3;

/// Describes the attempts of a failed request, and then the settings that made it fail.
pub fn failed(trail: &Trail, violation: &Violation, cause: &mut Cause) -> Option<()> {
    // Violations number clients from 1, and lanes from 0.
    let is_of_client = |event: &&Event| {
        violation
            .client
            .is_none_or(|client| event.lane == Lane::Client(client - 1))
    };
    let end = trail
        .at(violation.at_ns?)
        .filter(is_of_client)
        .find(|event| ends_attempt(event))?;
    let is_attempt = |event: &&Event| {
        event.lane == end.lane && event.what == StepKind::Send && event.request == end.request
    };
    // The latest attempt comes first.
    let mut attempts: Vec<&Event> = trail.before(end).filter(is_attempt).collect();

    // A checker's violation is about one attempt, whereas availability counts whole requests.
    if violation.request.is_some() {
        attempts.truncate(ATTEMPTS_MAX);
        cause.tell(end, availability(trail, violation));
    } else {
        attempts.truncate(1);
        cause.tell(end, &trail.summary);
    }
    cause.note(attempts.first()?.message.as_ref()?.kind.name());
    cause.note(end.error().map_or("no error".into(), ToString::to_string));

    let mut unexplained = Vec::new();
    for sent in attempts.iter().rev() {
        unexplained.extend(describe_attempt(trail, sent, cause)?);
    }

    name_setting(trail, attempts.last()?, end, &unexplained, cause);
    if end.receives(MessageKind::Refusal) {
        settings::quorums(trail, end, cause);
    }
    if violation.check == Service::Recovers.to_string() {
        overload(trail, end, cause);
    }
    Some(())
}

/// Adds a sentence about the attempt that begins with `sent`. Returns its obstacles that no fault explains.
fn describe_attempt<'a>(trail: &'a Trail, sent: &'a Event, cause: &mut Cause) -> Option<Vec<Kind<'a>>> {
    let client = sent.lane;
    let end = trail
        .after(sent)
        .find(|event| event.lane == client && ends_attempt(event))?;
    let result = match end.message.as_ref().map(|message| message.kind) {
        Some(MessageKind::Answer) => "succeeded".into(),
        Some(_) => format!("got the error \"{}\"", end.text),
        None => "the attempt ended without a response".into(),
    };

    let mut found = attempt::obstacles_of(trail, sent, end);
    if end.receives(MessageKind::Answer) {
        found.retain(|(_, obstacle)| obstacle.fault.is_some() || matches!(obstacle.kind, Kind::SlowDisk(_)));
    }
    let reasons = if found.is_empty() {
        let replies = match trail.arrival(sent, end) {
            Some(arrival) => format!(", and {}", circumstances::replies(trail, arrival, end)),
            None => String::new(),
        };
        format!("; the recording shows no fault that affected it{replies}")
    } else {
        format!(": {}", obstacles::describe(&found, cause))
    };

    let node = sent.peer()?;
    cause.tell(
        end,
        format!(
            "{client} asked {node} for {}{} at {}, and {result} at {}{reasons}",
            trail.key(),
            sent.options(),
            sent.at(),
            end.at()
        ),
    );

    let unexplained = found.iter().filter(|(_, obstacle)| obstacle.fault.is_none());
    Some(unexplained.map(|(_, obstacle)| obstacle.kind).collect())
}

/// Points to the setting responsible for a request whose first attempt is `first`. `unexplained` lists the
/// obstacles it encountered that no fault explains.
fn name_setting(trail: &Trail, first: &Event, end: &Event, unexplained: &[Kind<'_>], cause: &mut Cause) {
    let is_overloaded = unexplained
        .iter()
        .any(|kind| *kind == Kind::Overloaded || matches!(kind, Kind::Error(error) if error.is_overload()));
    let has_queued = unexplained
        .iter()
        .any(|kind| matches!(kind, Kind::Busy | Kind::SlowDisk(_) | Kind::FullSlowDisk(_)));
    let has_timed_out = matches!(end.error(), Some(Error::Client(ClientError::Timeout { .. })));

    if end.receives(MessageKind::Answer) {
        let opening = match client_transit_ns(trail, first, end) {
            Some(ns) => format!(
                "{} of that time was spent between the client and its node (`network.client`), and a",
                seconds(ns)
            ),
            None => "A".into(),
        };
        cause.tell(
            end,
            format!(
                "{opening} client makes one request at a time, so its later visits had to wait (`clients`, \
             `rate`)"
            ),
        );
    } else if trail.has_device && (has_queued || is_overloaded) {
        cause.note("queue");
        cause.tell(
            end,
            "Each disk serves one request at a time (`disk.device`), so its queue grows with the load \
             (`rate`, `clients`)",
        );
    } else if first.is_strict() {
        cause.note("strict");
        cause.tell(
            first,
            "The request was `strict`, so no fallback could stand in for a home",
        );
    } else if is_overloaded {
        cause.tell(
            end,
            "A node rejects work that would wait too long for its disk (`storage_wait_max`), which \
             depends on the load and on `[disk]`",
        );
    } else if has_timed_out
        && !first.has_own_timeout()
        && cause.faults.is_empty()
        && let Some(cluster) = &trail.cluster
    {
        cause.tell(
            end,
            format!(
                "An attempt without an explicit timeout may take up to {} (`request_timeout`)",
                cluster.request_timeout
            ),
        );
    }
}

/// Returns how long the request `sent` and its response were in flight, if that accounts for most of the
/// latency.
fn client_transit_ns(trail: &Trail, sent: &Event, end: &Event) -> Option<u64> {
    let response = trail
        .before(end)
        .find(|event| event.what == StepKind::Send && event.peer() == Some(sent.lane))?;
    let transit_ns = (trail.arrival(sent, end)?.at_ns - sent.at_ns) + (end.at_ns - response.at_ns);
    (2 * transit_ns > end.at_ns - sent.at_ns).then_some(transit_ns)
}

fn ends_attempt(event: &Event) -> bool {
    matches!(event.lane, Lane::Client(_)) && matches!(event.what, StepKind::Receive | StepKind::Broken)
}

/// Describes the availability of the run, with the violation as an example.
fn availability(trail: &Trail, Violation { sentence, detail, .. }: &Violation) -> String {
    let report = &trail.report;
    let share = percent(report.availability);
    let failed = report.gets.failed.total() + report.puts.failed.total();
    let missed = match report.count(Counter::MissedVisits) {
        0 => String::new(),
        missed => {
            format!(
                " and {} never started because clients were busy",
                counted(missed as usize, "visit")
            )
        }
    };
    let reason = if detail.is_empty() {
        String::new()
    } else {
        format!(" ({detail})")
    };

    format!(
        "The availability was {share}, because {} failed{reason}{missed}; for example, {sentence}",
        counted(failed as usize, "request")
    )
}

/// Explains failures that continued after the last fault ended.
fn overload(trail: &Trail, end: &Event, cause: &mut Cause) {
    let Some(fault) = trail.events[..end.index]
        .iter()
        .filter(|event| event.fault().is_some())
        .max_by_key(|event| event.ends_ns())
    else {
        return;
    };

    let name = cause.blame(fault);
    let over = seconds(fault.ends_ns());
    cause.tell(
        fault,
        format!(
            "The last fault to end was {name}, at {over}, so after that only client load and repairs kept \
         the nodes busy"
        ),
    );
}
