//! Derives the quorum of a request from its options and its bucket's properties, without asking the core.

use cartwheel_check::Skip;
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::id::NodeId;
use cartwheel_core::version::Siblings;
use cartwheel_core::{ClientOp, Key, Needs, Quorum, Status, WriteOptions};

use crate::oracles::Findings;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumNeeds {
    /// The number of homes that the key has for this request.
    pub n: u8,
    /// The minimum number of nodes.
    pub total: usize,
    /// The minimum number of homes among these nodes.
    pub homes: usize,
    /// Whether fallbacks count towards the quorum.
    pub sloppy: bool,
}

impl QuorumNeeds {
    pub fn of(needs: &Needs) -> Self {
        Self {
            n: needs.n,
            total: needs.total.into(),
            homes: needs.homes.into(),
            sloppy: needs.sloppy,
        }
    }

    /// Relaxes the requirements if the number of homes has changed to `n` in the meantime, because the node
    /// may have used either. No quorum shrinks by more than the number of homes does.
    pub fn relax_for(&mut self, n: u8, findings: &mut Findings) {
        if n != self.n {
            findings.skip(Skip::ClusterChanged);
            let fewer = usize::from(self.n.saturating_sub(n));
            self.n = self.n.max(n);
            self.total = self.total.saturating_sub(fewer).max(1);
            self.homes = self.homes.saturating_sub(fewer);
        }
    }
}

/// Returns the quorum of `op`, or `None` if it exceeds the number of homes.
pub fn requested_needs(status: &Status<'_>, key: &Key, op: &ClientOp) -> Option<Needs> {
    let (needs, _) = needs_of(op, status, key);
    if needs.total.max(needs.homes) > needs.n.into() {
        return None;
    }

    Some(Needs {
        n: needs.n,
        total: needs.total as u8,
        homes: needs.homes as u8,
        sloppy: needs.sloppy,
    })
}

/// Returns the quorum of `op`, and whether "not found" counts towards it.
pub fn needs_of(op: &ClientOp, status: &Status<'_>, key: &Key) -> (QuorumNeeds, bool) {
    let props = props_of(op, status, key);
    let mut notfound_ok = false;
    let (mut needs, node_confirms) = match op {
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Touch(options)
        | ClientOp::Merge { options, .. } => {
            let n = options.n.unwrap_or(props.n);
            let pw = or_default(options.pw, props.pw);
            let mut needs = quorum_needs(n, options.w, props.w, pw, options.sloppy);

            // DW is resolved like PW, but any node counts.
            let dw = or_default(options.dw, props.dw);
            needs.total = needs.total.max(resolve_minimum(dw, n));

            if options.condition.is_some() && matches!(options.pw, None | Some(Quorum::Default)) {
                let asked = match options.w {
                    Quorum::Default => n.into(),
                    w => resolve_minimum(w, n),
                };
                needs.homes = needs.homes.max(asked.min(usize::from(n) / 2 + 1));
            }
            (needs, options.node_confirms)
        }
        ClientOp::Get(options) => {
            notfound_ok = options.notfound_ok.unwrap_or(props.notfound_ok);
            let n = options.n.unwrap_or(props.n);
            let pr = or_default(options.pr, props.pr);
            let needs = quorum_needs(n, options.r, props.r, pr, options.sloppy);
            (needs, options.node_confirms)
        }
    };

    let node_confirms = node_confirms.unwrap_or(props.node_confirms.min(needs.n));
    needs.total = needs.total.max(node_confirms.into());
    (needs, notfound_ok)
}

/// Returns the number of nodes that a write without options needs, if `key` has `n` homes.
pub(super) fn default_w(status: &Status<'_>, key: &Key, n: u8) -> usize {
    let write = ClientOp::Merge {
        siblings: Siblings::default(),
        options: WriteOptions {
            n: Some(n),
            ..WriteOptions::default()
        },
    };
    let (needs, _) = needs_of(&write, status, key);
    needs.total
}

fn or_default(requested: Option<Quorum>, default: Quorum) -> Quorum {
    match requested {
        None | Some(Quorum::Default) => default,
        Some(quorum) => quorum,
    }
}

/// Returns what a request needs if the key has `n` homes. `default` applies if the request does not set a
/// `quorum`.
pub(super) fn quorum_needs(
    n: u8,
    quorum: Quorum,
    default: Quorum,
    homes: Quorum,
    sloppy: bool,
) -> QuorumNeeds {
    // If a bucket has fewer homes than the default quorum, all of its homes are enough.
    let default = if let Quorum::Count(count) = default {
        Quorum::Count(count.min(n))
    } else {
        default
    };

    QuorumNeeds {
        n,
        total: resolve(quorum, default, n),
        homes: resolve_minimum(homes, n),
        sloppy,
    }
}

/// Resolves PR, PW or DW for a key with `n` homes.
fn resolve_minimum(quorum: Quorum, n: u8) -> usize {
    match quorum {
        Quorum::Default => 0,
        Quorum::Count(count) => count.min(n).into(),
        quorum => resolve(quorum, Quorum::Majority, n),
    }
}

/// Returns the size of `quorum`. An invalid one can never be met.
fn resolve(quorum: Quorum, default: Quorum, n: u8) -> usize {
    quorum.resolve(default, n).map_or(usize::MAX, usize::from)
}

/// Returns the properties that apply to `op`. After N is raised, gets do not ask the new homes until those
/// have fetched their data.
fn props_of(op: &ClientOp, status: &Status<'_>, key: &Key) -> EffectiveProps {
    let mut props = status.effective_props_of_key(key);
    if let ClientOp::Get(_) = op {
        props.n = props.n.min(status.cluster().homes_per_get());
    }
    props
}

/// Describes the problem if `by` contains too few nodes, one node twice, or a node with the wrong role.
pub(super) fn find_quorum_problem(needs: QuorumNeeds, homes: &[NodeId], by: &[NodeId]) -> Option<String> {
    let repeated = by
        .iter()
        .enumerate()
        .find(|(index, node)| by[..*index].contains(node));
    let at_homes = by.iter().filter(|node| homes.contains(node)).count();

    if let Some((_, node)) = repeated {
        Some(format!("{node} is counted twice"))
    } else if by.len() < needs.total {
        Some(format!("the request needs {} nodes", needs.total))
    } else if at_homes < needs.homes {
        Some(format!("the request needs {} homes, not {at_homes}", needs.homes))
    } else if !needs.sloppy && at_homes < by.len() {
        Some("one of them is not a home of the key".into())
    } else {
        None
    }
}
