//! Parses the path of a request, and checks that it allows the method.

use cartwheel_core::Key;
use cartwheel_core::bucket::Bucket;
use http::Method;
use percent_encoding::percent_decode;

use super::link::PathForm;
use super::refusal::Refusal;
use crate::index::BUCKET_FIELD;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Route {
    Ping,
    Root,
    Bucket(BucketPath),
    /// A bucket at its legacy path: its properties, its keys, or a new key.
    OldBucket(BucketPath),
    Object(BucketPath, Vec<u8>),
    Touch(BucketPath, Vec<u8>),
    /// The key is `None` if the node generates it.
    DataType(BucketPath, Option<Vec<u8>>),
    /// One of Riak's legacy counters.
    Counter(BucketPath, Vec<u8>),
    Props(BucketPath),
    TypeProps(Vec<u8>),
    /// The buckets of the given bucket type.
    Buckets(Vec<u8>),
    /// The bucket, the name of the index, and one or two values.
    Index(BucketPath, Vec<u8>, Vec<Vec<u8>>),
}

/// A bucket, and how the request's path named it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct BucketPath {
    pub bucket: Bucket,
    /// Whether the path starts with `/types/T`.
    pub is_typed: bool,
    pub form: PathForm,
}

impl BucketPath {
    pub fn key(&self, key: &[u8]) -> Result<Key, Refusal> {
        let key = Key::typed(&self.bucket.bucket_type, &self.bucket.name, key);
        if cartwheel_wire::key_fits(&key) {
            Ok(key)
        } else {
            Err(Refusal::KeyTooLong)
        }
    }
}

impl Route {
    pub fn parse(path: &str) -> Result<Self, Refusal> {
        let mut segments: Vec<&str> = path.strip_prefix('/').unwrap_or(path).split('/').collect();
        if segments.len() > 1 && segments.last() == Some(&"") {
            segments.pop();
        }

        let (is_typed, bucket_type, segments) = match segments.as_slice() {
            ["types", bucket_type, rest @ ..] => (true, name(bucket_type)?, rest),
            all => (false, Key::DEFAULT_TYPE.to_vec(), all),
        };
        let bucket_path = |bucket: &str, form| -> Result<BucketPath, Refusal> {
            let bucket = Bucket {
                bucket_type: bucket_type.clone(),
                name: name(bucket)?,
            };
            Ok(BucketPath {
                bucket,
                is_typed,
                form,
            })
        };

        match (is_typed, segments) {
            (false, ["ping"]) => Ok(Self::Ping),
            (false, [""]) => Ok(Self::Root),
            (false, ["mapred"]) => Err(Refusal::MapReduce),
            (false, ["riak"]) | (_, ["buckets"]) => Ok(Self::Buckets(bucket_type)),
            (true, ["props"]) => Ok(Self::TypeProps(bucket_type)),
            (false, ["riak", bucket]) => Ok(Self::OldBucket(bucket_path(bucket, PathForm::Riak)?)),
            (false, ["riak", bucket, rest @ ..]) => Self::in_keys(bucket_path(bucket, PathForm::Riak)?, rest),
            (_, ["buckets", bucket, rest @ ..]) => {
                Self::in_bucket(bucket_path(bucket, PathForm::Buckets)?, rest)
            }
            _ => Err(Refusal::NoSuchPage),
        }
    }

    /// Parses what follows `/buckets/B`.
    fn in_bucket(path: BucketPath, rest: &[&str]) -> Result<Self, Refusal> {
        match rest {
            ["props"] => Ok(Self::Props(path)),
            ["keys", key, "touch"] => Ok(Self::Touch(path, name(key)?)),
            ["keys", rest @ ..] => Self::in_keys(path, rest),
            ["index", field, values @ ..] => {
                let field = name(field)?;
                // The index of all keys needs no value.
                let fewest = if field == BUCKET_FIELD.as_bytes() { 0 } else { 1 };
                if !(fewest..=2).contains(&values.len()) {
                    return Err(Refusal::NoSuchPage);
                }
                let values = values.iter().map(|value| unquote(value.as_bytes())).collect();
                Ok(Self::Index(path, field, values))
            }
            ["datatypes"] if path.is_typed => Ok(Self::DataType(path, None)),
            ["datatypes", key] if path.is_typed => Ok(Self::DataType(path, Some(name(key)?))),
            ["counters", key] if !path.is_typed => Ok(Self::Counter(path, name(key)?)),
            _ => Err(Refusal::NoSuchPage),
        }
    }

    /// Parses what follows `/buckets/B/keys` or `/riak/B`.
    fn in_keys(path: BucketPath, rest: &[&str]) -> Result<Self, Refusal> {
        match rest {
            [] => Ok(Self::Bucket(path)),
            [key] => Ok(Self::Object(path, name(key)?)),
            // Each step of a link walk has the form `BUCKET,TAG,KEEP`.
            [_, steps @ ..] if steps.iter().all(|step| step.split(',').count() == 3) => {
                Err(Refusal::LinkWalk)
            }
            _ => Err(Refusal::LinkWalkQuery),
        }
    }

