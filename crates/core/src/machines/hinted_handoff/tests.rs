use alloc::vec;
use core::time::Duration;

use super::*;
use crate::io::config::Config;
use crate::io::storage::StorageError;
use crate::machines::test_node::{ME, TestNode, changed, data, state};
use crate::model::membership::MemberStatus;
use crate::model::version::Value;

const HOME: NodeId = NodeId(2);
const INTERVAL: Duration = Duration::from_secs(1);
const REPLY_TIMEOUT: Duration = Duration::from_secs(5);
const HOME_TIMER: Timer = Timer::Hints(HOME);

/// Node n1, which delivers hints to n2. The test acts as n2, the disk and the clock.
struct Sender {
    node: TestNode,
    hints: HintDelivery,
}

impl Sender {
    fn new() -> Self {
        Self::with(|_| {})
    }

    fn with(set: impl FnOnce(&mut Config)) -> Self {
        Self {
            node: TestNode::with(set),
            hints: HintDelivery::default(),
        }
    }

    /// Returns keys for which n2 is a home and n1 is not, with the state that n1 stores for each.
    fn hinted_records(&self, count: usize) -> Vec<(Key, Siblings)> {
        let keys = self.node.keys([2, 3, 4], count);
        keys.into_iter()
            .zip(1..)
            .map(|(key, number)| (key, state(number, data(10))))
            .collect()
    }

    fn store_new_hints(&mut self, count: usize) -> Vec<(Key, Siblings)> {
        let hinted = self.hinted_records(count);
        self.store_hints(&hinted);
        hinted
    }

    fn on_timer(&mut self) {
        self.node.run(|cx| self.hints.on_timer(cx, HOME));
    }

    fn store_hints(&mut self, hinted: &[(Key, Siblings)]) {
        for (key, siblings) in hinted {
            self.node.run(|cx| {
                self.hints
                    .on_stored(cx, HOME, key.clone(), siblings.value_bytes());
            });
        }
        self.node.take_events();
    }

    /// Returns the key after which the scan for n2 starts, and the maximum number of keys.
    fn begin_pass(&mut self) -> (Option<Key>, u32) {
        assert_eq!(self.node.take_timer(), HOME_TIMER);
        self.on_timer();
        self.take_scan().expect("a scan")
    }

    fn take_scan(&mut self) -> Option<(Option<Key>, u32)> {
        match self.node.take_storage_ops().as_slice() {
            [] => None,
            [
                StorageOp::ScanHints {
                    home: HOME,
                    after,
                    limit,
                },
            ] => Some((after.clone(), *limit)),
            other => panic!("no scan: {other:?}"),
        }
    }

    /// Lets the disk return a page of hints, which n1 then sends to n2.
    fn send_page(&mut self, page: &[(Key, Siblings)]) -> Vec<OpId> {
        self.node
            .run(|cx| self.hints.on_scanned(cx, HOME, Ok(page.to_vec())));
        let ops = self.node.take_ops();
        assert!(ops.iter().all(|(to, _)| *to == HOME));
        ops.into_iter().map(|(_, op)| op).collect()
    }

    fn reply(&mut self, op: OpId, result: Result<(), ReplicaError>) -> bool {
        let is_awaited = self.node.env.peer_requests.on_reply(op) == Some(Requester::Hints(HOME));
        if is_awaited {
            self.node
                .run(|cx| self.hints.on_write_reply(cx, HOME, op, result));
        }
        is_awaited
    }

    /// Reports the result of deleting a hint: the state that the record has `left`, or `None` if there was no
    /// such hint.
    fn finish_update(&mut self, (key, sent): &(Key, Siblings), left: Option<&Siblings>) {
        let change = left.map(changed);
        self.node.run(|cx| {
            self.hints.on_delete_result(
                cx,
                HOME,
                key.clone(),
                sent.digest(),
                cx.last_ticket(),
                change.as_ref(),
            );
        });
    }

    /// Delivers a page with one key. n2 acknowledges it, and the disk reports that the record has the state
    /// `left`.
    fn deliver_one(&mut self, hinted: &(Key, Siblings), left: Option<&Siblings>) {
        let ops = self.send_page(core::slice::from_ref(hinted));
        self.reply(ops[0], Ok(()));
        self.node.take_updates();
        self.finish_update(hinted, left);
    }
}

