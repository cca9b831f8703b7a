//! Bucket type creation, which is only available over HTTP. Sends the same requests as
//! `cartwheel admin bucket-type`.

use std::net::SocketAddr;

use cartwheel_riak::props::from_message;
use serde_json::{Value, json};

use crate::props::Props;

const RESPONSE_BYTES_MAX: usize = 1 << 20;

pub(super) async fn create(http: SocketAddr, name: &str, props: &Props) -> Result<(), String> {
    let props = from_message(&props.message());
    post(http, "create", &json!({ "name": name, "props": props })).await?;
    post(http, "activate", &json!({ "name": name })).await
}

async fn post(http: SocketAddr, action: &str, body: &Value) -> Result<(), String> {
    let path = format!("/cartwheel/types/{action}");
    let response = cartwheel_http::post_json(http, &path, body.to_string(), RESPONSE_BYTES_MAX)
        .await
        .map_err(|error| error.to_string())?;

    if response.status().is_success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(response.body()).into())
    }
}
