//! Property tests of the cluster state, on random histories of a few nodes. Operators commit on different
//! nodes, gossip arrives in any order, and members save rings and fetch partitions.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use super::cluster::Cluster;
use super::member::{Contact, MemberStatus, Progress, Share};
use super::plan::{Change, Departure, PlanError};
use crate::model::bucket::{Bucket, Props};
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::ring::{Partition, Phase, Ring, RingEpoch, RingVersion};

const FOUNDERS: u64 = 3;
const NODES: u64 = 6;
const N: u8 = 2;

#[derive(Clone, Debug)]
enum Step {
    /// An operator stages a change of `node` on the node `at`, and commits it.
    Commit { at: u8, node: u8, change: u8 },
    /// An operator on the node `at` cancels the change in progress.
    Cancel { at: u8 },
    /// An operator on the node `at` sets the number of homes of a bucket's keys to one.
    SetReplicas { at: u8 },
    /// `to` receives the state of `from`.
    Gossip { from: u8, to: u8 },
    /// A node saves the ring that it knows, and fetches the partitions that it has to fetch.
    CatchUp { at: u8 },
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        let mut node = || u8::arbitrary(g) % NODES as u8;
        let at = node();
        let other = node();
        match u8::arbitrary(g) % 12 {
            11 => Self::Cancel { at },
            10 => Self::SetReplicas { at },
            0..=2 => Self::Commit {
                at,
                node: other,
                change: u8::arbitrary(g),
            },
            3..=6 => Self::Gossip { from: at, to: other },
            _ => Self::CatchUp { at },
        }
    }
}

struct World(Vec<Cluster>);

fn node_id(index: u8) -> NodeId {
    NodeId(u64::from(index) + 1)
}

impl World {
    fn new() -> Self {
        let founders: Vec<NodeId> = (1..=FOUNDERS).map(NodeId).collect();
        let ring = Ring::new(&founders, 8, N).unwrap();
        let mut founded = Cluster::founded(&founders, ring, N, &BTreeMap::new());
        for node in 1..=NODES {
            founded.set_contact(NodeId(node), &Contact::default().with_features());
        }
        Self((0..NODES).map(|_| founded.clone()).collect())
    }

    /// Returns a cluster that an earlier release bootstrapped, with its ring and contacts.
    fn of_earlier_release() -> Self {
        let mut world = Self::new();
        let owners = (0..8).map(|index| NodeId(index % FOUNDERS + 1)).collect();
        let ring = Ring::from_parts(RingEpoch::FIRST, owners, None).unwrap();
        for cluster in &mut world.0 {
            cluster.ring = ring.clone();
            (1..=NODES).for_each(|node| cluster.set_contact(NodeId(node), &Contact::default()));
        }
        world
    }

    fn run(steps: &[Step]) -> Self {
        let mut world = Self::new();
        steps.iter().for_each(|step| world.step(step));
        world
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Commit { at, node, change } => {
                let change = match change % 5 {
                    0 | 1 => Change::Join(Share::default()),
                    2 => Change::Leave,
                    3 => Change::Remove,
                    _ => Change::Replace {
                        with: node_id(change % NODES as u8),
                        departure: Departure::Dead,
                    },
                };
                let cluster = &mut self.0[usize::from(at)];
                // An impossible change is rejected, and affects at most the list of staged changes.
                if cluster.stage(node_id(at), node_id(node), change).is_err()
                    || cluster.commit(node_id(at), None, None).is_err()
                {
                    cluster.clear(node_id(at));
                }
            }
            Step::Cancel { at } => _ = self.0[usize::from(at)].cancel(&[]),
            Step::SetReplicas { at } => {
                let bucket = Bucket {
                    bucket_type: Key::DEFAULT_TYPE.to_vec(),
                    name: b"b".to_vec(),
                };
                let props = Props {
                    n_val: Some(1),
                    ..Props::default()
                };
                self.0[usize::from(at)]
                    .set_props(node_id(at), bucket, props)
                    .expect("the settings are valid");
            }
            Step::Gossip { from, to } => {
                let state = self.0[usize::from(from)].clone();
                self.0[usize::from(to)].merge(&state);
            }
            Step::CatchUp { at } => self.catch_up(at),
        }
    }

    /// Stages all `changes` on the node `at` first, so that they form one plan.
    fn commit(&mut self, at: u8, changes: &[(u8, Change)]) {
        let cluster = &mut self.0[usize::from(at)];
        for (node, change) in changes {
            cluster
                .stage(node_id(at), node_id(*node), change.clone())
                .unwrap();
        }
        cluster.commit(node_id(at), None, None).unwrap();
    }

    fn catch_up(&mut self, at: u8) {
        let cluster = &mut self.0[usize::from(at)];
        let seen = cluster.ring.version();
        let received = if cluster.all_have_seen(seen) {
            let fetches = cluster.fetches(&cluster.ring).into_iter();
            let own = fetches.filter(|(_, nodes)| nodes.contains(&node_id(at)));
            own.map(|(partition, _)| partition).collect()
        } else {
            Default::default()
        };
        let mut own = cluster.members[&node_id(at)].clone();
        if own.status.is_active() {
            own.progress = Progress { seen, received };
            cluster.members.update(node_id(at), |member| *member = own);
            cluster.report_step(node_id(at));
            let again = cluster.clone();
            cluster.merge(&again);
        }
    }

    /// Lets all nodes gossip until their states stop changing. Returns `false` if they never do.
    fn gossip(&mut self) -> bool {
        for _ in 0..40 {
            let before = self.0.clone();
            for from in 0..NODES as u8 {
                self.catch_up(from);
                (0..NODES as u8).for_each(|to| self.step(&Step::Gossip { from, to }));
            }
            if self.0 == before {
                return true;
            }
        }
        false
    }
}

