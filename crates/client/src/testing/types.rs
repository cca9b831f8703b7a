//! Creates bucket types. Only operators can do this, over HTTP, so this module sends the requests of `cartwheel admin
//! bucket-type`.

use std::net::SocketAddr;

use cartwheel_riak::props::from_message;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::props::Props;

pub(super) async fn create(http: SocketAddr, name: &str, props: &Props) -> Result<(), String> {
    post(http, "create", &json!({ "name": name, "props": from_message(&props.message()) })).await?;
    post(http, "activate", &json!({ "name": name })).await
}

async fn post(http: SocketAddr, what: &str, body: &Value) -> Result<(), String> {
    let body = body.to_string();
    let head = format!(
        "POST /cartwheel/types/{what} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nConnection: close\r\n\r\n",
        body.len()
    );
    let response = async {
        let mut stream = TcpStream::connect(http).await?;
        stream.write_all((head + &body).as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        Ok::<_, std::io::Error>(response)
    };
    let response = response.await.map_err(|error| error.to_string())?;
    let body = response.rsplit("\r\n\r\n").next().unwrap_or_default();
    if response.starts_with("HTTP/1.1 2") { Ok(()) } else { Err(body.to_owned()) }
}
