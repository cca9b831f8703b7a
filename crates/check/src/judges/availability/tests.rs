use super::*;
use crate::Exemption::{CoordinatorFailed, DetectionTime, Overloaded, ShortTimeout, SizeLimit};
use crate::internals::Load;
use crate::judgement::Service;
use crate::{Change, CheckResult, ServiceLog, WriteId, judge_service};

const MS: u64 = 1_000_000;

fn outage(part: Part, from_ms: u64, until_ms: u64) -> Outage {
    Outage {
        part,
        period: from_ms * MS..=until_ms * MS,
        is_total: true,
    }
}

/// An attempt at node 1 of 5 that starts at 5.0 s and times out at 5.2 s. It needs two nodes, and its homes
/// are 2, 3 and 4.
struct Fixture {
    failure: Failure,
    outcome: Outcome,
    outages: Vec<Outage>,
    internals: Internals,
}

impl Fixture {
    fn new() -> Self {
        let members = vec![1, 2, 3, 4, 5];
        let homes = vec![vec![2, 3, 4]];
        let failure = Failure {
            timeout_ns: 200 * MS,
            w: 2,
            members,
            homes,
            ..Failure::default()
        };
        Self {
            failure,
            outcome: Outcome::Unknown,
            outages: Vec::new(),
            internals: Internals::default(),
        }
    }

    fn parts(&self) -> (Observations, Attempt) {
        let delays = Delays {
            write_ns: 600 * MS,
            try_ns: 20 * MS,
            detection_ns: 3_000 * MS,
            recovery_ns: 1_000 * MS,
        };
        let outages = self.outages.clone();
        let internals = Some(self.internals.clone());
        let failure = Some(Box::new(self.failure.clone()));
        let attempt = Attempt {
            node: 1,
            began_ns: 5_000 * MS,
            ended_ns: 5_200 * MS,
            outcome: self.outcome,
            failure,
        };
        (
            Observations {
                outages,
                delays,
                internals,
                ..Observations::default()
            },
            attempt,
        )
    }

    fn excuse_of_write(&self) -> Option<Exemption> {
        let (observations, attempt) = self.parts();
        let write = Write {
            id: WriteId(1),
            client: 1,
            change: Change::Put,
            seen: Vec::new(),
            attempts: vec![attempt],
            ..Write::default()
        };
        Case::of_write(&Timetables::of(&observations), &write, &write.attempts[0])
            .unwrap()
            .excuse()
    }

    fn is_get_a_violation(&self, witnesses: &[u32], fillers: &[u32]) -> bool {
        let (observations, attempt) = self.parts();
        let get = FailedGet {
            witnesses: witnesses.into(),
            fillers: fillers.into(),
            ..FailedGet::new("b/k", attempt)
        };
        !judge_service(
            &observations,
            &ServiceLog {
                failed_gets: vec![get],
                ..ServiceLog::default()
            },
        )
        .is_green()
    }
}

#[test]
fn a_timeout_is_short_only_for_the_messages_and_disks_of_that_moment() {
    let mut fixture = Fixture::new();
    fixture.internals.message_times.note(4_000 * MS, 40 * MS);
    fixture.internals.message_times.note(5_100 * MS, MS);
    assert_eq!(fixture.excuse_of_write(), None);
    fixture.internals.disk_times.note(4_990 * MS, 50 * MS);
    assert_eq!(fixture.excuse_of_write(), Some(ShortTimeout));
}

#[test]
fn a_timeout_is_short_only_if_the_attempt_has_used_all_of_it_on_the_fastest_clock() {
    let excuse = |timeout_ms, drift_max_ppm| {
        let mut fixture = Fixture::new();
        fixture.internals.disk_times.note(4_990 * MS, 50 * MS);
        fixture.internals.drift_max_ppm = drift_max_ppm;
        fixture.failure.timeout_ns = timeout_ms * MS;
        fixture.excuse_of_write()
    };
    assert_eq!([excuse(200, 0), excuse(220, 100_000)], [Some(ShortTimeout); 2]);
    assert_eq!([excuse(201, 0), excuse(221, 100_000)], [None; 2]);
}

#[test]
fn a_limit_excuses_only_the_errors_that_it_can_cause() {
    let excused = |limit| {
        let mut kinds = vec![
            ErrorKind::Timeout,
            ErrorKind::Overloaded,
            ErrorKind::TooLarge,
            ErrorKind::Disconnected,
            ErrorKind::Rejected,
        ];
        kinds.retain(|kind| {
            let mut fixture = Fixture::new();
            fixture.failure.limit = Some(limit);
            fixture.failure.kind = *kind;
            fixture.excuse_of_write().is_some()
        });
        kinds
    };
    assert_eq!(excused(ShortTimeout), [ErrorKind::Timeout]);
    assert_eq!(excused(Overloaded), [ErrorKind::Timeout, ErrorKind::Overloaded]);
    assert_eq!(excused(SizeLimit), [ErrorKind::TooLarge]);
}

#[test]
fn no_outage_excuses_a_write_that_is_refused_as_too_large() {
    let mut fixture = Fixture::new();
    fixture.outages.push(outage(Part::Network, 0, 9_000));
    fixture.failure.kind = ErrorKind::TooLarge;
    assert_eq!(fixture.excuse_of_write(), None);
}

