//! Replay of a recorded boot: the core receives the recorded inputs and must produce the same outputs.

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
use crate::summary::Summary;

/// What the caller of [`re_execute`] sees of each input.
#[derive(Clone, Copy, Debug)]
pub struct ReplayStep<'a> {
    pub now: Now,
    /// The input, or `None` for the start of the boot and if only summaries were recorded.
    pub input: Option<&'a Input>,
    pub summaries: &'a [Summary],
    /// The outputs. Empty if the input was read but not executed.
    pub outputs: &'a [Output],
    /// The node after the input, or `None` if the input was read but not executed.
    pub node: Option<&'a Node>,
}

/// The first input whose outputs differ from the recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The number of the input, or `None` if the outputs differ at the start of the boot.
    pub index: Option<u64>,
    pub now: Now,
    /// The input, in `Debug` format.
    pub input: String,
    /// The new outputs, in `Debug` format.
    pub outputs: Vec<String>,
}

#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// The number of inputs read.
    pub read: u64,
    /// The number of inputs executed. Up to `difference`, their outputs matched the recording.
    pub executed: u64,
    /// The time of the last input read.
    pub last: Option<Now>,
    /// The first difference. Later inputs are still executed, but their outputs are not compared, because
    /// those inputs are responses to the recorded release's outputs.
    pub difference: Option<Difference>,
    /// The number of the input on which the core panicked without an earlier difference. Later inputs were
    /// read but not executed.
    pub panicked: Option<u64>,
    /// Whether the recording ends with the input on which the core panicked, which means that the recorded
    /// node panicked there too.
    pub is_cut_short: bool,
    /// A one-line description of each problem, such as a missing or unreadable part. Inputs after a gap were
    /// read but not executed.
    pub notes: Vec<String>,
}

impl Outcome {
    /// Returns `true` if every input that was read was also executed and produced the recorded outputs.
    pub fn is_equal(&self) -> bool {
        self.difference.is_none() && self.panicked.is_none() && self.executed == self.read
    }
}

/// The state of a replay. It has a node until it reaches a gap in the inputs or the core panics.
struct Replay<'a> {
    node: Option<Node>,
    out: Outbox,
    digest: OutputDigest,
    until: Option<Instant>,
    watch: &'a mut dyn FnMut(ReplayStep<'_>) -> ControlFlow<()>,
    /// The expected number of the next input.
    expected: u64,
    outcome: Outcome,
}

