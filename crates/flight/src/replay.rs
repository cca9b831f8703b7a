//! Executes a recorded boot again: the core gets the recorded inputs, and must return the same outputs.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::panic::{self, AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Once;

use cartwheel_core::time::{Instant, Now};
use cartwheel_core::{Input, Node, Outbox, Output};

use crate::digest::OutputDigest;
use crate::entry::{RecordedInput, Values};
use crate::read::{Item, Segment};
use crate::recording::BootRecording;

#[derive(Clone, Copy, Debug)]
pub struct ReplayStep<'a> {
    pub now: Now,
    /// The input. `None`: the boot has just started.
    pub input: Option<&'a Input>,
    /// The outputs of the node. There are none if the input is only read, and not executed.
    pub outputs: &'a [Output],
    /// The node after the input. `None`: the input is only read, and not executed.
    pub node: Option<&'a Node>,
}

/// The first input with other outputs than in the recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The number of the input. `None`: the start of the boot.
    pub index: Option<u64>,
    pub now: Now,
    /// The input, in the debug format of the core.
    pub input: String,
    /// The new outputs, in the debug format of the core.
    pub outputs: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    pub read: u64,
    /// The number of inputs that were executed. Up to `difference`, all of them had the same outputs as in the
    /// recording.
    pub executed: u64,
    pub last: Option<Now>,
    /// The first difference. The later inputs were executed too, but their outputs were not compared, because these inputs
    /// answer the outputs of the recorded release.
    pub difference: Option<Difference>,
    /// The number of the input at which the core panicked, although there was no difference before. The later inputs
    /// were read, but not executed.
    pub panicked: Option<u64>,
    /// This is true if the recording ends with the input at which the core panicked: the recorded node has panicked
    /// there too.
    pub is_cut_short: bool,
    /// Describes each problem in one line, for example a part that is missing or cannot be read. The inputs after a
    /// missing part were read, but not executed.
    pub notes: Vec<String>,
}

impl Outcome {
    /// Returns true if all inputs that were read were also executed, with the same outputs as in the recording.
    pub fn is_equal(&self) -> bool {
        self.difference.is_none() && self.panicked.is_none() && self.executed == self.read
    }
}

/// The node that executes the inputs, until some are missing.
struct Replay {
    node: Option<Node>,
    out: Outbox,
    digest: OutputDigest,
    until: Option<Instant>,
}

