//! `cartwheel put` and `cartwheel delete`. Both replace only the versions that they have read, so a
//! concurrent write survives.

mod metadata;

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Error, Result, anyhow, bail};
use bytes::Bytes;
use cartwheel_cli::output::{counted, print_line, print_progress, print_success, to_json};
use cartwheel_node::data::VALUE_BYTES_MAX;
use http::{HeaderName, HeaderValue, Method};
use serde_json::{Value, json};

use self::metadata::{BINARY, Metadata, TEXT};
use super::get::read_data_type;
use super::object::{KeyArgs, NOT_FOUND, Object, Target, is_not_found, query, quorum};
use crate::common::client::{Client, NoResponse};
use crate::common::duration::seconds;

#[derive(clap::Args)]
#[group(skip)]
pub struct PutArgs {
    #[command(flatten)]
    target: KeyArgs,
    /// Value to write.
    #[arg(
        required_unless_present = "file",
        conflicts_with = "file",
        allow_negative_numbers = true
    )]
    value: Option<OsString>,
    /// Read the value from this file, or from standard input if `-`.
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// Content type of the value. Defaults to text/plain, or application/octet-stream with --file.
    #[arg(long, value_name = "TYPE", value_parser = header_value)]
    content_type: Option<String>,
    /// Add an index entry, such as owner_bin=alice or age_int=7 (can be repeated).
    #[arg(long, value_name = "NAME=TERM", value_parser = index_entry)]
    index: Vec<(String, String)>,
    /// Add a metadata field (can be repeated).
    #[arg(long, value_name = "NAME=VALUE", value_parser = pair)]
    meta: Vec<(String, String)>,
    /// Expire the value after this time, such as 90 (seconds) or 1h; 0 means no expiry. Defaults to the
    /// bucket's setting.
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>)]
    ttl: Option<u32>,
    /// Keep the key's index entries, metadata, links, content type and expiry, except those that other options
    /// set.
    #[arg(long, conflicts_with_all = ["blind", "drop_metadata"])]
    keep_metadata: bool,
    /// Drop them instead. Without either option, a put fails if it would drop any.
    #[arg(long)]
    drop_metadata: bool,
    /// Write without reading the key first. If the bucket allows siblings, an existing value is kept as a
    /// sibling. Otherwise it is replaced, with its metadata and expiry.
    #[arg(long, conflicts_with = "vclock")]
    blind: bool,
    #[command(flatten)]
    options: WriteArgs,
}

#[derive(clap::Args)]
#[group(skip)]
pub struct DeleteArgs {
    #[command(flatten)]
    target: KeyArgs,
    #[command(flatten)]
    options: WriteArgs,
}

#[derive(clap::Args)]
struct WriteArgs {
    /// Only replace the versions covered by this vclock, as printed by `get --json`.
    #[arg(long, value_parser = header_value)]
    vclock: Option<String>,
    /// Write quorum: a number of nodes, `one`, `quorum` or `all`. Defaults to the bucket's setting.
    #[arg(short, long, value_name = "QUORUM", value_parser = quorum)]
    w: Option<String>,
}

fn header_value(text: &str) -> Result<String, &'static str> {
    HeaderValue::from_str(text)
        .map(|_| text.to_owned())
        .map_err(|_| "control characters are not allowed")
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected = after the name")?;
    HeaderName::try_from(name).map_err(|_| "the name must be a valid HTTP header name")?;
    Ok((name.to_owned(), header_value(value)?))
}

fn index_entry(text: &str) -> Result<(String, String), &'static str> {
    let (name, term) = pair(text)?;
    if term.contains(", ") || term.contains(",\t") || term.trim_ascii() != term {
        return Err(
            "HTTP cannot store a term with a space after a comma or at its ends; for several terms, \
             repeat --index",
        );
    }
    Ok((name, term))
}

impl PutArgs {
    pub fn value(&self) -> Result<Bytes> {
        let Some(path) = &self.file else {
            return Ok(Bytes::copy_from_slice(
                self.value.as_deref().unwrap_or_default().as_bytes(),
            ));
        };

        let mut value = Vec::new();
        let read = if path.as_os_str() == "-" {
            io::stdin().take(VALUE_BYTES_MAX + 1).read_to_end(&mut value)
        } else {
            File::open(path).and_then(|file| file.take(VALUE_BYTES_MAX + 1).read_to_end(&mut value))
        };
        let bytes = read.map_err(|error| anyhow!("{}: cannot read: {error}", path.display()))?;
        if bytes as u64 > VALUE_BYTES_MAX {
            bail!(
                "{}: value is too large: the limit is {VALUE_BYTES_MAX} bytes",
                path.display()
            );
        }
        Ok(value.into())
    }