#[test]
fn after_a_start_every_home_with_hints_gets_a_pass() {
    let mut n1 = Sender::new();
    n1.node.env.hint_totals = crate::env::hint_totals::HintTotals::new(&[(
        NodeId(9),
        crate::io::config::HintTotal { keys: 1, bytes: 1 },
    )]);
    n1.node.run(|cx| n1.hints.start(cx));
    assert!(!n1.hints.is_idle());
    assert_eq!(n1.node.take_timer(), Timer::Hints(NodeId(9)));
    assert_eq!(n1.node.next_timer(), None);
}

#[test]
fn a_pass_goes_page_by_page_and_ends_when_all_hints_are_deleted() {
    let mut n1 = Sender::with(|config| config.hint_batch_max = 2);
    let hinted = n1.store_new_hints(3);
    assert_eq!(
        n1.node.next_timer(),
        Some(INTERVAL),
        "hints stored soon after each other go together"
    );
    assert_eq!(n1.begin_pass(), (None, 2));
    assert!(!n1.hints.is_idle());

    let ops = n1.send_page(&hinted[..2]);
    assert_eq!(ops.len(), 2);
    for (op, (key, siblings)) in ops.into_iter().zip(&hinted) {
        assert_eq!(n1.take_scan(), None, "the page is not over");
        assert!(n1.reply(op, Ok(())));
        let delivered = siblings.digest();
        let deletion = Update::DeleteHint {
            home: HOME,
            delivered,
            settled: LastHintAction::DropRecord,
        };
        assert_eq!(n1.node.take_updates(), [(key.clone(), deletion)]);
    }
    n1.finish_update(&hinted[0], Some(&hinted[0].1));
    assert_eq!(n1.take_scan(), None, "the second hint is not deleted yet");
    n1.finish_update(&hinted[1], Some(&hinted[1].1));
    assert_eq!(
        n1.take_scan(),
        Some((Some(hinted[1].0.clone()), 2)),
        "a full page may not be the last"
    );

    let ops = n1.send_page(&hinted[2..]);
    assert!(n1.reply(ops[0], Ok(())));
    assert!(!n1.hints.is_idle());
    n1.node.take_updates();
    n1.finish_update(&hinted[2], Some(&hinted[2].1));
    assert!(n1.hints.is_idle());
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, None));
    let delivered = hinted.iter().map(|(key, _)| Event::HintDelivered {
        home: HOME,
        key: key.clone(),
    });
    assert_eq!(n1.node.take_events(), delivered.collect::<Vec<_>>());
    assert_eq!(n1.node.env.hint_totals.totals(), []);
}

#[test]
fn a_page_with_large_values_is_shortened_and_the_next_one_continues_after_it() {
    let mut n1 = Sender::new();
    let hinted: Vec<_> = n1
        .hinted_records(2)
        .into_iter()
        .map(|(key, _)| (key, state(1, data(HINT_PAGE_BYTES_MAX as usize))))
        .collect();
    n1.store_hints(&hinted);
    n1.begin_pass();
    let ops = n1.send_page(&hinted);
    assert_eq!(ops.len(), 1);
    assert!(
        n1.node.run(|cx| cx.background(1) > cx.time()),
        "the page has used up the background budget"
    );
    n1.reply(ops[0], Ok(()));
    n1.node.take_updates();
    n1.finish_update(&hinted[0], Some(&hinted[0].1));
    // The next page must wait until the background budget is refilled.
    n1.node.take_timer();
    n1.on_timer();
    assert_eq!(
        n1.take_scan().map(|(after, _)| after),
        Some(Some(hinted[0].0.clone()))
    );
}

/// The store ends a page early if the values are large.
#[test]
fn a_short_page_with_large_values_is_not_mistaken_for_the_last_one() {
    let mut n1 = Sender::with(|config| config.background_latency_target = None);
    let mut hinted = n1.hinted_records(2);
    hinted[0].1 = state(1, data(HINT_PAGE_BYTES_MAX as usize));
    n1.store_hints(&hinted);
    n1.begin_pass();
    n1.deliver_one(&hinted[0], Some(&hinted[0].1));
    assert_eq!(n1.take_scan(), Some((Some(hinted[0].0.clone()), 64)));
    n1.deliver_one(&hinted[1], Some(&hinted[1].1));
    assert!(n1.hints.is_idle());
}