/// Replays one boot up to the last input at or before `until`, and calls `watch` for each input. `watch` can
/// stop the replay.
///
/// After a gap in the inputs or a panic in the core, the remaining inputs are only read, and `watch` receives
/// them without a node. Returns the outcome, and the node in its final state if it executed all inputs.
pub fn re_execute(
    boot: &BootRecording,
    until: Option<Instant>,
    watch: &mut dyn FnMut(ReplayStep<'_>) -> ControlFlow<()>,
) -> (Outcome, Option<Node>) {
    let mut replay = Replay {
        node: None,
        out: Outbox::new(),
        digest: OutputDigest::default(),
        until,
        watch,
        expected: boot.first,
        outcome: Outcome::default(),
    };

    if replay.start(boot).is_continue() {
        for path in &boot.segments {
            if replay.execute_segment(path).is_break() {
                break;
            }
        }
    }
    (replay.outcome, replay.node)
}

impl Replay<'_> {
    /// Creates the node, if the recording contains its start, and compares its first outputs.
    fn start(&mut self, boot: &BootRecording) -> ControlFlow<()> {
        let Some(birth) = &boot.birth else {
            let name = &boot.origin.name;
            let number = boot.origin.boot;
            let why = if boot.origin.values == Values::None {
                "the node records only summaries unless `flight_values` is set"
            } else {
                "its beginning was deleted"
            };
            let line = format!(
                "{name} boot {number}: {why}; it cannot be re-executed, but --key and --report show what is left"
            );
            return self.note(line);
        };

        let new = || Node::start(birth.config.clone(), birth.boot.clone(), birth.now, &mut self.out);
        self.node = catch_unwind(AssertUnwindSafe(new)).ok();
        if self.node.is_none() {
            self.out.clear();
            return self.note("the core panics at startup".into());
        }

        self.compare(None, birth.now, None, Some(birth.digest));
        self.show(birth.now, None, &[])
    }

    fn execute_segment(&mut self, path: &Path) -> ControlFlow<()> {
        let segment = match Segment::open(path) {
            Ok(segment) => segment,
            Err(error) => return self.note(error.to_string()),
        };

        for item in segment {
            let (index, recorded) = match item {
                Item::Input(index, recorded) => (index, *recorded),
                Item::Damage(line) | Item::Torn(line) => {
                    self.outcome.notes.push(line);
                    continue;
                }
            };
            if self.until.is_some_and(|until| recorded.now.monotonic > until) {
                return ControlFlow::Break(());
            }

            let expected = std::mem::replace(&mut self.expected, index + 1);
            if index != expected {
                let last = index.saturating_sub(1);
                let missing = index.saturating_sub(expected);
                self.outcome
                    .notes
                    .push(format!("inputs {expected} to {last}: {missing} are missing"));
                self.node = None;
            }

            self.execute_input(index, &recorded);
            self.outcome.read += 1;
            self.outcome.last = Some(recorded.now);
            self.show(recorded.now, recorded.input.as_ref(), &recorded.summaries)?;
        }
        ControlFlow::Continue(())
    }

    fn execute_input(&mut self, index: u64, recorded: &RecordedInput) {
        let RecordedInput {
            now, input, digest, ..
        } = recorded;
        let Some(input) = input else {
            self.node = None;
            return;
        };
        let Some(node) = self.node.as_mut() else { return };

        let handle = AssertUnwindSafe(|| node.handle(*now, input.clone(), &mut self.out));
        let has_differed = self.outcome.difference.is_some();
        let handled = if has_differed {
            catch_expected_panic(handle)
        } else {
            catch_unwind(handle)
        };
        if handled.is_ok() {
            self.outcome.executed += 1;
            self.compare(Some(index), *now, Some(input), *digest);
            return;
        }

        self.node = None;
        self.out.clear();
        if has_differed {
            // For example, the recorded store completes a request that this release never made.
            let note =
                format!("input {index} does not fit the new outputs; from there on, inputs are only read");
            self.outcome.notes.push(note);
        } else {
            self.outcome.panicked = Some(index);
            self.outcome.is_cut_short = digest.is_none();
        }
    }

    /// Compares the node's outputs with the recorded digest, unless a difference was already found.
    fn compare(&mut self, index: Option<u64>, now: Now, input: Option<&Input>, digest: Option<u32>) {
        if self.outcome.difference.is_some() {
            return;
        }
        let (Some(node), Some(digest)) = (&self.node, digest) else {
            return;
        };

        let outputs = self.out.outputs();
        // If the recording has only hashes of values, the node received those as its values, so its outputs
        // are already redacted.
        if digest != self.digest.of(outputs, node.next_timeout(), Values::Whole) {
            let outputs = outputs.iter().map(|output| format!("{output:?}")).collect();
            let input = input.map_or_else(|| "startup".to_owned(), |input| format!("{input:?}"));
            self.outcome.difference = Some(Difference {
                index,
                now,
                input,
                outputs,
            });
        }
    }

    fn note(&mut self, line: String) -> ControlFlow<()> {
        self.outcome.notes.push(line);
        ControlFlow::Continue(())
    }

    /// Passes a step to the caller's `watch`, and then discards its outputs.
    fn show(&mut self, now: Now, input: Option<&Input>, summaries: &[Summary]) -> ControlFlow<()> {
        let flow = (self.watch)(ReplayStep {
            now,
            input,
            summaries,
            outputs: self.out.outputs(),
            node: self.node.as_ref(),
        });
        self.out.clear();
        flow
    }
}

thread_local! {
    static IS_PANIC_EXPECTED: Cell<bool> = const { Cell::new(false) };
}

/// Like [`catch_unwind`], but also suppresses the panic message.
fn catch_expected_panic(execute: impl FnOnce() + panic::UnwindSafe) -> std::thread::Result<()> {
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
    result
}