    /// Returns what the options say about the value.
    fn attributes(&self) -> Attributes {
        let mut headers = Vec::new();
        if let Some(content_type) = &self.content_type {
            headers.push(("content-type".to_owned(), content_type.clone()));
        }
        // A node accepts only so many headers.
        let mut indexes: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for (name, term) in &self.index {
            indexes.entry(name).or_default().insert(term);
        }
        for (name, terms) in indexes {
            headers.push((format!("x-riak-index-{name}"), Vec::from_iter(terms).join(", ")));
        }
        for (name, value) in &self.meta {
            headers.push((format!("x-riak-meta-{name}"), value.clone()));
        }
        Attributes {
            headers,
            expiry: self.ttl.map(|ttl| format!("ttl={ttl}")),
        }
    }
}

/// What a put stores besides the value.
struct Attributes {
    headers: Vec<(String, String)>,
    /// A query parameter.
    expiry: Option<String>,
}

pub async fn put(client: &Client, args: &PutArgs, value: Bytes, json: bool) -> Result<ExitCode> {
    let target = &args.target.find_for_write(client).await?;
    args.target.check_no_new_lookalike(client, target).await?;

    let not_written = |why| anyhow!("{why}; nothing was written");
    let mut datatype = None;
    if target.is_typed() {
        let props = props_of_bucket(client, target).await.map_err(not_written)?;
        datatype = props["datatype"].as_str().map(str::to_owned);
    }
    let found = read_before_put(client, target, args).await?;

    // The content type alone is not enough, because a plain value may have that of a data type.
    if datatype.is_none()
        && let Some(kind) = found.as_ref().and_then(Object::datatype)
        && !matches!(read_data_type(client, target, "?fill=never").await, Ok(None))
    {
        datatype = Some(kind.to_owned());
    }
    if let Some(kind) = datatype {
        let path = target.data_type_path();
        bail!("{target} is a {kind} and cannot hold a plain value; POST an update to {client}{path}");
    }

    let mut attributes = args.attributes();
    if let Some(found) = found.as_ref().filter(|found| !found.values().is_empty()) {
        if args.keep_metadata {
            attributes.inherit(found, &value).map_err(|why| {
                anyhow!("the metadata of {target} cannot be kept, because {why}; nothing was written. Set it with \
                     options, or use --drop-metadata")
            })?;
        } else if !args.drop_metadata {
            attributes.check_drops_nothing(client, target, found).await?;
        }
    }

    let (vclock, replaced) = match (&args.options.vclock, found) {
        (None, Some(found)) => (found.vclock, Some(found.versions.len())),
        (given, _) => (given.clone(), None),
    };
    let bytes = value.len();
    send_put(client, target, args, &attributes, vclock.as_deref(), value).await?;

    if json {
        let report = target.json(json!({ "bytes": bytes, "replaced": replaced }));
        return print_success(&to_json(&report));
    }
    let mut text = format!("wrote {} to {target}", counted(bytes, "byte"));
    if let Some(count @ 1..) = replaced {
        text += &format!(", replacing {}", counted(count, "version"));
    }
    print_success(&text)
}

/// Reads the key, unless the put needs neither its context nor its metadata.
async fn read_before_put(client: &Client, target: &Target, args: &PutArgs) -> Result<Option<Object>> {
    let has_context = args.options.vclock.is_some();
    if args.blind || (has_context && args.drop_metadata) {
        return Ok(None);
    }

    let found = if has_context && !args.keep_metadata {
        target.read_if_permitted(client, "?fill=never").await
    } else {
        target.read(client, "?fill=never").await.map(Some)
    };
    let option = if has_context { "--drop-metadata" } else { "--blind" };
    found.map_err(|why| anyhow!("{why}; nothing was written. With {option}, put does not read the key first"))
}

impl Attributes {
    /// Adds those of `found` that are not set.
    fn inherit(&mut self, found: &Object, value: &[u8]) -> Result<()> {
        let metadata = Metadata::of(&found.values(), &self.headers);
        self.headers.extend(metadata.to_headers(value)?);

        // The bucket's time to live must not end a value that had no expiry.
        self.expiry.get_or_insert(match metadata.expires_at {
            Some(time) => format!("expires_at={time}&keep_expiry=true"),
            None => "ttl=0".to_owned(),
        });
        Ok(())
    }

    async fn check_drops_nothing(&self, client: &Client, target: &Target, found: &Object) -> Result<()> {
        let mut metadata = Metadata::of(&found.values(), &self.headers);
        if metadata.expires_at.is_some()
            && (self.expiry.is_some() || props_of_bucket(client, target).await?["ttl"].as_u64() > Some(0))
        {
            metadata.expires_at = None;
        }

        let dropped = metadata.in_words();
        if !dropped.is_empty() {
            bail!(
                "nothing was written, because {target} would lose {}; add --keep-metadata or --drop-metadata",
                dropped.join(", ")
            );
        }
        Ok(())
    }
}

