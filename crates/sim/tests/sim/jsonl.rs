use std::collections::BTreeMap;

use serde_json::Value;

use cartwheel_sim::swarm;
use cartwheel_sim::trace::Format;

#[test]
#[ignore = "second tier: slow"]
fn recording_does_not_change_a_run() {
    for seed in 0..8 {
        let scenario = swarm::scenario(seed);
        let (report, _) = scenario.run_recorded(seed);
        assert_eq!(report, scenario.run(seed), "swarm seed {seed}");
    }
}

#[test]
fn each_line_is_an_event_and_messages_are_sent_before_they_are_received() {
    let (report, recording) = swarm::scenario(5).run_recorded(5);
    let mut file = Vec::new();
    recording.write(Format::JsonLines, &mut file).unwrap();
    let lines: Vec<Value> = String::from_utf8(file)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert!(lines.len() as u64 > report.events / 2, "{} lines", lines.len());
    let mut sent: BTreeMap<u64, &Value> = BTreeMap::new();
    let mut last_ns = 0;
    let mut received = 0;
    for (line, number) in lines.iter().zip(1..) {
        assert_eq!(line["seq"], number);
        let at = line["time_ns"].as_u64().unwrap();
        assert!(at >= last_ns, "{line}");
        last_ns = at;
        let Some(message) = line["message"].as_u64() else {
            continue;
        };
        match line["kind"].as_str().unwrap() {
            "send" => {
                assert_eq!(line["node"], line["from"]);
                assert!(sent.insert(message, line).is_none(), "sent twice: {line}");
            }
            "receive" | "unheard" => {
                received += 1;
                assert_eq!(line["node"], line["to"]);
                let sent = sent.get(&message).unwrap_or_else(|| panic!("never sent: {line}"));
                assert!(
                    sent.get("lost").is_none() && sent["says"] == line["says"],
                    "{sent} {line}"
                );
            }
            other => panic!("{other} is not a message event"),
        }
    }
    assert!(received > 1_000, "{received}");
    let kinds = |kind: &str| lines.iter().filter(|line| line["kind"] == kind).count();
    assert!(kinds("fault") > 0 && kinds("store") > 0 && kinds("down") > 0 && kinds("peace") == 1);
    assert!(
        lines
            .iter()
            .any(|line| line["request"].is_string() && line["key"].is_string())
    );
}
