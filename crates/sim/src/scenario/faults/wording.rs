//! The parts of the descriptions of faults.

use crate::util::words::join;

/// Lists nodes, as in `n1, n2 and n3`.
pub fn names(nodes: &[u32]) -> String {
    match nodes {
        [] => String::new(),
        [only] => format!("n{only}"),
        [others @ .., last] => format!("n{} and n{last}", join(others, ", n")),
    }
}

/// Like [`names`], for faults in which an empty list means all nodes.
pub fn names_or_all(nodes: &[u32]) -> String {
    if nodes.is_empty() {
        "every node".into()
    } else {
        names(nodes)
    }
}

/// Returns `n1 is` or `n1 and n2 are`.
pub fn names_with_verb(nodes: &[u32]) -> String {
    let verb = if nodes.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", names(nodes))
}

fn rounded_duration(ms: u64) -> String {
    match ms {
        ..2_000 => format!("{ms} ms"),
        2_000..200_000 => format!("{} s", (ms + 500) / 1_000),
        _ => format!("{} min", (ms + 30_000) / 60_000),
    }
}

pub fn cut_off(side: &[u32]) -> String {
    if side.len() > 2 {
        format!("the network splits {} from the rest", names(side))
    } else {
        format!("{} cut off", names_with_verb(side))
    }
}

pub fn links(pairs: &[[u32; 2]]) -> String {
    join(pairs.iter().map(|[one, other]| format!("n{one}-n{other}")), ", ")
}

pub fn jump(by_ms: i64) -> String {
    let direction = if by_ms < 0 { "back" } else { "ahead" };
    format!("{} {direction}", rounded_duration(by_ms.unsigned_abs()))
}