/// Executes one boot again, up to the last input at or before `until`. It calls `watch` for each input; `watch` can
/// stop the execution.
///
/// If inputs are missing or the core panics, the later ones are only read, and `watch` gets them without a node.
/// The function returns the result, and the node in its last state if it has executed all inputs.
pub fn re_execute(
    boot: &BootRecording,
    until: Option<Instant>,
    watch: &mut dyn FnMut(ReplayStep<'_>) -> ControlFlow<()>,
) -> (Outcome, Option<Node>) {
    let mut outcome = Outcome::default();
    let mut replay = Replay { node: None, out: Outbox::new(), digest: OutputDigest::default(), until };
    if let Some(birth) = &boot.birth {
        let node = catch_unwind(AssertUnwindSafe(|| {
            Node::new(birth.config.clone(), birth.boot.clone(), birth.now, &mut replay.out)
        }));
        match node {
            Ok(node) => replay.node = Some(node),
            Err(_) => {
                replay.out.drain().for_each(drop);
                outcome.notes.push("the core panics at the birth".into());
            }
        }
        if replay.node.is_some() {
            replay.compare((None, birth.now, None), Some(birth.digest), &mut outcome);
            if replay.show(birth.now, None, watch).is_break() {
                return (outcome, replay.node);
            }
        }
    } else {
        let (name, number) = (&boot.origin.name, boot.origin.boot);
        outcome.notes.push(format!("{name} boot {number}: its beginning was deleted; it can only be read"));
    }
    let mut expected = boot.first;
    for path in &boot.segments {
        if replay.execute_segment(path, &mut expected, &mut outcome, watch).is_break() {
            break;
        }
    }
    (outcome, replay.node)
}

impl Replay {
    fn execute_segment(
        &mut self,
        path: &Path,
        expected: &mut u64,
        outcome: &mut Outcome,
        watch: &mut dyn FnMut(ReplayStep<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let segment = match Segment::open(path) {
            Ok(segment) => segment,
            Err(error) => {
                outcome.notes.push(error.to_string());
                return ControlFlow::Continue(());
            }
        };
        for item in segment {
            let (index, recorded) = match item {
                Item::Input(index, recorded) => (index, *recorded),
                Item::Damage(line) | Item::Torn(line) => {
                    outcome.notes.push(line);
                    continue;
                }
            };
            if self.until.is_some_and(|until| recorded.now.monotonic > until) {
                return ControlFlow::Break(());
            }
            if index != *expected {
                let missing = index.saturating_sub(*expected);
                outcome
                    .notes
                    .push(format!("inputs {expected} to {}: {missing} are missing", index.saturating_sub(1)));
                self.node = None;
            }
            *expected = index + 1;
            self.execute_input(index, &recorded, outcome);
            outcome.read += 1;
            outcome.last = Some(recorded.now);
            self.show(recorded.now, Some(&recorded.input), watch)?;
        }
        ControlFlow::Continue(())
    }

    /// Passes an input to the node, if there is one, and compares the outputs.
    fn execute_input(&mut self, index: u64, recorded: &RecordedInput, outcome: &mut Outcome) {
        let RecordedInput { now, input, digest } = recorded;
        let Some(node) = self.node.as_mut() else { return };
        let handle = AssertUnwindSafe(|| node.handle(*now, input.clone(), &mut self.out));
        let handled = if outcome.difference.is_some() {
            catch_expected_panic(handle)
        } else {
            catch_unwind(handle).ok()
        };
        if handled.is_some() {
            outcome.executed += 1;
            return self.compare((Some(index), *now, Some(input)), *digest, outcome);
        }
        self.node = None;
        self.out.drain().for_each(drop);
        if outcome.difference.is_some() {
            // For example, the recorded store completes a request that this release has not made.
            outcome.notes.push(format!(
                "input {index} does not fit the new outputs; from there on, inputs are only read"
            ));
        } else {
            outcome.panicked = Some(index);
            outcome.is_cut_short = digest.is_none();
        }
    }

    /// Compares the outputs of the node with the recorded digest, until there is a difference.
    fn compare(
        &mut self,
        (index, now, input): (Option<u64>, Now, Option<&Input>),
        digest: Option<u32>,
        outcome: &mut Outcome,
    ) {
        let (Some(node), Some(digest), None) = (&self.node, digest, &outcome.difference) else { return };
        let outputs = self.out.outputs();
        // If the recording contains only hashes of values, the node got these hashes as its values. Its outputs therefore
        // are redacted already.
        if digest != self.digest.of(outputs, node.next_timeout(), Values::Whole) {
            let outputs = outputs.iter().map(|output| format!("{output:?}")).collect();
            let input = input.map_or_else(|| "its birth".to_owned(), |input| format!("{input:?}"));
            outcome.difference = Some(Difference { index, now, input, outputs });
        }
    }

    fn show(
        &mut self,
        now: Now,
        input: Option<&Input>,
        watch: &mut dyn FnMut(ReplayStep<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let flow = watch(ReplayStep { now, input, outputs: self.out.outputs(), node: self.node.as_ref() });
        self.out.drain().for_each(drop);
        flow
    }
}

thread_local! {
    static IS_PANIC_EXPECTED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `execute`. If it panics, the function prints nothing and returns `None`.
fn catch_expected_panic(execute: impl FnOnce() + panic::UnwindSafe) -> Option<()> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            if !IS_PANIC_EXPECTED.get() {
                print(panic);
            }
        }));
    });
    IS_PANIC_EXPECTED.set(true);
    let result = catch_unwind(execute);
    IS_PANIC_EXPECTED.set(false);
    result.ok()
}