#[test]
fn a_page_has_a_size_limit_but_at_least_one_hint() {
    let key = Key::new(b"b", b"k");
    let page = |sizes: &[usize]| -> Vec<_> {
        sizes
            .iter()
            .map(|bytes| (key.clone(), state(1, data(*bytes))))
            .collect()
    };
    assert_eq!(count_fitting(&page(&[10, 10, 10, 10]), 25), 3);
    assert_eq!(count_fitting(&page(&[10, 10, 10]), 20), 2);
    assert_eq!(count_fitting(&page(&[100, 1]), 25), 1);
    assert_eq!(count_fitting(&page(&[0, 0, 0]), 2), 2);
    assert_eq!(count_fitting(&[], 25), 0);
}

/// A home keeps the record when its last hint is deleted. A fallback does not.
#[test]
fn a_home_keeps_its_record_after_delivering_the_last_hint() {
    let mut n1 = Sender::new();
    let hinted = [(n1.node.key([1, 2, 3]), state(1, Value::Tombstone))];
    n1.store_hints(&hinted);
    n1.begin_pass();
    let ops = n1.send_page(&hinted);
    n1.reply(ops[0], Ok(()));
    let deletion = Update::DeleteHint {
        home: HOME,
        delivered: hinted[0].1.digest(),
        settled: LastHintAction::KeepRecord,
    };
    assert_eq!(n1.node.take_updates(), [(hinted[0].0.clone(), deletion)]);
}

/// The record may contain writes that n1 has acknowledged without a hint. Handoff deletes it once all homes
/// have them.
#[test]
fn a_record_that_may_lack_hints_is_kept_for_handoff() {
    let mut n1 = Sender::new();
    n1.node.env.may_lack_hints = true;
    let hinted = n1.store_new_hints(1);
    n1.begin_pass();
    let ops = n1.send_page(&hinted);
    n1.reply(ops[0], Ok(()));
    let deletion = Update::DeleteHint {
        home: HOME,
        delivered: hinted[0].1.digest(),
        settled: LastHintAction::KeepRecord,
    };
    assert_eq!(n1.node.take_updates(), [(hinted[0].0.clone(), deletion)]);
}

#[test]
fn a_state_that_the_home_refused_is_sent_again_in_another_pass() {
    let mut n1 = Sender::new();
    let hinted = n1.store_new_hints(2);
    n1.begin_pass();
    let ops = n1.send_page(&hinted);
    assert!(n1.reply(ops[0], Err(ReplicaError::Overloaded)));
    assert!(!n1.reply(ops[0], Ok(())), "a reply counts once");
    assert!(
        !n1.reply(OpId(0), Ok(())),
        "hint delivery has sent no such request"
    );
    assert_eq!(
        n1.node.next_timer(),
        Some(REPLY_TIMEOUT),
        "the home may still acknowledge the other one"
    );
    n1.reply(ops[1], Err(ReplicaError::Overloaded));
    assert_eq!(n1.node.next_timer(), Some(INTERVAL));
    assert_eq!(n1.begin_pass(), (None, 64));
}

/// A home that does not reply becomes suspected. A slow disk on this node must not cause that.
#[test]
fn a_pass_that_times_out_is_repeated() {
    for (all_answered, suspected) in [(false, vec![Event::Suspected { node: HOME }]), (true, vec![])] {
        let mut n1 = Sender::with(|config| config.suspect_after = 1);
        let hinted = n1.store_new_hints(2);
        n1.begin_pass();
        n1.node.advance(Duration::from_millis(20));
        for op in n1.send_page(&hinted).into_iter().skip(usize::from(!all_answered)) {
            n1.reply(op, Ok(()));
        }
        assert_eq!(n1.node.next_timer(), Some(REPLY_TIMEOUT));
        assert_eq!(n1.node.take_timer(), HOME_TIMER);
        n1.on_timer();
        assert_eq!(n1.node.take_events(), suspected);
        assert!(!n1.hints.is_idle());
        n1.node.run(|cx| cx.end_suspicion(HOME));
        n1.node.take_storage_ops();
        // This update belongs to a pass that was abandoned.
        n1.finish_update(&hinted[1], Some(&hinted[1].1));
        let probe_or_hints = n1.node.take_timer();
        if probe_or_hints == Timer::Probe {
            assert_eq!(n1.node.take_timer(), HOME_TIMER);
        }
        n1.on_timer();
        assert_eq!(n1.take_scan(), Some((None, 64)));
    }
}