#[test]
fn a_disk_excuses_a_first_attempt_only_if_it_stalls_at_the_coordinator() {
    let excuse = |node, is_total| {
        let mut fixture = Fixture::new();
        fixture.failure.offered_to = vec![2];
        fixture.internals.disk_faults.push(Outage {
            is_total,
            ..outage(Part::Node(node), 4_000, 9_000)
        });
        fixture.excuse_of_write()
    };
    assert_eq!(excuse(2, true), Some(CoordinatorFailed));
    assert_eq!([excuse(1, true), excuse(2, false)], [None; 2]);
}

#[test]
fn only_a_node_that_coordinated_can_fail_as_the_coordinator() {
    let mut fixture = Fixture::new();
    fixture.outages.push(outage(Part::Node(2), 5_100, 9_000));
    fixture.failure.offered_to = vec![3];
    assert_eq!(fixture.excuse_of_write(), None);
    fixture.failure.offered_to = vec![2];
    assert_eq!(fixture.excuse_of_write(), Some(CoordinatorFailed));
}

#[test]
fn one_stalled_disk_excuses_neither_a_refusal_nor_a_get() {
    let mut fixture = Fixture::new();
    fixture
        .internals
        .disk_faults
        .push(outage(Part::Node(1), 4_000, 9_000));
    assert_eq!(fixture.excuse_of_write(), Some(CoordinatorFailed));
    assert!(fixture.is_get_a_violation(&[2, 3, 4], &[]));
    fixture.outcome = Outcome::Refused;
    assert_eq!(fixture.excuse_of_write(), None);
}

#[test]
fn a_write_that_a_stalled_disk_gives_back_must_succeed_if_enough_time_is_left() {
    let excuse = |until_ms, is_total| {
        let mut fixture = Fixture::new();
        fixture.outcome = Outcome::Refused;
        fixture.internals.disk_faults.push(Outage {
            is_total,
            ..outage(Part::Node(1), 4_900, until_ms)
        });
        fixture.excuse_of_write()
    };

    assert_eq!(excuse(5_190, true), Some(ShortTimeout));
    assert_eq!(excuse(5_170, true), None);
    assert_eq!(excuse(5_190, false), None);
}

#[test]
fn detection_time_needs_a_fault_and_ends_with_the_first_message() {
    let mut fixture = Fixture::new();
    let links = |until_ms| {
        (2..=5)
            .map(|to| outage(Part::Link(1, to), 1_000, until_ms))
            .collect()
    };
    fixture.internals.suspicions = links(5_100);
    assert_eq!(fixture.excuse_of_write(), None);
    fixture.outages = links(4_900);
    assert_eq!(fixture.excuse_of_write(), Some(DetectionTime));
    fixture.internals.suspicions = links(4_950);
    assert_eq!(fixture.excuse_of_write(), None);
}

#[test]
fn an_overload_needs_long_queues_at_the_homes_and_a_cause_that_lasts() {
    let mut fixture = Fixture::new();
    fixture.internals.strains = std::iter::once(0..=6_000 * MS).collect();
    fixture
        .internals
        .long_queues
        .push(outage(Part::Node(2), 1_000, 9_000));
    assert_eq!(fixture.excuse_of_write(), None);
    fixture
        .internals
        .long_queues
        .push(outage(Part::Node(3), 1_000, 9_000));
    assert_eq!(fixture.excuse_of_write(), Some(Overloaded));
    fixture.internals.strains = std::iter::once(0..=4_000 * MS).collect();
    assert_eq!(fixture.excuse_of_write(), None);
}

#[test]
fn a_get_must_succeed_with_one_witness_and_enough_fillers() {
    let mut fixture = Fixture::new();
    fixture.outages = vec![outage(Part::Node(2), 0, 9_000), outage(Part::Node(3), 0, 9_000)];
    assert!(fixture.is_get_a_violation(&[2, 3, 4], &[1, 5]));
    assert!(!fixture.is_get_a_violation(&[2, 3, 4], &[]));
    assert!(!fixture.is_get_a_violation(&[2, 3], &[1, 5]));
    fixture.failure.pw = 2;
    assert!(!fixture.is_get_a_violation(&[2, 3, 4], &[1, 5]));
}

#[test]
fn a_cluster_need_only_recover_to_its_earlier_load() {
    let judge = |counts: [(u64, u64); 2]| {
        let loads = Some(counts.map(|(attempts, failed)| Load {
            from_ns: 0,
            until_ns: 5_000 * MS,
            attempts,
            failed,
        }));
        judge_service(
            &Observations::default(),
            &ServiceLog {
                loads,
                ..ServiceLog::default()
            },
        )
        .service[&Service::Recovers]
            .clone()
    };
    assert_eq!(judge([(1_000, 0), (1_000, 5)]), CheckResult::Held { cases: 1 });
    assert_eq!(judge([(1_000, 0), (3_000, 2_500)]).violations(), 1);
    assert_eq!(
        judge([(1_000, 0), (3_000, 1_500)]),
        CheckResult::Held { cases: 1 }
    );
    assert_eq!(judge([(1_000, 100), (1_000, 900)]).cases(), 0);
    assert_eq!(judge([(1_000, 0), (20, 20)]).cases(), 0);
}
