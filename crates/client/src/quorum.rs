/// The number of a key's N replicas that must respond to a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Quorum {
    /// The quorum from the bucket's properties.
    #[default]
    Default,
    /// A single replica, regardless of N.
    One,
    /// More than half of the replicas.
    Majority,
    /// All N replicas, so that the request waits for the slowest one.
    All,
    /// A specific number of replicas. Nodes reject a number above N.
    Count(u8),
}

impl Quorum {
    // Riak's protocol encodes the symbolic quorums as these numbers.
    const ONE: u32 = u32::MAX - 1;
    const MAJORITY: u32 = u32::MAX - 2;
    const ALL: u32 = u32::MAX - 3;
    const DEFAULT: u32 = u32::MAX - 4;

    pub(crate) fn code(self) -> u32 {
        match self {
            Self::One => Self::ONE,
            Self::Majority => Self::MAJORITY,
            Self::All => Self::ALL,
            Self::Default => Self::DEFAULT,
            Self::Count(count) => count.into(),
        }
    }

    pub(crate) fn from_code(code: u32) -> Self {
        match code {
            Self::ONE => Self::One,
            Self::MAJORITY => Self::Majority,
            Self::ALL => Self::All,
            Self::DEFAULT => Self::Default,
            // No cluster has more than 255 replicas of a key.
            count => Self::Count(u8::try_from(count).unwrap_or(u8::MAX)),
        }
    }
}

impl From<u8> for Quorum {
    fn from(count: u8) -> Self {
        Self::Count(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quorums_survive_encoding_and_decoding() {
        for quorum in [
            Quorum::Default,
            Quorum::One,
            Quorum::Majority,
            Quorum::All,
            Quorum::Count(2),
        ] {
            assert_eq!(Quorum::from_code(quorum.code()), quorum);
        }
    }
}