    /// Returns the allowed methods, in Riak's order.
    pub fn allow(&self) -> &'static str {
        match self {
            Self::Ping | Self::Root | Self::Buckets(_) | Self::Index(..) => "HEAD, GET",
            Self::OldBucket(_) => "HEAD, GET, POST, PUT",
            Self::Bucket(_) => "HEAD, GET, POST",
            Self::DataType(..) | Self::Counter(..) => "GET, HEAD, POST",
            Self::Props(_) => "HEAD, GET, PUT, DELETE",
            Self::TypeProps(_) => "HEAD, GET, PUT",
            Self::Object(..) => "HEAD, GET, POST, PUT, DELETE",
            Self::Touch(..) => "POST",
        }
    }

    pub fn check_method(&self, method: &Method) -> Result<(), Refusal> {
        let allow = self.allow();
        if allow.split(", ").any(|allowed| allowed == method.as_str()) {
            return Ok(());
        }

        let known = [
            "GET", "HEAD", "POST", "PUT", "DELETE", "TRACE", "CONNECT", "OPTIONS",
        ];
        if known.contains(&method.as_str()) {
            Err(Refusal::MethodNotAllowed { allow })
        } else {
            Err(Refusal::UnknownMethod(method.to_string()))
        }
    }
}

fn name(segment: &str) -> Result<Vec<u8>, Refusal> {
    if segment.is_empty() {
        return Err(Refusal::NoSuchPage);
    }
    Ok(unquote(segment.as_bytes()))
}

/// Decodes a name like Riak: it is percent-encoded, and `+` stands for a space.
pub(super) fn unquote(text: &[u8]) -> Vec<u8> {
    if !text.iter().any(|byte| matches!(byte, b'+' | b'%')) {
        return text.to_vec();
    }

    let blanks: Vec<u8> = text
        .iter()
        .map(|&byte| if byte == b'+' { b' ' } else { byte })
        .collect();
    percent_decode(&blanks).collect()
}

pub(super) fn quote(name: &[u8]) -> String {
    percent_encoded(name).to_string()
}

pub(super) fn percent_encoded(name: &[u8]) -> impl std::fmt::Display {
    use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'_')
        .remove(b'.')
        .remove(b'~');
    percent_encode(name, ESCAPED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(path: &str) -> Key {
        match Route::parse(path) {
            Ok(Route::Object(path, key)) => path.key(&key).expect("the length is within the limit"),
            other => panic!("{path} is {other:?}"),
        }
    }

    #[test]
    fn names_are_percent_decoded() {
        assert_eq!(
            object("/buckets/p%2F1/keys/a%20b%2Fc"),
            Key::new(b"p/1", b"a b/c")
        );
        assert_eq!(object("/buckets/b/keys/a+b%2B"), Key::new(b"b", b"a b+"));
        assert_eq!(
            object("/types/t/buckets/b/keys/%FF"),
            Key::typed(b"t", b"b", b"\xff")
        );
    }

    #[test]
    fn the_older_paths_identify_the_same_objects() {
        assert_eq!(object("/riak/b/a%2Fb"), object("/buckets/b/keys/a%2Fb"));
        assert!(matches!(Route::parse("/riak/b"), Ok(Route::OldBucket(_))));
        assert_eq!(Route::parse("/"), Ok(Route::Root));
    }

    #[test]
    fn only_the_index_of_all_keys_needs_no_value() {
        for path in [
            "/buckets/b/index/$bucket",
            "/buckets/b/index/%24bucket/",
            "/buckets/b/index/$bucket/b",
        ] {
            assert!(matches!(Route::parse(path), Ok(Route::Index(..))), "{path}");
        }
        for path in [
            "/buckets/b/index/n_int",
            "/buckets/b/index/$key",
            "/buckets/b/index/n_int/1/2/3",
        ] {
            assert_eq!(Route::parse(path), Err(Refusal::NoSuchPage), "{path}");
        }
    }

    #[test]
    fn errors_report_unsupported_features() {
        assert_eq!(Route::parse("/mapred"), Err(Refusal::MapReduce));
        for (path, expected) in [
            ("/riak/b/k/_,_,1", Refusal::LinkWalk),
            ("/buckets/b/keys/k/b2,next,0/_,_,_", Refusal::LinkWalk),
            ("/buckets/b/keys/k/preflist", Refusal::LinkWalkQuery),
        ] {
            assert_eq!(Route::parse(path), Err(expected), "{path}");
        }
    }

    #[test]
    fn the_default_type_can_be_explicit() {
        assert_eq!(
            object("/types/default/buckets/b/keys/k"),
            object("/buckets/b/keys/k")
        );
    }

    #[test]
    fn unquoting_reverses_quoting() {
        let name = b"a b/c+%\xff~-_.";
        assert_eq!(unquote(quote(name).as_bytes()), name);
    }

    #[test]
    fn too_long_keys_are_refused() {
        let Ok(Route::Bucket(path)) = Route::parse("/buckets/b/keys") else {
            panic!("a bucket")
        };
        assert_eq!(path.key(&[0; 40_000]), Err(Refusal::KeyTooLong));
    }

    #[test]
    fn empty_names_and_unknown_paths_do_not_exist() {
        for path in [
            "/buckets//keys/x",
            "/riak//k",
            "/types//buckets/b/keys/k",
            "/buckets/x1",
            "/nosuch",
            "/types/t/ping",
            "/types/t/riak/b/k",
            "/types/t/buckets/b/counters/k",
            "/buckets/b/datatypes/k",
        ] {
            assert_eq!(Route::parse(path), Err(Refusal::NoSuchPage), "{path}");
        }
    }
}
