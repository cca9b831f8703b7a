//! The requests under `/cartwheel/data/`, which process a bucket page by page. The node keeps no state
//! between pages, so a caller can retry any page on any node.

mod import;
mod reads;
mod replace;

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use cartwheel_core::bucket::Bucket;
use cartwheel_core::import::Homes;
use cartwheel_core::listing::{Entry, Listing, ListingError, Query, Span};
use cartwheel_core::{Answer, ClientError, ClientOp, Key, Quorum, ReadOptions, WriteOptions};
use cartwheel_riak::ErrorCode;
use cartwheel_riak::serve::{Failure, Reply, Step};
use http::Method;
use http::request::Parts;
use tokio::sync::oneshot;

use super::admin::{json, no_such_page, not_allowed, parse_up_to, render, status_of};
use super::body::RequestBody;
use super::{RequestFailure, Response};
use crate::admin::data::{
    BucketSize, ImportOutcome, ImportRequest, KEYS_PER_REQUEST_MAX, KeyLine, LINE_BYTES_MAX, PARTIAL_QUERY,
    Page, PageRequest, ROW_BYTES_MAX, ReplaceRequest, UserBytes, bucket_of,
};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::key_size::size_of_key;
use crate::clients::api::{ClientApi, new_request_id};
use crate::clients::audit::AuditLine;
use crate::clients::connection::ClientConnection;
use crate::clients::listing::ListingParts;
use crate::clients::memory::COPIES;
use crate::security::{Access, Action, Principal, Reauthorization, Scope};
use crate::server::ClientCall;
use crate::server::health::has_lost_data;

/// Large enough for the longest names, even if JSON escapes every byte.
const PAGE_REQUEST_BYTES_MAX: usize = 512 << 10;
/// A request for records can also have a question about a Merkle tree.
const BACKUP_REQUEST_BYTES_MAX: usize = 2 * PAGE_REQUEST_BYTES_MAX;
/// A page is full once its values reach this size.
const PAGE_BYTES_MAX: usize = 4 << 20;
/// A page of names is full once they reach this size.
const NAMES_BYTES_MAX: usize = 1 << 20;
/// The maximum number of concurrent gets or puts per request.
const CALLS_MAX: usize = 256;
/// The number of keys that a page of values lists first, to learn their size.
const FIRST_NAMES: usize = 16;
/// A page of values is full after this long, so that a slow disk does not time it out.
const PAGE_TIME: Duration = Duration::from_secs(2);
/// A page of values is full once it has read this many keys.
const PAGE_KEYS_MAX: usize = 4_096;

/// The content of a [`Page`].
struct Listed<T> {
    found: T,
    next: Option<UserBytes>,
    partial: bool,
}

impl<T: serde::Serialize> Listed<T> {
    fn respond(self, data_lost: bool) -> Result<Response, AdminError> {
        json(&Page {
            found: self.found,
            next: self.next,
            partial: self.partial,
            data_lost,
        })
    }
}

