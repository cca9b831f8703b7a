//! Reads, sets and resets the properties of a bucket or a bucket type.

use cartwheel_core::bucket::{Props, PropsError, TypeError};
use http::header::CONTENT_TYPE;
use http::{Method, StatusCode};
use serde_json::{Map, Value, json};

use super::call::{Defaults, Head};
use super::fields::is_json;
use super::refusal::Refusal;
use super::response::{self, Response};
use crate::ErrorCode;
use crate::props::{self, Owner, OwnerProps, PropertyError};
use crate::serve::Unavailable;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketProps {
    pub owner: Owner,
    pub verb: PropsVerb,
    defaults: Defaults,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PropsVerb {
    Show,
    Set,
    /// Resets the bucket to the properties of its type. [`BucketProps::done`] creates the response.
    Reset,
}

impl BucketProps {
    pub(super) fn parse(owner: Owner, head: &Head) -> Result<Self, Refusal> {
        let verb = match *head.method {
            Method::PUT => PropsVerb::Set,
            Method::DELETE => PropsVerb::Reset,
            _ => PropsVerb::Show,
        };
        if verb == PropsVerb::Set && !is_json(head.headers) {
            return Err(Refusal::NotJson);
        }

        Ok(Self {
            owner,
            verb,
            defaults: *head.query.defaults,
        })
    }

    pub fn props(&self, body: &[u8]) -> Result<Props, Refusal> {
        let body: Map<String, Value> = serde_json::from_slice(body).map_err(|_| Refusal::PropsForm)?;
        let Some(Value::Object(values)) = body.get("props") else {
            return Err(Refusal::PropsForm);
        };
        props::ignored::check_beside_props(&body).map_err(Refusal::Property)?;
        props::read(values, self.defaults.n).map_err(Refusal::Property)
    }

    /// Creates the response that shows the properties. `effective` is `None` if the bucket type does not
    /// exist.
    pub fn render(&self, effective: Option<&OwnerProps>) -> Response {
        match effective {
            Some(effective) => response::json(StatusCode::OK, self.json(effective).to_string()),
            None => response::no_such_type(),
        }
    }

    pub(super) fn json(&self, effective: &OwnerProps) -> Value {
        json!({ "props": props::render(&self.owner, effective) })
    }

    /// Creates the response after the properties were set or reset durably.
    pub fn done(&self) -> Response {
        let response = response::empty(StatusCode::NO_CONTENT);
        response::vary_encoding(response::with(response, CONTENT_TYPE, response::JSON))
    }

    pub fn refused(&self, error: &PropsError) -> Response {
        match PropertyError::of(error) {
            Some(problem) => Self::not_set(&problem.json()),
            None => ErrorCode::NoSuchType.add_to(Self::not_set(&json!("no_type"))),
        }
    }

    pub fn type_refused(&self, error: &TypeError) -> Response {
        match error {
            TypeError::Props(error) => self.refused(error),
            TypeError::Default => Self::not_set(&json!("no_default_update")),
            TypeError::NotActive | TypeError::Undefined => Self::not_set(&json!("not_active")),
            other => Self::not_set(&json!(other.to_string())),
        }
    }

    fn not_set(why: &Value) -> Response {
        ErrorCode::Invalid.add_to(response::json(StatusCode::BAD_REQUEST, why.to_string()))
    }

    /// Creates the response if the properties were not set for another reason.
    pub fn failed(&self, why: &Unavailable) -> Response {
        response::vary_encoding(response::unavailable(why))
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::bucket::{Bucket, EffectiveProps};
    use cartwheel_core::id::NodeId;
    use cartwheel_core::ring::Ring;
    use cartwheel_core::{Config, Key, Quorum};

    use super::*;

    fn about(bucket: &str) -> BucketProps {
        let bucket = Bucket {
            bucket_type: Key::DEFAULT_TYPE.to_vec(),
            name: bucket.into(),
        };
        BucketProps {
            owner: Owner::Bucket(bucket),
            verb: PropsVerb::Set,
            defaults: Defaults::new(3),
        }
    }

    fn defaults() -> EffectiveProps {
        let members: Vec<NodeId> = (1..=3).map(NodeId).collect();
        Config::new(NodeId(1), Ring::new(&members, 8, 3).expect("a ring")).effective_props()
    }

    fn effective(props: &Props) -> OwnerProps {
        OwnerProps {
            props: props.clone(),
            effective_props: defaults().with(props),
            is_active: true,
            claimant: "n1".to_owned(),
            riak_defaults: false,
        }
    }

    fn refusal(props: &str) -> Refusal {
        let body = format!("{{\"props\":{{{props}}}}}");
        about("b")
            .props(body.as_bytes())
            .expect_err("the input is invalid")
    }

    #[test]
    fn properties_that_were_read_can_be_sent_back() {
        let set = Props {
            n_val: Some(2),
            r: Some(Quorum::One),
            dw: Some(Quorum::Count(1)),
            allow_mult: Some(false),
            last_write_wins: Some(true),
            others: [(b"colour".to_vec(), b"{\"r\":[1,null]}".to_vec())]
                .into_iter()
                .collect(),
            ..Props::default()
        };
        let response = about("b").render(Some(&effective(&set)));
        let again = about("b")
            .props(response.body())
            .expect("the returned properties are valid input");
        assert_eq!(defaults().with(&again), defaults().with(&set));
        assert_eq!(
            about("b").render(Some(&effective(&again))).body(),
            response.body()
        );
    }

    #[test]
    fn invalid_and_unsupported_properties_are_refused_by_name() {
        assert_eq!(refusal("\"n_val\":0").to_string(), "{\"n_val\":\"not_integer\"}");
        assert_eq!(
            refusal("\"allow_mult\":[]").to_string(),
            "{\"allow_mult\":\"not_boolean\"}"
        );
        assert_eq!(refusal("\"r\":256").to_string(), "{\"r\":\"not_valid_quorum\"}");
        assert_eq!(refusal("\"w\":0").to_string(), "{\"w\":\"not_valid_quorum\"}");
        assert_eq!(
            refusal("\"node_confirms\":\"all\"").to_string(),
            "{\"node_confirms\":\"not_valid_quorum\"}"
        );
        assert_eq!(
            refusal("\"old_vclock\":\"x\"").to_string(),
            "{\"old_vclock\":\"not_integer\"}"
        );
        assert_eq!(
            refusal("\"sync_on_write\":1").to_string(),
            "{\"sync_on_write\":\"not_valid_sync_param\"}"
        );
        for erlang in [
            "\"precommit\":[{\"mod\":\"m\",\"fun\":\"f\"}]",
            "\"chash_keyfun\":{\"mod\":\"m\",\"fun\":\"f\"}",
        ] {
            let text = refusal(erlang).to_string();
            assert!(
                text.contains("Erlang functions, which Cartwheel does not run"),
                "{text}"
            );
        }
        assert!(
            refusal("\"consistent\":true")
                .to_string()
                .contains("not implemented")
        );
        assert!(refusal("\"n_val\":300").to_string().contains("must be in 1..=3"));
        // "tree not supported ...": Riak encodes this text as a list of character codes.
        assert!(
            refusal("\"datatype\":\"tree\"")
                .to_string()
                .starts_with("{\"datatype\":[116,114,101,101,32,")
        );
        let unknown: Vec<String> = (0..65).map(|number| format!("\"x{number}\":1")).collect();
        assert!(
            refusal(&unknown.join(","))
                .to_string()
                .contains("the limit is 64")
        );
        assert_eq!(about("b").props(b"[]"), Err(Refusal::PropsForm));
    }

    #[test]
    fn booleans_and_numbers_can_be_written_like_in_riak() {
        let props =
            b"{\"props\":{\"allow_mult\":\"true\",\"notfound_ok\":0,\"hll_precision\":\"12\",\"my\":7}}";
        let props = about("b").props(props).expect("the properties are valid");
        assert_eq!((props.allow_mult, props.notfound_ok), (Some(true), Some(false)));
        assert_eq!(props.hll_precision, Some(12));
        assert_eq!(props.others.get(b"my"), Some(&b"7"[..]));
    }
}
