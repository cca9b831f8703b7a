use bytes::Bytes;

use crate::simulation::random_bytes;

/// A unique id of a write, which makes it safe to repeat the write: a node that has done the write does not do it again, as
/// long as it remembers the id.
///
/// The client generates an id for each write, and uses it for all attempts. A program that repeats a write itself, after the
/// client has given up or after its own restart, has to generate the id, store it, and pass it to each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestId(pub u128);

impl RequestId {
    /// Draws 128 bits from the operating system, so that the id is unique for all practical purposes. In a simulation, they
    /// depend on its seed.
    pub fn random() -> Self {
        Self(u128::from_le_bytes(random_bytes()))
    }

    pub(crate) fn to_field(self) -> Bytes {
        Bytes::copy_from_slice(&self.0.to_be_bytes())
    }
}