impl ClientConnection {
    /// `path` is the path after `/cartwheel/data/`.
    pub(super) async fn handle_data_request(
        &self,
        head: &Parts,
        path: &str,
        body: &mut RequestBody,
        principal: &Principal,
    ) -> Result<Response, RequestFailure> {
        let action = match path {
            "buckets" => Action::ListBuckets,
            "keys" => Action::ListKeys,
            "size" | "export" => Action::ReadBucket,
            "delete" => Action::DeleteKeys,
            "import" => Action::WriteObject,
            "replace" => Action::WriteAndReadObject,
            "backup-header" | "backup-page" => Action::DownloadBackup,
            _ => return Err(no_such_page(&format!("data/{path}")).into()),
        };
        if head.method != Method::POST {
            return Ok(not_allowed("POST"));
        }

        let bodies = &self.api.bodies;
        match path {
            "import" => {
                // An import stores versions with the dots in the file, as if other nodes had written them, so
                // the permission to write is not enough.
                principal.authorize(&Access::to(Action::Administer))?;
                let (request, _memory): (ImportRequest, _) =
                    parse_up_to(bodies, head, body, LINE_BYTES_MAX).await?;
                admit_lines(principal, action, &request.lines)?;
                self.audit_lines(principal, "data/import", &request.lines, None);

                let mut outcomes = self.import(request).await?;
                // A caller that does not ask for `Expired` may not understand it.
                if head.uri.query() != Some("expired=true") {
                    report_expired_as_deleted(&mut outcomes);
                }
                Ok(json(&outcomes)?)
            }
            "replace" => {
                principal.authorize(&Access::to(Action::Administer))?;
                // Only an export has records that are larger than one value. A request has the rows in base64.
                let is_plain = head.uri.query() == Some("plain=true");
                let bytes_max = if is_plain {
                    ROW_BYTES_MAX / 2 * 3
                } else {
                    LINE_BYTES_MAX
                };
                let (request, _memory): (ReplaceRequest, _) =
                    parse_up_to(bodies, head, body, bytes_max).await?;
                admit_lines(principal, action, &request.lines)?;
                let name = match (request.dry_run, request.window) {
                    (true, _) => "data/preview",
                    (false, Some(_)) => "data/rollback",
                    (false, None) => "data/import",
                };
                let details = request.window.map(|window| {
                    let keep_both = request.keep_both;
                    serde_json::json!({ "window": window, "keep_both": keep_both }).to_string()
                });
                self.audit_lines(principal, name, &request.lines, details.as_deref());
                Ok(json(&self.replace(&request).await?)?)
            }
            "backup-header" => {
                principal.authorize(&Access::to(action))?;
                Ok(self.api.backup_header().await?)
            }
            "backup-page" => {
                principal.authorize(&Access::to(action))?;
                let line = AuditLine::new(principal, &self.origin, "data/download", &Scope::Any);
                self.api.bulk_actions.log(&line);
                let (request, _memory) = parse_up_to(bodies, head, body, BACKUP_REQUEST_BYTES_MAX).await?;
                self.memory.reserve(COPIES * bodies.body_bytes_max).await?;
                Ok(self.api.backup_page(request).await?)
            }
            _ => {
                let (request, _) = parse_up_to(bodies, head, body, PAGE_REQUEST_BYTES_MAX).await?;
                // Not a field of the request, which a node of an earlier release would reject.
                let pr = (head.uri.query() == Some(PARTIAL_QUERY)).then_some(Quorum::One);
                self.handle_page_request(request, pr, path, action, principal)
                    .await
            }
        }
    }

    fn audit_lines(&self, principal: &Principal, action: &str, lines: &[KeyLine], details: Option<&str>) {
        let buckets = BTreeSet::from_iter(lines.iter().map(|line| (&line.bucket_type, &line.bucket)));
        for (bucket_type, name) in buckets {
            let scope = Scope::Bucket(Bucket {
                bucket_type: bucket_type.0.clone(),
                name: name.0.clone(),
            });
            let mut line = AuditLine::new(principal, &self.origin, action, &scope);
            if let Some(details) = details {
                line = line.with_details(details.to_owned());
            }
            self.api.bulk_actions.log(&line);
        }
    }

    /// Lists a page of names, and then exports, measures or deletes those keys if the request asks for that.
    async fn handle_page_request(
        &self,
        request: PageRequest,
        pr: Option<Quorum>,
        path: &str,
        action: Action,
        principal: &Principal,
    ) -> Result<Response, RequestFailure> {
        let access = match (bucket_of(&request), action) {
            (None, Action::ListBuckets) => Access::to_type(action, request.bucket_type.0.clone()),
            (Some(bucket), _) if action != Action::ListBuckets => Access::to_bucket(action, bucket),
            _ => {
                let why = "`buckets` takes no bucket, and every other request needs a bucket";
                return Err(AdminError::invalid(why).into());
            }
        };
        principal.authorize(&access)?;
        let line = AuditLine::new(principal, &self.origin, &format!("data/{path}"), &access.scope);
        if action != Action::DeleteKeys {
            self.api.bulk_actions.log(&line);
        }

        let reauthorization =
            || Reauthorization::new(&self.api.gate, &self.origin, principal, access.clone());

        let data_lost = self.api.ask(has_lost_data).await?;
        let Some(bucket) = bucket_of(&request).filter(|_| action != Action::ListKeys) else {
            let names = self.list_names(&request, pr, KEYS_PER_REQUEST_MAX, reauthorization());
            return Ok(names.await?.respond(data_lost)?);
        };

        let Listed { found, next, partial } = self.read_page(&bucket, request, pr, reauthorization).await?;
        if path == "export" {
            let lines = found
                .into_iter()
                .map(|(key, answer)| KeyLine::encode(&key, answer.siblings));
            let lines: Result<Vec<KeyLine>, _> = lines.collect();
            let found = lines.map_err(|error| AdminError::invalid(error.to_string()))?;
            return Ok(Listed { found, next, partial }.respond(data_lost)?);
        }

        if action == Action::DeleteKeys && !found.is_empty() {
            // Every page is logged, so that the lines show the window for a rollback.
            line.with_details(serde_json::json!({ "keys": found.len() }).to_string())
                .log();
            self.delete_all(&found).await?;
        }
        let mut size = BucketSize::default();
        for (_, answer) in found {
            size += size_of_key(answer);
        }
        Ok(Listed {
            found: size,
            next,
            partial,
        }
        .respond(data_lost)?)
    }

