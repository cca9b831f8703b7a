//! `cartwheel top` shows the largest buckets and keys, and the hottest keys.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use bytes::Bytes;
use cartwheel_cli::output::{counted, print_json_or, quoted, spinner};
use cartwheel_cli::table::Table;
use cartwheel_node::top::{
    Name, ROWS_DEFAULT, ROWS_MAX, SECONDS_DEFAULT, SECONDS_MAX, Sizes, TopReport, Traffic,
};
use clap::value_parser;
use http::Method;
use indicatif::HumanBytes;

use super::names::bucket_name;
use crate::common::client::Client;

/// The exit status if a member is not included.
const INCOMPLETE: u8 = 3;
const NAME_CHARS_MAX: usize = 200;

#[derive(clap::Args)]
pub struct Args {
    /// How long to count requests, and the longest time to read keys.
    #[arg(long, default_value_t = SECONDS_DEFAULT, value_parser = value_parser!(u32).range(1..=i64::from(SECONDS_MAX)))]
    seconds: u32,
    /// The most rows in each table.
    #[arg(long, default_value_t = ROWS_DEFAULT, value_parser = value_parser!(u32).range(1..=i64::from(ROWS_MAX)))]
    rows: u32,
}

pub async fn run(client: &Client, Args { seconds, rows }: &Args, json: bool) -> Result<ExitCode> {
    let mut client = client.clone();
    client.response_timeout += Duration::from_secs((*seconds).into());

    let bar = spinner("reading keys and counting requests");
    let path = format!("/top?seconds={seconds}&rows={rows}");
    let response = client.send(Method::GET, &path, Bytes::new()).await?;
    drop(bar);

    let report: TopReport = client.decode(&response)?;
    print_json_or(json, &report, text);
    Ok(if report.missing.is_empty() {
        ExitCode::SUCCESS
    } else {
        INCOMPLETE.into()
    })
}

fn text(
    TopReport {
        sizes,
        traffic,
        missing,
    }: &TopReport,
) -> String {
    let mut paragraphs = vec![extent_of_sizes(sizes)];
    paragraphs.extend(size_tables(sizes));
    paragraphs.push(extent_of_traffic(traffic));

    let mut hot = Table::new(["reads", "writes", "hottest keys"]);
    for key in &traffic.keys {
        hot.row(&[&key.reads, &key.writes, &printed(&key.name)]);
    }
    if !hot.is_empty() {
        paragraphs.push(hot.to_string());
    }

    for (member, why) in missing {
        paragraphs.push(format!("{member} is not included: {why}"));
    }
    paragraphs.join("\n\n")
}

fn extent_of_sizes(sizes: &Sizes) -> String {
    let keys = counted(sizes.keys_read as usize, "key");
    let mut lines = vec![if sizes.is_sample {
        // Rounded down, so that a sample never reads as 100%.
        let percent = (sizes.share * 1e5).floor() / 1e3;
        format!(
            "sizes: a SAMPLE of {percent}% of the ring, with {keys}, from one replica each\n\
             Bucket sizes are estimates, and larger keys may lie outside the sample. More --seconds read more."
        )
    } else {
        format!("sizes: the whole ring, with {keys}, from one replica each")
    }];

    let of_all = |count: u32| format!("{count} of {} partitions", sizes.partitions);
    if sizes.partitions_without_first_home > 0 {
        lines.push(format!(
            "In {}, the first replica was down or behind, so buckets with a lower n_val can look too small.",
            of_all(sizes.partitions_without_first_home)
        ));
    }
    if sizes.partitions_behind > 0 {
        let partitions = of_all(sizes.partitions_behind);
        lines.push(format!(
            "In {partitions}, the replica that was read may lack writes."
        ));
    }
    if sizes.damaged_records > 0 {
        let records = counted(sizes.damaged_records as usize, "damaged record");
        lines.push(format!("Skipped {records}."));
    }
    if sizes.undercount_max > 0 {
        let bytes = HumanBytes(sizes.undercount_max);
        lines.push(format!(
            "There are too many buckets to count all: each may be up to {bytes} larger."
        ));
    }
    lines.join("\n")
}

fn size_tables(sizes: &Sizes) -> impl Iterator<Item = String> {
    let title = if sizes.is_sample {
        "largest buckets (estimated)"
    } else {
        "largest buckets"
    };
    let mut buckets = Table::new(["size", "keys", title]);
    for bucket in &sizes.buckets {
        buckets.row(&[&HumanBytes(bucket.bytes), &bucket.keys, &printed(&bucket.name)]);
    }

    let title = if sizes.is_sample {
        "largest keys in the sample"
    } else {
        "largest keys"
    };
    let mut keys = Table::new(["size", "siblings", title]);
    for key in &sizes.keys {
        let siblings = if key.has_siblings { "yes" } else { "no" };
        keys.row(&[&HumanBytes(key.bytes), &siblings, &printed(&key.name)]);
    }

    let tables = [buckets, keys].into_iter().filter(|table| !table.is_empty());
    tables.map(|table| table.to_string())
}

fn extent_of_traffic(traffic: &Traffic) -> String {
    if traffic.members.is_empty() {
        return "requests: no member has counted them".to_owned();
    }

    let members = traffic.members.join(", ");
    let line = format!(
        "requests: {} in {} s, at {members}",
        traffic.requests, traffic.seconds
    );
    match traffic.undercount_max {
        0 => line,
        more => {
            format!("{line}\nThere were too many keys to count all: each may have had up to {more} more.")
        }
    }
}

/// Formats a name as the other commands take it, unless it is too long for a table.
fn printed(name: &Name) -> String {
    // A space separates the bucket from the key.
    let word = |name: String| if name.contains(' ') { quoted(&name) } else { name };
    let bucket = word(bucket_name(&name.bucket_type, &name.bucket));
    let whole = match &name.key {
        Some(key) => format!("{bucket} {}", word(key.to_string())),
        None => bucket,
    };
    match whole.char_indices().nth(NAME_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &whole[..end]),
        None => whole,
    }
}