/// Returns whether the gets of `reader` find the puts of `writer` in `partition`, for any number of homes.
/// That requires `reader` to ask all homes of one of the sets that `writer` writes to.
fn gets_find_puts(reader: &Cluster, writer: &Cluster, partition: Partition) -> bool {
    (1..=N).all(|n| {
        let read = reader.ring.partition_placement(partition, n).list;
        let written = writer.ring.partition_placement(partition, n);
        let mut sets = [Some(&written.list), written.joint.as_ref()]
            .into_iter()
            .flatten();
        sets.any(|set| set.homes().iter().all(|home| read.homes().contains(home)))
    })
}

fn merged(a: &Cluster, b: &Cluster) -> Cluster {
    let mut merged = a.clone();
    merged.merge(b);
    merged
}

cartwheel_laws::laws! {
    fn the_order_of_a_merge_does_not_matter(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        merged(&world.0[0], &world.0[1]) == merged(&world.0[1], &world.0[0])
    }

    fn merging_a_known_state_changes_nothing(steps: Vec<Step>) -> bool {
        let world = World::run(&steps);
        let both = merged(&world.0[0], &world.0[1]);
        merged(&both, &world.0[0]) == both
            && merged(&both, &world.0[1]) == both
            && merged(&both, &both) == both
    }

    /// Operators commit changes on any side of a partition. Gossip must then lead all nodes to the same ring,
    /// with no ownership change in progress. The homes must be exactly the members that are not leaving,
    /// unless the operators have left too few of those.
    fn gossip_leads_all_nodes_to_one_ring(steps: Vec<Step>) -> bool {
        let mut world = World::run(&steps);
        let has_ended = world.gossip();
        let first = &world.0[0];
        let owned_by_members = first.claimants().next().is_none()
            || first.ring.owners().iter().all(|owner| {
                matches!(first.status(*owner), Some(MemberStatus::Member | MemberStatus::Leaving))
            });
        let is_any_left_out = first.claimants().count() >= usize::from(N)
            && !first.claimants().eq(first.ring.members().iter().copied());
        has_ended
            && world.0.iter().all(|cluster| cluster == first && cluster.digest() == first.digest())
            && first.ring.phase().is_none()
            && owned_by_members
            && !is_any_left_out
    }

    /// One operator commits changes at any time. Each active member must always read from homes that the
    /// other active members write to.
    fn gets_find_puts_whatever_ring_each_node_uses(steps: Vec<Step>) -> bool {
        let mut world = World::new();
        steps.iter().all(|step| {
            world.step(&match *step {
                Step::Commit { node, change, .. } => Step::Commit { at: 0, node, change },
                Step::Cancel { .. } => Step::Cancel { at: 0 },
                ref other => other.clone(),
            });
            let newest = &world.0[0];
            let is_active = |cluster: &Cluster, node| cluster.is_active(node);
            // A node that does not know yet that it is a member serves no clients. A node that has left or
            // was removed is ignored by the others.
            let active: Vec<&Cluster> = (0..NODES as u8)
                .map(|at| (node_id(at), &world.0[usize::from(at)]))
                .filter(|(node, own)| is_active(newest, *node) && is_active(own, *node))
                .map(|(_, own)| own)
                .collect();
            let finds = |reader: &Cluster, writer: &Cluster| {
                let mut partitions = (0..newest.ring.partitions()).map(Partition);
                partitions.all(|partition| gets_find_puts(reader, writer, partition))
            };
            active.iter().all(|reader| active.iter().all(|writer| finds(reader, writer)))
        })
    }

    /// The partitions of former members must move to others.
    fn a_ring_of_owners_follows_changes_of_the_members(steps: Vec<Step>) -> bool {
        let mut world = World::of_earlier_release();
        steps.iter().for_each(|step| world.step(step));
        let has_ended = world.gossip();
        let first = &world.0[0];
        let is_kept = |home: &NodeId| !first.status(*home).is_some_and(MemberStatus::is_gone);
        has_ended
            && first.ring.phase().is_none()
            && (first.claimants().next().is_none() || first.ring.members().iter().all(is_kept))
    }

    /// Whatever has happened before, a cancellation restores the old homes, and a join leads to the homes
    /// that its plan shows.
    fn a_leave_can_be_cancelled_or_given_another_node(
        steps: Vec<Step>,
        leaver: u8,
        is_cancelled: bool,
    ) -> bool {
        let mut world = World::run(&steps);
        world.gossip();
        let old = world.0[0].ring.clone();
        let leaver = old.members()[usize::from(leaver) % old.members().len()];
        let at = leaver.0 as u8 - 1;
        world.step(&Step::Commit { at, node: at, change: 2 });
        let cluster = &mut world.0[usize::from(at)];
        if cluster.ring.phase().is_none() {
            return true;
        }
        let spare = cluster.remaining_nodes().find(|node| !cluster.is_active(*node));
        let expected = match spare.filter(|_| !is_cancelled) {
            Some(spare) => {
                cluster.stage(leaver, spare, Change::Join(Share::default())).unwrap();
                cluster.commit(leaver, None, None).unwrap().ring.base()
            }
            None => {
                cluster.cancel(&[]).unwrap();
                old
            }
        };
        world.gossip() && world.0.iter().all(|cluster| cluster.ring.homes() == expected.homes())
    }

    fn no_status_and_no_ring_goes_back(steps: Vec<Step>) -> bool {
        let mut world = World::new();
        steps.iter().all(|step| {
            let known = |world: &World| -> Vec<(RingVersion, Vec<MemberStatus>)> {
                let of = |cluster: &Cluster| {
                    (cluster.ring.version(), cluster.members.values().map(|member| member.status).collect())
                };
                world.0.iter().map(of).collect()
            };
            let before = known(&world);
            world.step(step);
            before.iter().zip(known(&world)).all(|((ring, statuses), (ring_now, statuses_now))| {
                *ring <= ring_now && statuses.iter().zip(statuses_now).all(|(then, now)| *then <= now)
            })
        })
    }
}