    /// Lists a page of a bucket's keys, or of a type's buckets.
    async fn list_names(
        &self,
        request: &PageRequest,
        pr: Option<Quorum>,
        limit: usize,
        reauthorization: Reauthorization,
    ) -> Result<Listed<Vec<UserBytes>>, RequestFailure> {
        check_name_lengths(request)?;

        let prefix = request.prefix.clone().map_or_else(Vec::new, |prefix| prefix.0);
        let listing = page_listing(request, &prefix, limit, pr);

        let failed = |error| -> RequestFailure {
            match error {
                ListingError::NoType => {
                    AdminError::new(AdminErrorKind::NotFound, no_type(&request.bucket_type.0)).into()
                }
                _ => {
                    let refused = AdminError::new(AdminErrorKind::Unavailable, error.to_string());
                    ErrorCode::from(&error)
                        .add_to(render(status_of(&refused), &refused))
                        .into()
                }
            }
        };
        let mut parts = ListingParts::begin(&self.api, reauthorization, listing, None)
            .await
            .map_err(failed)?;
        let mut found: Vec<UserBytes> = Vec::new();
        let mut bytes = 0;
        while bytes < NAMES_BYTES_MAX
            && let Some(part) = parts.next().await?
        {
            let entries = part.map_err(failed)?;
            bytes += entries.iter().map(Entry::bytes).sum::<usize>();
            found.extend(entries.iter().map(|entry| entry.key[..].into()));
        }

        // The listing runs past the prefix, so a full page is still the last if no more names can match.
        let is_full = found.len() == limit || bytes >= NAMES_BYTES_MAX;
        let next = match found.last() {
            Some(last) if is_full && may_follow(last, &prefix) => Some(last.clone()),
            _ => None,
        };
        found.retain(|name| name.0.starts_with(&prefix));
        let partial = parts.is_partial;
        Ok(Listed { found, next, partial })
    }

    /// Lists and reads keys until the page is full, skipping keys that have since been deleted. It lists only
    /// about as many as fit, because the next page must list the others again.
    async fn read_page(
        &self,
        bucket: &Bucket,
        mut request: PageRequest,
        pr: Option<Quorum>,
        reauthorization: impl Fn() -> Reauthorization,
    ) -> Result<Listed<Vec<(Key, Answer)>>, RequestFailure> {
        self.reserve_page().await?;
        let began = tokio::time::Instant::now();
        let mut found = Vec::new();
        let mut listed = VecDeque::new();
        let mut has_more_names = true;
        let mut partial = false;
        let mut keys_read = 0;
        let mut bytes = 0;
        let mut last = None;

        loop {
            if listed.is_empty() && has_more_names {
                let limit = keys_that_fit(keys_read, bytes).clamp(FIRST_NAMES, PAGE_KEYS_MAX);
                let names = self.list_names(&request, pr, limit, reauthorization()).await?;
                listed.extend(
                    names
                        .found
                        .iter()
                        .map(|name| Key::typed(&bucket.bucket_type, &bucket.name, &name.0)),
                );
                partial |= names.partial;
                has_more_names = names.next.is_some();
                request.after = names.next;
            }

            let count = next_batch_size(keys_read, bytes).min(listed.len());
            let room = (keys_read > 0).then(|| PAGE_BYTES_MAX - bytes);
            let answers = self
                .read_listed(&listed.make_contiguous()[..count], room, partial)
                .await?;
            let has_no_room = answers.is_empty() && count > 0;
            for (key, answer) in listed.drain(..answers.len()).zip(answers) {
                bytes += answer.siblings.memory_bytes() as usize + key.key().len();
                keys_read += 1;
                last = Some(key.key().into());
                if answer.siblings.is_found() {
                    found.push((key, answer));
                }
            }

            let is_full = has_no_room
                || bytes >= PAGE_BYTES_MAX
                || keys_read >= PAGE_KEYS_MAX
                || began.elapsed() >= PAGE_TIME;
            if is_full || (listed.is_empty() && !has_more_names) {
                let next = if listed.is_empty() { request.after } else { last };
                return Ok(Listed { found, next, partial });
            }
        }
    }

