//! `cartwheel import` merges an export file into a cluster. It stops at the first invalid line, after
//! importing all earlier lines.

use std::path::PathBuf;
use std::process::ExitCode;

use cartwheel_node::TypeRequest;
use cartwheel_node::data::{ImportOutcome, ImportRequest, KEYS_PER_REQUEST_MAX, PropsLine};
use http::Method;
use serde::Serialize;
use serde_json::{Map, json};

use super::export_file::{Line, Reader};
use super::names::bucket_name;
use super::object::bucket_path;
use crate::common::client::Client;
use crate::common::output::{
    BAD_INPUT, counted, print_line, print_progress, progress_bar, report_bad_input, spinner, to_json,
};

/// A batch is sent as soon as it reaches this size.
const BATCH_BYTES_MAX: usize = 2 << 20;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// File written by `cartwheel export`, or `-` for standard input.
    pub file: PathBuf,
    /// Also restore keys that were deleted from this cluster since the export.
    ///
    /// By default they stay deleted, as long as the cluster still has their tombstones.
    #[arg(long)]
    undelete: bool,
}

/// Each key is counted under its [`ImportOutcome`].
#[derive(Default, Serialize)]
struct Summary {
    imported: usize,
    unchanged: usize,
    outdated: usize,
    deleted: usize,
    undeleted: usize,
    expired: usize,
    /// The number of bucket types and buckets whose properties were set from the file.
    props_set: usize,
    warnings: Vec<String>,
    /// Why the import stopped early.
    error: Option<String>,
}

enum Stop {
    BadLine(String),
    Failed(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

struct Import<'a> {
    client: &'a Client,
    file: Reader,
    batch: ImportRequest,
    /// The line number of each line in the batch.
    numbers: Vec<u64>,
    summary: Summary,
}

pub async fn run(client: &Client, args: &Args, file: Reader, json: bool) -> Result<ExitCode, String> {
    let batch = ImportRequest { lines: Vec::new(), undelete: args.undelete };
    let mut import = Import { client, file, batch, numbers: Vec::new(), summary: Summary::default() };
    let (status, error) = match import.merge_file().await {
        Ok(()) => (ExitCode::SUCCESS, None),
        Err(Stop::BadLine(why)) => (BAD_INPUT.into(), Some(why)),
        Err(Stop::Failed(why)) => (ExitCode::FAILURE, Some(why)),
    };
    let summary = Summary { error, ..import.summary };
    summary.warnings.iter().for_each(|warning| print_progress(&format!("cartwheel: warning: {warning}")));
    if json {
        print_line(&to_json(&summary));
    } else if summary.error.is_none() || summary.keys() + summary.props_set > 0 {
        print_line(&summary.text());
    }
    if let Some(why) = &summary.error {
        let advice = if summary.keys() > 0 { "; it is safe to repeat the whole import" } else { "" };
        report_bad_input(&format!("{why}{advice}"));
    }
    Ok(status)
}

impl Import<'_> {
    async fn merge_file(&mut self) -> Result<(), Stop> {
        let bar = match self.file.size {
            Some(size) => progress_bar(Some(size), "{bar:30} {bytes} of {total_bytes}, {msg} ({eta} left)"),
            None => spinner("{bytes}, {msg}"),
        };
        let mut known = None;
        let mut bytes = 0;
        loop {
            let line = match self.file.next() {
                Ok(Some(Line::Key(line))) => line,
                other => {
                    self.send_batch().await?;
                    let Some(Line::Props(line)) = other.map_err(Stop::BadLine)? else { return Ok(()) };
                    let known = match &mut known {
                        Some(known) => known,
                        None => known.insert(self.client.get::<Vec<PropsLine>>("/cartwheel/props").await?),
                    };
                    self.merge_props(line, known).await?;
                    continue;
                }
            };
            bytes += line.versions.len() + line.key.0.len();
            self.batch.lines.push(line);
            self.numbers.push(self.file.line);
            if bytes >= BATCH_BYTES_MAX || self.numbers.len() == KEYS_PER_REQUEST_MAX {
                self.send_batch().await?;
                bytes = 0;
                bar.set_position(self.file.bytes_read);
                bar.set_message(counted(self.summary.keys(), "key"));
            }
        }
    }

