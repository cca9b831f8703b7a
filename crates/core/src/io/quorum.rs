//! Sloppy quorums: how many replies a request [needs](Needs), and the [tally](Tally) of those that it has.
//!
//! R, W, PR and PW count **distinct nodes that replied successfully**, never messages or errors. In a put, a
//! home and its fallback share one vote (`put/slots.rs`).

mod planted_bugs;

use smallvec::SmallVec;

use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{QuorumKind, ReadOptions, WriteOptions};
use crate::io::config::Config;
use crate::model::bucket::EffectiveProps;
use crate::model::bucket::quorum::{InvalidRequest, Quorum};
use crate::model::id::NodeId;

/// The number of replies that a get or a put needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Needs {
    /// N: the number of homes of the key.
    pub n: u8,
    /// The number of distinct nodes that must reply: R or W.
    pub total: u8,
    /// How many of them must be homes: PR or PW.
    pub homes: u8,
    /// Whether fallbacks may stand in for homes.
    pub sloppy: bool,
}

impl Needs {
    /// Resolves the options of a get, with the bucket's `props` as defaults.
    pub fn of_read(options: &ReadOptions, props: &EffectiveProps) -> Result<Self, InvalidRequest> {
        let n = resolve_n(options.n, props.n)?;
        let r = options.r.resolve(reduce_to(props.r, n), n)?;
        let total = r.max(resolve_node_confirms(options.node_confirms, props, n)?);
        Ok(Self {
            n,
            total,
            homes: resolve_optional(options.pr, props.pr, n)?,
            sloppy: options.sloppy,
        })
    }

    /// Resolves the options of a put, with the bucket's `props` as defaults.
    pub fn of_write(options: &WriteOptions, props: &EffectiveProps) -> Result<Self, InvalidRequest> {
        let n = resolve_n(options.n, props.n)?;
        let w = options.w.resolve(reduce_to(props.w, n), n)?;
        let dw = resolve_optional(options.dw, props.dw, n)?;
        let total = w
            .max(dw)
            .max(resolve_node_confirms(options.node_confirms, props, n)?);
        let mut homes = resolve_optional(options.pw, props.pw, n)?;
        if options.condition.is_some() && options.pw.is_none_or(|pw| pw == Quorum::Default) {
            let asked = if options.w == Quorum::Default { n } else { w };
            homes = homes.max(asked.min(n / 2 + 1));
        }
        Ok(Self {
            n,
            total,
            homes,
            sloppy: options.sloppy,
        })
    }

    /// Checks that a node with `config` can meet these needs. They may come from another node, which may have
    /// newer bucket properties.
    pub fn validate(&self, config: &Config) -> Result<(), InvalidRequest> {
        self.validate_for(config.n)
    }

    /// Returns whether any two writes with these needs share a home.
    pub(crate) fn has_majority(self) -> bool {
        self.homes_min() > self.n / 2
    }

    /// Returns how many of the replies must come from homes. Without a sloppy quorum, that is all of them.
    pub(crate) fn homes_min(self) -> u8 {
        if self.sloppy {
            self.homes
        } else {
            self.homes.max(self.total)
        }
    }

    /// Returns whether any set of nodes that meets these needs also meets `other`.
    ///
    /// If `other` has a lower N, it counts the last homes as fallbacks, and those may be the ones that
    /// replied. For example, PW = 2 with N = 3 guarantees only one of the first two homes: PW = 1 with N = 2.
    pub(crate) fn implies(self, other: Self) -> bool {
        let remaining_homes = self.homes_min().saturating_sub(self.n.saturating_sub(other.n));
        self.total >= other.total && remaining_homes >= other.homes_min() && (other.sloppy || !self.sloppy)
    }

    /// Returns whether these needs are strictly weaker than `other`, for the same N.
    pub(crate) fn is_weaker_than(self, other: Self) -> bool {
        self.n == other.n && other.implies(self) && !self.implies(other)
    }

