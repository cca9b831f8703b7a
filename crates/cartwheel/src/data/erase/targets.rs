//! Finds the keys that an erasure is about.

use anyhow::{Result, bail, ensure};
use cartwheel_cli::output::warn;
use cartwheel_node::data::UserBytes;
use http::Method;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

use crate::common::client::Client;
use crate::data::doubts::wait_for_hints;
use crate::data::names::{Bucket, NameArgs, Presence, name};
use crate::data::object::{KeyArgs, Target, bucket_path};

#[derive(clap::Args)]
pub struct Args {
    /// Bucket name, as BUCKET or TYPE/BUCKET.
    #[arg(value_parser = name(), requires = "keys", required_unless_present_any = ["other_keys", "index"])]
    bucket: Option<UserBytes>,
    /// Key names.
    #[arg(value_name = "KEY", value_parser = name())]
    keys: Vec<UserBytes>,
    /// Also erase this key of another bucket (can be repeated).
    #[arg(long = "also", num_args = 2, value_names = ["BUCKET", "KEY"], value_parser = name())]
    other_keys: Vec<UserBytes>,
    /// Also erase the keys that an index has for a term, as in `--index orders customer_bin alice` (can be repeated).
    #[arg(long, num_args = 3, value_names = ["BUCKET", "INDEX", "TERM"], value_parser = name())]
    index: Vec<UserBytes>,
    #[command(flatten)]
    names: NameArgs,
}

#[derive(serde::Deserialize)]
struct IndexResult {
    keys: Vec<String>,
}

impl Args {
    pub fn uses_index(&self) -> bool {
        !self.index.is_empty()
    }

    pub async fn targets(&self, client: &Client) -> Result<Vec<Target>> {
        let listed = self
            .bucket
            .iter()
            .flat_map(|bucket| self.keys.iter().map(move |key| (bucket, key)));
        let (others, _) = self.other_keys.as_chunks();

        let mut targets = self.indexed(client).await?;
        let mut unknown = Vec::new();
        for (bucket, name) in listed.chain(others.iter().map(|[bucket, key]| (bucket, key))) {
            let key = KeyArgs {
                bucket: bucket.clone(),
                name: name.clone(),
                names: self.names.clone(),
            };
            match key.find_stored(client).await? {
                Some(stored) => targets.push(stored),
                None => {
                    let target = key.find_for_write(client).await?;
                    unknown.push(target.clone());
                    targets.push(target);
                }
            }
        }
        ensure!(
            !targets.is_empty(),
            "nothing was erased, because no key was found; if an earlier run has deleted the keys, name them with --also"
        );
        check_no_namesakes(client, &unknown, &targets).await?;

        let mut seen = std::collections::BTreeSet::new();
        targets.retain(|target| seen.insert((target.bucket.clone(), target.name.clone())));
        Ok(targets)
    }

    async fn indexed(&self, client: &Client) -> Result<Vec<Target>> {
        if !self.uses_index() {
            return Ok(Vec::new());
        }
        // Once the keys are deleted, no second run could find them.
        let (_, doubts) = wait_for_hints(client).await;
        ensure!(
            doubts.is_empty(),
            "nothing was erased, because the index could miss keys: {}",
            doubts.join("; ")
        );

        let mut targets = Vec::new();
        for [bucket, index, term] in self.index.as_chunks().0 {
            let bucket = self.names.find_bucket(client, bucket).await?;
            let keys = query(client, &bucket, index, term).await?;
            if keys.is_empty() {
                let lacks = format!(
                    "no key in {} has the term {term} in the index {index}",
                    bucket.in_words()
                );
                for other in namesakes(client, &bucket).await? {
                    ensure!(
                        query(client, &other, index, term).await?.is_empty(),
                        "nothing was erased: {lacks}, but one in {other} does; if you mean that bucket, name it so"
                    );
                }
                warn(&lacks);
            }
            targets.extend(keys.into_iter().map(|key| Target {
                bucket: bucket.clone(),
                name: UserBytes(key.into()),
            }));
        }
        Ok(targets)
    }
}

async fn query(client: &Client, bucket: &Bucket, index: &UserBytes, term: &UserBytes) -> Result<Vec<String>> {
    let [index, term] = [index, term].map(|name| percent_encode(&name.0, NON_ALPHANUMERIC));
    let path = format!(
        "{}/index/{index}/{term}",
        bucket_path(&bucket.bucket_type, &bucket.name)
    );
    let response = client.send_empty(Method::GET, &path).await?;
    if !response.status().is_success() {
        return Err(client.failure_of_riak(&response));
    }
    Ok(client.decode::<IndexResult>(&response)?.keys)
}

/// Returns the buckets of other types that have the name of `bucket`.
async fn namesakes(client: &Client, bucket: &Bucket) -> Result<Vec<Bucket>> {
    let active = client
        .props()
        .await?
        .into_iter()
        .filter(|line| line.active == Some(true));
    let types = active
        .map(|line| line.bucket_type)
        .chain([UserBytes::default_type()]);
    let others = types.filter(|bucket_type| *bucket_type != bucket.bucket_type);
    Ok(Vec::from_iter(others.map(|bucket_type| Bucket {
        bucket_type,
        name: bucket.name.clone(),
    })))
}

/// Fails if a key that does not exist has a namesake in a bucket of another type, which the user probably means.
async fn check_no_namesakes(client: &Client, unknown: &[Target], targets: &[Target]) -> Result<()> {
    for key in unknown {
        for bucket in namesakes(client, &key.bucket).await? {
            let namesake = Target {
                bucket,
                name: key.name.clone(),
            };
            if !targets.contains(&namesake)
                && namesake.presence(client).await? == Presence::Present
                && !namesake.read(client, "?fill=never").await?.values().is_empty()
            {
                bail!(
                    "nothing was erased: {key} does not exist, but {namesake} does; if you mean that key, name its \
                     bucket as {}",
                    namesake.bucket
                );
            }
        }
    }
    Ok(())
}
