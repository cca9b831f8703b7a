//! A marker file that records that security is enabled. A node that loses the cluster state then admits
//! nobody, rather than everybody, until it has learned the users from a peer.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use tokio::sync::watch;

use super::policy::Policy;
use cartwheel_runtime as runtime;

const FILE: &str = "secured";

/// The marker's state in memory, so that the server task never waits for the disk. Shared between clones.
#[derive(Clone, Default)]
pub(crate) struct Marker(watch::Sender<State>);

#[derive(Clone, Default)]
struct State {
    data: PathBuf,
    is_set: bool,
    needs_saving: bool,
}

impl Marker {
    /// Reads the marker of the data directory `data`. Blocks on the disk.
    pub fn load(&self, data: &Path) {
        self.0.send_replace(State {
            data: data.to_owned(),
            is_set: is_set_in(data),
            needs_saving: false,
        });
    }

    /// Updates the marker to match `policy`. If the policy does not say whether security is enabled, the
    /// marker decides.
    pub(super) fn reconcile(&self, policy: &mut Policy) {
        if let Some(is_enabled) = policy.enabled {
            self.0.send_modify(|state| {
                state.is_set = is_enabled;
                state.needs_saving = true;
            });
            return;
        }

        let state = self.0.borrow();
        if state.is_set {
            policy.enabled = Some(true);
            tracing::error!(
                marker = %state.data.join(FILE).display(),
                "security was on, but this node has lost the cluster's users, and admits none of them \
                 until a peer supplies them. If no node has them, list users in a file (`security`), or \
                 delete the marker and restart the node, which then has no security"
            );
        }
    }

    /// Writes each change to the disk.
    pub async fn save_changes(self) -> ! {
        loop {
            _ = self.0.subscribe().wait_for(|state| state.needs_saving).await;
            let State { data, is_set, .. } = self.0.borrow().clone();
            runtime::blocking(move || save(&data, is_set)).await;
            self.0
                .send_modify(|state| state.needs_saving = state.is_set != is_set);
        }
    }

    pub async fn wait_until_saved(&self) {
        _ = self.0.subscribe().wait_for(|state| !state.needs_saving).await;
    }
}

pub(super) fn is_set_in(data: &Path) -> bool {
    data.join(FILE).exists()
}

fn save(data: &Path, is_set: bool) {
    let path = data.join(FILE);
    let changed = match (is_set, path.exists()) {
        (true, false) => File::create(&path).map(drop),
        (false, true) => fs::remove_file(&path),
        _ => return,
    };

    // Creating or deleting a file is only durable once its directory is synced.
    if let Err(error) = changed.and_then(|()| File::open(data)?.sync_all()) {
        tracing::warn!(marker = %path.display(), error = error.to_string(), "cannot update the security marker");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cartwheel_runtime::tasks::Task;

    #[tokio::test]
    async fn security_stays_on_across_restarts_until_it_is_turned_off() {
        let data = tempfile::tempdir().expect("a directory");
        let mut in_force = Vec::new();
        for enabled in [None, Some(true), None, Some(false), None] {
            let marker = Marker::default();
            marker.load(data.path());
            let _task = Task::spawn("marker", marker.clone().save_changes());

            let mut policy = Policy {
                enabled,
                ..Policy::default()
            };
            marker.reconcile(&mut policy);
            marker.wait_until_saved().await;
            in_force.push(policy.enabled == Some(true));
        }
        assert_eq!(in_force, [false, true, true, false, false]);
    }
}
