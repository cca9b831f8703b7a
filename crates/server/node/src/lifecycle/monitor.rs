//! The background task that keeps the health up to date, whether or not anyone queries it.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use crate::clients::api::ClientApi;
use crate::health::Health;
use crate::health::disk_probe::DiskProbe;
use crate::health::verdict::Facts;
use crate::server::common_settings::with_security;
use cartwheel_runtime::reload::FileFacts;

const INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the node is not serving. Short, so that the health closely tracks `/ready` after
/// startup.
const INTERVAL_UNTIL_SERVING: Duration = Duration::from_millis(50);
/// How long the server task may take before it is considered unresponsive.
const SERVER_TIMEOUT: Duration = Duration::from_secs(5);

/// Monitors a running node.
pub(crate) async fn watch_node(api: Arc<ClientApi>, probe: Arc<DiskProbe>) -> ! {
    loop {
        api.rejections.count_unanswered_challenges();

        let settings = with_security(&api.settings, &api.gate, &api.certificates);
        let facts = api.with_server(move |server| server.observer.health_facts(&server.state, &settings));
        let node = match timeout(SERVER_TIMEOUT, facts).await {
            Ok(Ok(node)) => Some(node),
            // The owner of the server task knows why it has ended, and takes over.
            Ok(Err(_stopped)) => std::future::pending().await,
            Err(_timed_out) => None,
        };

        let is_serving = node.as_ref().is_some_and(|node| node.not_serving.is_none());
        api.health.update(&Facts::Running {
            node,
            disk: probe.facts(),
            files: file_facts(&api),
        });

        let interval = if is_serving {
            INTERVAL
        } else {
            INTERVAL_UNTIL_SERVING
        };
        sleep(interval).await;
    }
}

fn file_facts(api: &ClientApi) -> Box<FileFacts> {
    let mut facts = Box::<FileFacts>::default();
    api.certificates.peers.check(&mut facts);
    api.certificates.clients.check(&mut facts);
    if let Some(users) = &api.gate.file
        && let Some(error) = users.error()
    {
        facts.not_reloaded.insert(error);
    }
    facts.not_reloaded.extend(api.reloader.error());
    facts
}

/// Monitors a node that has no open store, and whose `facts` therefore do not change.
pub(crate) async fn watch_without_store(health: &Health, facts: &Facts) -> ! {
    loop {
        health.update(facts);
        sleep(INTERVAL).await;
    }
}
