//! Formats a story. If it is too long, the lines that matter most stay.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cartwheel_core::Key;
use cartwheel_sim::ScenarioFile;
use cartwheel_sim::trace::fault_in_words;
use cartwheel_sim::words::counted;

use super::{Line, Story, Topic};
use crate::gateway::Position;
use crate::program::SETUP;

const LINES_MAX: usize = 60;
/// Of a longer story, this many lines stay. The rest of the room is for the notes about the gaps.
const KEPT_MAX: usize = 45;
/// The room that each rank gets before the higher ones get more.
const SHARE_OF_RANK: usize = 8;
const SETUP_LINES_MAX: usize = 8;

/// What the search for a failure's cause has found to matter.
#[derive(Default)]
pub struct Focus {
    pub requests: BTreeSet<Position>,
    pub keys: BTreeSet<Key>,
    pub clocks: Clocks,
}

/// Whether the failure depends on the clients' wrong clocks.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Clocks {
    #[default]
    Unknown,
    Matter,
    Irrelevant,
}

/// How much a line matters, most first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Cause,
    OfBlamedVisit,
    FailedRequest,
    Fault,
    Related,
    Other,
    Clock,
}

impl Story {
    /// Formats the timeline, together with the faults that `scenario` lists.
    pub fn text(&self, scenario: &ScenarioFile, focus: &Focus) -> String {
        let faults = scenario.fault.iter().map(|fault| Line {
            at_ns: fault.at.ns(),
            who: "fault".into(),
            text: fault_in_words(fault),
            topic: Topic::Fault,
        });

        let mut own = self.lines.clone();
        own.retain(|line| line.topic != Topic::Clock || focus.clocks != Clocks::Irrelevant);
        let of_setup = own.iter().take_while(|line| line.who == SETUP).count();
        // Shorten a long setup, unless the story ends with it: then its last lines show what went wrong.
        if of_setup > SETUP_LINES_MAX + 1 && of_setup < own.len() {
            own[SETUP_LINES_MAX].text = format!("({} more lines)", of_setup - SETUP_LINES_MAX);
            own.drain(SETUP_LINES_MAX + 1..of_setup);
        }

        let mut lines: Vec<Line> = faults.chain(own).collect();
        lines.sort_by_key(|line| line.at_ns);
        let mut kept = BTreeSet::from_iter(0..lines.len());
        if lines.len() > LINES_MAX {
            kept = most_important(&ranks(&lines, focus));
        }

        let widths = kept.iter().map(|index| lines[*index].who.chars().count());
        let width = widths.max().unwrap_or(0);
        let mut text = Vec::new();
        let mut next = 0;
        for index in kept.into_iter().chain([lines.len()]) {
            if index > next {
                text.push(format!("  ({})", counted(index - next, "more line")));
            }
            text.extend(lines.get(index).map(|line| line.text(width)));
            next = index + 1;
        }
        text.join("\n")
    }
}

fn ranks(lines: &[Line], focus: &Focus) -> Vec<Rank> {
    let is_cause =
        |line: &Line| matches!(&line.topic, Topic::Request(sent) if focus.requests.contains(&sent.position));
    let blamed = BTreeSet::from_iter(lines.iter().filter(|line| is_cause(line)).map(|line| &line.who));
    // The application gets no input after its failure.
    let failure = lines.iter().rposition(|line| line.topic == Topic::Note);
    let failed = failure.map(|index| &lines[index].who);

    let mut keys = Vec::from_iter(&focus.keys);
    if keys.is_empty() {
        let of_failed = lines.iter().filter(|line| Some(&line.who) == failed);
        keys.extend(of_failed.filter_map(Line::operation).map(|(_, key, _)| key));
    }

    let rank = |(index, line): (usize, &Line)| {
        let is_related = line.operation().is_some_and(|(_, key, _)| keys.contains(&key));
        let is_of_failed = Some(&line.who) == failed;
        match &line.topic {
            _ if is_cause(line) || Some(index) == failure => Rank::Cause,
            Topic::Clock if focus.clocks == Clocks::Unknown => Rank::Clock,
            _ if blamed.contains(&line.who) || (is_of_failed && is_related) => Rank::OfBlamedVisit,
            Topic::Request(sent) if sent.has_succeeded == Some(false) && (is_related || keys.is_empty()) => {
                Rank::FailedRequest
            }
            Topic::Fault => Rank::Fault,
            _ if is_related || is_of_failed => Rank::Related,
            _ => Rank::Other,
        }
    };
    lines.iter().enumerate().map(rank).collect()
}

/// Returns the indexes of the lines to keep. Within a rank, later lines are closer to the failure.
fn most_important(ranks: &[Rank]) -> BTreeSet<usize> {
    let mut taken: BTreeMap<Rank, usize> = BTreeMap::new();
    let mut order = Vec::new();
    for (index, rank) in ranks.iter().enumerate().rev() {
        let count = taken.entry(*rank).or_default();
        *count += 1;
        let has_share = *rank == Rank::Cause || (*rank <= Rank::Related && *count <= SHARE_OF_RANK);
        order.push((!has_share, *rank, Reverse(index)));
    }

    order.sort_unstable();
    order.truncate(KEPT_MAX);
    order.into_iter().map(|(_, _, Reverse(index))| index).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_one_rank_leaves_room_for_the_others() {
        let mut ranks = vec![Rank::Cause, Rank::Fault, Rank::Related, Rank::Other];
        ranks.extend([Rank::FailedRequest; 500]);
        ranks.extend([Rank::Clock; 500]);

        let kept = most_important(&ranks);
        assert_eq!(kept.len(), KEPT_MAX);
        assert_eq!(Vec::from_iter(kept.range(..4).copied()), [0, 1, 2]);
        assert_eq!(kept.last(), Some(&503));
    }
}
