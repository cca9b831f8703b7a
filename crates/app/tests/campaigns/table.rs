//! Runs the conformance cases through the Rust client, both on real nodes and in the simulator.
//! `conformance/cases.toml` documents its format.

#[path = "table/calls.rs"]
mod calls;
#[path = "table/values.rs"]
mod values;

use std::time::Duration;

use cartwheel_app::App;
use cartwheel_client::testing::TestCluster;
use cartwheel_client::{Client, Error};
use serde_json::Value;
use tokio::time::sleep;

use self::calls::Case;
use self::values::{expand, fields, items, props};

const SCENARIO: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../conformance/cases-scenario.toml"
);

fn table() -> Value {
    toml::from_str(include_str!("../../../../conformance/cases.toml")).unwrap()
}

#[tokio::test]
#[ignore = "second tier: slow"]
async fn real_nodes_give_the_answers_of_the_table() {
    let cluster = TestCluster::start(3).await.unwrap();
    for (name, of_type) in fields(&table()["types"]) {
        cluster.create_bucket_type(name, &props(of_type)).await.unwrap();
    }
    assert_no_difference(&cluster.client()).await;
}

#[test]
#[ignore = "second tier: slow"]
fn the_simulator_gives_the_answers_of_the_table() {
    let failures = tempfile::tempdir().unwrap();
    let mut app = App::new(|| ())
        .allow_invalid_requests()
        .visit("table", async |v, ()| {
            assert_no_difference(v.client()).await;
            Ok(())
        });
    for (name, of_type) in fields(&table()["types"]) {
        app = app.bucket_type(name, &props(of_type));
    }
    app.failures(failures.path())
        .shrink_for(Duration::ZERO)
        .fuzz(SCENARIO, 0..1);
}

/// Runs every case up to its `wait` step first, so that they all share a single wait.
async fn assert_no_difference(client: &Client) {
    let table = table();
    let cases: Vec<_> = fields(&table["cases"])
        .flat_map(|(_, group)| fields(group))
        .collect();
    assert!(cases.len() >= 150);
    let mut differences = Vec::new();
    let mut waiting = Vec::new();
    for (number, (name, steps)) in cases.into_iter().enumerate() {
        let mut case = Case::new(client, number);
        let mut halves = items(steps).splitn(2, |step| step["do"] == "wait");
        differences.extend(difference(name, &mut case, halves.next().unwrap()).await);
        waiting.extend(halves.next().map(|steps| (name, case, steps)));
    }
    sleep(Duration::from_secs(2)).await;
    for (name, mut case, steps) in waiting {
        for _ in 0..300 {
            if case.nodes_agree().await {
                break;
            }
            sleep(Duration::from_millis(100)).await;
        }
        differences.extend(difference(name, &mut case, steps).await);
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

async fn difference(name: &str, case: &mut Case, steps: &[Value]) -> Option<String> {
    for written in steps {
        for number in 0..written["times"].as_u64().unwrap_or(1) {
            let step = expand(written, number);
            let found = match case.answer(&step).await {
                Ok(answer)
                    if step["fails"].is_null()
                        && step.get("is").is_none_or(|expected| *expected == answer) =>
                {
                    continue;
                }
                Err(error) if step["fails"] == kind_of(&error) => continue,
                Ok(answer) => answer.to_string(),
                Err(error) => format!("{error:?}"),
            };
            return Some(format!("{name}: {written} gives {found:.300}"));
        }
    }
    None
}

fn kind_of(error: &Error) -> &'static str {
    match error {
        Error::Refused(_) | Error::WrongType(_) => "Refused",
        Error::NoSuchType(_) => "NoSuchType",
        Error::NotPresent(_) => "NotPresent",
        Error::Condition(_) => "ConditionFailed",
        Error::Siblings { .. } | Error::SiblingsDisagree { .. } => "Siblings",
        Error::Value(_) => "NotJson",
        _ => "another error",
    }
}
