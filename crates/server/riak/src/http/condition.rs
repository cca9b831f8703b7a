//! Evaluates the preconditions of a request, in the order of RFC 9110, section 13.2.2.
//!
//! To check those of a write or a delete, the node reads the key first. The write then has the condition that the
//! key is still like that, so that only one of several racing writes succeeds.

use std::time::{Duration, SystemTime};

use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Siblings};
use cartwheel_core::{Answer, Condition};
use http::header::{HeaderName, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, StatusCode};

use super::refusal::Refusal;
use super::response::{self, Response};
use super::{fields, object};
use crate::vtag;

const IF_NOT_MODIFIED: &str = "X-Riak-If-Not-Modified";

/// The entity tags from all `If-Match` or `If-None-Match` lines, as they were sent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct EntityTags(Vec<Vec<u8>>);

impl EntityTags {
    fn parse(headers: &HeaderMap, name: &HeaderName) -> Option<Self> {
        if !headers.contains_key(name) {
            return None;
        }

        // A comma inside quotes belongs to its tag.
        let members = headers.get_all(name).iter().flat_map(|line| {
            let mut is_quoted = false;
            line.as_bytes().split(move |byte| {
                is_quoted ^= *byte == b'"';
                *byte == b',' && !is_quoted
            })
        });
        Some(Self(members.map(|tag| tag.trim_ascii().to_vec()).collect()))
    }

    fn has(&self, member: &str) -> bool {
        self.0.iter().any(|tag| tag == member.as_bytes())
    }

    fn match_strongly(&self, etag: Option<&str>) -> bool {
        self.has("*") || etag.is_some_and(|etag| self.has(&format!("\"{etag}\"")))
    }

    /// A tag without quotes counts as weak, because the parts of a multipart response show tags in this form.
    fn match_weakly(&self, etag: Option<&str>) -> bool {
        self.match_strongly(etag)
            || etag.is_some_and(|etag| self.has(&format!("W/\"{etag}\"")) || self.has(etag))
    }
}

/// Parses a date header. Returns `None` for what RFC 9110 says to ignore: an invalid date, or more than one.
fn date(headers: &HeaderMap, name: &HeaderName) -> Option<SystemTime> {
    let mut lines = headers.get_all(name).iter();
    let (Some(line), None) = (lines.next(), lines.next()) else {
        return None;
    };
    let text = line.to_str().ok()?;

    // `httpdate` rejects an incorrect weekday and years before 1970, but such dates must still act as
    // conditions.
    if let Some(date) = parse_ignoring_weekday(text) {
        return Some(date);
    }

    // Any date before 1970 precedes every write, so its exact value does not matter. To validate the rest of
    // the text, parse it with the year 1972, which as a leap year also allows 29 February.
    let year = text
        .split(' ')
        .find(|word| word.len() == 4 && word.parse().is_ok_and(|year: u16| year < 1970))?;
    parse_ignoring_weekday(&text.replace(year, "1972"))?;
    Some(SystemTime::UNIX_EPOCH - Duration::from_secs(1))
}

fn parse_ignoring_weekday(text: &str) -> Option<SystemTime> {
    const WEEKDAYS: [&str; 7] = [
        "Monday",
        "Tuesday",
        "Wednesday",
        "Thursday",
        "Friday",
        "Saturday",
        "Sunday",
    ];

    // Try every weekday, abbreviated if the client's is, until one fits the date.
    let (day, rest) = text.split_at(text.find([',', ' '])?);
    WEEKDAYS.iter().find_map(|name| {
        let name = if day.len() == 3 { &name[..3] } else { name };
        httpdate::parse_http_date(&format!("{name}{rest}")).ok()
    })
}

/// The values that a request's preconditions are compared with.
#[derive(Clone, Copy, Debug, Default)]
struct Resource<'a> {
    exists: bool,
    etag: Option<&'a str>,
    /// In whole seconds. For a deleted key, the time of the delete.
    modified: Option<SystemTime>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Preconditions {
    matches: Option<EntityTags>,
    unmodified_since: Option<SystemTime>,
    none_match: Option<EntityTags>,
    modified_since: Option<SystemTime>,
    /// Whether the request is a read, which gets 304 instead of 412 if the client has the current object.
    is_read: bool,
}

impl Preconditions {
    pub fn for_read(headers: &HeaderMap) -> Self {
        Self {
            modified_since: date(headers, &IF_MODIFIED_SINCE),
            is_read: true,
            ..Self::for_write(headers)
        }
    }

