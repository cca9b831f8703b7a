//! Bucket properties that Cartwheel stores but does not interpret. They are meaningful to Riak or to an
//! application, which can read them back.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The maximum number of uninterpreted properties for one bucket or bucket type.
pub const OTHERS_MAX: usize = 64;
pub(crate) const OTHER_NAME_BYTES_MAX: usize = 128;
/// The maximum total size of the names and values for one bucket or bucket type. Every node keeps them in
/// memory and gossips them.
pub(crate) const OTHERS_BYTES_MAX: usize = 2_048;
/// The maximum total size of the names and values across all buckets and bucket types of a cluster.
pub const OTHERS_BYTES_OF_ALL_MAX: usize = 256 << 10;

/// The properties by name. Each value is the JSON text that was set, which the core does not parse.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UnknownProps(BTreeMap<Vec<u8>, Vec<u8>>);

impl UnknownProps {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }

    pub fn insert(&mut self, name: Vec<u8>, value: Vec<u8>) {
        self.0.insert(name, value);
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.0
            .iter()
            .map(|(name, value)| (name.as_slice(), value.as_slice()))
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn bytes(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    pub(super) fn remove(&mut self, name: &[u8]) -> Option<Vec<u8>> {
        self.0.remove(name)
    }

    pub(super) fn longest_name(&self) -> usize {
        self.0.keys().map(Vec::len).max().unwrap_or(0)
    }

    /// Adds those properties of `before` that are not set here.
    pub(super) fn over(self, before: &Self) -> Self {
        let mut all = before.clone();
        all.0.extend(self.0);
        all
    }
}

impl FromIterator<(Vec<u8>, Vec<u8>)> for UnknownProps {
    fn from_iter<I: IntoIterator<Item = (Vec<u8>, Vec<u8>)>>(others: I) -> Self {
        Self(others.into_iter().collect())
    }
}
