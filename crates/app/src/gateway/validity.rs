//! Distinguishes invalid requests, which are application bugs, from requests that failed because of a fault
//! or another client.

use std::collections::BTreeMap;

use cartwheel_core::datatype::Refusal;
use cartwheel_core::version::{Actor, Context, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};

#[derive(Debug, Default)]
pub enum Validity {
    /// The request has not reached the cluster yet. If the API rejects it at this point, it is invalid.
    #[default]
    Untried,
    Valid,
    /// The node does not know this bucket type, which may not have propagated to it yet.
    NoType(Vec<u8>),
    Invalid(String),
}

impl Validity {
    /// Classifies a failed step. `replacing_bytes` is the size of its value, if it is a put with a context.
    pub fn of(error: &ClientError, key: &Key, replacing_bytes: Option<u64>) -> Self {
        match error {
            ClientError::NoType => Self::NoType(key.bucket_type().to_vec()),
            // A few large values from concurrent clients can reach this limit, even if each client read the
            // key first.
            ClientError::SiblingsTooLarge { bytes, limit, .. }
                if replacing_bytes.is_some_and(|own| bytes + own > *limit) =>
            {
                Self::Valid
            }
            ClientError::Invalid(_)
            | ClientError::SiblingsTooLarge { .. }
            | ClientError::Refused(Refusal::TooDeep { .. } | Refusal::TooLarge { .. }) => {
                Self::Invalid(error.to_string())
            }
            ClientError::Refused(
                Refusal::NoElement(_)
                | Refusal::NoField(_)
                | Refusal::TooManyDeferred { .. }
                | Refusal::Changed
                | Refusal::Unseen,
            )
            | ClientError::Unfit(_)
            | ClientError::Overloaded { .. }
            | ClientError::Timeout { .. }
            | ClientError::QuorumUnmet { .. }
            | ClientError::NotAMember
            | ClientError::StorageFailed => Self::Valid,
        }
    }

    /// Returns why the request is invalid, or `None` if it is valid.
    pub fn complaint(self, type_exists: impl Fn(&[u8]) -> bool) -> Option<String> {
        match self {
            Self::Invalid(why) => Some(format!("nodes reject the request: {why}")),
            Self::NoType(name) if !type_exists(&name) => Some(format!(
                "no such bucket type: {}; correct the name, or add it to the test's bucket types",
                name.escape_ascii()
            )),
            Self::Untried | Self::Valid | Self::NoType(_) => None,
        }
    }
}

/// Returns the size of the value if `op` is a put with a context.
pub fn replacing_bytes(op: &ClientOp) -> Option<u64> {
    match op {
        ClientOp::Put {
            context,
            value: Value::Data(data),
            ..
        } if *context != Context::EMPTY => Some(data.len() as u64),
        _ => None,
    }
}

/// The key that each actor writes. Nodes have no such mapping, so they accept a context that belongs to a
/// different key.
#[derive(Default)]
pub struct KeysOfActors(BTreeMap<Actor, Key>);

impl KeysOfActors {
    pub fn learn(&mut self, key: &Key, answer: &Answer) {
        for version in answer.siblings.versions() {
            self.0.entry(version.dot.actor).or_insert_with(|| key.clone());
        }
    }

    /// Returns why `op` is invalid, if it has the context of another key.
    pub fn complaint(&self, key: &Key, op: &ClientOp) -> Option<String> {
        let (ClientOp::Put { context, .. }
        | ClientOp::Update {
            context: Some(context),
            ..
        }) = op
        else {
            return None;
        };

        let other = context
            .0
            .entries()
            .iter()
            .filter_map(|dot| self.0.get(&dot.actor))
            .find(|other| *other != key)?;
        Some(format!(
            "it writes {key} with the context of {other}, which can replace values that it has \
                      not read; send the context of a read of the same key, or none"
        ))
    }
}
