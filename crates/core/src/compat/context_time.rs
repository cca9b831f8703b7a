//! Encodes a time in a [`Context`], because a [`Write`] and a forwarded put have no field for it.
//!
//! A context normally contains the time of the latest version that its client has read. Here it is one microsecond before the time that it carries. [`Context::write_time`] leaves a gap of two, so a write that comes straight from its client never looks forwarded.

use crate::replica::Write;
use crate::time::WallTime;
use crate::version::Context;

/// The time that a write got on the node that forwarded it. A forwarded write that arrives late must not become a later write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardedTime(pub WallTime);

/// The time as of which stored values expire, before a data type is changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpiryCutoff(pub WallTime);

/// The times 0 and 1 would look like a context without a time.
const TIME_MIN: WallTime = WallTime(2);

fn encode(context: &Context, time: WallTime) -> Context {
    Context(context.0.clone().with_latest(WallTime(time.0.saturating_sub(1))))
}

fn decode(context: &Context) -> Option<WallTime> {
    let WallTime(latest) = context.0.latest();
    (latest > 0).then(|| WallTime(latest.saturating_add(1)))
}

impl Context {
    #[must_use]
    pub(crate) fn with_forwarded_time(&self, time: ForwardedTime) -> Self {
        encode(self, time.0)
    }

    /// Returns `None` if an older release has forwarded the write.
    pub(crate) fn forwarded_time(&self) -> Option<ForwardedTime> {
        decode(self).map(ForwardedTime)
    }
}

impl Write {
    pub(crate) fn was_forwarded(&self) -> bool {
        decode(&self.context) == Some(self.written_at)
    }

    /// Only for the change of a data type, which has no other use for the time of its context.
    pub(crate) fn with_expiry_cutoff(&self, cutoff: ExpiryCutoff) -> Self {
        Self { context: encode(&self.context, cutoff.0.max(TIME_MIN)), ..self.clone() }
    }

    pub(crate) fn expiry_cutoff(&self) -> ExpiryCutoff {
        ExpiryCutoff(decode(&self.context).unwrap_or(self.written_at))
    }
}