async fn send_put(
    client: &Client,
    target: &Target,
    args: &PutArgs,
    attributes: &Attributes,
    vclock: Option<&str>,
    value: Bytes,
) -> Result<()> {
    let mut headers = Vec::from_iter(vclock.map(|vclock| ("x-riak-vclock", vclock)));
    headers.extend(
        attributes
            .headers
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_str())),
    );
    if headers.iter().all(|(name, _)| *name != "content-type") {
        headers.push(("content-type", if args.file.is_some() { BINARY } else { TEXT }));
    }

    let w = args.options.w.as_deref();
    let mut path = target.path("keys") + &query("w", w);
    if let Some(expiry) = &attributes.expiry {
        let separator = if w.is_some() { '&' } else { '?' };
        path += &format!("{separator}{expiry}");
    }

    let response = client
        .send_with(Method::PUT, &path, &headers, value)
        .await
        .map_err(unanswered)?;
    if !response.status().is_success() {
        return Err(failure(client, &response));
    }
    Ok(())
}

/// Returns the bucket's properties, or null if the user may not read them.
async fn props_of_bucket(client: &Client, target: &Target) -> Result<Value> {
    let response = client
        .send_empty(Method::GET, &(target.bucket_path() + "/props"))
        .await?;
    let shown: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    Ok(shown["props"].clone())
}

pub async fn delete(client: &Client, args: &DeleteArgs, json: bool) -> Result<ExitCode> {
    let DeleteArgs {
        target,
        options: WriteArgs { vclock, w },
    } = args;
    let target = &target.find_for_write(client).await?;

    let is_deleted = match vclock {
        Some(vclock) => outcome_of_delete(
            client,
            &send_delete(client, target, w.as_deref(), Some(vclock)).await?,
        )?,
        None => delete_all_versions(client, target, w.as_deref()).await?,
    };

    if json {
        print_line(&to_json(&target.json(json!({ "deleted": is_deleted }))));
    } else if is_deleted {
        let part = if vclock.is_some() {
            "the versions covered by the vclock from "
        } else {
            ""
        };
        print_line(&format!("deleted {part}{target}"));
    } else {
        print_progress(&format!("cartwheel: {target} has no value"));
    }
    Ok(if is_deleted {
        ExitCode::SUCCESS
    } else {
        NOT_FOUND.into()
    })
}

/// Deletes the versions that a read finds. Returns `false` if there is no value among them.
pub async fn delete_all_versions(client: &Client, target: &Target, w: Option<&str>) -> Result<bool> {
    let found = target.read_for_delete(client).await;
    let vclock = match found.map_err(|why| anyhow!("{why}; nothing was deleted"))? {
        Some(found) if found.versions.is_empty() => return Ok(false),
        found => found.and_then(|found| found.vclock),
    };

    let mut response = send_delete(client, target, w, vclock.as_deref()).await?;
    if response.status() == http::StatusCode::CONFLICT {
        // A counter has grown too much since the read. Without a vclock, the node reads it, and keeps its total.
        response = send_delete(client, target, w, None).await?;
    }
    outcome_of_delete(client, &response)
}

async fn send_delete(
    client: &Client,
    target: &Target,
    w: Option<&str>,
    vclock: Option<&str>,
) -> Result<http::Response<Bytes>> {
    let headers = Vec::from_iter(vclock.map(|vclock| ("x-riak-vclock", vclock)));
    let path = target.path("keys") + &query("w", w);
    client
        .send_with(Method::DELETE, &path, &headers, Bytes::new())
        .await
        .map_err(unanswered)
}

/// Returns `false` if the node read the key itself and found no value.
fn outcome_of_delete(client: &Client, response: &http::Response<Bytes>) -> Result<bool> {
    if !response.status().is_success() && !is_not_found(response) {
        return Err(failure(client, response));
    }
    Ok(response.status().is_success())
}

fn unanswered(failure: NoResponse) -> Error {
    if failure.is_sent {
        with_unknown_outcome(&failure.into())
    } else {
        failure.into()
    }
}

fn failure(client: &Client, response: &http::Response<Bytes>) -> Error {
    let why = client.failure_of_riak(response);
    if crate::common::client::may_be_applied(response) {
        with_unknown_outcome(&why)
    } else {
        why
    }
}

fn with_unknown_outcome(why: &Error) -> Error {
    anyhow!("{why}; the write may still take effect")
}
