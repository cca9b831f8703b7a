//! Decides which nodes a get asks for their states, because the get knows only the digests of these states.

use alloc::vec::Vec;

use crate::version::Digest;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpectedReply {
    /// The node was asked for its state, and may send it soon. The digest of this state is known if the node has sent it
    /// before.
    State(Option<Digest>),
    /// The node has sent only this digest, and no node has sent the state with this digest.
    Nothing(Digest),
    /// The node has replied, failed, or takes too long.
    Other,
}

/// Returns the positions of the nodes to ask for their states: one node for each digest whose state is missing, unless this
/// state may arrive without another request.
pub(super) fn states_to_request(nodes: &[ExpectedReply]) -> Vec<usize> {
    let mut requested: Vec<(usize, Digest)> = Vec::new();
    for (at, node) in nodes.iter().enumerate() {
        let ExpectedReply::Nothing(missing) = *node else { continue };
        let may_send = |node: &ExpectedReply| match node {
            ExpectedReply::State(digest) => digest.is_none_or(|digest| digest == missing),
            ExpectedReply::Nothing(_) | ExpectedReply::Other => false,
        };
        if !nodes.iter().any(may_send) && requested.iter().all(|(_, digest)| *digest != missing) {
            requested.push((at, missing));
        }
    }
    requested.into_iter().map(|(at, _)| at).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;

    /// A node of the model: its state, what the get knows about it, and whether it sends its state when it is asked.
    #[derive(Clone, Copy)]
    struct Home {
        digest: Digest,
        expected: ExpectedReply,
        is_slow: bool,
    }

    /// Plays a get. The first home is asked for its state, and all others send digests. A slow home never sends its state.
    /// The function returns the digests of all states that were sent, in order.
    fn states_sent(homes: &[(u8, bool)]) -> Vec<Digest> {
        let mut sent: Vec<Digest> = Vec::new();
        let mut homes: Vec<Home> = homes
            .iter()
            .enumerate()
            .map(|(at, &(state, is_slow))| {
                let digest = Digest(u128::from(state % 3));
                let expected =
                    if at == 0 { ExpectedReply::State(None) } else { ExpectedReply::Nothing(digest) };
                Home { digest, expected, is_slow }
            })
            .collect();
        loop {
            let expected: Vec<ExpectedReply> = homes.iter().map(|home| home.expected).collect();
            for at in states_to_request(&expected) {
                assert!(matches!(homes[at].expected, ExpectedReply::Nothing(_)), "each node is asked once");
                homes[at].expected = ExpectedReply::State(Some(homes[at].digest));
            }
            let Some(asked) = homes.iter_mut().find(|home| matches!(home.expected, ExpectedReply::State(_)))
            else {
                return sent;
            };
            asked.expected = ExpectedReply::Other;
            if !asked.is_slow {
                sent.push(asked.digest);
            }
            for home in &mut homes {
                if matches!(home.expected, ExpectedReply::Nothing(digest) if sent.contains(&digest)) {
                    home.expected = ExpectedReply::Other;
                }
            }
        }
    }

    cartwheel_laws::laws! {
        fn each_state_is_sent_exactly_once_if_any_of_its_nodes_sends_it(homes: Vec<(u8, bool)>) -> bool {
            let sent = states_sent(&homes);
            let distinct: BTreeSet<Digest> = sent.iter().copied().collect();
            let available = homes.iter().filter(|(_, is_slow)| !is_slow);
            distinct == available.map(|(state, _)| Digest(u128::from(state % 3))).collect() && distinct.len() == sent.len()
        }

        fn nothing_is_requested_while_the_first_state_may_arrive(digests: Vec<u8>) -> bool {
            let mut nodes: Vec<ExpectedReply> =
                digests.iter().map(|digest| ExpectedReply::Nothing(Digest(u128::from(*digest)))).collect();
            nodes.push(ExpectedReply::State(None));
            states_to_request(&nodes).is_empty()
        }
    }
}
