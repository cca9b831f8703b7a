//! `cartwheel get` prints a key.

use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::output::{print_line, print_progress, to_json, warn};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{self, Policy};
use cartwheel_core::{Answer, Key};
use cartwheel_http::Version;
use cartwheel_node::data::UserBytes;
use cartwheel_riak::datatype::{kind_name, plain};
use cartwheel_riak::http::{Call, Defaults};
use http::{HeaderMap, HeaderValue, Method};
use serde_json::{Map, Value, json};

use super::from_backup::MergedBackup;
use super::names::Bucket;
use super::object::{ACCEPT_ALL, KeyArgs, NOT_FOUND, Object, Target, header, homes, query, quorum};
use crate::common::client::Client;
use crate::common::duration::moment_us;

/// The exit status if a key has siblings.
const HAS_SIBLINGS: u8 = 4;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    #[command(flatten)]
    target: KeyArgs,
    /// Only print the sibling with this tag.
    #[arg(long, value_name = "TAG")]
    vtag: Option<String>,
    /// Read quorum: a number of nodes, `one`, `quorum` or `all`. Defaults to the bucket's setting.
    #[arg(short, long, value_name = "QUORUM", value_parser = quorum)]
    r: Option<String>,
    /// Read this backup instead of a cluster.
    #[arg(long, value_name = "DIR", conflicts_with = "r")]
    pub from_backup: Option<PathBuf>,
    /// From a folder of backups, take the last that had ended by this time, such as 2026-11-28T14:00:00Z, 2h or `now`.
    #[arg(long, requires = "from_backup", value_name = "TIME", value_parser = moment_us)]
    pub before: Option<u64>,
}

pub async fn from_backup(dir: &Path, Args { target, vtag, .. }: &Args, json: bool) -> Result<ExitCode> {
    let backup = MergedBackup::open(&[dir.to_owned()])?;
    let has_keys = async |bucket: &Bucket| backup.has_keys_in(bucket);
    let bucket = target
        .names
        .bucket_among_types(&target.bucket, &backup.props(), has_keys)
        .await?;

    let mut reads = Vec::new();
    for name in target.names.meanings(&target.name) {
        let mut backup = MergedBackup::open(&[dir.to_owned()])?;
        let state = backup.find(&Key::typed(&bucket.bucket_type.0, &bucket.name.0, &name.0))?;
        let bucket = bucket.clone();
        reads.push((Target { bucket, name }, state, backup.doubts()));
    }
    let intended = reads
        .iter()
        .position(|(_, state, _)| state.is_found())
        .unwrap_or(0);
    let (target, state, doubts) = reads.swap_remove(intended);
    doubts.iter().for_each(warn);

    let answer = Answer::new(&state, Policy::KeepSiblings, None, Vec::new()).shown_to_client(RequestId(0));
    let mut object = as_node_responds(&target, answer.clone())?;
    if let [version] = answer.siblings.versions()
        && let version::Value::DataType(data_type) = &version.value
    {
        let value = serde_json::from_str(&plain::encode(data_type)).map_err(|_| {
            anyhow!("{target} has bytes that are not UTF-8; read it with `export --from-backup`")
        })?;
        print_data_type(&target, &object, kind_name(data_type.kind()), value, None, json);
        return Ok(ExitCode::SUCCESS);
    }
    select(&mut object, vtag.as_deref());
    print_object(&target, object, vtag.as_deref(), json)
}

fn as_node_responds(target: &Target, answer: Answer) -> Result<Object> {
    let mut request = http::Request::get(target.path("keys"));
    for (name, value) in ACCEPT_ALL {
        request = request.header(name, value);
    }
    let Ok(Call::Get(get)) = Call::parse(&request.body(())?.into_parts().0, &Defaults::new(1)) else {
        bail!("{target} is not a valid name");
    };
    Object::of_found(&get.render(&Ok(answer))).map_err(|why| anyhow!("{target}: {why}"))
}

fn print_data_type(
    target: &Target,
    object: &Object,
    kind: &str,
    value: Value,
    homes: Option<u8>,
    json: bool,
) {
    let all = json!({ "vclock": object.vclock, "datatype": kind, "value": value, "homes": homes });
    print_line(&to_json(&if json { target.json(all) } else { value }));
}

pub async fn run(client: &Client, Args { target, vtag, r, .. }: &Args, json: bool) -> Result<ExitCode> {
    let target = &target.find(client).await?;
    let query = query("r", r.as_deref());
    let vtag = vtag.as_deref();

    let mut object = read(client, target, &query, vtag).await?;
    if let Some(kind) = object.datatype()
        && object.versions.len() == 1
    {
        if let Some((value, homes)) = read_data_type(client, target, &query).await? {
            print_data_type(target, &object, kind, value, homes, json);
            return Ok(ExitCode::SUCCESS);
        }
        // The data type may have been deleted in the meantime.
        object = read(client, target, &query, vtag).await?;
    }
    print_object(target, object, vtag, json)
}

/// Reads the key, or only its value with the tag `vtag`.
async fn read(client: &Client, target: &Target, query: &str, vtag: Option<&str>) -> Result<Object> {
    let mut object = target.read(client, query).await?;
    select(&mut object, vtag);
    Ok(object)
}

