//! Decides whether a listing can be trusted.

use std::time::{Duration, Instant};

use crate::common::client::Client;
use crate::common::output::{counted, print_progress, spinner};
use crate::common::survey::{NodeSurvey, members};

/// The time that a listing waits for the delivery of hints to members that run.
const HINT_WAIT_MAX: Duration = Duration::from_secs(20);

/// Returns the reasons why a listing may miss acknowledged keys now: it asks one home of each key, and that one may be behind.
pub async fn doubts_about_listings(client: &Client) -> Vec<String> {
    let began = Instant::now();
    let bar = spinner("waiting for the delivery of hints");
    loop {
        let nodes = match members(client).await {
            Ok(nodes) => nodes,
            Err(why) => return vec![format!("the members cannot be asked for hints ({why})")],
        };
        let mut doubts = Vec::new();
        for NodeSurvey { name, report, .. } in &nodes {
            // A listing does not ask a home that is down.
            let hints =
                report.iter().flat_map(|it| it.hints.iter().filter(|hint| !it.down.contains(&hint.home)));
            doubts.extend(
                hints.filter(|hint| hint.keys > 0).map(|hint| {
                    format!("{name} has {} for {}", counted(hint.keys as usize, "hint"), hint.home)
                }),
            );
        }
        if doubts.is_empty() || began.elapsed() > HINT_WAIT_MAX {
            let silent = nodes.iter().filter(|node| node.report.is_none());
            doubts.extend(silent.map(|node| format!("{} does not say whether it has hints", node.name)));
            return doubts;
        }
        bar.tick();
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

pub fn warn_of_missed_keys(doubts: &[String]) {
    if !doubts.is_empty() {
        let doubts = doubts.join("; ");
        print_progress(&format!("cartwheel: warning: keys that a home has missed may be left out: {doubts}"));
    }
}