/// With a fixed timeout, a large value would be resent over a slow link again and again, and its hint would
/// stay forever.
#[test]
fn a_home_has_more_time_for_a_page_with_large_values() {
    let [large, smaller] = [5 * PAGE_BYTES_PER_SECOND, PAGE_BYTES_PER_SECOND / 2];
    for (bytes, is_suspected) in [(large, false), (smaller, false), (large, true)] {
        let mut n1 = Sender::new();
        let mut hinted = n1.hinted_records(1);
        hinted[0].1 = state(1, data(bytes as usize));
        n1.store_hints(&hinted);
        n1.begin_pass();
        let ops = n1.send_page(&hinted);
        if is_suspected {
            n1.node.suspect(HOME);
        }
        assert_eq!(
            (n1.node.next_timer(), n1.node.take_timer()),
            (Some(REPLY_TIMEOUT), HOME_TIMER)
        );
        n1.on_timer();
        assert_eq!(n1.reply(ops[0], Ok(())), !is_suspected);
        assert_eq!(n1.node.take_updates().len(), usize::from(!is_suspected));
    }
}

#[test]
fn no_pass_begins_while_the_home_is_suspected_or_the_disk_is_busy() {
    let mut n1 = Sender::with(|config| config.storage_inflight_max = 1);
    n1.store_new_hints(1);
    n1.node.suspect(HOME);
    n1.node.take_timer();
    n1.on_timer();
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, Some(INTERVAL)));

    n1.node.run(|cx| cx.end_suspicion(HOME));
    let ticket = n1
        .node
        .env
        .pending_storage
        .issue(Waiter::Update(UpdateWaiter::Ignored), None);
    n1.node.take_timer();
    n1.on_timer();
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, Some(INTERVAL)));

    n1.node.env.pending_storage.complete(ticket);
    assert_eq!(n1.begin_pass(), (None, 64));
}

#[test]
fn a_throttled_pass_continues_at_the_same_key() {
    let mut n1 = Sender::with(|config| config.hint_batch_max = 1);
    let hinted = n1.store_new_hints(2);
    n1.begin_pass();
    let ops = n1.send_page(&hinted[..1]);
    n1.reply(ops[0], Ok(()));
    n1.node.take_updates();
    let again = n1.node.use_up_background_budget();
    n1.finish_update(&hinted[0], Some(&hinted[0].1));
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, Some(again)));
    assert!(!n1.hints.is_idle());
    assert_eq!(n1.begin_pass(), (Some(hinted[0].0.clone()), 1));
}

#[test]
fn a_pass_pauses_three_times_as_long_as_its_last_page_took_while_clients_send_requests() {
    let mut n1 = Sender::with(|config| config.hint_batch_max = 1);
    let hinted = n1.store_new_hints(2);
    n1.begin_pass();
    n1.node.advance(Duration::from_millis(2));
    n1.node.run(|cx| (0..100).for_each(|_| cx.foreground_request()));
    n1.deliver_one(&hinted[0], Some(&hinted[0].1));
    assert_eq!(
        (n1.take_scan(), n1.node.next_timer()),
        (None, Some(Duration::from_millis(6)))
    );
    assert_eq!(n1.begin_pass(), (Some(hinted[0].0.clone()), 1));
}

#[test]
fn a_throttled_pass_restarts_if_its_home_is_suspected() {
    let mut n1 = Sender::new();
    n1.store_new_hints(1);
    n1.node.take_timer();
    n1.node.use_up_background_budget();
    n1.on_timer();
    n1.node.suspect(HOME);
    n1.node.take_timer();
    n1.on_timer();
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, Some(INTERVAL)));
    n1.node.run(|cx| cx.end_suspicion(HOME));
    assert_eq!(n1.begin_pass(), (None, 64));
}

