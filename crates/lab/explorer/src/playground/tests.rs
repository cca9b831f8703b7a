use serde_json::{Value, json};

use super::*;

const BUG: &str = "amnesia-reuses-actor";

fn setup(flaw: &str) -> Setup {
    Setup {
        text: cartwheel_scenarios::text(BUG).unwrap().into(),
        seed: String::new(),
        flaw: flaw.into(),
    }
}

fn ask(playground: &mut Playground, name: &str, setup: &Setup, question: &Value) -> Value {
    let request = json!({ "name": name, "setup": setup, "question": question });
    serde_json::from_str(&playground.handle(request.to_string().as_bytes(), &|_| {})).unwrap()
}

#[test]
fn a_planted_bug_has_a_cause_and_needs_its_fault() {
    let playground = &mut Playground::default();
    let opened = ask(playground, "open", &setup(BUG), &json!({}));
    assert_eq!(opened["ok"]["head"]["verdict"], "red");
    assert_eq!(opened["ok"]["head"]["cause"]["key"], "carts/cart-0");
    let without = json!({ "changes": [{ "kind": "remove", "fault": 0 }] });
    assert_eq!(
        ask(playground, "outcome", &setup(BUG), &without)["ok"]["verdict"],
        "green"
    );
    assert_eq!(
        ask(playground, "open", &setup(""), &json!({}))["ok"]["head"]["verdict"],
        "green"
    );
}

#[test]
fn a_missed_minimum_is_a_failure_until_a_change_meets_it() {
    let lesson = cartwheel_scenarios::text("lesson-hints").unwrap();
    // The node now crashes after the only write, so the expected hint is never stored.
    let setup = Setup {
        text: lesson.replace("900ms", "3s"),
        ..Setup::default()
    };
    let playground = &mut Playground::default();
    let badge = &ask(playground, "open", &setup, &json!({}))["ok"]["head"]["explorer"]["outcome"]["badge"];
    assert_eq!(
        (&badge["passes"], &badge["label"]),
        (&json!(false), &json!("green, but NOT as expected"))
    );
    assert_eq!(ask(playground, "seed", &setup, &json!({}))["ok"], true);
    for (at_us, stores_hint) in [(900_000, true), (4_900_000, false)] {
        let crash = json!({ "changes": [{ "kind": "crash", "node": 3, "at_us": at_us, "lasts_ms": 2000 }] });
        assert_eq!(
            ask(playground, "outcome", &setup, &crash)["ok"]["badge"]["passes"],
            stores_hint
        );
        assert_eq!(ask(playground, "seed", &setup, &crash)["ok"], !stores_hint);
    }
}

#[test]
fn a_change_need_not_meet_the_minimums_of_a_passing_run_and_ends_with_the_faults() {
    let setup = Setup {
        text: cartwheel_scenarios::text("lesson-hints").unwrap().into(),
        ..Setup::default()
    };
    let late = json!({ "kind": "crash", "node": 2, "at_us": 4_900_000, "lasts_ms": 100_000 });
    let question = json!({ "changes": [{ "kind": "remove", "fault": 0 }, late] });
    let outcome = &ask(&mut Playground::default(), "outcome", &setup, &question)["ok"];
    assert_eq!(outcome["badge"]["passes"], true);
    assert_eq!(
        outcome["lines"][1],
        "n2 crashes at 4.900 s until all faults end at 6.900 s"
    );
}

#[test]
fn a_cut_link_is_recorded_with_its_ends() {
    let cut =
        json!({ "changes": [{ "kind": "cut_link", "nodes": [1, 3], "at_us": 500_000, "lasts_ms": 100 }] });
    let answer = ask(&mut Playground::default(), "events", &setup(""), &cut);
    assert_eq!(answer["ok"]["events"]["faults"][0]["cuts"], json!([[[0], [2]]]));
}

#[test]
fn an_error_in_the_scenario_has_its_line() {
    let text = setup("").text.replace("nodes = 3", "nodes = 0");
    let line = text.lines().position(|line| line == "nodes = 0").unwrap() + 1;
    let answer = ask(
        &mut Playground::default(),
        "check",
        &Setup { text, ..setup("") },
        &json!({}),
    );
    assert_eq!(answer["line"], line, "{answer}");
}

#[test]
fn a_setup_that_cannot_run_is_rejected() {
    let error = |setup: Setup| setup.parse().map(drop).unwrap_err();
    assert!(matches!(
        error(Setup {
            seed: "-1".into(),
            ..setup("")
        }),
        SetupError::Seed
    ));
    assert!(matches!(error(setup("no-such-bug")), SetupError::UnknownBug(_)));
    assert!(matches!(
        error(Setup {
            text: "#".repeat(SCENARIO_BYTES_MAX + 1),
            ..setup("")
        }),
        SetupError::TooLong { .. }
    ));
    assert_eq!(
        Setup {
            seed: u64::MAX.to_string(),
            ..setup("")
        }
        .parse()
        .unwrap()
        .1,
        u64::MAX
    );
}

#[test]
fn a_pinned_scenario_stays_text_and_can_be_replaced() {
    let hostile = Setup {
        text: "</script><!--".into(),
        ..Setup::default()
    };
    let page = pin(&empty_page(), &hostile, "1").unwrap();
    assert_eq!(
        page.matches("</script>").count(),
        empty_page().matches("</script>").count()
    );
    assert_eq!(pin(&page, &setup(BUG), "2"), pin(&empty_page(), &setup(BUG), "2"));
    assert_eq!(pin("<html></html>", &hostile, "1"), None);
}

#[test]
fn the_outcome_names_broken_oracles() {
    let lesson = cartwheel_scenarios::text("lesson-merkle")
        .unwrap()
        .replace("nodes = 3", "nodes = 3\nw = 1");
    let wipe = "[[fault]]\nwipe_disk = { at = \"1400ms\", lasts = \"1s\", node = 1 }";
    let setup = Setup {
        text: lesson.replace("side = [3]", "side = [1]") + wipe,
        ..Setup::default()
    };
    let outcome = &ask(&mut Playground::default(), "outcome", &setup, &json!({}))["ok"];
    assert_eq!(outcome["rows"][1], json!(["broken", "NoLostAck"]));
}

#[test]
fn a_request_does_not_replace_a_random_workload() {
    let lesson = cartwheel_scenarios::text("lesson-merkle").unwrap();
    let setup = Setup {
        text: lesson.split("[[visit]]").next().unwrap().into(),
        ..Setup::default()
    };
    let get = json!({ "changes": [{ "kind": "get", "node": 1, "key": 0, "at_us": 0 }] });
    assert_eq!(
        ask(&mut Playground::default(), "outcome", &setup, &get)["error"],
        "There is no such request."
    );
}

#[test]
fn a_clock_does_not_cover_a_write_that_its_client_has_not_seen() {
    let lesson = cartwheel_scenarios::text("lesson-versions").unwrap();
    let setup = Setup {
        text: lesson.replace("\"add\"\nread", "\"add_blindly\"\nwrite"),
        ..Setup::default()
    };
    let answer = ask(&mut Playground::default(), "events", &setup, &json!({}));
    assert!(
        answer["ok"]["events"]["texts"]
            .as_array()
            .unwrap()
            .contains(&json!("n1:1+(n1:2)"))
    );
}
