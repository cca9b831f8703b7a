//! The words `quorum` and `all` in `node_confirms`.
//!
//! The core's options take only a number there, but a request is parsed before its bucket's `n_val` is known.
//! Until then, the words are numbers that exceed any N. The core never sees those.

use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::{ClientOp, Quorum};

const MAJORITY: u8 = u8::MAX - 1;
const ALL: u8 = u8::MAX;

pub fn encode(quorum: Quorum) -> u8 {
    match quorum {
        Quorum::Count(count) => count,
        Quorum::Default | Quorum::One => 1,
        Quorum::Majority => MAJORITY,
        Quorum::All => ALL,
    }
}

/// Removes a word from the options of `op`, and returns it.
pub fn take_word(op: &mut ClientOp) -> Option<Quorum> {
    let confirms = match op {
        ClientOp::Get(options) => &mut options.node_confirms,
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Touch(options)
        | ClientOp::Merge { options, .. } => &mut options.node_confirms,
    };
    let word = match (*confirms)? {
        MAJORITY => Quorum::Majority,
        ALL => Quorum::All,
        _ => return None,
    };
    *confirms = Some(0);
    Some(word)
}

/// Raises R or W to `word`, which is all that `node_confirms` does.
pub fn apply_word(op: &mut ClientOp, word: Quorum, props: &EffectiveProps) {
    let (quorum, default, n) = match op {
        ClientOp::Get(options) => (&mut options.r, props.r, options.n),
        ClientOp::Put { options, .. }
        | ClientOp::Update { options, .. }
        | ClientOp::Touch(options)
        | ClientOp::Merge { options, .. } => (&mut options.w, props.w, options.n),
    };

    let n = n.unwrap_or(props.n);
    if let (Ok(present), Ok(wanted)) = (quorum.resolve(default, n), word.resolve(default, n))
        && present < wanted
    {
        *quorum = word;
    }
}