#[test]
fn a_scan_that_failed_is_repeated_later() {
    let mut n1 = Sender::new();
    n1.store_new_hints(1);
    n1.begin_pass();
    n1.node
        .run(|cx| n1.hints.on_scanned(cx, HOME, Err(StorageError::Failed)));
    assert_eq!(n1.node.next_timer(), Some(INTERVAL));
    assert_eq!(n1.begin_pass(), (None, 64));
}

#[test]
fn a_busy_key_loses_its_hint_unless_the_home_has_missed_a_write_that_the_scan_may_not_have_seen() {
    for is_missed in [false, true] {
        let mut n1 = Sender::new();
        let hinted = n1.hinted_records(1);
        let key = hinted[0].0.clone();
        n1.store_hints(&hinted);
        n1.node.run(|cx| {
            cx.merge(
                key.clone(),
                state(7, data(1)),
                is_missed.then_some(HOME),
                UpdateWaiter::Ignored,
            );
        });
        n1.node.take_storage_ops();
        n1.begin_pass();
        let ops = n1.send_page(&hinted);
        n1.reply(ops[0], Ok(()));
        n1.node.take_storage_ops();
        n1.finish_update(&hinted[0], Some(&state(7, data(1))));
        let release = StorageOp::Apply {
            key,
            update: Update::Redirect {
                home: HOME,
                to: Vec::new(),
            },
        };
        assert_eq!(n1.node.take_storage_ops().contains(&release), !is_missed);
    }
}

/// If the home has missed another write, or the store failed, the hint remains. If it is gone, another pass
/// finds out that none is left.
#[test]
fn a_hint_that_could_not_be_deleted_is_delivered_again() {
    for outcome in ["moved on", "failed", "gone"] {
        let mut n1 = Sender::new();
        let hinted = n1.store_new_hints(1);
        n1.begin_pass();
        let ops = n1.send_page(&hinted);
        n1.reply(ops[0], Ok(()));
        n1.node.take_storage_ops();
        match outcome {
            "moved on" => {
                n1.node.run(|cx| {
                    cx.apply(
                        hinted[0].0.clone(),
                        Update::AddHint { home: HOME },
                        UpdateWaiter::Ignored,
                    );
                });
                n1.finish_update(&hinted[0], Some(&state(7, data(1))));
            }
            "failed" => n1.node.run(|cx| n1.hints.on_update_failed(cx, HOME)),
            _ => n1.finish_update(&hinted[0], None),
        }
        assert_eq!(n1.node.take_events(), [], "{outcome}");
        assert_eq!(
            (n1.hints.is_idle(), n1.node.next_timer()),
            (false, Some(INTERVAL)),
            "{outcome}"
        );
    }
}

#[test]
fn a_hint_that_is_stored_during_a_pass_is_delivered_by_the_next_one() {
    let mut n1 = Sender::new();
    let hinted = n1.hinted_records(2);
    n1.store_hints(&hinted[..1]);
    n1.begin_pass();
    n1.store_hints(&hinted[1..]);
    assert_eq!(n1.node.next_timer(), None, "one pass at a time");
    n1.deliver_one(&hinted[0], Some(&hinted[0].1));
    assert!(!n1.hints.is_idle());
    assert_eq!(n1.node.next_timer(), Some(INTERVAL));
    assert_eq!(n1.begin_pass(), (None, 64));
}

#[test]
fn a_ring_change_starts_a_pass_for_every_home_with_hints() {
    let mut n1 = Sender::new();
    n1.node.env.hint_totals.add(HOME, 1);
    n1.node.run(|cx| n1.hints.schedule_all(cx));
    assert_eq!(n1.begin_pass(), (None, 64));
}