/// A node that moves up from second to first home of a partition may lack the keys that have only one home.
#[test]
fn a_home_that_moves_up_fetches_where_keys_may_have_fewer_homes() {
    let mut world = World::new();
    let cluster = &mut world.0[0];
    let now: Vec<NodeId> = [1, 2, 3, 1, 2, 3, 1, 2].map(NodeId).to_vec();
    let next = [2, 1, 3, 1, 2, 3, 1, 2].map(NodeId).to_vec();
    cluster.ring = Ring::from_parts(cluster.ring.epoch(), now, Some((Phase::Copying, next))).unwrap();
    let fetching = |cluster: &Cluster| cluster.fetches(&cluster.ring)[0].1.clone();
    assert_eq!(fetching(cluster), [], "it is a home of all keys, as before");
    world.step(&Step::SetReplicas { at: 0 });
    let cluster = &world.0[0];
    assert_eq!(fetching(cluster), [NodeId(2)]);
    let (partition, from) = &cluster.missing_partitions(NodeId(2))[0];
    assert_eq!(
        (*partition, from.as_slice()),
        (Partition(0), &[NodeId(1), NodeId(2)][..])
    );
}

/// Once a member is gone, every node can plan the same change. If nodes on two releases choose different
/// homes, all must still agree on one ring.
#[test]
fn two_releases_that_choose_different_homes_agree_on_one_ring() {
    let mut world = World::new();
    let ring = world.0[0].ring.clone();
    for cluster in &mut world.0[..2] {
        cluster.set_status(NodeId(3), MemberStatus::Removed);
        cluster.take_steps();
    }
    let mut others: Vec<NodeId> = world.0[0].ring.next_homes().unwrap().to_vec();
    others.reverse();
    world.0[1].ring = ring.moving_to(others);
    assert_ne!(world.0[0].ring, world.0[1].ring);
    assert!(world.gossip());
    let first = &world.0[0];
    assert!(world.0.iter().all(|cluster| cluster == first) && first.ring.phase().is_none());
    assert_eq!(first.ring.members(), [1, 2].map(NodeId));
}

