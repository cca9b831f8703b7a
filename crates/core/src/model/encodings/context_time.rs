//! Encodes a time in a [`Context`], because a [`Write`] and a forwarded put have no field for it.
//!
//! A context normally contains the time of the latest version that its client has read. Here, that field is
//! set to one microsecond before the encoded time. [`Context::write_time`] leaves a gap of two, so a write
//! that comes straight from its client never looks forwarded.
//!
//! | write | the context's `latest` | relation to `written_at` |
//! |---|---|---|
//! | from a client | the latest time that it has read, or 0 | normally `latest + 2 <= written_at` |
//! | forwarded | [`ForwardedTime`] minus 1 | `latest + 1 == written_at` |
//! | data type operation with a cutoff | [`ExpiryCutoff`] minus 1 | none |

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

/// Returns the time that is encoded in `context`, or `None` if the context has no time at all.
/// The result is meaningful only if a time was encoded: an ordinary context with a time also yields `Some`.
pub fn decode(context: &Context) -> Option<WallTime> {
    let WallTime(latest) = context.0.latest();
    (latest > 0).then(|| WallTime(latest.saturating_add(1)))
}

impl Context {
    #[must_use]
    pub(crate) fn with_forwarded_time(&self, time: ForwardedTime) -> Self {
        encode(self, time.0)
    }

    /// Decodes the context of a put that is known to be forwarded. Returns `None` if it has no time, as when
    /// an earlier release forwarded it.
    pub(crate) fn forwarded_time(&self) -> Option<ForwardedTime> {
        decode(self).map(ForwardedTime)
    }
}

impl Write {
    /// Returns whether the context encodes this write's own timestamp, which is how a forwarder marks it.
    pub(crate) fn was_forwarded(&self) -> bool {
        decode(&self.context) == Some(self.written_at)
    }

    /// Returns this write with `cutoff` in its context. It must be a data type operation, because only those
    /// do not otherwise use the time in their context.
    pub(crate) fn with_expiry_cutoff(&self, cutoff: ExpiryCutoff) -> Self {
        // Without the clamp, a very early cutoff would be read back as `written_at`, and expire too much. A
        // forwarded time has no clamp, as it must equal `written_at`.
        Self {
            context: encode(&self.context, cutoff.0.max(TIME_MIN)),
            ..self.clone()
        }
    }

    /// Returns the cutoff of a data type operation, or its timestamp if the context has no time. Coordinators
    /// encode a cutoff only if nodes compare clocks.
    pub(crate) fn expiry_cutoff(&self) -> ExpiryCutoff {
        ExpiryCutoff(decode(&self.context).unwrap_or(self.written_at))
    }
}
