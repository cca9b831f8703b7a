//! Advice that several errors share.

/// What to do with a node that was removed from its cluster.
pub(crate) const REJOIN_ADVICE: &str = "to rejoin, stop it, move the contents of its data directory elsewhere, and \
    start it. They may have the last copy of some writes, which `cartwheel read-back` can recover afterwards";
