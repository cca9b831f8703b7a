//! Handles conditional requests: it compares the object with the copy that a reader already has, and checks the
//! preconditions of a request.
//!
//! To check the preconditions of a write or a delete, the node reads the key first, like Riak. **This is not atomic**: the
//! preconditions of two concurrent requests can both hold.

use std::time::{Duration, SystemTime};

use cartwheel_core::version::Siblings;
use cartwheel_core::{Answer, Condition};
use http::header::{HeaderName, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, StatusCode};

use super::refusal::Refusal;
use super::response::{self, Response};
use super::{fields, object};
use crate::vtag;

/// The entity tags and the date of the copy that a reader already has, from `If-None-Match` and `If-Modified-Since`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CachedCopy {
    etags: Option<Vec<String>>,
    since: Option<SystemTime>,
}

impl CachedCopy {
    pub fn parse(headers: &HeaderMap) -> Self {
        Self { etags: etags(headers, &IF_NONE_MATCH), since: date(headers, &IF_MODIFIED_SINCE) }
    }

    /// Entity tags take precedence over the date.
    pub fn is_current(&self, etag: &str, modified: SystemTime) -> bool {
        match &self.etags {
            Some(tags) => contains_etag(tags, etag),
            None => self.since.is_some_and(|since| modified < since + Duration::from_secs(1)),
        }
    }
}

fn etags(headers: &HeaderMap, name: &HeaderName) -> Option<Vec<String>> {
    let list = headers.get(name)?.to_str().ok()?;
    Some(list.split(',').map(|tag| tag.trim().to_owned()).collect())
}

fn date(headers: &HeaderMap, name: &HeaderName) -> Option<SystemTime> {
    httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok()
}

