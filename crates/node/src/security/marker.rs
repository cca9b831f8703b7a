//! Remembers in a file of its own that security is on. A node that has lost the cluster's state then admits nobody, instead of
//! everybody, until a peer has told it the users.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::policy::Policy;

const FILE: &str = "secured";

/// Lets the marker in the data directory `data` follow `policy`. If that does not say whether security is on, the marker does.
pub(super) fn reconcile(data: &Path, policy: &mut Policy) {
    let path = data.join(FILE);
    let changed = match (policy.enabled, path.exists()) {
        (Some(true), false) => File::create(&path).map(drop),
        (Some(false), true) => fs::remove_file(&path),
        (None, true) => {
            policy.enabled = Some(true);
            return tracing::error!(
                marker = %path.display(),
                "security was on, but this node has lost the users of the cluster, and admits none of them until a peer has them. \
                 If no node has them, name users in a file (`security`), or delete the marker and restart the node"
            );
        }
        _ => return,
    };
    if let Err(error) =
        changed.and_then(|()| File::open(data)?.sync_all()).map_err(|error: io::Error| error.to_string())
    {
        tracing::warn!(marker = %path.display(), error, "the marker that security is on cannot be changed");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn security_stays_on_until_it_is_turned_off() {
        let data = tempfile::tempdir().expect("a directory");
        let in_force = |enabled| {
            let mut policy = Policy { enabled, ..Policy::default() };
            reconcile(data.path(), &mut policy);
            policy.enabled == Some(true)
        };
        assert_eq!(
            [None, Some(true), None, Some(false), None].map(in_force),
            [false, true, true, false, false]
        );
    }
}
