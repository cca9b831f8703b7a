//! The table of permissions: every request that a client can send over either protocol, and the permissions
//! that it requires.
//!
//! [`Access`](super::Access) finds a request's row, and no request is served without one. The tests send
//! every route and every message as every kind of client.

use super::policy::Permission::{self, *};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// Every client, even without credentials.
    Everybody,
    Users,
    /// Users who have all of these permissions in the request's scope.
    Granted(&'static [Permission]),
    /// The same users, and those who have `Backup`.
    GrantedOrBackup(&'static [Permission]),
}

use Requirement::{Everybody, Granted, GrantedOrBackup, Users};

macro_rules! table {
    ($($(#[$meaning:meta])* $action:ident: $allowed:expr,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Action {
            $($(#[$meaning])* $action,)*
        }

        impl Action {
            #[cfg(test)]
            pub const ALL: &'static [Self] = &[$(Self::$action,)*];

            pub fn is_for_everybody(self) -> bool {
                self.requirement() == Everybody
            }

            pub const fn requirement(self) -> Requirement {
                match self {
                    $(Self::$action => $allowed,)*
                }
            }
        }
    };
}

table! {
    /// Checking whether the process is running and accepting requests: `/health`, `/health/checks`, `/ready`.
    Probe: Everybody,
    LogIn: Everybody,
    /// Reading information that reveals no data: `/ping`, `/`, `/stats`, the node's name and version, and the
    /// client's own ID.
    GetNodeInfo: Users,

    ReadObject: Granted(&[Get]),
    WriteObject: Granted(&[Put]),
    /// Writing an object and returning the stored object (`returnbody`, `return_body`, `return_head`).
    WriteAndReadObject: Granted(&[Put, Get]),
    DeleteObject: Granted(&[Delete]),

    /// Reading a data type or a legacy counter.
    ReadDataType: Granted(&[Get]),
    ChangeDataType: Granted(&[Put]),
    /// Changing a data type and returning its value (`returnbody`, `return_body`, `returnvalue`).
    ChangeAndReadDataType: Granted(&[Put, Get]),

    ListKeys: Granted(&[ListKeys]),
    /// Listing a bucket's keys along with its properties (`/riak/B?keys=true`).
    ListKeysAndShowBucket: Granted(&[ListKeys, GetBucket]),
    ListBuckets: Granted(&[ListBuckets]),
    QueryIndex: Granted(&[Index]),
    /// Querying an index and returning the objects (`return_body`).
    QueryIndexAndRead: Granted(&[Index, Get]),
    /// Exporting a page of a bucket, or getting its size.
    ReadBucket: Granted(&[ListKeys, Get]),
    /// Copying a node's records and its cluster state, which includes the users.
    DownloadBackup: GrantedOrBackup(&[Admin, ListKeys, Get]),
    /// Deleting a page of a bucket's keys.
    DeleteKeys: Granted(&[ListKeys, Delete]),
    MapReduce: Granted(&[MapReduce]),
    ShowPreflist: Granted(&[GetPreflist]),

    ShowBucket: Granted(&[GetBucket]),
    ChangeBucket: Granted(&[SetBucket]),
    ShowBucketType: Granted(&[GetBucketType]),
    ChangeBucketType: Granted(&[SetBucketType]),

    /// Reading the members and the ring.
    ShowCluster: GrantedOrBackup(&[Monitor]),
    /// Reading a node's status, and recording the time of a backup.
    OrganizeBackup: GrantedOrBackup(&[Admin]),
    /// Reading `/metrics`, and the members' health. Unlike the status of a node, these name no keys.
    Monitor: Granted(&[Monitor]),
    /// Viewing and changing the cluster: `/cartwheel/...`, `/status`.
    Administer: Granted(&[Admin]),
}

#[cfg(test)]
mod tests;
