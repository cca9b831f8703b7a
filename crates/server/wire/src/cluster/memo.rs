//! The recent results of a pure function.

use std::collections::VecDeque;

/// Up to `MAX` inputs with their results, newest first.
pub(crate) struct Memo<I, R, const MAX: usize>(VecDeque<(I, R)>);

impl<I, R: Clone, const MAX: usize> Memo<I, R, MAX> {
    pub const fn new() -> Self {
        Self(VecDeque::new())
    }

    pub fn find(&self, is_same: impl Fn(&I) -> bool) -> Option<R> {
        let (_, result) = self.0.iter().find(|(input, _)| is_same(input))?;
        Some(result.clone())
    }

    pub fn insert(&mut self, input: I, result: R) {
        self.0.truncate(MAX - 1);
        self.0.push_front((input, result));
    }
}
