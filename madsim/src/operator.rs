//! An operator who surveys the cluster during the faults, as `cartwheel cluster status` does.

use std::collections::BTreeMap;

use cartwheel_node::MemberHealth;

use crate::http::Client;
use crate::random::RandomSource;
use crate::trace::Trace;

/// The checks that depend on the real disk, and so would differ between two runs.
const OF_THE_REAL_DISK: [&str; 2] = ["disk_full", "disk_nearly_full"];
/// The clients have the low numbers.
const RANDOM_STREAM: u64 = 1_000;

/// Each member's failing checks, or `None` if it has not answered.
pub type Survey = BTreeMap<String, Option<Vec<String>>>;

/// Asks `node` for the health of all members.
pub async fn survey(node: usize) -> Result<Survey, String> {
    let reply = Client::new(node).get("/cartwheel/cluster/health").await?;
    if reply.status() != 200 {
        return Err(format!("status {}", reply.status()));
    }

    let members: BTreeMap<String, MemberHealth> = serde_json::from_str(&reply.body()).expect("a survey");
    let mut survey = Survey::new();
    for (name, health) in members {
        let failing = match health {
            MemberHealth::Known(cartwheel_node::KnownHealth { report, .. }) => {
                let failed = report.failed().map(|check| check.name.clone());
                Some(
                    failed
                        .filter(|name| !OF_THE_REAL_DISK.contains(&&**name))
                        .collect(),
                )
            }
            MemberHealth::Unknown { .. } => None,
        };
        survey.insert(name, failing);
    }
    Ok(survey)
}

/// Surveys through random nodes until the task is aborted. No survey may omit a member.
pub async fn keep_surveying(seed: u64, nodes: usize, trace: Trace) {
    let mut random = RandomSource::new(seed, RANDOM_STREAM);
    loop {
        tokio::time::sleep(random.time(100..700)).await;
        let node = random.below(nodes);
        let survey = survey(node).await;

        trace.log(format_args!("n{} surveys: {survey:?}", node + 1));
        if survey.is_ok_and(|survey| survey.len() != nodes) {
            trace.add_problem(format_args!("a survey of n{} omits a member", node + 1));
        }
    }
}
