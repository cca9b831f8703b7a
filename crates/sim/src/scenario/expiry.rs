//! Times to live for a scenario's buckets and writes.

use serde::{Deserialize, Serialize};

use super::checks::check_range;
use super::key_error::{KeyError, invalid};
use crate::scenario::file::ScenarioFile;

/// The `[expiry]` section. All times are whole seconds, and 0 means no expiry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ExpirySpec {
    /// The `ttl` that an operator sets on all the workload's buckets at the start of the run.
    pub bucket_ttl: u32,
    /// The times to live that writes cycle through. After each cycle, one write specifies none.
    pub write_ttls: Vec<u32>,
}

impl ExpirySpec {
    /// Returns the time to live requested by write number `write`.
    pub(crate) fn ttl_of(&self, write: u64) -> Option<u32> {
        let cycle = self.write_ttls.len() as u64 + 1;
        self.write_ttls.get((write % cycle) as usize).copied()
    }
}

impl ScenarioFile {
    pub(super) fn check_expiry(&self) -> Result<(), KeyError> {
        let Some(expiry) = &self.expiry else { return Ok(()) };

        // The run ends only when all values have expired.
        let ttl_max = u32::try_from(self.settle.duration().as_secs() / 2).unwrap_or(u32::MAX);
        let check = |key, ttl| check_range(key, ttl, 0..=ttl_max, Some("half of settle"));
        check("expiry.bucket_ttl", expiry.bucket_ttl)?;
        for &ttl in &expiry.write_ttls {
            check("expiry.write_ttls", ttl)?;
        }

        // The oracles can identify an expired value's tombstone only by its request ID.
        let requests = &self.workload.requests;
        if requests.reuse_id.value() > 0.0 || requests.listed.iter().any(|visit| visit.reuse_id) {
            return invalid(
                "expiry",
                "the workload has `reuse_id`; allowed: only one of the two",
            );
        }
        Ok(())
    }
}
