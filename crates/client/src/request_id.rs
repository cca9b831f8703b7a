use bytes::Bytes;

use crate::simulation::random_bytes;

/// The unique ID of a write, which makes it safe to retry: a node that has applied the write does not apply
/// it again, as long as it remembers the ID.
///
/// The client generates an ID for each write, and uses it for all attempts. A program that retries a write
/// itself, after the client has failed or after a restart, has to generate the ID, store it, and pass it to
/// each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestId(pub u128);

impl RequestId {
    /// Generates an ID from 128 random bits, which makes it unique for all practical purposes. The bits come
    /// from the operating system, or from the seed in a simulation.
    pub fn random() -> Self {
        Self(u128::from_le_bytes(random_bytes()))
    }

    pub(crate) fn to_field(self) -> Bytes {
        Bytes::copy_from_slice(&self.0.to_be_bytes())
    }
}
