//! Defines the times to live that buckets and writes have in a scenario.

use serde::{Deserialize, Serialize};

use super::checks::check_range;
use crate::internal::Scenario;

/// The section `[expiry]`. All times are whole seconds, and 0 stands for ever.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExpirySpec {
    /// An operator sets this `ttl` for all buckets of the workload, when the run begins.
    pub bucket_ttl: u32,
    /// Writes take these times in turns. After each round, one write has no time of its own.
    pub write_ttls: Vec<u32>,
}

impl ExpirySpec {
    /// Returns the time to live that the write with this number asks for.
    pub(crate) fn ttl_of(&self, write: u64) -> Option<u32> {
        self.write_ttls.get((write % (self.write_ttls.len() as u64 + 1)) as usize).copied()
    }
}

impl Scenario {
    pub(super) fn check_expiry(&self) -> Result<(), (String, String)> {
        let Some(expiry) = &self.expiry else { return Ok(()) };
        // The run ends only when all values have expired.
        let most = u32::try_from(self.settle.duration().as_secs() / 2).unwrap_or(u32::MAX);
        let check = |key, ttl| check_range(key, ttl, 0..=most, Some("half of settle"));
        check("expiry.bucket_ttl", expiry.bucket_ttl)?;
        expiry.write_ttls.iter().try_for_each(|ttl| check("expiry.write_ttls", *ttl))?;
        // The oracles know the tombstone of an expired value only by the id of its request.
        let requests = &self.workload.requests;
        if requests.reuse_id.value() > 0.0 || requests.listed.iter().any(|visit| visit.reuse_id) {
            return Err((
                "expiry".into(),
                "the workload has `reuse_id`; allowed: only one of the two".into(),
            ));
        }
        Ok(())
    }
}
