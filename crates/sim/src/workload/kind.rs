//! What a visit does in each kind of workload.

use cartwheel_check::WriteId;

use super::client::Edit;
use super::value::Items;
use crate::scenario::{KindSpec, Mix, Probability, VisitAction};
use crate::streams::Stream;

/// A counter is reset after this many increments, so that its values stay small.
const INCREMENTS_MAX: usize = 256;

/// The randomly chosen purpose of a visit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intent {
    pub does: VisitAction,
    /// The number of consecutive keys to read.
    pub reads: u32,
    /// Whether the visit targets a key that does not exist yet.
    pub inserts: bool,
}

impl Intent {
    fn of(does: VisitAction) -> Self {
        Self {
            does,
            reads: 1,
            inserts: false,
        }
    }
}

fn either(
    stream: &mut Stream,
    chance: &Probability,
    this: VisitAction,
    otherwise: VisitAction,
) -> VisitAction {
    if stream.happens(chance.chance()) {
        this
    } else {
        otherwise
    }
}

impl KindSpec {
    /// Chooses what a visit does. For carts, part of the choice is made only after the cart has been read.
    pub(super) fn intent(&self, delete: Probability, stream: &mut Stream) -> Intent {
        // A cart's delete is drawn after its read, and data types are never deleted.
        let draws_delete = !matches!(self, Self::Cart { .. } | Self::DataTypes { .. });
        if draws_delete && stream.happens(delete.chance()) {
            return Intent::of(VisitAction::Delete);
        }

        Intent::of(match self {
            Self::Cart { blind, .. } => either(stream, blind, VisitAction::AddBlindly, VisitAction::Add),
            Self::DataTypes { read, remove, .. } => {
                let change = either(stream, remove, VisitAction::Remove, VisitAction::AddBlindly);
                either(stream, read, VisitAction::Read, change)
            }
            Self::Registers { read } => either(stream, read, VisitAction::Read, VisitAction::AddBlindly),
            Self::Counters { read } => either(stream, read, VisitAction::Read, VisitAction::Add),
            Self::Ycsb { mix, scan_max } => return mix.intent(*scan_max, stream),
        })
    }

    /// Applies a write to the items that were read, for any workload but carts. Returns the edit, and a
    /// description for the report.
    pub(super) fn change(&self, items: &mut Items, WriteId(number): WriteId) -> (Edit, String) {
        let (edit, what) = match self {
            Self::Counters { .. } if items.len() < INCREMENTS_MAX => {
                (Edit::Add, format!("adds increment {number}"))
            }
            Self::Counters { .. } => (Edit::Assign, format!("adds increment {number}, and starts over")),
            _ => (Edit::Assign, format!("writes value {number}")),
        };

        if edit == Edit::Assign {
            items.clear();
        }
        items.insert(number);
        (edit, what)
    }
}

impl Mix {
    /// Chooses a visit with the percentages of YCSB's core workloads.
    fn intent(self, scan_max: u32, stream: &mut Stream) -> Intent {
        let read_percent = match self {
            Self::A | Self::F => 50,
            Self::B | Self::D | Self::E => 95,
            Self::C => 100,
        };
        let is_read = stream.below(100) < read_percent;

        match (self, is_read) {
            (Self::A | Self::B | Self::D | Self::F, true) | (Self::C, _) => Intent::of(VisitAction::Read),
            (Self::E, true) => Intent {
                reads: stream.between(1, scan_max.into()) as u32,
                ..Intent::of(VisitAction::Read)
            },
            (Self::A | Self::B, false) => Intent::of(VisitAction::Update),
            (Self::D | Self::E, false) => Intent {
                inserts: true,
                ..Intent::of(VisitAction::AddBlindly)
            },
            (Self::F, false) => Intent::of(VisitAction::Add),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::streams::{Component, Streams};

    /// Returns the percentages of reads, updates, inserts and read-modify-writes.
    fn percentages(mix: Mix, delete: f64) -> [u32; 4] {
        let kind = KindSpec::Ycsb { mix, scan_max: 10 };
        let mut stream = Streams::new(1).stream(Component::Client { client: 0 });
        let mut times = [0_u32; 4];
        for _ in 0..100_000 {
            let intent = kind.intent(Probability::new(delete).unwrap(), &mut stream);
            assert!(intent.reads == 1 || (mix == Mix::E && intent.reads <= 10));
            match intent.does {
                VisitAction::Read => times[0] += 1,
                VisitAction::Update => times[1] += 1,
                VisitAction::AddBlindly if intent.inserts => times[2] += 1,
                VisitAction::Add => times[3] += 1,
                _ => {}
            }
        }
        times.map(|times| (times + 500) / 1_000)
    }

    #[test]
    fn mixes_have_the_percentages_of_ycsb() {
        for (mix, expected) in [
            (Mix::A, [50, 50, 0, 0]),
            (Mix::B, [95, 5, 0, 0]),
            (Mix::C, [100, 0, 0, 0]),
            (Mix::D, [95, 0, 5, 0]),
            (Mix::E, [95, 0, 5, 0]),
            (Mix::F, [50, 0, 0, 50]),
        ] {
            assert_eq!(percentages(mix, 0.0), expected, "{mix:?}");
        }
        assert_eq!(percentages(Mix::A, 0.2), [40, 40, 0, 0]);
    }

    #[test]
    fn counters_keep_their_items_and_registers_replace_them() {
        let never = Probability::default();
        let mut items = Items::new(vec![1, 2]);
        KindSpec::Counters { read: never }.change(&mut items, WriteId(3));
        assert_eq!(items, Items::new(vec![1, 2, 3]));
        KindSpec::Registers { read: never }.change(&mut items, WriteId(4));
        assert_eq!(items, Items::new(vec![4]));
    }
}
