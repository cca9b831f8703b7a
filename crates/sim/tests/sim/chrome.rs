use std::collections::BTreeMap;

use serde_json::Value;

use cartwheel_sim::swarm;
use cartwheel_sim::trace::Format;

fn trace_run(seed: u64) -> Vec<Value> {
    let (_, recording) = swarm::scenario(seed).run_recorded(seed);
    let mut file = Vec::new();
    recording.write(Format::Chrome, &mut file).unwrap();
    let whole: Value = serde_json::from_slice(&file).unwrap();
    whole["traceEvents"].as_array().unwrap().clone()
}

fn events_of<'a>(events: &'a [Value], phase: &'a str) -> impl Iterator<Item = &'a Value> {
    events.iter().filter(move |event| event["ph"] == phase)
}

fn position_of(event: &Value) -> (u64, u64, u64) {
    let ns = (event["ts"].as_f64().unwrap() * 1_000.0).round() as u64;
    (event["pid"].as_u64().unwrap(), event["tid"].as_u64().unwrap(), ns)
}

#[test]
#[ignore = "second tier: slow"]
fn each_arrow_has_two_ends_and_both_are_in_slices() {
    let events = trace_run(3);
    let slices: BTreeMap<_, f64> = events_of(&events, "X")
        .map(|event| (position_of(event), event["dur"].as_f64().unwrap()))
        .collect();
    assert_eq!(
        slices.len(),
        events_of(&events, "X").count(),
        "at most one slice per thread and time"
    );
    let ends = |phase| {
        events_of(&events, phase)
            .map(|event| (event["id"].as_u64().unwrap(), event))
            .collect()
    };
    let starts: BTreeMap<u64, &Value> = ends("s");
    let finishes: BTreeMap<u64, &Value> = ends("f");
    assert!(starts.len() > 1_000 && starts.keys().eq(finishes.keys()));
    for (id, start) in starts {
        let finish = finishes[&id];
        assert!(
            position_of(start).2 <= position_of(finish).2 && start["name"] == finish["name"],
            "{start} {finish}"
        );
        for end in [start, finish] {
            assert!(slices.contains_key(&position_of(end)), "not in any slice: {end}");
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn slices_do_not_overlap() {
    let mut last: BTreeMap<(u64, u64), f64> = BTreeMap::new();
    for slice in events_of(&trace_run(3), "X") {
        let (pid, tid, _) = position_of(slice);
        let ts = slice["ts"].as_f64().unwrap();
        let dur = slice["dur"].as_f64().unwrap();
        let free = last.insert((pid, tid), ts + dur).unwrap_or(0.0);
        assert!(free <= ts + 0.000_5, "{slice}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn spans_end_and_faults_are_instants() {
    let events = trace_run(3);
    let mut open: BTreeMap<String, Vec<&Value>> = BTreeMap::new();
    for event in &events {
        let stack = open
            .entry(format!("{} {}", event["cat"], event["id"]))
            .or_default();
        match event["ph"].as_str().unwrap() {
            "b" => stack.push(event),
            "e" => {
                let begun = stack.pop().unwrap_or_else(|| panic!("never started: {event}"));
                assert!(
                    begun["name"] == event["name"] && position_of(begun).2 <= position_of(event).2,
                    "{begun} {event}"
                );
            }
            _ => {}
        }
    }
    assert!(open.values().all(Vec::is_empty), "a span does not end");
    let requests = events_of(&events, "b")
        .filter(|event| event["cat"] == "request")
        .count();
    assert!(
        requests > 100 && events_of(&events, "i").count() > 1,
        "{requests}"
    );
    assert!(events_of(&events, "C").count() > 10);
}
