//! Tests that each of the oracles' exemptions requires proof, and ends when its cause does.

use std::sync::Arc;

use cartwheel_check::{Exemption, WriteId};
use cartwheel_core::id::{NodeId, RequestId};
use cartwheel_core::message::ReplicaMessage;
use cartwheel_core::replica::Write;
use cartwheel_core::ring::Ring;
use cartwheel_core::storage::{StorageOp, StorageRequest, Ticket};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Context, Expiry, Policy, Pruning, Value, Version};
use cartwheel_core::{Answer, Event, Output, Update};

use super::evidence::one_value::Missing;
use super::evidence::running_requests::PendingPut;
use super::requests::durable::Claim;
use super::requests::quorum::needs::QuorumNeeds;
use super::test_history::{TestHistory, dot, key, siblings, version};
use super::*;
use crate::oracles::evidence::clocks::Clocks;
use crate::oracles::evidence::excuses::Excuses;
use crate::oracles::evidence::limits::is_too_large;
use crate::oracles::repair::handoff::HandoffOracle;
use crate::oracles::versions::expiry::ExpiryOracle;
use crate::run::{Observers, Simulator};
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::world::nodes::process::Process;

const SECOND: u64 = 1_000_000_000;

/// Four idle nodes with empty disks, and one write coordinated by the first home of its key.
struct Fixture {
    scenario: ScenarioFile,
    oracle: Oracle,
    processes: Vec<Process>,
    history: TestHistory,
    ring: Ring,
    /// The three homes come first.
    nodes: Vec<NodeId>,
    write: WriteId,
}

impl Fixture {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(change: impl FnOnce(&mut ScenarioFile)) -> Self {
        let text = "name = 'idle'\nabout = ''\nduration = '1s'\nsettle = '9s'\n[cluster]\nnodes = 4\npartitions = 8\nold_ring = true
            anti_entropy = false\nhint_bytes_max = 1\nsiblings_bytes_max = 100\n[workload.registers]\nkeys = 1\nclients = 1\nrate = 0.001";
        let mut scenario: ScenarioFile = text.parse().unwrap();
        change(&mut scenario);
        let mut simulator = Simulator::new(&scenario, 1, Observers::default());
        simulator.run();
        let ring = simulator.nodes.latest_ring();
        let mut history = TestHistory::new(4);
        let nodes = ring.preference_list(key().token(), 3).nodes().to_vec();
        let write = history.write(&[]);
        let processes = simulator.nodes.into_processes();
        Self {
            oracle: Oracle::new(&scenario),
            scenario: scenario.clone(),
            processes,
            history,
            ring,
            nodes,
            write,
        }
    }

