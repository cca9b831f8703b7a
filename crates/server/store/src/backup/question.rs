//! The questions with which a backup finds the leaves of a partition's Merkle tree that have changed.

use cartwheel_core::anti_entropy::TreeNode;

const HASHES: u8 = 0;
const RECORDS: u8 = 1;

pub enum Question {
    /// Asks for the hashes of the children of these nodes, which are on one level. The answer has a single entry, or
    /// none while the store is building the tree.
    Hashes(Vec<TreeNode>),
    /// Asks for the records in these leaves, which are in ascending order.
    Records(Vec<u16>),
}

impl Question {
    pub fn encode(&self) -> Vec<u8> {
        let (start, indices) = match self {
            Self::Hashes(nodes) => (
                [HASHES, nodes.first().map_or(0, |node| node.level())],
                &nodes.iter().map(|node| node.index()).collect(),
            ),
            Self::Records(leaves) => ([RECORDS, 0], leaves),
        };
        let indices = indices.iter().flat_map(|index| index.to_le_bytes());
        start.into_iter().chain(indices).collect()
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let ([start, indices @ ..], []) = bytes.as_chunks() else {
            return None;
        };
        let indices = Vec::from_iter(indices.iter().copied().map(u16::from_le_bytes));
        if !indices.is_sorted_by(|one, next| one < next) {
            return None;
        }

        match *start {
            [HASHES, level] => {
                let nodes = indices.into_iter().map(|index| TreeNode::new(level, index));
                nodes.collect::<Option<_>>().map(Self::Hashes)
            }
            [RECORDS, _] => Some(Self::Records(indices)),
            _ => None,
        }
    }
}
