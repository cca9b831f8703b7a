//! Reads from the sentence of an oracle where its violation happened. The rules then look these events up in the recording.

use std::ops::Range;

use cartwheel_check::WriteId;

use crate::views::trace::Lane;

const MS: u64 = 1_000_000;

/// All lists have the order of the sentence.
#[derive(Debug, Default)]
pub struct Mentions {
    pub sentence: String,
    nodes: Vec<Lane>,
    writes: Vec<WriteId>,
    times_ns: Vec<u64>,
}

impl Mentions {
    /// The name of `key` can look like a node, a write or a time.
    pub fn new(sentence: &str, key: Option<&str>) -> Self {
        let mut mentions = Self { sentence: sentence.into(), ..Self::default() };
        let rest = key.map_or_else(|| sentence.into(), |key| sentence.replace(key, ""));
        let words = rest.split(|letter: char| !letter.is_ascii_alphanumeric() && !".:".contains(letter));
        for word in words.map(|word| word.trim_end_matches([':', '.'])) {
            let number = |prefix| word.strip_prefix(prefix)?.parse::<u64>().ok();
            mentions
                .nodes
                .extend(number('n').and_then(|node| Some(Lane::Node((node as u32).checked_sub(1)?))));
            mentions.writes.extend(number('w').map(WriteId));
            let ms = word.split_once('.').filter(|(_, ms)| ms.len() == 3);
            mentions
                .times_ns
                .extend(ms.and_then(|(s, ms)| format!("{s}{ms}").parse::<u64>().ok()?.checked_mul(MS)));
        }
        mentions
    }

    pub fn node(&self, index: usize) -> Option<Lane> {
        self.nodes.get(index).copied()
    }

    pub fn write(&self, index: usize) -> Option<WriteId> {
        self.writes.get(index).copied()
    }

    /// A sentence gives times in whole milliseconds.
    pub fn time(&self, index: usize) -> Option<Range<u64>> {
        self.times_ns.get(index).map(|ns| *ns..ns.saturating_add(MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_dot_nor_a_key_is_taken_for_a_node() {
        let sentence =
            "w4 of n7/w9, acknowledged at 4.005 s by n2+n1: its dot n3.0.100:1 is in the past of w3.";
        let mentions = Mentions::new(sentence, Some("n7/w9"));
        assert_eq!(mentions.nodes, [Lane::Node(1), Lane::Node(0)]);
        assert_eq!(mentions.writes, [WriteId(4), WriteId(3)]);
        assert_eq!(mentions.times_ns, [4_005 * MS]);
    }
}
