//! Reads and sets the properties of buckets and bucket types, with Riak's error messages.

use cartwheel_core::bucket::{Props, TypeError};
use cartwheel_core::membership::PlanError;

use super::erlang::binary;
use super::message::{RpbBucketProps, RpbGetBucketResp};
use super::refusal::Refusal;
use crate::ErrorCode;
use crate::props::{self, Owner, OwnerProps, PropertyError};

/// Parses the properties that a client sets. `n` is the cluster's N.
pub fn parse(message: &RpbBucketProps, n: u8) -> Result<Props, Refusal> {
    props::read(&props::from_message(message), n).map_err(|problem| invalid(&problem))
}

/// Creates the response that shows the properties. `effective` is `None` if the bucket type does not exist.
pub fn render(owner: &Owner, effective: Option<&OwnerProps>) -> Result<RpbGetBucketResp, Refusal> {
    let effective = effective.ok_or_else(|| no_type(owner))?;
    let props = props::render(owner, effective);

    for name in ["old_vclock", "young_vclock", "big_vclock", "small_vclock"] {
        if let Some(number) = props.get(name).and_then(|value| value.as_number())
            && number.as_u64().is_none_or(|number| number > u32::MAX.into())
        {
            let why = "which protocol buffers cannot carry; read the properties over HTTP";
            return Err(Refusal::Invalid(format!("{name} is {number}, {why}")));
        }
    }

    Ok(RpbGetBucketResp {
        props: props::to_message(&props),
    })
}

pub fn to_refusal(owner: &Owner, error: &PlanError) -> Refusal {
    match error {
        PlanError::Props(error) | PlanError::Type(TypeError::Props(error)) => {
            match PropertyError::of(error) {
                Some(problem) => invalid(&problem),
                None => no_type(owner),
            }
        }
        PlanError::Type(TypeError::Default) => invalid(&"no_default_update"),
        PlanError::Type(TypeError::NotActive | TypeError::Undefined) => invalid(&"not_active"),
        other => Refusal::Other(other.into(), other.to_string()),
    }
}

fn invalid(what: &impl std::fmt::Display) -> Refusal {
    Refusal::Invalid(format!("Invalid bucket properties: {what}"))
}

fn no_type(owner: &Owner) -> Refusal {
    let name = owner.bucket_type();
    let text = match owner {
        Owner::Bucket(_) => format!("No bucket-type named '{}'", String::from_utf8_lossy(name)),
        Owner::Type(_) => format!("Invalid bucket type: {}", binary(name)),
    };
    Refusal::Other(ErrorCode::NoSuchType, text)
}
