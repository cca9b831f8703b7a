//! A forwarded put has no field for its timestamp. The time of its context is set to one microsecond before
//! that timestamp, and a time of 0 stands for itself.

use cartwheel_core::time::WallTime;
use cartwheel_core::version::Context;

use super::Result;
use crate::proto;

pub fn encode(context: &Context, written_at: WallTime) -> proto::VersionVector {
    proto::VersionVector {
        latest: written_at.0.saturating_sub(1),
        ..context.into()
    }
}

pub fn decode(mut context: proto::VersionVector) -> Result<(Context, WallTime)> {
    let written_at = match std::mem::take(&mut context.latest) {
        0 => 0,
        latest => latest.saturating_add(1),
    };
    Ok((context.try_into()?, WallTime(written_at)))
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::VersionVector;

    use super::*;

    #[test]
    fn the_timestamp_replaces_the_time_of_the_context() {
        let context = Context(VersionVector::EMPTY.with_latest(WallTime(5)));
        let encoded = encode(&context, WallTime(100));
        assert_eq!(encoded.latest, 99);
        assert_eq!(decode(encoded), Ok((context, WallTime(100))));
    }
}