/// If n2 is no longer a home of the key, the hint moves to the current homes. These include n4, even if it is
/// dead: another node will replace it. n1 stores no hint for itself.
#[test]
fn a_hint_for_a_former_home_moves_to_the_current_homes() {
    for (homes, gone, to) in [
        ([3, 4, 5], None, vec![3, 4, 5]),
        ([1, 3, 4], None, vec![3, 4]),
        ([1, 3, 4], Some(4), vec![3, 4]),
    ] {
        let mut n1 = Sender::new();
        let owners = homes.map(NodeId);
        n1.node.move_partitions(|index, _| owners[index % 3]);
        if let Some(gone) = gone {
            n1.node.set_status(NodeId(gone), MemberStatus::Removed);
        }
        let partition = crate::model::ring::Partition(0);
        let key = (0_u32..)
            .map(|i| Key::new(b"carts", &i.to_be_bytes()))
            .find(|key| n1.node.partition(key) == partition)
            .expect("a key has these homes");
        let hinted = [(key, state(1, data(10)))];
        n1.store_hints(&hinted);
        n1.begin_pass();
        assert_eq!(n1.send_page(&hinted), [], "n2 gets nothing");
        let to: Vec<NodeId> = to.into_iter().map(NodeId).collect();
        let redirect = Update::Redirect {
            home: HOME,
            to: to.clone(),
        };
        assert_eq!(n1.node.take_updates(), [(hinted[0].0.clone(), redirect)]);
        assert!(!to.contains(&ME));

        let key = hinted[0].0.clone();
        n1.node
            .run(|cx| n1.hints.on_redirected(cx, HOME, to.clone(), key.clone(), 10));
        assert_eq!(n1.node.take_events(), [Event::HintRedirected { home: HOME, key }]);
        let totals: Vec<NodeId> = n1
            .node
            .env
            .hint_totals
            .totals()
            .into_iter()
            .map(|(home, _)| home)
            .collect();
        assert_eq!(totals, to);
        assert_eq!(
            n1.node.next_timer(),
            Some(INTERVAL),
            "the pass towards n2 is over"
        );
        let passes: Vec<Timer> = to.iter().map(|_| n1.node.take_timer()).collect();
        assert_eq!(
            passes,
            to.iter().map(|home| Timer::Hints(*home)).collect::<Vec<_>>()
        );
        assert_eq!(n1.node.next_timer(), None);
    }
}

/// n2 dies while other partitions are moving. If n1 redirected the hint to n3 and n4 immediately, it would
/// soon delete its record, which may be one of W copies.
#[test]
fn a_hint_for_a_dead_home_waits_for_the_ring_change_that_replaces_it() {
    let mut n1 = Sender::new();
    let hinted = n1.hinted_records(1);
    let key = hinted[0].0.clone();
    n1.store_hints(&hinted);
    n1.begin_pass();
    let other_partition = (n1.node.partition(&key).index() + 1) % 64;
    n1.node.change_cluster(|cluster| {
        let mut homes = cluster.ring.homes().to_vec();
        homes[other_partition * 3..][..3].reverse();
        cluster.ring = cluster.ring.moving_to(homes);
    });
    n1.node.set_status(HOME, MemberStatus::Removed);
    assert_eq!(n1.send_page(&hinted), []);
    assert_eq!(
        n1.node.take_updates(),
        [],
        "the pass that had begun before is over"
    );
    assert_eq!(n1.node.take_timer(), HOME_TIMER);
    n1.on_timer();
    assert_eq!((n1.take_scan(), n1.node.next_timer()), (None, Some(INTERVAL)));

    n1.node.change_cluster(|cluster| {
        let settled = cluster.ring.advanced().advanced();
        let replace = |home: &NodeId| if *home == HOME { NodeId(6) } else { *home };
        cluster.ring = settled.moving_to(settled.homes().iter().map(replace).collect());
    });
    n1.begin_pass();
    assert_eq!(n1.send_page(&hinted), []);
    let to = [3, 4, 6].map(NodeId).to_vec();
    assert_eq!(
        n1.node.take_updates(),
        [(key, Update::Redirect { home: HOME, to })]
    );
}

#[test]
fn a_page_ends_when_all_redirections_and_deliveries_are_done() {
    let mut n1 = Sender::with(|config| config.hint_batch_max = 2);
    let hinted = [
        (n1.node.key([3, 4, 5]), state(1, data(1))),
        (n1.node.key([2, 3, 4]), state(2, data(1))),
    ];
    n1.store_hints(&hinted);
    n1.begin_pass();
    let ops = n1.send_page(&hinted);
    assert_eq!((ops.len(), n1.node.take_updates().len()), (1, 1));
    n1.reply(ops[0], Ok(()));
    n1.node.take_updates();
    n1.finish_update(&hinted[1], Some(&hinted[1].1));
    assert_eq!(n1.take_scan(), None, "the redirection is in progress");
    n1.node.run(|cx| {
        n1.hints
            .on_redirected(cx, HOME, vec![NodeId(3)], hinted[0].0.clone(), 1);
    });
    assert_eq!(n1.take_scan(), Some((Some(hinted[1].0.clone()), 2)));
}

