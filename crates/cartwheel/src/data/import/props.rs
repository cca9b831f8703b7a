//! Imports the properties of buckets and bucket types.

use anyhow::Result;
use cartwheel_node::TypeRequest;
use cartwheel_node::data::PropsLine;
use http::Method;
use serde_json::{Map, json};

use super::{Import, Stop};
use crate::common::client::Client;
use crate::data::names::bucket_name;
use crate::data::object::bucket_path;

impl Import<'_> {
    /// Applies the properties from the file to a bucket or bucket type, unless it already has properties,
    /// which this cluster's clients may rely on.
    pub(super) async fn merge_props(
        &mut self,
        line: PropsLine,
        known: &mut Vec<PropsLine>,
    ) -> Result<(), Stop> {
        let owner = match &line.bucket {
            Some(bucket) => format!("bucket {}", bucket_name(&line.bucket_type, bucket)),
            None => format!("bucket type {}", line.bucket_type),
        };
        let own = known
            .iter()
            .rfind(|entry| (&entry.bucket_type, &entry.bucket) == (&line.bucket_type, &line.bucket));
        let refuse = |why: String| Stop::BadInput(self.file.input().error(format!("{owner}: {why}")));
        let needs_activation = line.active == Some(true) && own.is_none_or(|own| own.active == Some(false));
        let needs_change = own.is_none() || needs_activation;
        match own.filter(|own| own.props != line.props) {
            Some(own) => {
                let why = format!(
                    "it has {} here, and {} in the file",
                    json!(own.props),
                    json!(line.props)
                );
                let has_other_values =
                    line.bucket.is_none() && own.props.get("datatype") != line.props.get("datatype");
                if has_other_values || needs_activation {
                    return Err(refuse(why));
                }
                self.summary
                    .warnings
                    .push(format!("{owner} keeps its properties: {why}"));
            }
            None if needs_change => {
                let advice = "; change this line, or set other properties here first";
                set_props(self.client, &line)
                    .await?
                    .map_err(|why| refuse(why + advice))?;
                self.summary.props_set += 1;
                known.push(line);
            }
            None => {}
        }
        Ok(())
    }
}

/// Sets the properties. A rejection by the cluster is returned as the inner error.
async fn set_props(client: &Client, line: &PropsLine) -> Result<Result<(), String>> {
    if let Some(bucket) = &line.bucket {
        let path = bucket_path(&line.bucket_type, bucket) + "/props";
        let headers = [("content-type", "application/json")];
        let body = json!({ "props": line.props }).to_string();
        let response = client
            .send_with(Method::PUT, &path, &headers, body.into())
            .await?;
        return match response.status().as_u16() {
            200..300 => Ok(Ok(())),
            400 | 404 => Ok(Err(client.failure_of_riak(&response).to_string())),
            _ => Err(client.failure_of_riak(&response)),
        };
    }
    let Ok(name) = String::from_utf8(line.bucket_type.0.clone()) else {
        return Ok(Err("the name is not UTF-8".to_owned()));
    };
    let request = TypeRequest {
        name,
        props: line.props.clone(),
    };
    match client.try_post("/cartwheel/types/create", &request).await? {
        Ok(()) if line.active == Some(true) => {
            client
                .try_post(
                    "/cartwheel/types/activate",
                    &TypeRequest {
                        props: Map::new(),
                        ..request
                    },
                )
                .await
        }
        created => Ok(created),
    }
}
