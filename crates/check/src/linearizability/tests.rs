use todc_utils::linearizability::WGLChecker;
use todc_utils::linearizability::history::{Action, History};
use todc_utils::specifications::Specification;

use super::*;

struct Register;

impl Specification for Register {
    type State = Value;
    type Operation = Access;

    fn init() -> Value {
        None
    }

    fn apply(access: &Access, value: &Value) -> (bool, Value) {
        let is_possible = match access {
            Access::Read(seen) | Access::CompareAndSet { expected: seen, .. } => seen == value,
            Access::Write(_) => true,
        };
        (is_possible, access.value())
    }
}

/// Runs the Wing-Gong-Lowe search once for each subset of the unanswered writes.
fn has_linearization(history: &[Operation]) -> bool {
    (0..1_u32 << history.len()).any(|left_out| {
        let is_left_out = |index: usize| left_out & (1 << index) != 0;
        if (0..history.len()).any(|index| is_left_out(index) && history[index].ended.is_some()) {
            return false;
        }
        let mut actions = Vec::new();
        for (process, operation) in history
            .iter()
            .enumerate()
            .filter(|(index, _)| !is_left_out(*index))
        {
            actions.push((operation.began, process, Action::Call(operation.access)));
            actions.push((
                operation.ended.unwrap_or(u64::MAX),
                process,
                Action::Response(operation.access),
            ));
        }
        actions.sort_by_key(|(time, _, action)| (*time, matches!(action, Action::Response(_))));
        let actions: Vec<_> = actions
            .into_iter()
            .map(|(_, process, action)| (process, action))
            .collect();
        actions.is_empty() || WGLChecker::<Register>::is_linearizable(History::from_actions(actions))
    })
}

/// Generates a history in which most operations observe a recent value, so that many are linearizable.
fn history(seed: u64) -> Vec<Operation> {
    let mut state = seed;
    let mut below = |bound: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) % bound
    };
    let mut values = vec![None];
    let mut history = Vec::new();
    for number in 0..2 + below(6) {
        let seen = match below(20) {
            0 => Some(WriteId(below(8))),
            _ => values[values.len().saturating_sub(1 + below(3) as usize / 2)],
        };
        let write = WriteId(number);
        let access = match below(4) {
            0 => Access::Write(write),
            1 => Access::CompareAndSet {
                expected: seen,
                write,
            },
            _ => Access::Read(seen),
        };
        let began = number + below(5);
        let is_read = matches!(access, Access::Read(_));
        let ended = (is_read || below(4) > 0).then_some(began + below(4));
        if !is_read {
            values.push(Some(write));
        }
        history.push(Operation::new(access, began, ended));
    }
    history
}

#[test]
fn the_verdict_matches_an_exhaustive_search() {
    let mut linearizable = 0;
    for seed in 0..5_000 {
        let history = history(seed);
        let verdict = check(&history);
        assert_eq!(
            verdict.is_ok(),
            has_linearization(&history),
            "{verdict:?} for {history:?}"
        );
        linearizable += u32::from(verdict.is_ok());
        if let Err(Anomaly::Stale { stale, newer, proof }) = verdict {
            for (earlier, later) in proof.into_iter().chain([(newer, stale)]) {
                assert!(
                    history[earlier].ended.unwrap() < history[later].began,
                    "{verdict:?} for {history:?}"
                );
            }
        }
    }
    assert!((1_000..4_500).contains(&linearizable), "{linearizable}");
}

#[test]
fn a_stale_read_is_found_among_many_overlapping_operations() {
    let write = |id| Operation::new(Access::Write(WriteId(id)), 2 * id, Some(1_000_000));
    let read = |id, began| Operation::new(Access::Read(Some(WriteId(id))), began, Some(began + 1));
    let mut history: Vec<Operation> = (0..20_000).flat_map(|id| [write(id), read(id, 2 * id)]).collect();
    assert_eq!(check(&history), Ok(()));
    history.push(read(7, 50_000));
    assert!(matches!(
        check(&history),
        Err(Anomaly::Stale { stale: 40_000, .. })
    ));
}
