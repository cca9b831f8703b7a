//! The data type of a value depends on the bucket, so each request first reads the properties of the bucket.

use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_riak::http::{DataType, Response};
use cartwheel_riak::props::Owner;

use super::RequestFailure;
use super::admin::status_of;
use super::body::RequestBody;
use crate::client_api::ClientApi;

impl ClientApi {
    pub(super) async fn data_type(
        &self,
        id: RequestId,
        call: &DataType,
        body: &mut RequestBody,
    ) -> Result<Response, RequestFailure> {
        let props = self.props_of(&Owner::Bucket(call.bucket())).await;
        let props = props.map_err(|refused| DataType::failed(status_of(&refused), &refused.message))?;
        let admitted = call.check_bucket(props.as_ref().map(|props| &props.effective_props))?;
        let Some(key) = call.key(id)? else { return Ok(call.not_found(&admitted)) };
        let body = if call.is_change() { Some(self.bodies.read_json(body).await?) } else { None };
        let bytes = body.as_ref().map_or_else(Bytes::new, |body| body.bytes.clone());
        let op = call.op(&admitted, &bytes)?;
        let result = if call.is_change() {
            self.update(id, &key, op, call.timeout, call.shows_value()).await
        } else {
            self.execute(id, &key, op, call.timeout).await
        };
        Ok(call.render(&admitted, &key, &result))
    }
}
