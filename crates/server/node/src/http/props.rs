//! Bucket and bucket type properties in Riak's HTTP API. Properties are part of the gossiped cluster state.

use cartwheel_core::AdminOp;
use cartwheel_core::membership::PlanError;
use cartwheel_riak::http::{BucketProps, PropsVerb, Response};
use cartwheel_riak::props::Owner;

use super::RequestFailure;
use super::body::RequestBody;
use crate::clients::api::ClientApi;
use crate::clients::ignored_props::with_warning;

impl ClientApi {
    pub(super) async fn props(
        &self,
        call: &BucketProps,
        body: &mut RequestBody,
    ) -> Result<Response, RequestFailure> {
        let result = match (call.verb, &call.owner) {
            (PropsVerb::Show, owner) => {
                let props = self.props_of(owner).await;
                return Ok(match props {
                    Ok(props) => call.render(props.as_ref()),
                    Err(refused) => call.failed(&refused.into()),
                });
            }
            (PropsVerb::Reset, Owner::Type(_)) => return Ok(call.render(None)),
            (PropsVerb::Reset, Owner::Bucket(bucket)) => {
                self.change(AdminOp::ResetProps { bucket: bucket.clone() }).await.map(|_| call.done())
            }
            (PropsVerb::Set, owner) => {
                let props = call.props(&self.bodies.read_json(body).await?.bytes)?;
                self.set_props(owner, props.clone()).await.map(|_| with_warning(call.done(), &props))
            }
        };
        Ok(match result {
            Ok(response) => response,
            Err(refused) => match refused.why.as_deref() {
                Some(PlanError::Props(error)) => call.refused(error),
                Some(PlanError::Type(error)) => call.type_refused(error),
                _ => call.failed(&refused.into()),
            },
        })
    }
}
