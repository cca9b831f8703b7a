//! Defines the table of permissions: every request that a client can send over either protocol, and the permissions
//! that it needs.
//!
//! [`Access`](super::Access) finds the row of a request. No request is served without a row. The tests of this module
//! send every route and every message as every kind of client.

use super::policy::Permission::{self, *};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Requirement {
    /// Every client, even without credentials.
    Everybody,
    Users,
    /// Users who have all these permissions in the scope of the request.
    Granted(&'static [Permission]),
}

use Requirement::{Everybody, Granted, Users};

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
    /// A request to check whether the process runs and accepts requests: `/health`, `/health/checks`, `/ready`.
    Probe: Everybody,
    LogIn: Everybody,
    /// A request to read information that reveals no data: `/ping`, `/`, `/stats`, the node's name and version, and the
    /// client's own id.
    GetNodeInfo: Users,

    ReadObject: Granted(&[Get]),
    WriteObject: Granted(&[Put]),
    /// A request to write an object, and get the stored object in the response (`returnbody`, `return_body`, `return_head`).
    WriteAndReadObject: Granted(&[Put, Get]),
    DeleteObject: Granted(&[Delete]),

    /// A request to read a data type, or a counter of the older kind.
    ReadDataType: Granted(&[Get]),
    ChangeDataType: Granted(&[Put]),
    /// A request to change a data type, and get its value in the response (`returnbody`, `return_body`, `returnvalue`).
    ChangeAndReadDataType: Granted(&[Put, Get]),

    ListKeys: Granted(&[ListKeys]),
    /// A request to list the keys of a bucket, and get its properties in the response (`/riak/B?keys=true`).
    ListKeysAndShowBucket: Granted(&[ListKeys, GetBucket]),
    ListBuckets: Granted(&[ListBuckets]),
    QueryIndex: Granted(&[Index]),
    /// A request to query an index, and get the objects in the response (`return_body`).
    QueryIndexAndRead: Granted(&[Index, Get]),
    /// A request to export a page of a bucket, or to get its size.
    ReadBucket: Granted(&[ListKeys, Get]),
    /// A request to delete a page of the keys of a bucket.
    DeleteKeys: Granted(&[ListKeys, Delete]),
    MapReduce: Granted(&[MapReduce]),
    ShowPreflist: Granted(&[GetPreflist]),

    ShowBucket: Granted(&[GetBucket]),
    ChangeBucket: Granted(&[SetBucket]),
    ShowBucketType: Granted(&[GetBucketType]),
    ChangeBucketType: Granted(&[SetBucketType]),

    /// A request to show and change the cluster: `/cartwheel/...`, `/metrics`.
    Administer: Granted(&[Admin]),
}

#[cfg(test)]
mod tests;