    fn at(&mut self, seconds: u64, act: impl FnOnce(&mut Oracle, &ClusterSnapshot<'_>)) {
        act(
            &mut self.oracle,
            &ClusterSnapshot {
                processes: &self.processes,
                ..self.history.snapshot(seconds * SECOND)
            },
        );
    }

    fn store(&mut self, place: usize, hint_home: Option<NodeId>) {
        let node = NodeIndex::from_id(self.nodes[place]);
        let merge = Update::Merge {
            siblings: siblings(&[version(dot(1, 1), &[], 1)]),
            hint_home,
            policy: Policy::KeepSiblings,
            writer: None,
        };
        let disk = &mut self.processes[node.position()].disk;
        disk.apply(Ticket(1 << 40), &key(), &merge).unwrap();
        disk.write_batch().unwrap();
        disk.log.sync(false).unwrap();
    }

    /// Returns the exemption used when the third home is missing the write, which was acknowledged at
    /// second 20.
    fn excuse_of_missing_hint(self) -> Option<Exemption> {
        self.excuse_of_missing_hint_after(|_| {})
    }

    /// Like [`Self::excuse_of_missing_hint`], with `events` between the acknowledgement and the check.
    fn excuse_of_missing_hint_after(mut self, events: impl FnOnce(&mut Self)) -> Option<Exemption> {
        (0..2).for_each(|place| self.store(place, None));
        let coordinator = self.nodes[0];
        let write = self.write;
        let ring = self.ring.clone();
        self.at(20, |oracle, now| {
            oracle
                .checks
                .hints_suffice
                .on_put_acknowledged(now, coordinator, now.at_ns, &key(), write);
        });
        events(&mut self);
        self.at(21, |oracle, now| oracle.on_drained(now, &ring));
        self.excuse(Invariant::HintsSuffice)
    }

    /// Returns the exemption used when a get of the last two homes misses the write, although the third home
    /// acknowledged it before `events`.
    fn excuse_of_stale_get(self, events: impl FnOnce(&mut Self)) -> Option<Exemption> {
        self.excuse_of_stale_get_after(&[0, 2], events)
    }

    /// Like [`Self::excuse_of_stale_get`], after the homes at `places` have acknowledged the write.
    fn excuse_of_stale_get_after(
        mut self,
        places: &[usize],
        events: impl FnOnce(&mut Self),
    ) -> Option<Exemption> {
        let by = Vec::from_iter(places.iter().map(|place| self.nodes[*place]));
        let homes = self.nodes[..3].to_vec();
        let write = self.write;
        let call = cartwheel_core::id::CallId(1);
        self.at(20, |oracle, now| {
            oracle.checks.overlap.on_put(now, homes[0], RequestId(1));
            oracle
                .checks
                .overlap
                .on_put_acknowledged(now, homes[0], RequestId(1), &key(), write, &by);
        });
        events(&mut self);
        let answer = Answer {
            siblings: siblings(&[]),
            seen: None,
            dot: None,
            by: homes[1..].to_vec(),
        };
        self.at(
            30,
            |Oracle {
                 checks,
                 evidence,
                 findings,
                 ..
             },
             now| {
                let overlap = &mut checks.overlap;
                overlap.on_get(now, homes[0], call, &key());
                overlap.on_get_response(
                    now,
                    (homes[0], call),
                    Some(&answer),
                    &evidence.reaped_tombstones,
                    findings,
                );
            },
        );
        self.excuse(Invariant::Overlap)
    }

    fn excuse(&self, invariant: Invariant) -> Option<Exemption> {
        let excuse = self.oracle.findings.exemptions.keys().next().copied();
        assert_eq!(
            self.oracle.findings.violations(invariant).count,
            u64::from(excuse.is_none())
        );
        excuse
    }

    fn lose_key(&mut self, place: usize) {
        let node = NodeIndex::from_id(self.nodes[place]);
        self.at(20, |oracle, now| oracle.on_key_lost(now, node, &key()));
    }
}

#[test]
fn a_refused_hint_needs_a_full_disk_during_the_put_and_no_other_hint() {
    let excuse = |is_full: bool, second, has_hint: bool| {
        let mut fixture = Fixture::new();
        let home = fixture.nodes[2];
        let fallback = fixture.nodes[3];
        if is_full {
            fixture.store(3, Some(home));
            // The fixture's nodes do not run, and so count no hints.
            let process = &mut fixture.processes[NodeIndex::from_id(fallback).position()];
            process.config.repair.hints = false;
        }
        fixture.at(second, |oracle, now| {
            let refused = Output::Event(Event::HintRefused { home, key: key() });
            oracle.on_output(now, NodeIndex::from_id(fallback), &refused);
        });
        let needless = fixture.oracle.findings.violations(Invariant::HintLive);
        assert_eq!(needless.count, u64::from(!is_full));
        if !has_hint {
            fixture.processes[NodeIndex::from_id(fallback).position()]
                .disk
                .hint_index
                .clear();
        }
        fixture.excuse_of_missing_hint()
    };
    assert_eq!(excuse(true, 20, false), Some(Exemption::HintRefused));
    assert_eq!(
        [
            excuse(false, 20, false),
            excuse(true, 19, false),
            excuse(true, 20, true)
        ],
        [None; 3]
    );
}

#[test]
fn a_lost_copy_must_have_mattered_and_excuses_nothing_after_its_repair() {
    for (place, excuse) in [(2, Some(Exemption::CopyLost)), (3, None)] {
        let mut fixture = Fixture::new();
        fixture.lose_key(place);
        assert_eq!(fixture.excuse_of_missing_hint(), excuse);
        assert_eq!(
            Fixture::new().excuse_of_stale_get(|fixture| fixture.lose_key(place)),
            excuse
        );
    }
    let lose_and_repair = |fixture: &mut Fixture| {
        fixture.lose_key(2);
        (0..3).for_each(|place| fixture.store(place, None));
    };
    assert_eq!(Fixture::new().excuse_of_stale_get(lose_and_repair), None);
}

#[test]
fn a_lost_copy_excuses_no_get_that_also_overlaps_the_write_in_an_intact_home() {
    let excuse = Fixture::new().excuse_of_stale_get_after(&[0, 1, 2], |fixture| fixture.lose_key(2));
    assert_eq!(excuse, None);
}

#[test]
fn a_lost_copy_on_another_node_excuses_a_home_only_if_it_had_the_hint() {
    let excuse = |hint_place: Option<usize>| {
        Fixture::new().excuse_of_missing_hint_after(|fixture| {
            let holder = fixture.nodes[1];
            fixture.store(1, hint_place.map(|place| fixture.nodes[place]));
            fixture.at(20, |oracle, now| {
                oracle.checks.hints_suffice.on_stored(now, holder, &key());
            });
            fixture.lose_key(1);
        })
    };
    assert_eq!(
        [None, Some(0), Some(2)].map(excuse),
        [None, None, Some(Exemption::CopyLost)]
    );
}

#[test]
fn a_stopped_coordinator_excuses_only_the_puts_that_it_had_not_finished() {
    let excuse = |has_finished| {
        Fixture::new().excuse_of_missing_hint_after(|fixture| {
            if has_finished {
                fixture.at(20, |oracle, now| oracle.checks.hints_suffice.finish_puts(now));
            }
            let coordinator = NodeIndex::from_id(fixture.nodes[0]);
            fixture.processes[coordinator.position()].node = None;
        })
    };
    assert_eq!([excuse(false), excuse(true)], [Some(Exemption::CopyLost), None]);
}

#[test]
fn a_stopped_coordinator_excuses_no_home_for_which_a_fallback_had_the_hint() {
    let excuse = |hint_home: usize| {
        Fixture::new().excuse_of_missing_hint_after(|fixture| {
            fixture.store(3, Some(fixture.nodes[hint_home]));
            let coordinator = NodeIndex::from_id(fixture.nodes[0]);
            fixture.processes[coordinator.position()].node = None;
        })
    };
    assert_eq!([excuse(1), excuse(2)], [Some(Exemption::CopyLost), None]);
}

#[test]
fn a_write_that_is_gone_when_acknowledged_counts_as_destroyed_only_if_a_fault_hit_it_in_flight() {
    let is_destroyed = |sent_second: u64, place| {
        let mut fixture = Fixture::new();
        fixture.lose_key(place);
        fixture.at(20, |oracle, now| {
            oracle.inspect(now);
        });

        let put = PendingPut {
            at_ns: sent_second * SECOND,
            request: RequestId(1),
            key: key(),
            needs: QuorumNeeds {
                n: 3,
                total: 1,
                homes: 0,
                sloppy: true,
            },
        };
        let coordinator = fixture.nodes[0];
        let answer = Answer {
            siblings: siblings(&[version(dot(1, 1), &[], 1)]),
            seen: None,
            dot: Some(dot(1, 1)),
            by: vec![coordinator],
        };
        fixture.at(22, |oracle, now| {
            oracle.on_put_acknowledged(now, coordinator, put, &answer);
            oracle.inspect(now);
        });
        fixture
            .oracle
            .evidence
            .destroyed
            .writes()
            .contains(&fixture.write)
    };

    assert!(is_destroyed(19, 0));
    assert!(!is_destroyed(21, 0), "the fault came before the put");
    assert!(!is_destroyed(19, 3), "the fault hit a node without a copy");
}

#[test]
fn the_last_copy_may_be_dropped_only_if_its_receiver_has_acknowledged_it_and_lost_it_since() {
    let violations = |sent_second: u64, is_acknowledged| {
        let mut fixture = Fixture::new();
        let home = fixture.nodes[0];
        let node = fixture.nodes[3];
        let write = fixture.write;
        let state = siblings(&[version(dot(1, 1), &[], 1)]);
        let op = cartwheel_core::id::OpId(1);
        let message = ReplicaMessage::Write {
            op,
            key: key(),
            siblings: state.clone(),
            hint_home: None,
            fence: 0,
            is_conditional: false,
        };
        let requests = &mut fixture.oracle.evidence.replica_requests;
        requests.on_message(sent_second * SECOND, node, &message);
        if is_acknowledged {
            requests.on_acknowledgement(node, op, home);
        }
        fixture.lose_key(0);
        fixture.at(22, |oracle, now| {
            oracle.evidence.acked.insert(now.truth, &key(), write);
            let removal = repair::handoff::Removal {
                node,
                key: &key(),
                state: &state,
                requested_ns: now.at_ns,
            };
            HandoffOracle::check_last_copy(
                now,
                &oracle.evidence,
                removal,
                &[vec![home]],
                &mut oracle.findings,
            );
        });
        fixture.oracle.findings.violations(Invariant::HandoffSafe).count
    };
    assert_eq!(
        [violations(19, true), violations(19, false), violations(21, true)],
        [0, 1, 1]
    );
}

#[test]
fn a_handoff_needs_all_homes_of_the_moment_when_it_was_requested() {
    let violations = |holders| {
        let mut fixture = Fixture::new();
        let node = fixture.nodes[3];
        let state = siblings(&[version(dot(1, 1), &[], 1)]);
        (0..holders).for_each(|place| fixture.store(place, None));
        fixture.at(20, |oracle, now| {
            let homes = now.homes_by_ring(&key());
            let removal = repair::handoff::Removal {
                node,
                key: &key(),
                state: &state,
                requested_ns: now.at_ns,
            };
            HandoffOracle::on_handoff(
                now,
                &oracle.evidence.losses,
                removal,
                &homes,
                &mut oracle.findings,
            );
        });
        fixture.oracle.findings.violations(Invariant::HandoffSafe).count
    };
    assert_eq!([violations(3), violations(2)], [0, 1]);
}

#[test]
fn a_tombstone_must_stay_while_a_member_that_is_no_home_has_the_deleted_value() {
    let violations = |has_value| {
        let mut fixture = Fixture::new();
        let node = fixture.nodes[0];
        fixture.history.write(&[fixture.write]);
        let state = siblings(&[version(dot(1, 2), &[dot(1, 1)], 2)]);
        if has_value {
            fixture.store(3, None);
        }
        fixture.at(20, |oracle, now| {
            let removal = repair::handoff::Removal {
                node,
                key: &key(),
                state: &state,
                requested_ns: now.at_ns,
            };
            HandoffOracle::on_reaped(now, removal, |_| false, &[].into(), &mut oracle.findings);
        });
        fixture.oracle.findings.violations(Invariant::HandoffSafe).count
    };
    assert_eq!([violations(false), violations(true)], [0, 1]);
}

#[test]
fn a_write_without_a_ttl_may_expire_only_as_an_attempt_of_a_retried_request() {
    let violations = |is_repeated, written_at| {
        let mut fixture = Fixture::new();
        if is_repeated {
            fixture.history.mark_repeated(fixture.write);
        }
        let scenario = ScenarioFile {
            expiry: Some(Default::default()),
            ..fixture.scenario.clone()
        };
        let mut expiry = ExpiryOracle::new(&scenario);
        let ended = Version {
            written_at,
            expiry: Expiry(WallTime(1)),
            ..version(dot(1, 1), &[], 1)
        };
        let ended = siblings(&[ended]);
        let node = fixture.nodes[0];
        fixture.at(20, |oracle, now| {
            expiry.on_update(
                now,
                &Clocks::new(&scenario),
                node,
                &key(),
                (&siblings(&[]), &ended),
                &mut oracle.findings,
            );
        });
        fixture.oracle.findings.violations(Invariant::Expires).count
    };
    assert_eq!(violations(true, WallTime(0)), 0);
    assert_eq!(violations(false, WallTime(0)), 1);
    assert_eq!(violations(true, WallTime(1)), 1);
}

#[test]
fn a_node_may_delete_expired_values_only_once_it_has_read_most_clocks() {
    let violations = |clocks_read, now| {
        let mut fixture = Fixture::with(|scenario| scenario.expiry = Some(Default::default()));

        let clocks = &mut fixture.processes[0].peer_clocks.last;
        while clocks.len() > clocks_read {
            clocks.pop_last();
        }

        let op = StorageOp::ScanExpired {
            now,
            stamped_by: WallTime(0),
            limit: 1,
        };
        let outputs = [Output::Storage(StorageRequest {
            ticket: Ticket(1),
            op,
        })];
        fixture.at(20, |oracle, now| {
            oracle.on_step(now, NodeIndex::FIRST, &outputs);
        });
        fixture.oracle.findings.violations(Invariant::Expires).count
    };
    assert_eq!(violations(2, WallTime(1)), 0);
    assert_eq!(violations(1, WallTime(0)), 0);
    assert_eq!(violations(1, WallTime(1)), 1);
}

#[test]
fn a_restored_disk_that_serves_no_earlier_ring_is_no_rival() {
    let excuse = Fixture::new().excuse_of_stale_get(|fixture| {
        fixture.at(20, |oracle, now| {
            oracle
                .checks
                .overlap
                .on_ring_changed(now, NodeId(1), &mut oracle.findings);
            oracle.publish(now, |oracle, scene| oracle.disk_restored(scene, NodeId(1)));
        });
    });
    assert_eq!(excuse, None);
}

#[test]
fn old_data_may_be_kept_only_after_another_loss() {
    let mut losses = evidence::losses::Losses::default();
    losses.on_disk_lost(1, NodeId(1));
    assert!(!losses.may_have_last_copy(NodeId(1)));
    losses.on_disk_lost(2, NodeId(2));
    assert!(losses.may_have_last_copy(NodeId(1)));
}

#[test]
fn a_bucket_with_one_value_may_not_drop_a_write_without_a_rival() {
    let mut findings = Findings::new(Policy::LastWriteWins);
    let mut violations_after = |write, time| {
        findings
            .one_value
            .on_version(&key(), Some(WriteId(write)), dot(1, write), WallTime(time));
        findings.add_missing(
            Invariant::Regular,
            &key(),
            Missing::Write(WriteId(1)),
            Default::default(),
            String::new,
        );
        findings.violations(Invariant::Regular).count
    };
    assert_eq!([violations_after(1, 10), violations_after(2, 20)], [1, 1]);
}

#[test]
fn a_write_is_too_large_by_the_limit_of_the_scenario_and_not_by_that_of_its_node() {
    let mut fixture = Fixture::new();
    let disk = &mut fixture.processes[NodeIndex::from_id(fixture.nodes[0]).position()].disk;
    let empty = Version {
        value: Value::Data(Default::default()),
        ..version(dot(1, 1), &[], 1)
    };
    let merge = Update::Merge {
        siblings: siblings(&[empty]),
        hint_home: None,
        policy: Policy::KeepSiblings,
        writer: None,
    };
    disk.apply(Ticket(1 << 40), &key(), &merge).unwrap();
    let is_excused = |bytes| {
        let value = Value::Data(vec![0_u8; bytes].into()).into();
        let write = Write {
            request: RequestId(2),
            context: Context::EMPTY,
            value,
            written_at: WallTime(1),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        let coordinate = Update::Coordinate {
            write: Arc::new(write),
            earlier_dot: None,
            new_actor: dot(2, 1).actor,
            continuous_since: 1,
            past_entries_max: 10,
            pruning: Pruning::Always,
            hint_home: None,
            policy: Policy::KeepSiblings,
            flaw: None,
            bytes_max: Some(1),
            kept_ids: None,
            writer: None,
        };
        is_too_large(&fixture.scenario.cluster, disk, &key(), &coordinate)
    };
    assert_eq!([is_excused(100), is_excused(101)], [false, true]);
}

#[test]
fn a_lost_disk_is_no_first_start_in_a_founded_cluster() {
    let mut fixture = Fixture::new();
    let home = fixture.nodes[0];

    fixture.at(
        20,
        |Oracle {
             evidence, findings, ..
         },
         now| {
            evidence.recoveries.on_disk_lost(now, home);
            evidence.recoveries.on_start(now, home, findings);
            assert!(evidence.recoveries.lacks(now, home, &key()));
        },
    );
}

#[test]
fn a_member_that_has_recovered_is_no_reason_to_keep_old_data() {
    let mut fixture = Fixture::new();
    let stale = fixture.nodes[0];
    fixture.oracle.evidence.in_doubt.insert(fixture.nodes[1]);
    fixture.at(20, |oracle, now| {
        assert!(!oracle.evidence.is_disk_needed(now, stale));
    });
}

#[test]
fn a_dropped_copy_is_excused_only_if_a_home_has_since_lost_its_own() {
    let mut fixture = Fixture::new();
    let home = fixture.nodes[0];
    let fallback = fixture.nodes[3];
    let key = key();
    let state = siblings(&[version(dot(1, 1), &[], 1)]);
    let claim = Claim {
        node: fallback,
        key: &key,
        state: &state,
        since_ns: 2 * SECOND,
    };

    fixture.at(9, |oracle, snapshot| {
        let losses = &mut oracle.evidence.losses;
        losses.on_state_destroyed(SECOND, home, &key, &state);
        losses.on_copy_dropped(3 * SECOND, fallback, &key);
        assert!(!claim.holds(snapshot, losses), "the loss came before the write");

        let other = siblings(&[version(dot(2, 1), &[], 2)]);
        losses.on_state_destroyed(4 * SECOND, home, &key, &other);
        assert!(!claim.holds(snapshot, losses), "the home never had the write");

        losses.on_state_destroyed(5 * SECOND, home, &key, &state);
        assert!(claim.holds(snapshot, losses));

        let never_stored = Claim {
            since_ns: 4 * SECOND,
            ..claim
        };
        assert!(!never_stored.holds(snapshot, losses));
    });
}

#[test]
fn only_an_operation_that_is_slow_itself_stalls_a_disk_and_only_until_it_ends() {
    let scenario = Fixture::new().scenario;
    let is_stalled = |takes_ns, second: u64| {
        let node = NodeIndex::from_number(1);
        let mut facts = Excuses::new(&scenario);
        facts.on_disk_work(0, node, None, 2 * SECOND, takes_ns);
        facts
            .internals(0)
            .disk_faults
            .iter()
            .any(|fault| *fault.period.end() >= second * SECOND)
    };

    assert_eq!(
        [is_stalled(SECOND, 3), is_stalled(SECOND, 4), is_stalled(1, 0)],
        [true, false, false]
    );
}

#[test]
fn only_a_change_of_its_n_ends_the_check_of_a_pending_get() {
    let violations = |n: u8| {
        let mut fixture = Fixture::new();
        let homes = fixture.nodes[..3].to_vec();
        let write = fixture.write;
        let call = cartwheel_core::id::CallId(1);
        let stale = Answer {
            siblings: siblings(&[]),
            seen: None,
            dot: None,
            by: homes.clone(),
        };
        fixture.at(20, |oracle, now| {
            let overlap = &mut oracle.checks.overlap;
            overlap.on_put(now, homes[0], RequestId(1));
            overlap.on_put_acknowledged(now, homes[0], RequestId(1), &key(), write, &homes);
            overlap.on_get(now, homes[0], call, &key());

            let later = ClusterSnapshot { n, ..*now };
            overlap.on_put_acknowledged(&later, homes[0], RequestId(1), &key(), write, &homes);
            let reaped = &oracle.evidence.reaped_tombstones;
            overlap.on_get_response(now, (homes[0], call), Some(&stale), reaped, &mut oracle.findings);
        });
        fixture.oracle.findings.violations(Invariant::Overlap).count
    };
    assert_eq!([3, 2].map(violations), [1, 0]);
}