fn select(object: &mut Object, vtag: Option<&str>) {
    if let Some(vtag) = vtag {
        object
            .versions
            .retain(|version| vtag_of(version) == vtag && !is_deleted(version));
    }
}

fn print_object(target: &Target, object: Object, vtag: Option<&str>, json: bool) -> Result<ExitCode> {
    let Object {
        vclock,
        versions,
        homes,
    } = object;
    if json {
        let values: Vec<Value> = versions.iter().map(version_json).collect();
        let fields = json!({ "vclock": vclock, "values": values, "homes": homes });
        print_line(&to_json(&target.json(fields)));
    }

    match &versions[..] {
        [] => {
            let sibling = vtag
                .map(|vtag| format!(" with the tag {vtag:?}"))
                .unwrap_or_default();
            let doubt = if homes == Some(1) {
                ", according to a single replica"
            } else {
                ""
            };
            print_progress(&format!("cartwheel: {target} has no value{sibling}{doubt}"));
            Ok(NOT_FOUND.into())
        }
        [version] => {
            if !json {
                print_value(&version.value)?;
            }
            Ok(ExitCode::SUCCESS)
        }
        siblings => {
            if !json {
                for sibling in siblings {
                    print_sibling(sibling);
                }
            }
            let count = siblings.len();
            print_progress(&format!(
                "cartwheel: {target} has {count} siblings; --vtag selects one, and `cartwheel put` \
                 replaces them all"
            ));
            Ok(HAS_SIBLINGS.into())
        }
    }
}

/// Reads the key as a data type, and returns its value and the number of primary replicas that responded.
///
/// Returns `None` if it is not one: a plain value may have a data type's content type.
pub async fn read_data_type(
    client: &Client,
    target: &Target,
    query: &str,
) -> Result<Option<(Value, Option<u8>)>> {
    let path = target.data_type_path() + query;
    let response = client.send_empty(Method::GET, &path).await?;

    match serde_json::from_slice::<Value>(response.body()) {
        Ok(mut read) if response.status() == 200 && target.is_typed() => {
            Ok(Some((read["value"].take(), homes(&response))))
        }
        Ok(count) if response.status() == 200 => Ok(Some((count, homes(&response)))),
        // The Riak API returns 403 for a bucket type without a data type.
        _ if response.status() == 404 || (response.status() == 403 && target.is_typed()) => Ok(None),
        _ => Err(client.failure_of_riak(&response)),
    }
}

/// Writes the raw bytes to a file or pipe, but escapes them for a terminal, which could interpret them as
/// control sequences.
fn print_value(value: &[u8]) -> Result<()> {
    let mut out = io::stdout().lock();
    let written = if out.is_terminal() {
        let text = UserBytes::from(value.strip_suffix(b"\n").unwrap_or(value));
        writeln!(out, "{text:#}")
    } else {
        out.write_all(value)
    };

    match written.and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(anyhow!("cannot write the value: {error}"))
        }
        _ => Ok(()),
    }
}

fn print_sibling(version: &Version) {
    let text = |name| UserBytes::from(header(&version.headers, name).unwrap_or_default().as_bytes());
    let vtag = vtag_of(version);
    let modified = text("last-modified");

    if is_deleted(version) {
        print_line(&format!("--- {vtag}  {modified}  deleted"));
    } else {
        let content_type = text("content-type");
        let value = UserBytes::from(&version.value[..]);
        print_line(&format!("--- {vtag}  {modified}  {content_type}\n{value:#}"));
    }
}

fn vtag_of(version: &Version) -> &str {
    header(&version.headers, "etag")
        .unwrap_or_default()
        .trim_matches('"')
}

fn is_deleted(version: &Version) -> bool {
    version.headers.contains_key("x-riak-deleted")
}

fn version_json(version: &Version) -> Value {
    let Version { headers, value } = version;
    json!({
        "value": (!is_deleted(version)).then(|| UserBytes::from(&value[..])),
        "deleted": is_deleted(version),
        "content_type": header(headers, "content-type"),
        "content_encoding": header(headers, "content-encoding"),
        "vtag": vtag_of(version),
        "last_modified": header(headers, "last-modified"),
        "expires": header(headers, "x-cartwheel-expires"),
        "meta": headers_with_prefix(headers, "x-riak-meta-"),
        "indexes": headers_with_prefix(headers, "x-riak-index-"),
        "omitted": header(headers, "x-cartwheel-omitted").and_then(|count| count.parse::<u64>().ok()),
    })
}

/// Returns the headers that start with `prefix`, by the rest of their names. Repeated headers are joined.
fn headers_with_prefix(headers: &HeaderMap, prefix: &str) -> Map<String, Value> {
    let mut fields = Map::new();
    for name in headers.keys() {
        if let Some(field) = name.as_str().strip_prefix(prefix) {
            let values: Vec<_> = headers.get_all(name).iter().map(HeaderValue::as_bytes).collect();
            fields.insert(field.into(), json!(UserBytes(values.join(&b", "[..]))));
        }
    }
    fields
}
