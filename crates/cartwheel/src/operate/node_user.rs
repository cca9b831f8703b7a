//! The user that a node runs as, for commands that root runs.
//!
//! Root can use any file, and leaves files behind that the node's user cannot. No setting names that user, so it
//! is inferred from the owners of the node's directories.

use std::ffi::CString;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{panic, thread};

use anyhow::{Result, anyhow, bail};
use nix::unistd::{User, getgrouplist};
use rustix::process::{Gid, Uid, geteuid};
use rustix::thread::{set_thread_groups, set_thread_res_gid, set_thread_res_uid};

struct NodeUser {
    uid: u32,
    gid: u32,
    /// The users of containers often have none.
    account: Option<User>,
}

/// Runs `work` with the permissions of the node's user if this process is root's, and otherwise with its own.
pub fn run_as<T: Send>(config: &Path, data: &Path, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let Some(user) = NodeUser::instead_of_root(config, data) else {
        return work();
    };

    // On Linux, each thread has its own user, so the next file can belong to another one.
    let work_as_user = || user.take_over_thread().and_then(|()| work());
    thread::scope(|scope| scope.spawn(work_as_user).join())
        .unwrap_or_else(|payload| panic::resume_unwind(payload))
        .map_err(|error| anyhow!("{error} (checked as the user {})", user.name()))
}

/// Fails if root is about to create files in the data directory of another user's node.
pub fn refuse_root(config: &Path, data: &Path) -> Result<()> {
    let is_created_by_root = data.join("identity").metadata().is_ok_and(|file| file.uid() == 0);
    if !is_created_by_root && let Some(user) = NodeUser::instead_of_root(config, data) {
        let name = user.name();
        let data = data.display();
        bail!(
            "this node belongs to the user {name}, who could not use the files that root would create in \
             {data}; start it as that user, such as with `systemctl start cartwheel`"
        );
    }
    Ok(())
}

impl NodeUser {
    fn instead_of_root(config: &Path, data: &Path) -> Option<Self> {
        if !geteuid().is_root() {
            return None;
        }

        // A person may keep a node of root's in a folder of their own, but a service does not.
        let parents = [data, config].into_iter().filter_map(Path::parent);
        Self::owner_of(data).or_else(|| parents.filter_map(Self::owner_of).find(Self::is_service))
    }

    /// Returns `None` if `dir` is missing or belongs to root.
    fn owner_of(dir: &Path) -> Option<Self> {
        // The parent of a bare name is empty.
        let metadata = Path::new(".").join(dir).metadata().ok()?;
        let uid = metadata.uid();
        if uid == 0 {
            return None;
        }

        let account = User::from_uid(uid.into()).ok().flatten();
        let gid = account.as_ref().map_or(metadata.gid(), |user| user.gid.as_raw());
        Some(Self { uid, gid, account })
    }

    fn is_service(&self) -> bool {
        let cannot_log_in = |user: &User| user.shell.ends_with("nologin") || user.shell.ends_with("false");
        self.account.as_ref().is_some_and(cannot_log_in)
    }

    fn name(&self) -> String {
        match &self.account {
            Some(user) => user.name.clone(),
            None => self.uid.to_string(),
        }
    }

    fn take_over_thread(&self) -> Result<()> {
        // Keys are often readable through a group such as `ssl-cert`.
        let groups = getgrouplist(&CString::new(self.name())?, self.gid.into())?;
        let groups = Vec::from_iter(groups.iter().map(|group| Gid::from_raw(group.as_raw())));
        let gid = Gid::from_raw(self.gid);
        let uid = Uid::from_raw(self.uid);

        set_thread_groups(&groups)
            .and_then(|()| set_thread_res_gid(gid, gid, gid))
            .and_then(|()| set_thread_res_uid(uid, uid, uid))
            .map_err(|error| anyhow!("cannot change the user: {error}"))
    }
}
