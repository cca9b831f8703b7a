//! The recent adds of a HyperLogLog.

use cartwheel_core::datatype::{RecentAdd, RecentAdds};
use cartwheel_core::version::{Actor, Dot, VersionVector};

use super::ClockPositions;
use crate::convert::{Result, out_of_range};
use crate::proto;

impl ClockPositions<'_> {
    pub(super) fn encode_recent_adds(&self, recent: &RecentAdds) -> proto::RecentAdds {
        let count = recent.by_actor.values().map(Vec::len).sum();
        let mut lengths = Vec::with_capacity(self.0.entries().len());
        let mut gaps = Vec::with_capacity(count);
        let mut adds = Vec::with_capacity(3 * count);
        for dot in self.0.entries() {
            let own = recent.by_actor.get(&dot.actor).map_or(&[][..], Vec::as_slice);
            lengths.push(own.len() as u64);

            let mut previous = 0;
            for add in own {
                let [low, high] = add.register.to_le_bytes();
                adds.extend([low, high, add.rank]);
                gaps.push(add.counter - previous);
                previous = add.counter;
            }
        }

        proto::RecentAdds {
            lengths,
            gaps,
            adds: adds.into(),
            forgotten: self.encode_dots(recent.forgotten.entries()),
            required: self.encode_dots(recent.required.entries()),
            marked: self.encode_dots(recent.marked.entries()),
            waiting_since: recent.waiting_since,
        }
    }

    pub(super) fn decode_recent_adds(&self, encoded: &proto::RecentAdds) -> Result<RecentAdds> {
        let clock = |numbers: &[u64]| -> Result<VersionVector> {
            Ok(self.decode_dots(numbers)?.dots().iter().copied().collect())
        };
        let mut recent = RecentAdds {
            forgotten: clock(&encoded.forgotten)?,
            required: clock(&encoded.required)?,
            marked: clock(&encoded.marked)?,
            waiting_since: encoded.waiting_since,
            ..RecentAdds::default()
        };

        let (adds, rest) = encoded.adds.as_chunks::<3>();
        let total = encoded.lengths.iter().copied().fold(0, u64::saturating_add);
        let is_whole = rest.is_empty() && adds.len() == encoded.gaps.len() && adds.len() as u64 == total;
        if !is_whole || encoded.lengths.len() != self.0.entries().len() {
            return Err(out_of_range("number of recent adds", total));
        }

        let mut start = 0;
        for (&last, &length) in self.0.entries().iter().zip(&encoded.lengths) {
            let own = start..start + length as usize;
            start = own.end;
            if !own.is_empty() {
                let (actor, adds) = decode_adds(last, &encoded.gaps[own.clone()], &adds[own])?;
                recent.by_actor.insert(actor, adds);
            }
        }
        Ok(recent)
    }
}

/// Decodes the adds of the actor whose entry in the clock is `last`.
fn decode_adds(last: Dot, gaps: &[u64], encoded: &[[u8; 3]]) -> Result<(Actor, Vec<RecentAdd>)> {
    let mut adds: Vec<RecentAdd> = Vec::with_capacity(gaps.len());
    for (&gap, &[low, high, rank]) in gaps.iter().zip(encoded) {
        let previous = adds.last().copied();
        let add = RecentAdd {
            counter: previous.map_or(0, |add| add.counter).saturating_add(gap),
            register: u16::from_le_bytes([low, high]),
            rank,
        };
        if !(1..=last.counter).contains(&add.counter) || previous >= Some(add) {
            return Err(out_of_range("counter of a recent add", add.counter));
        }
        if !(1..=RecentAdd::RANK_MAX).contains(&rank) {
            return Err(out_of_range("rank of a recent add", rank));
        }
        adds.push(add);
    }
    Ok((last.actor, adds))
}