/// Two operators commit at the same time. All nodes agree on one of the two rings, but both members have to
/// leave.
#[test]
fn two_members_that_leave_at_the_same_time_both_hand_over_their_partitions() {
    let mut world = World::new();
    let join = |node| (node, Change::Join(Share::default()));
    world.commit(0, &[join(3), join(4), join(5)]);
    assert!(world.gossip());
    world.commit(0, &[(3, Change::Leave)]);
    world.commit(1, &[(4, Change::Leave)]);
    assert!(world.gossip());
    assert_eq!(world.0[0].ring.members(), [1, 2, 3, 6].map(NodeId));
}

/// While partitions move away from a leaving member, the member is removed and a new one joins.
#[test]
fn a_node_that_joins_while_a_leaving_member_is_removed_gets_partitions() {
    let mut world = World::new();
    world.commit(0, &[(2, Change::Leave)]);
    world.commit(0, &[(2, Change::Remove), (3, Change::Join(Share::default()))]);
    assert!(world.gossip());
    assert_eq!(world.0[0].ring.members(), [1, 2, 4].map(NodeId));
}

/// A commit applies exactly the plan that the operator has reviewed, or nothing.
#[test]
fn a_commit_fails_if_the_plan_has_changed() {
    let cluster = &mut World::new().0[0];
    cluster
        .stage(node_id(0), node_id(3), Change::Join(Share::default()))
        .unwrap();
    let shown = cluster.plan().unwrap();
    cluster
        .stage(node_id(0), node_id(4), Change::Join(Share::default()))
        .unwrap();
    let staged = cluster.clone();
    assert_eq!(
        cluster.commit(node_id(0), Some(&shown), None),
        Err(PlanError::Changed)
    );
    assert_eq!(*cluster, staged, "nothing was changed");
    let shown = cluster.plan().unwrap();
    assert_eq!(cluster.commit(node_id(0), Some(&shown), None), Ok(shown));
}

#[test]
fn a_member_whose_leave_was_cancelled_stays_until_it_is_to_leave_again() {
    let mut world = World::new();
    for _ in 0..2 {
        world.commit(0, &[(2, Change::Leave)]);
        world.step(&Step::Gossip { from: 0, to: 1 });
        world.0[1].cancel(&[]).unwrap();
        assert!(world.gossip());
        assert!(
            world
                .0
                .iter()
                .all(|cluster| cluster.status(node_id(2)) == Some(MemberStatus::Member))
        );
        assert_eq!(world.0[0].ring.members(), [1, 2, 3].map(NodeId));
    }
    world.commit(0, &[(2, Change::Leave)]);
    assert!(world.gossip());
    assert_eq!(world.0[0].ring.members(), [1, 2].map(NodeId));
}

#[test]
fn a_join_does_not_wait_for_the_removal_that_is_copying() {
    let mut world = World::new();
    world.commit(0, &[(2, Change::Remove)]);
    assert_eq!(world.0[0].cancel(&[]), Err(PlanError::Departs(node_id(2))));
    world.commit(0, &[(3, Change::Join(Share::default()))]);
    assert_eq!(world.0[0].ring.phase(), Some(Phase::Switching));
    assert_eq!(world.0[0].ring.next_homes(), Some(World::new().0[0].ring.homes()));
    assert!(world.gossip());
    assert_eq!(world.0[0].ring.members(), [1, 2, 4].map(NodeId));
}
