//! A marker file that records that security is enabled. A node that loses the cluster state then admits
//! nobody, rather than everybody, until it has learned the users from a peer.

use std::fs::{self, File};
use std::path::Path;

use super::policy::Policy;

const FILE: &str = "secured";

/// Updates the marker in the data directory `data` to match `policy`. If the policy does not say whether
/// security is enabled, the marker decides.
pub(super) fn reconcile(data: &Path, policy: &mut Policy) {
    let path = data.join(FILE);
    let changed = match (policy.enabled, path.exists()) {
        (Some(true), false) => File::create(&path).map(drop),
        (Some(false), true) => fs::remove_file(&path),
        (None, true) => {
            policy.enabled = Some(true);
            tracing::error!(
                marker = %path.display(),
                "security was on, but this node has lost the cluster's users, and admits none of them \
                 until a peer supplies them. If no node has them, list users in a file (`security`), or \
                 delete the marker and restart the node, which then admits everybody"
            );
            return;
        }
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

    #[test]
    fn security_stays_on_until_it_is_turned_off() {
        let data = tempfile::tempdir().expect("a directory");
        let in_force = |enabled| {
            let mut policy = Policy {
                enabled,
                ..Policy::default()
            };
            reconcile(data.path(), &mut policy);
            policy.enabled == Some(true)
        };
        assert_eq!(
            [None, Some(true), None, Some(false), None].map(in_force),
            [false, true, true, false, false]
        );
    }
}
