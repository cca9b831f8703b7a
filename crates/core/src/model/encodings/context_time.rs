//! Encodes a time in a [`Context`], because a [`Write`] and a forwarded put have no field for it.
//!
//! A context normally contains the time of the latest version that its client has read. Here, that field is
//! set to one microsecond before the encoded time. [`Context::write_time`] leaves a gap of two, so a write
//! that comes straight from its client never looks forwarded.

use crate::model::record::Write;
use crate::model::time::WallTime;
use crate::model::version::Context;

/// The timestamp that a write got on the node that forwarded it. The write keeps it, so that a delay does not
/// make it look newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedTime(pub WallTime);

/// The time up to which stored values expire before a data type operation is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiryCutoff(pub WallTime);

/// The times 0 and 1 would look like a context without a time.
const TIME_MIN: WallTime = WallTime(2);

fn encode(context: &Context, time: WallTime) -> Context {
    Context(context.0.clone().with_latest(WallTime(time.0.saturating_sub(1))))
}

/// Returns the time that is encoded in `context`, if any.
pub fn decode(context: &Context) -> Option<WallTime> {
    let WallTime(latest) = context.0.latest();
    (latest > 0).then(|| WallTime(latest.saturating_add(1)))
}

impl Context {
    #[must_use]
    pub(crate) fn with_forwarded_time(&self, time: ForwardedTime) -> Self {
        encode(self, time.0)
    }

    /// Returns `None` if an earlier release forwarded the write.
    pub(crate) fn forwarded_time(&self) -> Option<ForwardedTime> {
        decode(self).map(ForwardedTime)
    }
}

impl Write {
    pub(crate) fn was_forwarded(&self) -> bool {
        decode(&self.context) == Some(self.written_at)
    }

    /// Returns this write with `cutoff` in its context. It must be a data type operation, because only those
    /// do not otherwise use the time in their context.
    pub(crate) fn with_expiry_cutoff(&self, cutoff: ExpiryCutoff) -> Self {
        Self {
            context: encode(&self.context, cutoff.0.max(TIME_MIN)),
            ..self.clone()
        }
    }

    pub(crate) fn expiry_cutoff(&self) -> ExpiryCutoff {
        ExpiryCutoff(decode(&self.context).unwrap_or(self.written_at))
    }
}