    pub fn for_write(headers: &HeaderMap) -> Self {
        Self {
            matches: EntityTags::parse(headers, &IF_MATCH),
            unmodified_since: date(headers, &IF_UNMODIFIED_SINCE),
            none_match: EntityTags::parse(headers, &IF_NONE_MATCH),
            ..Self::default()
        }
    }

    /// Parses the preconditions of a write that has no vclock to compare, and so rejects
    /// `X-Riak-If-Not-Modified`.
    pub fn for_other_change(headers: &HeaderMap) -> Result<Self, Refusal> {
        if headers.contains_key(IF_NOT_MODIFIED) {
            return Err(Refusal::Condition {
                header: IF_NOT_MODIFIED,
            });
        }
        Ok(Self::for_write(headers))
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the status of the response if a precondition does not hold.
    fn check(&self, resource: Resource<'_>) -> Option<StatusCode> {
        let Resource {
            exists,
            etag,
            modified,
        } = resource;

        let has_changed = match &self.matches {
            Some(tags) => !(exists && tags.match_strongly(etag)),
            None => modified
                .zip(self.unmodified_since)
                .is_some_and(|(modified, since)| modified > since),
        };
        let client_has_it = match &self.none_match {
            Some(tags) => exists && tags.match_weakly(etag),
            None => modified
                .zip(self.modified_since)
                .is_some_and(|(modified, since)| modified <= since),
        };

        if has_changed || (client_has_it && !self.is_read) {
            return Some(StatusCode::PRECONDITION_FAILED);
        }
        client_has_it.then_some(StatusCode::NOT_MODIFIED)
    }

    fn response(&self, resource: Resource<'_>) -> Option<Response> {
        let status = self.check(resource)?;
        Some(match (status, resource.etag) {
            (StatusCode::NOT_MODIFIED, Some(etag)) => object::not_modified(etag),
            _ => response::refused(&Refusal::Precondition(status)),
        })
    }

    /// Returns the condition under which a write of `request` may follow the read that has `found` the key, or the
    /// response if a precondition does not hold. `context` is the client's.
    pub fn condition_after(
        &self,
        request: RequestId,
        context: &Context,
        found: &Answer,
    ) -> Result<Condition, Box<Response>> {
        // Only the core can tell whether an earlier attempt has won. The condition says what may be beside it.
        let is_retry = found.siblings.by_request(request).is_some();
        if !is_retry && let Some(response) = self.refusal(found) {
            return Err(Box::new(response));
        }

        let is_any = |tags: &Option<EntityTags>| tags.as_ref().is_some_and(|tags| tags.has("*"));
        Ok(if is_any(&self.matches) && self.none_match.is_none() {
            Condition::Exists
        } else if is_retry && !is_any(&self.none_match) {
            Condition::NotModified(context.clone())
        } else if is_retry || !found.siblings.is_found() {
            Condition::NoneMatch
        } else {
            Condition::NotModified(found.context())
        })
    }

    /// Returns whether the client has named the versions that it has read by their entity tag.
    pub fn names_versions(&self) -> bool {
        self.matches.as_ref().is_some_and(|tags| !tags.has("*"))
    }

    /// Returns the response if a precondition does not hold for a key.
    pub fn refusal(&self, found: &Answer) -> Option<Response> {
        let etag = etag_of(&found.siblings);
        let latest = found
            .siblings
            .versions()
            .iter()
            .map(|version| version.written_at)
            .max();
        self.response(Resource {
            exists: etag.is_some(),
            etag: etag.as_deref(),
            modified: latest.map(object::modified),
        })
    }

    /// Returns the response if a precondition does not hold for the object that a read would return.
    pub fn refusal_of_object(&self, etag: &str, modified: SystemTime) -> Option<Response> {
        self.response(Resource {
            exists: true,
            etag: Some(etag),
            modified: Some(modified),
        })
    }

    /// Returns the response if a precondition does not hold for a resource that exists but has neither an
    /// entity tag nor a date.
    pub fn refusal_without_tag(&self) -> Option<Response> {
        self.response(Resource {
            exists: true,
            ..Resource::default()
        })
    }
}

/// Returns `None` if the key does not exist.
fn etag_of(siblings: &Siblings) -> Option<String> {
    siblings.is_found().then(|| match siblings.versions() {
        [version] => vtag::of_version(version.dot),
        _ => vtag::of_siblings(siblings),
    })
}

/// Fails if a request that could not honour a condition has one.
pub(super) fn refuse_all(headers: &HeaderMap) -> Result<(), Refusal> {
    let names = [
        "If-Match",
        "If-None-Match",
        "If-Unmodified-Since",
        IF_NOT_MODIFIED,
    ];
    match names.into_iter().find(|name| headers.contains_key(*name)) {
        Some(header) => Err(Refusal::Condition { header }),
        None => Ok(()),
    }
}

/// Parses `X-Riak-If-Not-Modified`, which needs no read before the write.
pub(super) fn not_modified(headers: &HeaderMap) -> Result<Option<Condition>, Refusal> {
    Ok(fields::context(headers, IF_NOT_MODIFIED)?.map(Condition::NotModified))
}

/// Returns the response to a write whose preconditions have stopped holding since the read.
pub(super) fn overtaken() -> Response {
    response::vary_encoding(response::refused(&Refusal::Precondition(
        StatusCode::PRECONDITION_FAILED,
    )))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    /// The columns are a read and a write of the object `t`, and a write of a key that was deleted or never
    /// existed. The object was written, and the key deleted, on 22 November 2026 at 08:36:55.
    const CASES: &str = r#"
        200 200 412 412 If-Match: "t"
        200 200 412 412 If-Match: "s", "t" ,
        200 200 412 412 If-Match: "é"|If-Match: "t"
        200 200 412 412 If-Match: *
        412 412 412 412 If-Match: "é"
        412 412 412 412 If-Match: W/"t"
        412 412 412 412 If-Match: "a,*,b"
        412 412 412 412 If-Match: ,
        304 412 200 200 If-None-Match: *
        304 412 200 200 If-None-Match: W/"t"
        304 412 200 200 If-None-Match: t
        304 412 200 200 If-None-Match: "é"|If-None-Match: "t"
        200 200 200 200 If-None-Match: "a,*,b"
        200 200 200 200 If-Unmodified-Since: Sun, 22 Nov 2026 08:36:55 GMT
        412 412 412 200 If-Unmodified-Since: Sun, 22 Nov 2026 08:36:54 GMT
        412 412 412 200 If-Unmodified-Since: Monday, 22-Nov-26 08:36:54 GMT
        412 412 412 200 If-Unmodified-Since: Sun Nov 22 08:36:54 2026
        412 412 412 200 If-Unmodified-Since: Mon, 01 Jan 1900 00:00:00 GMT
        200 200 200 200 If-Unmodified-Since: yesterday
        200 200 412 412 If-Unmodified-Since: Sun, 22 Nov 2026 08:36:54 GMT|If-Match: "t"
        304 200 200 200 If-Modified-Since: Sun, 22 Nov 2026 08:36:55 GMT
        200 200 200 200 If-Modified-Since: Sun, 22 Nov 2026 08:36:54 GMT
        200 200 200 200 If-Modified-Since: Sun, 22 Nov 2026 08:36:55 GMT|If-Modified-Since: Sun, 22 Nov 2026 08:36:56 GMT
        200 200 200 200 If-Modified-Since: Sun, 22 Nov 2026 08:36:55 GMT|If-None-Match: "s"
        412 412 412 412 If-None-Match: "t"|If-Match: "s""#;

    #[test]
    fn preconditions_follow_rfc_9110() {
        let modified = httpdate::parse_http_date("Sun, 22 Nov 2026 08:36:55 GMT").ok();
        let object = Resource {
            exists: true,
            etag: Some("t"),
            modified,
        };
        let deleted = Resource {
            modified,
            ..Resource::default()
        };
        for case in CASES.trim().lines() {
            let (expected, lines) = case.trim().split_at(16);
            let lines = lines
                .split('|')
                .map(|line| line.split_once(": ").expect("a header"));
            let headers: HeaderMap = lines
                .map(|(name, value)| {
                    (
                        name.parse().expect("a name"),
                        HeaderValue::from_bytes(value.as_bytes()).expect("a value"),
                    )
                })
                .collect();
            let read = Preconditions::for_read(&headers);
            let write = Preconditions::for_write(&headers);
            let statuses = [
                read.check(object),
                write.check(object),
                write.check(deleted),
                write.check(Resource::default()),
            ];
            assert_eq!(
                statuses
                    .map(|status| status.unwrap_or_default().as_u16().to_string())
                    .join(" "),
                expected.trim(),
                "{case}"
            );
        }
    }
}