fn contains_etag(tags: &[String], etag: &str) -> bool {
    let quoted = format!("\"{etag}\"");
    tags.iter().any(|tag| tag == "*" || tag.strip_prefix("W/").unwrap_or(tag) == quoted)
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Preconditions {
    /// `If-Match`: the object must have one of these entity tags. `*`: the key must exist.
    matches: Option<Vec<String>>,
    /// `If-Unmodified-Since`: the object must not have been written after this time.
    unmodified_since: Option<SystemTime>,
    /// `If-None-Match` and `If-Modified-Since`: the object must differ from the client's copy. Otherwise, a write is not
    /// executed.
    cached_copy: CachedCopy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailedPrecondition {
    Failed,
    /// The client has the current object.
    NotModified,
}

impl Preconditions {
    /// Leaves `If-None-Match` and `If-Modified-Since` to [`CachedCopy`].
    pub fn for_read(headers: &HeaderMap) -> Self {
        Self { cached_copy: CachedCopy::default(), ..Self::for_write(headers) }
    }

    pub fn for_write(headers: &HeaderMap) -> Self {
        // The coordinator checks `If-None-Match: *` (see [`for_put`]).
        let any = headers.get(IF_NONE_MATCH).is_some_and(|tags| tags.as_bytes() == b"*");
        let mut cached_copy = CachedCopy::parse(headers);
        cached_copy.etags = cached_copy.etags.filter(|_| !any);
        Self {
            matches: etags(headers, &IF_MATCH),
            unmodified_since: date(headers, &IF_UNMODIFIED_SINCE),
            cached_copy,
        }
    }

    /// Unlike those of a write, these preconditions include `If-None-Match: *`.
    pub fn for_delete(headers: &HeaderMap) -> Self {
        Self { cached_copy: CachedCopy::parse(headers), ..Self::for_write(headers) }
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Returns the precondition that does not hold, if any. `object` contains the entity tag of the object and the time
    /// when it was written. `None`: the key does not exist.
    pub fn check(&self, object: Option<(&str, SystemTime)>) -> Option<FailedPrecondition> {
        let Some((etag, modified)) = object else {
            return self.matches.as_ref().map(|_| FailedPrecondition::Failed);
        };
        let has_other_etag = self.matches.as_ref().is_some_and(|tags| !contains_etag(tags, etag));
        let was_written_later =
            self.unmodified_since.is_some_and(|since| modified >= since + Duration::from_secs(1));
        if has_other_etag || was_written_later {
            return Some(FailedPrecondition::Failed);
        }
        match &self.cached_copy.etags {
            Some(tags) => contains_etag(tags, etag).then_some(FailedPrecondition::Failed),
            None => self.cached_copy.is_current(etag, modified).then_some(FailedPrecondition::NotModified),
        }
    }

    pub fn refusal(&self, found: &Answer) -> Option<Response> {
        let object_tag = etag_of(&found.siblings);
        let object_tag = object_tag.as_ref().map(|(etag, modified)| (etag.as_str(), *modified));
        self.check(object_tag).map(|failed| match (failed, object_tag) {
            (FailedPrecondition::NotModified, Some((etag, _))) => object::not_modified(etag),
            _ => response::plain_page(StatusCode::PRECONDITION_FAILED),
        })
    }
}

/// Returns the entity tag of an object and the time when it was written. `None`: the key does not exist.
fn etag_of(siblings: &Siblings) -> Option<(String, SystemTime)> {
    if !siblings.is_found() {
        return None;
    }
    let etag = match siblings.versions() {
        [version] => vtag::of_version(version.dot),
        _ => vtag::of_siblings(siblings),
    };
    let latest = siblings.versions().iter().map(|version| version.written_at).max()?;
    Some((etag, object::modified(latest)))
}

/// Parses the condition that the coordinator of a put checks. This is not atomic: the conditions of two concurrent puts can
/// both hold.
pub(super) fn for_put(headers: &HeaderMap) -> Result<Option<Condition>, Refusal> {
    if headers.get(IF_NONE_MATCH).is_some_and(|tags| tags.as_bytes() == b"*") {
        return Ok(Some(Condition::NoneMatch));
    }
    Ok(fields::context(headers, "x-riak-if-not-modified")?.map(Condition::NotModified))
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3_600);

    fn preconditions(name: &HeaderName, value: &str) -> Preconditions {
        Preconditions::for_write(&HeaderMap::from_iter([(name.clone(), value.parse().expect("a value"))]))
    }

    #[test]
    fn preconditions_are_checked_against_the_object() {
        let now = httpdate::parse_http_date("Sun, 22 Nov 2026 08:36:55 GMT").expect("a date");
        let object = Some(("t1", now));
        assert!(Preconditions::for_write(&HeaderMap::new()).is_empty());
        for (name, value, with_t1, with_nothing) in [
            (&IF_MATCH, "\"t1\"", None, Some(FailedPrecondition::Failed)),
            (&IF_MATCH, "\"t0\", \"t1\"", None, Some(FailedPrecondition::Failed)),
            (&IF_MATCH, "*", None, Some(FailedPrecondition::Failed)),
            (&IF_MATCH, "\"t2\"", Some(FailedPrecondition::Failed), Some(FailedPrecondition::Failed)),
            (&IF_NONE_MATCH, "\"t1\"", Some(FailedPrecondition::Failed), None),
            (&IF_NONE_MATCH, "\"t2\"", None, None),
            (&IF_UNMODIFIED_SINCE, "Sun, 22 Nov 2026 08:36:55 GMT", None, None),
            (&IF_UNMODIFIED_SINCE, "Sun, 22 Nov 2026 08:36:54 GMT", Some(FailedPrecondition::Failed), None),
            (
                &IF_MODIFIED_SINCE,
                "Sun, 22 Nov 2026 08:36:55 GMT",
                Some(FailedPrecondition::NotModified),
                None,
            ),
            (&IF_MODIFIED_SINCE, "Sun, 22 Nov 2026 08:36:54 GMT", None, None),
        ] {
            let preconditions = preconditions(name, value);
            assert_eq!(preconditions.check(object), with_t1, "{name}: {value}");
            assert_eq!(preconditions.check(None), with_nothing, "{name}: {value}, and nothing is there");
        }
        let later = Some(("t1", now + HOUR));
        let old = preconditions(&IF_UNMODIFIED_SINCE, "Sun, 22 Nov 2026 08:36:55 GMT");
        assert_eq!(old.check(later), Some(FailedPrecondition::Failed));
    }

    #[test]
    fn the_coordinator_checks_that_a_key_does_not_exist() {
        let headers = HeaderMap::from_iter([(IF_NONE_MATCH, "*".parse().expect("a value"))]);
        assert!(Preconditions::for_write(&headers).is_empty());
        assert_eq!(for_put(&headers), Ok(Some(Condition::NoneMatch)));
        assert_eq!(
            Preconditions::for_delete(&headers).check(Some(("t1", SystemTime::UNIX_EPOCH))),
            Some(FailedPrecondition::Failed)
        );
    }
}
