use cartwheel_core::AdminOp;
use cartwheel_core::bucket::Bucket;
use cartwheel_riak::pb::Refusal;
use cartwheel_riak::pb::message::{RpbBucketProps, RpbGetBucketResp};
use cartwheel_riak::pb::props::{parse, render, to_refusal};
use cartwheel_riak::props::Owner;
use cartwheel_riak::serve::Unavailable;

use crate::admin::cluster::AdminError;
use crate::clients::api::ClientApi;

pub(super) async fn get(api: &ClientApi, owner: Owner) -> Result<RpbGetBucketResp, Refusal> {
    let props = api.props_of(&owner).await.map_err(|refused| refusal(&owner, refused))?;
    render(&owner, props.as_ref())
}

pub(super) async fn set(api: &ClientApi, owner: Owner, message: &RpbBucketProps) -> Result<(), Refusal> {
    let props = parse(message, api.defaults.n)?;
    api.set_props(&owner, props).await.map(drop).map_err(|refused| refusal(&owner, refused))
}

/// As in Riak, this succeeds even if the bucket type does not exist.
pub(super) async fn reset(api: &ClientApi, bucket: Bucket) -> Result<(), Refusal> {
    let result = api.change(AdminOp::ResetProps { bucket: bucket.clone() }).await;
    result.map(drop).map_err(|refused| refusal(&Owner::Bucket(bucket), refused))
}

fn refusal(owner: &Owner, refused: AdminError) -> Refusal {
    match &refused.why {
        Some(error) => to_refusal(owner, error),
        None => Unavailable::from(refused).into(),
    }
}
