//! Imports the properties of buckets and bucket types.

use anyhow::Result;
use cartwheel_node::TypeRequest;
use cartwheel_node::data::{PropsLine, UserBytes};
use cartwheel_riak::props::ignored::check_name;
use http::Method;
use serde_json::{Map, Value, json};

use super::{Import, Stop};
use crate::common::client::Client;
use crate::data::names::bucket_name;
use crate::data::object::bucket_path;

impl Import<'_> {
    /// Applies the properties from the file to a bucket or bucket type that has none. Others are never changed,
    /// because this cluster's clients may rely on them.
    pub(super) async fn merge_props(
        &mut self,
        mut line: PropsLine,
        known: &mut Vec<PropsLine>,
    ) -> Result<(), Stop> {
        let owner = match &line.bucket {
            Some(bucket) => format!("bucket {}", bucket_name(&line.bucket_type, bucket)),
            None => format!("bucket type {}", line.bucket_type),
        };
        let refuse = |why: String| Stop::BadInput(self.file.input().error(format!("{owner}: {why}")));

        // An earlier release has stored these without any effect, and the cluster would refuse them.
        for name in line.props.keys().filter(|name| check_name(name).is_err()) {
            let warning = format!("{owner}: the property {name:?} had no effect, and is left out");
            self.summary.warnings.push(warning);
        }
        line.props = without_refused(&line.props);

        // Unlike a file, a backup cannot be edited.
        if self.args.file.is_dir() {
            let n = self.client.cluster().await?.ring.n;
            for name in lower_replica_counts(&mut line.props, n) {
                let warning =
                    format!("{owner}: {name} is lowered to {n}, the number of replicas in this cluster");
                self.summary.warnings.push(warning);
            }
        }

        let existing = known
            .iter()
            .rfind(|entry| entry.bucket_type == line.bucket_type && entry.bucket == line.bucket);
        let needs_activation =
            line.active == Some(true) && existing.is_none_or(|existing| existing.active == Some(false));

        if let Some(existing) = existing
            && without_refused(&existing.props) != line.props
        {
            let here = json!(existing.props);
            let in_file = json!(line.props);
            let why = format!("it has {here} here, and {in_file} in the file");

            let has_other_datatype =
                line.bucket.is_none() && existing.props.get("datatype") != line.props.get("datatype");
            if has_other_datatype || needs_activation {
                return Err(refuse(why));
            }
            if !self.args.keep_props {
                return Err(refuse(
                    why + "; make them equal, or add --keep-props to keep those here",
                ));
            }
            self.summary
                .warnings
                .push(format!("{owner} keeps its properties: {why}"));
            return Ok(());
        }

        if (existing.is_none() || needs_activation) && !self.args.dry_run {
            if let Err(why) = set_props(self.client, &line).await? {
                let advice = "; change this line, or set other properties here first";
                return Err(refuse(why + advice));
            }
            self.summary.props_set += 1;
            known.push(line);
        }
        Ok(())
    }
}

/// Returns the names of the properties that counted on more than `n` replicas.
fn lower_replica_counts(props: &mut Map<String, Value>, n: u8) -> Vec<&'static str> {
    let mut names = vec!["n_val", "r", "w", "dw", "rw", "pr", "pw"];
    names.retain(|name| props.get(*name).and_then(Value::as_u64) > Some(n.into()));
    props.extend(names.iter().map(|name| ((*name).to_owned(), n.into())));
    names
}

fn without_refused(props: &Map<String, Value>) -> Map<String, Value> {
    let mut props = props.clone();
    props.retain(|name, _| check_name(name).is_ok());
    props
}

/// Sets the properties. A rejection by the cluster is returned as the inner error.
async fn set_props(client: &Client, line: &PropsLine) -> Result<Result<(), String>> {
    match &line.bucket {
        Some(bucket) => set_bucket_props(client, bucket, line).await,
        None => create_type(client, line).await,
    }
}

async fn set_bucket_props(
    client: &Client,
    bucket: &UserBytes,
    line: &PropsLine,
) -> Result<Result<(), String>> {
    let path = bucket_path(&line.bucket_type, bucket) + "/props";
    let headers = [("content-type", "application/json")];
    let body = json!({ "props": line.props }).to_string();
    let response = client
        .send_with(Method::PUT, &path, &headers, body.into())
        .await?;

    match response.status().as_u16() {
        200..300 => Ok(Ok(())),
        400 | 404 => Ok(Err(client.failure_of_riak(&response).to_string())),
        _ => Err(client.failure_of_riak(&response)),
    }
}

async fn create_type(client: &Client, line: &PropsLine) -> Result<Result<(), String>> {
    let Ok(name) = String::from_utf8(line.bucket_type.0.clone()) else {
        return Ok(Err("the name is not UTF-8".to_owned()));
    };

    let request = TypeRequest {
        name,
        props: line.props.clone(),
    };
    let created = client.try_post("/cartwheel/types/create", &request).await?;
    if created.is_err() || line.active != Some(true) {
        return Ok(created.map(drop));
    }

    let activation = TypeRequest {
        props: Map::new(),
        ..request
    };
    Ok(client
        .try_post("/cartwheel/types/activate", &activation)
        .await?
        .map(drop))
}