    pub(crate) fn validate_for(&self, n: u8) -> Result<(), InvalidRequest> {
        resolve_n(Some(self.n), n)?;
        Quorum::Count(self.total).resolve(Quorum::One, self.n)?;
        check_at_most(self.homes, self.n)?;
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GetNeeds {
    pub needs: Needs,
    pub not_found: NotFoundRules,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NotFoundRules {
    pub notfound_ok: bool,
    pub basic_quorum: bool,
}

impl GetNeeds {
    pub fn of(options: &ReadOptions, props: &EffectiveProps) -> Result<Self, InvalidRequest> {
        let notfound_ok = options.notfound_ok.unwrap_or(props.notfound_ok);
        let basic_quorum = options.basic_quorum.unwrap_or(props.basic_quorum);
        Ok(Self {
            needs: Needs::of_read(options, props)?,
            not_found: NotFoundRules {
                notfound_ok,
                basic_quorum,
            },
        })
    }
}

fn resolve_n(requested: Option<u8>, n_max: u8) -> Result<u8, InvalidRequest> {
    match requested {
        None => Ok(n_max),
        Some(n) if (1..=n_max).contains(&n) => Ok(n),
        Some(asked) => Err(InvalidRequest::Replicas { asked, n: n_max }),
    }
}

/// Caps a default quorum at `n`, because a request can ask for fewer homes than its bucket has.
fn reduce_to(default: Quorum, n: u8) -> Quorum {
    if let Quorum::Count(count) = default {
        Quorum::Count(count.min(n))
    } else {
        default
    }
}

/// Returns the number of nodes for a quorum that may also be zero.
fn resolve_optional(requested: Option<Quorum>, default: Quorum, n: u8) -> Result<u8, InvalidRequest> {
    let requested = requested.filter(|quorum| *quorum != Quorum::Default);
    match requested.unwrap_or_else(|| reduce_to(default, n)) {
        Quorum::Count(0) => Ok(0),
        quorum => quorum.resolve(Quorum::Majority, n),
    }
}

fn resolve_node_confirms(requested: Option<u8>, props: &EffectiveProps, n: u8) -> Result<u8, InvalidRequest> {
    match requested {
        Some(asked) => check_at_most(asked, n),
        None => Ok(props.node_confirms.min(n)),
    }
}

fn check_at_most(asked: u8, n: u8) -> Result<u8, InvalidRequest> {
    if asked <= n {
        Ok(asked)
    } else {
        Err(InvalidRequest::Quorum { asked, n })
    }
}

/// Whether a node votes as a home of the key, or in place of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    Home,
    Fallback,
}

/// The sets of homes in which a vote counts. During an ownership change, a put needs a quorum among both the
/// old and the new homes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum HomeSet {
    /// The homes whose replies count for a get.
    #[default]
    First,
    /// The other homes, during an ownership change.
    Second,
    Both,
}

/// The replies that count towards the quorum of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tally {
    needs: Needs,
    by: Voters,
    first: SetTally,
    second: Option<SetTally>,
}

/// Needs no allocation for the usual N.
type Voters = SmallVec<[NodeId; 3]>;

pub(crate) struct Shortfall {
    pub quorum: QuorumKind,
    pub needed: u8,
    pub got: u8,
}

/// The votes in one set of homes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SetTally {
    by: Voters,
    /// How many of the nodes in `by` voted as homes.
    homes: u8,
    /// The number of homes in this set, which caps the votes that it needs. While N is being raised, one of
    /// the sets is smaller than the put's N.
    n: Option<u8>,
}

impl Tally {
    pub fn new(needs: Needs) -> Self {
        Self {
            needs,
            by: Voters::new(),
            first: SetTally::default(),
            second: None,
        }
    }

    /// Returns an empty tally for two sets of homes, both of which must meet `needs`.
    pub fn joint(needs: Needs) -> Self {
        Self {
            second: Some(SetTally::default()),
            ..Self::new(needs)
        }
    }

    /// Caps the votes that each set needs at its number of homes. That is at least a quorum for the set's own
    /// N, so its gets still see the put.
    #[must_use]
    pub(crate) fn within(mut self, [first, second]: [u8; 2]) -> Self {
        self.first.n = Some(first);
        if let Some(set) = &mut self.second {
            set.n = Some(second);
        }
        self
    }

    pub fn add_vote(&mut self, node: NodeId, role: Role) {
        self.add_vote_in(node, role, HomeSet::First);
    }

    /// Counts a successful reply from `node` in `sets`. Each node counts only once.
    pub fn add_vote_in(&mut self, node: NodeId, role: Role, sets: HomeSet) {
        if !self.by.contains(&node) {
            self.by.push(node);
        }

        if matches!(sets, HomeSet::First | HomeSet::Both) {
            self.first.insert(node, role);
        }
        if let (HomeSet::Second | HomeSet::Both, Some(second)) = (sets, &mut self.second) {
            second.insert(node, role);
        }
    }