    async fn send_batch(&mut self) -> Result<(), Stop> {
        let Some(&first) = self.numbers.first() else { return Ok(()) };
        let outcomes = self.client.post_repeatable("/cartwheel/data/import?expired=true", &self.batch).await;
        let outcomes: Vec<ImportOutcome> =
            outcomes.map_err(|why| format!("{why}; stopped at line {first}"))?;
        self.batch.lines.clear();
        let mut outcomes = outcomes.into_iter();
        for number in self.numbers.drain(..) {
            *match outcomes.next() {
                Some(ImportOutcome::Imported) => &mut self.summary.imported,
                Some(ImportOutcome::Unchanged) => &mut self.summary.unchanged,
                Some(ImportOutcome::Outdated) => &mut self.summary.outdated,
                Some(ImportOutcome::Deleted) => &mut self.summary.deleted,
                Some(ImportOutcome::Undeleted) => &mut self.summary.undeleted,
                Some(ImportOutcome::Expired) => &mut self.summary.expired,
                Some(ImportOutcome::Refused(why)) => return Err(Stop::BadLine(self.file.at(number, &why))),
                None => return Err(format!("{} returned no result for line {number}", self.client).into()),
            } += 1;
        }
        Ok(())
    }

    /// Applies the properties from the file to a bucket or bucket type, unless it already has properties,
    /// which this cluster's clients may rely on.
    async fn merge_props(&mut self, line: PropsLine, known: &mut Vec<PropsLine>) -> Result<(), Stop> {
        let owner = match &line.bucket {
            Some(bucket) => format!("bucket {}", bucket_name(&line.bucket_type, bucket)),
            None => format!("bucket type {}", line.bucket_type),
        };
        let own = known
            .iter()
            .rfind(|entry| (&entry.bucket_type, &entry.bucket) == (&line.bucket_type, &line.bucket));
        let refuse = |why: String| Stop::BadLine(self.file.at(self.file.line, &format!("{owner}: {why}")));
        let needs_activation = line.active == Some(true) && own.is_none_or(|own| own.active == Some(false));
        let needs_change = own.is_none() || needs_activation;
        match own.filter(|own| own.props != line.props) {
            Some(own) => {
                let why = format!("it has {} here, and {} in the file", json!(own.props), json!(line.props));
                let has_other_values =
                    line.bucket.is_none() && own.props.get("datatype") != line.props.get("datatype");
                if has_other_values || needs_activation {
                    return Err(refuse(why));
                }
                self.summary.warnings.push(format!("{owner} keeps its properties: {why}"));
            }
            None if needs_change => {
                let advice = "; change this line, or set other properties here first";
                set_props(self.client, &line).await?.map_err(|why| refuse(why + advice))?;
                self.summary.props_set += 1;
                known.push(line);
            }
            None => {}
        }
        Ok(())
    }
}

/// Sets the properties. A rejection by the cluster is returned as the inner error.
async fn set_props(client: &Client, line: &PropsLine) -> Result<Result<(), String>, String> {
    if let Some(bucket) = &line.bucket {
        let path = bucket_path(&line.bucket_type, bucket) + "/props";
        let headers = [("content-type", "application/json")];
        let body = json!({ "props": line.props }).to_string();
        let response = client.send_with(Method::PUT, &path, &headers, body.into()).await?;
        return match response.status().as_u16() {
            200..300 => Ok(Ok(())),
            400 | 404 => Ok(Err(client.failure_of_riak(&response))),
            _ => Err(client.failure_of_riak(&response)),
        };
    }
    let Ok(name) = String::from_utf8(line.bucket_type.0.clone()) else {
        return Ok(Err("the name is not UTF-8".to_owned()));
    };
    let request = TypeRequest { name, props: line.props.clone() };
    match client.try_post("/cartwheel/types/create", &request).await? {
        Ok(()) if line.active == Some(true) => {
            client.try_post("/cartwheel/types/activate", &TypeRequest { props: Map::new(), ..request }).await
        }
        created => Ok(created),
    }
}

impl Summary {
    fn keys(&self) -> usize {
        self.imported + self.unchanged + self.outdated + self.deleted + self.undeleted + self.expired
    }

    fn text(&self) -> String {
        let others = [
            (self.unchanged, "already present"),
            (self.outdated, "superseded by later writes, which were kept"),
            (self.deleted, "deleted since the export; use --undelete to restore them"),
            (self.undeleted, "undeleted"),
            (self.expired, "expired since the export"),
        ];
        let others = others.iter().filter(|(count, _)| *count > 0);
        let mut lines = vec![format!("imported {}", counted(self.imported, "key"))];
        lines.extend(others.map(|(count, what)| format!("{} {what}", counted(*count, "key"))));
        if self.props_set > 0 {
            lines.push(format!("buckets and bucket types whose properties were set: {}", self.props_set));
        }
        lines.join("\n")
    }
}
