//! Riak's names for symbolic quorums.

use cartwheel_core::Quorum;
use serde_json::Value;

pub fn from_word(word: &str) -> Option<Quorum> {
    match word {
        "default" => Some(Quorum::Default),
        "one" => Some(Quorum::One),
        "quorum" => Some(Quorum::Majority),
        "all" => Some(Quorum::All),
        _ => None,
    }
}

pub fn to_json(quorum: Quorum) -> Value {
    match quorum {
        Quorum::Default => "default".into(),
        Quorum::One => "one".into(),
        Quorum::Majority => "quorum".into(),
        Quorum::All => "all".into(),
        Quorum::Count(count) => count.into(),
    }
}