    /// Reads the first of `keys`, as many as fit in `room`, or in an empty page if that is `None`.
    async fn read_listed(
        &self,
        keys: &[Key],
        room: Option<usize>,
        is_partial: bool,
    ) -> Result<Vec<Answer>, AdminError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let read = async |keys: &[Key], options, room| {
            let gets = gets_of(keys, options);
            match room {
                Some(room) => self.read_more(&gets, room).await,
                None => self.read_first(&gets).await,
            }
        };
        let any_copy = ReadOptions {
            r: Quorum::One,
            pr: None,
            notfound_ok: Some(false),
            ..Homes::Majority.read_options()
        };

        let mut answers = match read(keys, Homes::Majority.read_options(), room).await {
            Err(_) if is_partial => return read(keys, any_copy, room).await,
            answers => answers?,
        };
        for index in 0..answers.len() {
            if answers[index].siblings.is_empty() {
                // The home that listed the key may be the only one that has it so far.
                let held: u64 = answers.iter().map(|answer| answer.siblings.memory_bytes()).sum();
                let left = room.unwrap_or(PAGE_BYTES_MAX).saturating_sub(held as usize);
                let left = if index == 0 { room } else { Some(left) };
                let Some(answer) = read(&keys[index..=index], any_copy, left).await?.pop() else {
                    answers.truncate(index);
                    break;
                };
                answers[index] = answer;
            }
        }
        Ok(answers)
    }

    /// Deletes each key with the context of its read, so later writes survive.
    async fn delete_all(&self, found: &[(Key, Answer)]) -> Result<(), AdminError> {
        let delete = |(key, answer): &(Key, Answer)| (key.clone(), answer.delete(WriteOptions::default()));
        for batch in found.chunks(CALLS_MAX) {
            self.run_all(batch.iter().map(delete).collect()).await?;
        }
        Ok(())
    }

    /// Runs the operations concurrently. The answers contain the versions as the core returns them, with data
    /// types unmerged.
    async fn run_all(&self, ops: Vec<(Key, ClientOp)>) -> Result<Vec<Answer>, AdminError> {
        let steps = ops
            .into_iter()
            .map(|(key, op)| Step::new(new_request_id(), &key, op, None))
            .collect();
        self.run_each(steps).await?.into_iter().collect()
    }

    /// Like [`Self::run_all`], but returns the result of each step.
    async fn run_each(&self, steps: Vec<Step>) -> Result<Vec<Result<Answer, AdminError>>, AdminError> {
        let keys: Vec<Key> = steps.iter().map(|step| step.key.clone()).collect();
        let results = keys.iter().zip(self.call_each(steps).await?);
        Ok(results
            .map(|(key, result)| answer_of(&self.api, key, result))
            .collect())
    }

    async fn call_each(&self, steps: Vec<Step>) -> Result<Vec<Result<Reply, Failure>>, AdminError> {
        let mut responses = Vec::new();
        for step in steps {
            let (answer, response) = oneshot::channel();
            responses.push(response);
            let call = ClientCall {
                // A sloppy read could miss a key, which would then be neither exported nor deleted.
                step: step.without_sloppy_read(),
                socket: self.socket.clone(),
                answer,
                received_at: tokio::time::Instant::now(),
            };
            self.api
                .client_calls
                .send(call)
                .await
                .map_err(|_| AdminError::stopping())?;
        }

        let mut results = Vec::new();
        for response in responses {
            results.push(response.await.map_err(|_| AdminError::stopping())?);
        }
        Ok(results)
    }
}

fn gets_of(keys: &[Key], options: ReadOptions) -> Vec<(Key, ReadOptions)> {
    keys.iter().map(|key| (key.clone(), options)).collect()
}