#[test]
fn a_failed_redirection_keeps_the_hint_and_does_not_block_the_page() {
    let mut n1 = Sender::new();
    let hinted = [(n1.node.key([3, 4, 5]), state(1, data(1)))];
    n1.store_hints(&hinted);
    n1.begin_pass();
    n1.send_page(&hinted);
    n1.node.take_updates();
    n1.node.run(|cx| n1.hints.on_update_failed(cx, HOME));
    assert_eq!(n1.node.env.hint_totals.totals().len(), 1);
    assert_eq!(n1.begin_pass(), (None, 64));
}

/// A node may only leave the cluster when it counts no hints, so the total must not stay too high.
#[test]
fn the_total_is_reset_when_a_pass_finds_no_hints() {
    let mut n1 = Sender::new();
    let hinted = n1.store_new_hints(2);
    n1.begin_pass();
    // One hint was lost with its record before the scan, the other one before it was deleted.
    n1.deliver_one(&hinted[0], None);
    assert_eq!(n1.node.env.hint_totals.totals()[0].1.keys, 2);
    assert_eq!(n1.begin_pass(), (None, 64), "another pass corrects the total");
    assert_eq!(n1.send_page(&[]), []);
    assert_eq!(n1.node.env.hint_totals.totals(), []);
    assert!(n1.hints.is_idle());
    assert_eq!((n1.node.take_events(), n1.node.next_timer()), (vec![], None));
}

#[test]
fn the_total_is_not_reset_if_a_hint_was_stored_during_the_scan() {
    let mut n1 = Sender::new();
    let hinted = n1.hinted_records(2);
    n1.store_hints(&hinted[..1]);
    n1.begin_pass();
    n1.store_hints(&hinted[1..]);
    n1.send_page(&[]);
    assert_eq!(n1.node.env.hint_totals.totals()[0].1.keys, 2);
    n1.begin_pass();
    n1.deliver_one(&hinted[1], Some(&hinted[1].1));
    assert_eq!(n1.node.env.hint_totals.totals()[0].1.keys, 1);
    n1.begin_pass();
    n1.send_page(&[]);
    assert_eq!(n1.node.env.hint_totals.totals(), []);
}

/// n3 already has a hint for the key, and must not get a second one.
#[test]
fn a_hint_that_moves_to_a_home_with_a_hint_is_counted_once() {
    let mut n1 = Sender::new();
    let hinted = [(n1.node.key([3, 4, 5]), state(1, data(10)))];
    n1.store_hints(&hinted);
    let key = hinted[0].0.clone();
    n1.node
        .run(|cx| n1.hints.on_stored(cx, NodeId(3), key.clone(), 10));
    n1.node
        .run(|cx| n1.hints.on_redirected(cx, HOME, vec![NodeId(4)], key, 10));
    let counted: Vec<_> = n1
        .node
        .env
        .hint_totals
        .totals()
        .into_iter()
        .map(|(home, total)| (home.0, total.keys))
        .collect();
    assert_eq!(counted, [(3, 1), (4, 1)]);
}

#[test]
fn the_next_page_waits_in_proportion_to_what_the_home_could_not_store() {
    for (bytes, pause_ms) in [(500_000, 500), (9_000_000, 4_000)] {
        let mut n1 = Sender::with(|config| {
            config.hint_batch_max = 1;
            config.background_latency_target = None;
        });
        let hinted = [(n1.node.keys([2, 3, 4], 1).remove(0), state(1, data(bytes)))];
        n1.store_hints(&hinted);
        n1.begin_pass();
        let ops = n1.send_page(&hinted);
        n1.reply(ops[0], Err(ReplicaError::Storage(StorageError::Failed)));
        assert_eq!(
            (n1.take_scan(), n1.node.next_timer()),
            (None, Some(Duration::from_millis(pause_ms)))
        );
    }
}
