//! The classification of a request by action and scope, which selects its row in the table of permissions.

use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::RequestId;
use cartwheel_riak::http::{Call, ListTarget, PropsVerb};
use cartwheel_riak::pb::{Request, bucket_of};
use cartwheel_riak::props::Owner;

use super::policy::Scope;
use super::required_permissions::Action;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Access {
    pub action: Action,
    pub scope: Scope,
}

impl Access {
    pub const fn to(action: Action) -> Self {
        Self {
            action,
            scope: Scope::Any,
        }
    }

    pub const fn to_bucket(action: Action, bucket: Bucket) -> Self {
        Self {
            action,
            scope: Scope::Bucket(bucket),
        }
    }

    pub const fn to_type(action: Action, name: Vec<u8>) -> Self {
        Self {
            action,
            scope: Scope::Type(name),
        }
    }

    pub fn of_http(call: &Call) -> Self {
        match call {
            Call::Ping | Call::Resources(_) => Self::to(Action::GetNodeInfo),
            Call::Get(get) => Self::to_bucket(Action::ReadObject, Bucket::of(&get.key)),
            Call::Put(put) => {
                let action = if put.returns_object {
                    Action::WriteAndReadObject
                } else {
                    Action::WriteObject
                };
                // The bucket is known even if the client has not chosen a key. If the key is too long, the
                // request fails later.
                let scope = put
                    .key(RequestId(0))
                    .map_or(Scope::Any, |key| Scope::Bucket(Bucket::of(&key)));
                Self { action, scope }
            }
            Call::Touch(touch) => Self::to_bucket(Action::WriteObject, Bucket::of(&touch.key)),
            Call::Delete(delete) => Self::to_bucket(Action::DeleteObject, Bucket::of(&delete.key)),
            Call::DataType(call) => {
                let action = match (call.is_change(), call.shows_value()) {
                    (false, _) => Action::ReadDataType,
                    (true, false) => Action::ChangeDataType,
                    (true, true) => Action::ChangeAndReadDataType,
                };
                Self::to_bucket(action, call.bucket())
            }
            Call::Props(props) => {
                let shows = props.verb == PropsVerb::Show;
                match props.owner.clone() {
                    Owner::Bucket(bucket) if shows => Self::to_bucket(Action::ShowBucket, bucket),
                    Owner::Bucket(bucket) => Self::to_bucket(Action::ChangeBucket, bucket),
                    Owner::Type(name) if shows => Self::to_type(Action::ShowBucketType, name),
                    Owner::Type(name) => Self::to_type(Action::ChangeBucketType, name),
                }
            }
            Call::List(list) => match list.target.clone() {
                ListTarget::Keys(bucket) if list.props.is_some() => {
                    Self::to_bucket(Action::ListKeysAndShowBucket, bucket)
                }
                ListTarget::Keys(bucket) => Self::to_bucket(Action::ListKeys, bucket),
                ListTarget::Buckets(bucket_type) => Self::to_type(Action::ListBuckets, bucket_type),
            },
            Call::Index(index) => Self::to_bucket(Action::QueryIndex, index.bucket.clone()),
        }
    }

    pub fn of_pb(request: &Request) -> Self {
        let bucket = |action, bucket_type: Option<&[u8]>, bucket: &[u8]| {
            Self::to_bucket(action, bucket_of(bucket_type, bucket))
        };
        // Some requests ask for the object in the response, which requires an additional permission.
        let either =
            |shows: bool, with_object, without_object| if shows { with_object } else { without_object };

        match request {
            Request::Auth(_) | Request::StartTls => Self::to(Action::LogIn),
            Request::Ping | Request::GetClientId | Request::SetClientId(_) | Request::GetServerInfo => {
                Self::to(Action::GetNodeInfo)
            }

            Request::Get(req) => bucket(Action::ReadObject, req.bucket_type.as_deref(), &req.bucket),
            Request::Put(req) => {
                let shows = req.return_body == Some(true) || req.return_head == Some(true);
                let action = either(shows, Action::WriteAndReadObject, Action::WriteObject);
                bucket(action, req.bucket_type.as_deref(), &req.bucket)
            }
            Request::Touch(req) => bucket(Action::WriteObject, req.bucket_type.as_deref(), &req.bucket),
            Request::Del(req) => bucket(Action::DeleteObject, req.bucket_type.as_deref(), &req.bucket),

            Request::DtFetch(req) => bucket(Action::ReadDataType, Some(&req.bucket_type), &req.bucket),
            Request::DtUpdate(req) => {
                let shows = req.return_body == Some(true);
                let action = either(shows, Action::ChangeAndReadDataType, Action::ChangeDataType);
                bucket(action, Some(&req.bucket_type), &req.bucket)
            }
            Request::CounterGet(req) => bucket(Action::ReadDataType, None, &req.bucket),
            Request::CounterUpdate(req) => {
                let shows = req.returnvalue == Some(true);
                let action = either(shows, Action::ChangeAndReadDataType, Action::ChangeDataType);
                bucket(action, None, &req.bucket)
            }

            Request::ListKeys(req) => bucket(Action::ListKeys, req.bucket_type.as_deref(), &req.bucket),
            Request::ListBuckets(req) => {
                let bucket_type = req.bucket_type.as_deref().unwrap_or(Key::DEFAULT_TYPE);
                Self::to_type(Action::ListBuckets, bucket_type.to_vec())
            }
            Request::Index(req) => {
                let shows = req.return_body == Some(true);
                let action = either(shows, Action::QueryIndexAndRead, Action::QueryIndex);
                bucket(action, req.bucket_type.as_deref(), &req.bucket)
            }
            Request::Coverage(req) => bucket(Action::QueryIndex, req.bucket_type.as_deref(), &req.bucket),
            Request::MapRed(_) => Self::to(Action::MapReduce),
            Request::Preflist(req) => bucket(Action::ShowPreflist, req.bucket_type.as_deref(), &req.bucket),

            Request::GetBucket(req) => bucket(Action::ShowBucket, req.bucket_type.as_deref(), &req.bucket),
            Request::SetBucket(req) => bucket(Action::ChangeBucket, req.bucket_type.as_deref(), &req.bucket),
            Request::ResetBucket(req) => {
                bucket(Action::ChangeBucket, req.bucket_type.as_deref(), &req.bucket)
            }
            Request::GetBucketType(req) => Self::to_type(Action::ShowBucketType, req.bucket_type.to_vec()),
            Request::SetBucketType(req) => Self::to_type(Action::ChangeBucketType, req.bucket_type.to_vec()),
        }
    }
}
