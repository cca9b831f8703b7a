use cartwheel_core::datatype::{Difference, Removal};

use super::{Result, decode_list, encode_all, from_halves, present, required, to_halves};
use crate::error::DecodeError;
use crate::proto;

impl From<&Difference> for proto::Difference {
    fn from(difference: &Difference) -> Self {
        let (base_digest_high, base_digest_low) = to_halves(difference.base_digest);
        let (result_digest_high, result_digest_low) = to_halves(difference.result_digest);
        Self {
            base_digest_high,
            base_digest_low,
            result_digest_high,
            result_digest_low,
            dots_digest: difference.dots_digest,
            changed: Some((&difference.changed).into()),
            removed: Some(encode_all(&difference.removed)),
        }
    }
}

impl TryFrom<proto::Difference> for Difference {
    type Error = DecodeError;

    fn try_from(difference: proto::Difference) -> Result<Self> {
        let digests = [
            from_halves(difference.base_digest_high, difference.base_digest_low),
            from_halves(difference.result_digest_high, difference.result_digest_low),
        ];
        let removed = present("difference.removed", difference.removed)?;
        let removed = decode_list("removed parts", removed, Removal::try_from)?;
        let changed = required("difference.changed", difference.changed)?;
        Ok(Self::new(digests, difference.dots_digest, changed, removed))
    }
}