    /// Removes the vote of a fallback, because the home that it replaced has voted itself.
    pub fn withdraw_vote(&mut self, fallback: NodeId) {
        self.by.retain(|node| *node != fallback);
        self.first.by.retain(|node| *node != fallback);
        if let Some(second) = &mut self.second {
            second.by.retain(|node| *node != fallback);
        }
    }

    /// Returns whether enough nodes have replied, in every set of homes.
    pub fn is_met(&self) -> bool {
        self.is_met_with(0, 0)
    }

    /// Returns whether the quorum would be met if the two sets of homes got this many additional votes.
    pub fn is_met_with(&self, first: u8, second: u8) -> bool {
        let is_second_met = |set: &SetTally| set.meets(self.needs, second);
        self.first.meets(self.needs, first) && self.second.as_ref().is_none_or(is_second_met)
    }

    /// Returns whether there are two sets of homes, as during an ownership change.
    pub fn is_joint(&self) -> bool {
        self.second.is_some()
    }

    pub fn needs(&self) -> Needs {
        self.needs
    }

    /// Returns the nodes that have replied, in the order of their replies.
    pub fn by(&self) -> &[NodeId] {
        &self.by
    }

    /// Returns the error for a request that has timed out. If enough nodes have replied, but too few of them
    /// are homes, more time would not have helped, so the quorum is reported as unmet instead.
    pub fn timeout(&self, total: QuorumKind, homes: QuorumKind) -> ClientError {
        let Shortfall { quorum, needed, got } = self.missed(total, homes);
        if quorum == homes {
            ClientError::QuorumUnmet { quorum, needed, got }
        } else {
            ClientError::Timeout { needed, got }
        }
    }

    /// Returns the quorum that is not met, the replies that it needs, and the replies so far.
    ///
    /// The quorum is `total` if too few nodes have replied, and otherwise `homes`. The numbers are those of
    /// the first set of homes that falls short.
    pub fn missed(&self, total: QuorumKind, homes: QuorumKind) -> Shortfall {
        let set = match &self.second {
            Some(second) if self.first.meets(self.needs, 0) => second,
            _ => &self.first,
        };

        let needs = set.part_of(self.needs);
        if set.reply_count() < needs.total {
            Shortfall {
                quorum: total,
                needed: needs.total,
                got: set.reply_count(),
            }
        } else {
            Shortfall {
                quorum: homes,
                needed: needs.homes,
                got: set.homes,
            }
        }
    }
}

impl SetTally {
    fn insert(&mut self, node: NodeId, role: Role) {
        if !self.by.contains(&node) {
            self.by.push(node);
            self.homes += u8::from(role == Role::Home);
        }
    }

    fn reply_count(&self) -> u8 {
        u8::try_from(self.by.len()).unwrap_or(u8::MAX)
    }

    /// Returns `needs`, capped at the number of homes in this set.
    fn part_of(&self, needs: Needs) -> Needs {
        let Some(n) = self.n else { return needs };
        Needs {
            total: needs.total.min(n),
            homes: needs.homes.min(n),
            ..needs
        }
    }