fn answer_of(api: &ClientApi, key: &Key, result: Result<Reply, Failure>) -> Result<Answer, AdminError> {
    match result {
        Ok(reply) => Ok(reply.answer),
        Err(Failure { error, .. }) => {
            let why = api
                .full_disk_message((&error).into())
                .unwrap_or_else(|| error.to_string());
            Err(AdminError::new(kind_of(&error), format!("{key}: {why}")))
        }
    }
}

fn report_expired_as_deleted(outcomes: &mut [ImportOutcome]) {
    for outcome in outcomes {
        if *outcome == ImportOutcome::Expired {
            *outcome = ImportOutcome::Deleted;
        }
    }
}

fn page_listing(request: &PageRequest, prefix: &[u8], limit: usize, pr: Option<Quorum>) -> Listing {
    let query = match bucket_of(request) {
        Some(bucket) => Query::Keys {
            bucket,
            span: Span {
                from: prefix.to_vec().into(),
                to: None,
            },
        },
        None => Query::Buckets {
            bucket_type: request.bucket_type.0.clone().into(),
        },
    };
    let after = request.after.clone().map(|after| Entry {
        term: Vec::new().into(),
        key: after.0.into(),
    });
    Listing {
        query,
        after,
        limit: Some(limit as u32),
        timeout: None,
        pr,
    }
}

/// Returns how many keys to read next for a page that is not full yet. Value sizes are unknown until they are
/// read, so each batch at most quadruples the number of keys read so far: the batches have 1, 3, 12 and then
/// 48 keys if the values are small.
fn next_batch_size(keys_read: usize, bytes_read: usize) -> usize {
    keys_that_fit(keys_read, bytes_read)
        .min(3 * keys_read)
        .clamp(1, CALLS_MAX)
}

/// Returns how many more keys a page can take, if they have the average size of those so far.
fn keys_that_fit(keys_read: usize, bytes_read: usize) -> usize {
    let by_size = ((PAGE_BYTES_MAX - bytes_read) * keys_read).div_ceil(bytes_read.max(1));
    by_size.min(PAGE_KEYS_MAX.saturating_sub(keys_read))
}

fn check_name_lengths(request: &PageRequest) -> Result<(), AdminError> {
    let names = [
        Some(&request.bucket_type),
        request.bucket.as_ref(),
        request.prefix.as_ref(),
        request.after.as_ref(),
    ];
    for name in names.into_iter().flatten() {
        if name.0.len() > cartwheel_wire::limits::KEY_BYTES_MAX {
            return Err(AdminError::invalid("a name is longer than any key can be"));
        }
    }
    Ok(())
}

/// Checks that `principal` may perform `action` on each line's bucket, and that the lines are not too many.
fn admit_lines(principal: &Principal, action: Action, lines: &[KeyLine]) -> Result<(), RequestFailure> {
    for line in lines {
        let bucket = Bucket {
            bucket_type: line.bucket_type.0.clone(),
            name: line.bucket.0.clone(),
        };
        principal.authorize(&Access::to_bucket(action, bucket))?;
    }

    if lines.len() > KEYS_PER_REQUEST_MAX {
        let why = format!("{} lines; the limit is {KEYS_PER_REQUEST_MAX}", lines.len());
        return Err(AdminError::invalid(why).into());
    }
    Ok(())
}

/// Returns whether names with `prefix` can come after `name`.
fn may_follow(name: &UserBytes, prefix: &[u8]) -> bool {
    name.0.starts_with(prefix) || name.0[..] < *prefix
}

fn no_type(name: &[u8]) -> String {
    format!("there is no active bucket type {}", UserBytes::from(name))
}

/// Returns the [`AdminError`] kind. Callers retry on `unavailable`, so use it only where a retry can succeed.
fn kind_of(error: &ClientError) -> AdminErrorKind {
    match error {
        ClientError::Overloaded { .. }
        | ClientError::Timeout { .. }
        | ClientError::QuorumUnmet { .. }
        | ClientError::Unfit(_)
        | ClientError::NotAMember
        | ClientError::StorageFailed => AdminErrorKind::Unavailable,
        ClientError::NoType => AdminErrorKind::NotFound,
        ClientError::Invalid(_) | ClientError::Refused(_) | ClientError::SiblingsTooLarge { .. } => {
            AdminErrorKind::Invalid
        }
    }
}
