use std::collections::BTreeMap;

use cartwheel_sim::swarm;
use cartwheel_sim::trace::{Format, SHIVIZ_PARSER};
use regex::Regex;
use serde_json::Value;

/// Parses a file as ShiViz does. Returns each event's host, its clock, and its time and text.
fn parse_events(text: &str) -> Vec<(String, BTreeMap<String, u64>, String)> {
    let parser = Regex::new(SHIVIZ_PARSER).unwrap();
    let found: Vec<_> = parser
        .captures_iter(text)
        .map(|event| {
            let clock = serde_json::from_str(&event["clock"]).unwrap();
            (
                event["host"].to_owned(),
                clock,
                format!("{} {}", &event["time"], &event["event"]),
            )
        })
        .collect();
    let covered: usize = parser
        .find_iter(text)
        .map(|event| event.as_str().lines().count())
        .sum();
    assert_eq!(covered, text.lines().count(), "every line belongs to an event");
    found
}

/// Returns the expected prefix of the ShiViz event for a line of the JSON trace.
fn beginning(step: &Value) -> String {
    let ns = step["time_ns"].as_u64().unwrap();
    let text = |name: &str| step[name].as_str().unwrap();
    let head = format!(
        "{}.{:09} {}",
        ns / 1_000_000_000,
        ns % 1_000_000_000,
        text("kind")
    );
    match text("kind") {
        "send" => format!("{head} {} to {}", text("says"), text("to")),
        "receive" => format!("{head} {} from {}", text("says"), text("from")),
        _ => head,
    }
}

#[test]
#[ignore = "second tier: slow"]
fn shiviz_reads_valid_vector_clocks() {
    let (_, recording) = swarm::scenario(3).run_recorded(3);
    let [shiviz, json] = [Format::Shiviz, Format::JsonLines].map(|format| {
        let mut file = Vec::new();
        recording.write(format, &mut file).unwrap();
        String::from_utf8(file).unwrap()
    });
    let events = parse_events(&shiviz);
    let mut unmatched = events.iter().peekable();
    let mut last: BTreeMap<&str, &BTreeMap<String, u64>> = BTreeMap::new();
    let mut sends: BTreeMap<u64, &BTreeMap<String, u64>> = BTreeMap::new();
    let mut receives = 0;
    for step in json
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
    {
        let kind = step["kind"].as_str().unwrap();
        let matched = unmatched
            .next_if(|(host, _, event)| step["node"] == *host && event.starts_with(&beginning(&step)));
        let Some((host, clock, event)) = matched else {
            let is_of_request = step["request"].is_string() && matches!(kind, "send" | "receive");
            assert!(
                !is_of_request && kind != "store" && kind != "fault",
                "the file lacks {step}"
            );
            continue;
        };
        let before = last.insert(host, clock);
        let count = |clock: &BTreeMap<String, u64>, host: &str| clock.get(host).copied().unwrap_or(0);
        let own_before = before.map_or(0, |before| count(before, host));
        assert_eq!(clock[host], own_before + 1, "{host} {event}");
        let covers =
            |other: &BTreeMap<String, u64>| other.iter().all(|(host, seen)| count(clock, host) >= *seen);
        assert!(
            before.is_none_or(covers),
            "the clock of {host} goes backwards: {event}"
        );
        match (kind, step["message"].as_u64()) {
            ("send", Some(message)) => drop(sends.insert(message, clock)),
            ("receive", Some(message)) => {
                receives += 1;
                assert!(
                    covers(sends[&message]),
                    "the clock of {host} does not cover the message's clock: {event}"
                );
            }
            _ => {}
        }
    }
    assert_eq!(unmatched.next(), None, "each event is a step of the run");
    assert!(receives > 500, "{receives}");
}
