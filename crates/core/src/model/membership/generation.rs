//! Resolves a node's name to a member. This module has no side effects.
//!
//! A member's ID is derived from its name, and an ID that has left or was removed never returns. So a node
//! that finds its name gone, and has no data, takes the name of its next *generation*: `n4` becomes `n4~2`.
//! To the protocol, that is a new node. Configurations, certificates and operators keep using `n4`.

use alloc::format;
use alloc::string::String;

use super::Cluster;
use crate::model::id::NodeId;

/// Returns `name` without its generation number.
pub fn base_name(name: &str) -> &str {
    match name.rsplit_once('~') {
        Some((base, number)) if number.parse::<u32>().is_ok_and(|number| number > 1) => base,
        _ => name,
    }
}

/// Returns the member that an operator means by `name`: its latest known generation, unless `name` has a
/// number itself.
pub fn member_name(name: &str, is_known: impl Fn(&str) -> bool) -> String {
    if name != base_name(name) {
        return name.into();
    }

    let latest = generations(name)
        .take_while(|candidate| is_known(candidate))
        .last();
    latest.unwrap_or_else(|| name.into())
}

/// Returns the first generation of `name` that is not gone.
pub fn next_name(name: &str, is_gone: impl Fn(&str) -> bool) -> String {
    generations(base_name(name))
        .find(|name| !is_gone(name))
        .expect("the members are finite")
}

fn generations(base: &str) -> impl Iterator<Item = String> {
    [base.into()]
        .into_iter()
        .chain((2..).map(move |number: u32| format!("{base}~{number}")))
}

impl Cluster {
    /// Returns the ID for [`member_name`].
    pub fn member_id(&self, name: &str) -> NodeId {
        NodeId::from_name(&member_name(name, |candidate| {
            self.members.contains_key(&NodeId::from_name(candidate))
        }))
    }

    /// Returns the [`next_name`] in this cluster.
    pub fn next_name(&self, name: &str) -> String {
        next_name(name, |candidate| self.is_gone(NodeId::from_name(candidate)))
    }
}

/// The node that a caller has reached, compared with the one that it meant to call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Callee {
    Intended,
    /// The caller has the name from its configuration, or the called node lost its generation number with its
    /// disk.
    OtherGeneration,
}

impl Callee {
    /// Returns `None` if the node named `own` must reject the call.
    pub fn of(called: &str, own: &str) -> Option<Self> {
        if called == own {
            Some(Self::Intended)
        } else if base_name(called) == base_name(own) {
            Some(Self::OtherGeneration)
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::io::message::envelope::Message;
    use crate::io::message::{LivenessMessage, ReplicaMessage};
    use crate::model::id::OpId;
    use crate::model::key::Key;
    use crate::model::membership::MemberStatus;
    use crate::model::ring::Ring;

    cartwheel_laws::laws! {
        fn a_plain_name_means_the_node_that_has_joined_last(joins: u8) -> bool {
            let mut cluster = Cluster::new_node(&Ring::new(&[NodeId(1)], 8, 1).unwrap(), 1);
            let mut names = Vec::new();
            for _ in 0..joins % 12 {
                let name = cluster.next_name(names.last().map_or("n4", String::as_str));
                assert!(!names.contains(&name));
                for status in [MemberStatus::Joining, MemberStatus::Member, MemberStatus::Left] {
                    assert_eq!(cluster.next_name("n4"), name);
                    cluster.set_status(NodeId::from_name(&name), status);
                    assert_eq!(cluster.member_id("n4"), NodeId::from_name(&name));
                }
                names.push(name);
            }
            names.iter().skip(1).all(|name| cluster.member_id(name) == NodeId::from_name(name))
        }

        fn all_generations_gossip_and_only_the_intended_one_votes(called: u8, own: u8) -> bool {
            let name = |base, number: u8| generations(base).nth(usize::from(number % 3)).unwrap();
            let callee = Callee::of(&name("n4", called), &name("n4", own)).unwrap();
            let read = Message::Replica(ReplicaMessage::Read { op: OpId(1), key: Key::new(b"b", b"k") });
            callee.accepts(&Message::Liveness(LivenessMessage::Ping))
                && callee.accepts(&read) == (called % 3 == own % 3)
                && Callee::of(&name("n4", called), &name("n5", own)).is_none()
        }
    }

    #[test]
    fn only_a_number_above_one_names_a_generation() {
        assert_eq!(
            ["n4~2", "n4~", "n4~1", "a~b"].map(base_name),
            ["n4", "n4~", "n4~1", "a~b"]
        );
    }
}