    fn meets(&self, needs: Needs, extra_votes: u8) -> bool {
        let needs = self.part_of(needs);
        self.reply_count().saturating_add(extra_votes) >= needs.total && self.homes >= needs.homes
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    fn needs(total: u8, homes: u8) -> Needs {
        Needs {
            n: 255,
            total,
            homes,
            sloppy: true,
        }
    }

    cartwheel_laws::laws! {
        fn a_tally_counts_distinct_nodes_and_distinct_homes(
            votes: Vec<(u8, bool)>,
            total: u8,
            homes: u8,
        ) -> bool {
            let role = |home| if home { Role::Home } else { Role::Fallback };
            let mut tally = Tally::new(needs(total, homes));
            let mut seen: Vec<(u8, bool)> = Vec::new();
            for &(node, home) in &votes {
                tally.add_vote(NodeId(node.into()), role(home));
                if seen.iter().all(|(earlier, _)| *earlier != node) {
                    seen.push((node, home));
                }
            }
            let at_homes = seen.iter().filter(|(_, home)| *home).count();
            tally.is_met() == (seen.len() >= total.into() && at_homes >= homes.into())
                && usize::from(tally.first.reply_count()) == seen.len().min(255)
        }

        fn a_joint_quorum_is_met_when_both_sets_are(votes: Vec<(u8, u8)>, total: u8) -> bool {
            let total = total % 4;
            let mut tally = Tally::joint(needs(total, 0));
            let mut sets: [Vec<u8>; 2] = [Vec::new(), Vec::new()];
            for &(node, set) in &votes {
                let set = [HomeSet::First, HomeSet::Second, HomeSet::Both][usize::from(set % 3)];
                tally.add_vote_in(NodeId(node.into()), Role::Fallback, set);
                for (index, other) in [HomeSet::First, HomeSet::Second].into_iter().enumerate() {
                    if set != other && !sets[1 - index].contains(&node) {
                        sets[1 - index].push(node);
                    }
                }
            }
            tally.is_met() == sets.iter().all(|set| set.len() >= total.into())
        }

        fn a_withdrawn_vote_counts_like_one_that_was_never_cast(votes: Vec<(u8, u8)>, gone: u8) -> bool {
            let gone = gone % 4;
            let cast = |is_counted: &dyn Fn(u8) -> bool| {
                let mut tally = Tally::joint(needs(2, 0));
                for (node, set) in
                    votes.iter().map(|(node, set)| (node % 4, set)).filter(|(node, _)| is_counted(*node))
                {
                    tally.add_vote_in(
                        NodeId(node.into()),
                        Role::Fallback,
                        [HomeSet::First, HomeSet::Second, HomeSet::Both][usize::from(set % 3)],
                    );
                }
                tally
            };
            let mut tally = cast(&|_| true);
            tally.withdraw_vote(NodeId(gone.into()));
            let without = cast(&|node| node != gone);
            (tally.by, tally.first, tally.second) == (without.by, without.first, without.second)
        }

        fn nodes_that_meet_a_quorum_meet_all_that_it_implies(
            first: (u8, u8, u8, bool),
            second: (u8, u8, u8, bool),
        ) -> bool {
            let [first, second] = [first, second].map(|(n, total, homes, sloppy)| Needs {
                n: n % 2 + 2,
                total: total % 2 + 1,
                homes: homes % 3,
                sloppy,
            });
            // Each bit of `nodes` is a position in the preference list.
            let is_met = |needs: Needs, nodes: u8| {
                let homes = (nodes % (1 << needs.n)).count_ones();
                let votes = if needs.sloppy { nodes.count_ones() } else { homes };
                votes >= needs.total.into() && homes >= needs.homes.into()
            };
            first.implies(first)
                && (!first.implies(second)
                    || (0..32).all(|nodes| !is_met(first, nodes) || is_met(second, nodes)))
        }

        fn two_majorities_share_a_node(n: u8) -> bool {
            n == 0 || 2 * u16::from(Quorum::Majority.resolve(Quorum::One, n).unwrap()) > u16::from(n)
        }

        fn a_resolved_quorum_can_be_met(count: u8, n: u8) -> bool {
            match Quorum::Count(count).resolve(Quorum::One, n) {
                Ok(needed) => (1..=n).contains(&needed) && needed == count,
                Err(InvalidRequest::Quorum { asked, n: within }) => {
                    asked == count && within == n && !(1..=n).contains(&count)
                }
                Err(_) => false,
            }
        }

        fn a_missed_quorum_has_too_few_votes(votes: Vec<(u8, bool)>, total: u8, homes: u8) -> bool {
            let mut tally = Tally::new(needs(total, homes));
            for &(node, home) in &votes {
                tally.add_vote(NodeId(node.into()), if home { Role::Home } else { Role::Fallback });
            }
            let Shortfall { needed, got, .. } = tally.missed(QuorumKind::R, QuorumKind::Pr);
            tally.is_met() || got < needed
        }
    }

    /// Returns the properties of a bucket in a cluster with N = 3.
    fn props() -> EffectiveProps {
        let ring =
            crate::model::ring::Ring::new(&[1, 2, 3, 4, 5].map(NodeId), 8, 3).expect("the ring is valid");
        Config::new(NodeId(1), ring).effective_props()
    }

    fn read_needs(options: ReadOptions, props: &EffectiveProps) -> Result<(u8, u8), InvalidRequest> {
        Needs::of_read(&options, props).map(|needs| (needs.total, needs.homes))
    }

    fn write_needs(options: &WriteOptions, props: &EffectiveProps) -> Result<(u8, u8), InvalidRequest> {
        Needs::of_write(options, props).map(|needs| (needs.total, needs.homes))
    }

    #[test]
    fn a_request_without_quorums_uses_those_of_its_bucket() {
        let plain = props();
        assert_eq!(read_needs(ReadOptions::default(), &plain), Ok((2, 0)));
        assert_eq!(write_needs(&WriteOptions::default(), &plain), Ok((2, 0)));
        let one = Quorum::One;
        let strict = EffectiveProps {
            r: one,
            w: one,
            pr: one,
            pw: Quorum::All,
            node_confirms: 3,
            ..plain
        };
        assert_eq!(read_needs(ReadOptions::default(), &strict), Ok((3, 1)));
        assert_eq!(write_needs(&WriteOptions::default(), &strict), Ok((3, 3)));
        let durable = EffectiveProps {
            w: one,
            dw: Quorum::All,
            ..plain
        };
        assert_eq!(write_needs(&WriteOptions::default(), &durable), Ok((3, 0)));
        let default = Some(Quorum::Default);
        let options = WriteOptions {
            w: Quorum::Default,
            dw: default,
            pw: default,
            ..WriteOptions::default()
        };
        assert_eq!(
            write_needs(&options, &strict),
            Ok((3, 3)),
            "an explicit default equals an omitted option"
        );
    }

    #[test]
    fn the_quorums_of_a_request_override_those_of_its_bucket() {
        let props = EffectiveProps {
            pr: Quorum::All,
            pw: Quorum::All,
            dw: Quorum::All,
            node_confirms: 3,
            ..props()
        };
        let none = Some(Quorum::Count(0));
        let read = ReadOptions {
            r: Quorum::One,
            pr: none,
            node_confirms: Some(0),
            ..ReadOptions::default()
        };
        assert_eq!(read_needs(read, &props), Ok((1, 0)));
        let read = ReadOptions {
            node_confirms: Some(2),
            pr: Some(Quorum::One),
            ..read
        };
        assert_eq!(read_needs(read, &props), Ok((2, 1)));
        let write = WriteOptions {
            w: Quorum::One,
            dw: none,
            pw: none,
            node_confirms: Some(0),
            ..WriteOptions::default()
        };
        assert_eq!(write_needs(&write, &props), Ok((1, 0)));
        assert_eq!(
            write_needs(
                &WriteOptions {
                    dw: Some(Quorum::Majority),
                    ..write.clone()
                },
                &props
            ),
            Ok((2, 0))
        );
        assert_eq!(
            write_needs(
                &WriteOptions {
                    node_confirms: Some(3),
                    ..write
                },
                &props
            ),
            Ok((3, 0))
        );
    }

    /// The bucket's quorums are meant for three homes, and are reduced for a request with two. A quorum of
    /// three in the request itself is rejected.
    #[test]
    fn bucket_quorums_are_reduced_for_a_request_with_fewer_homes() {
        let all = Quorum::Count(3);
        let props = EffectiveProps {
            r: all,
            w: all,
            pr: all,
            pw: all,
            dw: all,
            node_confirms: 3,
            ..props()
        };
        let read = ReadOptions {
            n: Some(2),
            ..ReadOptions::default()
        };
        let write = WriteOptions::default();
        let write = WriteOptions { n: Some(2), ..write };
        assert_eq!(read_needs(read, &props), Ok((2, 2)));
        assert_eq!(write_needs(&write, &props), Ok((2, 2)));
        let refused = Err(InvalidRequest::Quorum { asked: 3, n: 2 });
        assert_eq!(read_needs(ReadOptions { r: all, ..read }, &props), refused);
        assert_eq!(
            read_needs(
                ReadOptions {
                    pr: Some(all),
                    ..read
                },
                &props
            ),
            refused
        );
        assert_eq!(
            write_needs(
                &WriteOptions {
                    dw: Some(all),
                    ..write.clone()
                },
                &props
            ),
            refused
        );
        assert_eq!(
            write_needs(
                &WriteOptions {
                    node_confirms: Some(3),
                    ..write.clone()
                },
                &props
            ),
            refused
        );
        for n in [0, 4] {
            let refused = Err(InvalidRequest::Replicas { asked: n, n: 3 });
            assert_eq!(read_needs(ReadOptions { n: Some(n), ..read }, &props), refused);
            assert_eq!(
                write_needs(
                    &WriteOptions {
                        n: Some(n),
                        ..write.clone()
                    },
                    &props
                ),
                refused
            );
        }
        assert_eq!(read_needs(ReadOptions { n: Some(3), ..read }, &props), Ok((3, 3)));
    }

    /// Another node may have calculated needs that this node cannot meet.
    #[test]
    fn needs_from_another_node_are_refused_if_they_cannot_be_met() {
        let ring = crate::model::ring::Ring::new(&[1, 2, 3].map(NodeId), 8, 3).expect("the ring is valid");
        let config = Config::new(NodeId(1), ring);
        let check = |n, total, homes| {
            Needs {
                n,
                total,
                homes,
                sloppy: true,
            }
            .validate(&config)
        };
        assert_eq!(check(3, 3, 3), Ok(()));
        assert_eq!(check(2, 1, 0), Ok(()));
        assert_eq!(check(4, 1, 0), Err(InvalidRequest::Replicas { asked: 4, n: 3 }));
        assert_eq!(check(0, 0, 0), Err(InvalidRequest::Replicas { asked: 0, n: 3 }));
        assert_eq!(check(2, 3, 0), Err(InvalidRequest::Quorum { asked: 3, n: 2 }));
        assert_eq!(check(2, 0, 0), Err(InvalidRequest::Quorum { asked: 0, n: 2 }));
        assert_eq!(check(2, 1, 3), Err(InvalidRequest::Quorum { asked: 3, n: 2 }));
    }

    #[test]
    fn the_request_or_its_bucket_decides_what_not_found_means() {
        let not_found = |options, props: &EffectiveProps| {
            GetNeeds::of(&options, props)
                .expect("the settings are valid")
                .not_found
        };
        let rules_with = |notfound_ok, basic_quorum| NotFoundRules {
            notfound_ok,
            basic_quorum,
        };
        let plain = props();
        assert_eq!(not_found(ReadOptions::default(), &plain), rules_with(true, false));
        let options = ReadOptions {
            notfound_ok: Some(false),
            basic_quorum: Some(true),
            ..ReadOptions::default()
        };
        assert_eq!(not_found(options, &plain), rules_with(false, true));
        let wary = EffectiveProps {
            notfound_ok: false,
            basic_quorum: true,
            ..plain
        };
        assert_eq!(not_found(ReadOptions::default(), &wary), rules_with(false, true));
    }

    /// If both sets of homes miss a quorum, the first one is reported.
    #[test]
    fn a_missed_quorum_is_reported_for_the_homes_that_miss_it() {
        let mut tally = Tally::joint(needs(2, 1));
        let missed = |tally: &Tally| {
            let Shortfall { quorum, needed, got } = tally.missed(QuorumKind::W, QuorumKind::Pw);
            (quorum, needed, got)
        };
        tally.add_vote_in(NodeId(1), Role::Fallback, HomeSet::Both);
        tally.add_vote_in(NodeId(2), Role::Fallback, HomeSet::Second);
        assert_eq!(
            missed(&tally),
            (QuorumKind::W, 2, 1),
            "the first set has one of two"
        );
        tally.add_vote_in(NodeId(3), Role::Fallback, HomeSet::First);
        assert_eq!(
            missed(&tally),
            (QuorumKind::Pw, 1, 0),
            "no home of the first set has voted"
        );
        tally.add_vote_in(NodeId(4), Role::Home, HomeSet::First);
        assert_eq!(
            missed(&tally),
            (QuorumKind::Pw, 1, 0),
            "no home of the second set has voted"
        );
        assert!(!tally.is_met());
        tally.add_vote_in(NodeId(5), Role::Home, HomeSet::Second);
        assert!(tally.is_met());
        assert_eq!(tally.by(), [1, 2, 3, 4, 5].map(NodeId));
        assert_eq!(tally.needs(), needs(2, 1));
        assert!(tally.is_joint() && !Tally::new(needs(2, 1)).is_joint());
    }

    #[test]
    fn symbolic_quorums_resolve_to_numbers() {
        assert_eq!(Quorum::One.resolve(Quorum::All, 3), Ok(1));
        assert_eq!(Quorum::Majority.resolve(Quorum::All, 3), Ok(2));
        assert_eq!(Quorum::All.resolve(Quorum::One, 3), Ok(3));
        assert_eq!(Quorum::Default.resolve(Quorum::All, 3), Ok(3));
        assert_eq!(Quorum::Default.resolve(Quorum::Default, 5), Ok(3));
    }
}
