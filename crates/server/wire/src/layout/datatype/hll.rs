//! The registers and the recent adds of a HyperLogLog.

use cartwheel_core::datatype::{Hll, PRECISION_MAX, PRECISION_MIN, RecentAdd, RecentAdds};
use cartwheel_core::version::{Dot, VersionVector};

use super::Clock;
use crate::codec::{Fields, Result, Writer, out_of_range};

impl Clock<'_> {
    pub(super) fn put_hll(self, out: &mut Writer, hll: &Hll) {
        out.field(1, &hll.precision());
        put_registers(out, hll.registers());
        if let Some(recent) = hll.recent_adds() {
            out.nested(4, |out| self.put_recent_adds(out, recent));
        }
    }

    pub(super) fn read_hll(self, fields: &Fields) -> Result<Hll> {
        let recent = fields
            .has(4)
            .then(|| self.read_recent_adds(&fields.message_or_empty(4)?));
        Ok(read_registers(fields)?.with_recent_adds(recent.transpose()?))
    }

    fn put_recent_adds(self, out: &mut Writer, recent: &RecentAdds) {
        let of_actor = |dot: &Dot| recent.by_actor.get(&dot.actor).map_or(&[][..], Vec::as_slice);
        let by_actor = self.0.entries().iter().map(of_actor);
        let gaps = by_actor.clone().flat_map(|adds| {
            let previous = [0].into_iter().chain(adds.iter().map(|add| add.counter));
            adds.iter()
                .zip(previous)
                .map(|(add, previous)| add.counter - previous)
        });
        let adds = by_actor
            .clone()
            .flatten()
            .flat_map(|add| triple(add.register, add.rank));

        out.packed(1, by_actor.map(<[_]>::len));
        out.packed(2, gaps);
        out.field(3, &Vec::from_iter(adds));
        self.put_dots(out, 4, recent.forgotten.entries());
        self.put_dots(out, 5, recent.required.entries());
        self.put_dots(out, 6, recent.marked.entries());
        out.field(7, &recent.waiting_since);
    }

    fn read_recent_adds(self, fields: &Fields) -> Result<RecentAdds> {
        let clock = |tag| -> Result<VersionVector> {
            Ok(self.read_dots(fields, tag)?.dots().iter().copied().collect())
        };
        let mut recent = RecentAdds {
            forgotten: clock(4)?,
            required: clock(5)?,
            marked: clock(6)?,
            waiting_since: fields.get(7)?,
            ..RecentAdds::default()
        };

        let lengths: Vec<u64> = fields.numbers(1)?;
        let gaps = fields.numbers(2)?;
        let (adds, rest) = fields.slice(3)?.as_chunks();
        let total = lengths.iter().copied().fold(0, u64::saturating_add);
        let is_whole = rest.is_empty() && adds.len() == gaps.len() && adds.len() as u64 == total;
        if !is_whole || lengths.len() != self.0.entries().len() {
            return Err(out_of_range("number of recent adds", total));
        }

        let mut start = 0;
        for (&last, length) in self.0.entries().iter().zip(lengths) {
            let own = start..start + length as usize;
            start = own.end;
            if !own.is_empty() {
                recent
                    .by_actor
                    .insert(last.actor, decode_adds(last, &gaps[own.clone()], &adds[own])?);
            }
        }
        Ok(recent)
    }
}

fn triple(register: u16, rank: u8) -> [u8; 3] {
    let [low, high] = register.to_le_bytes();
    [low, high, rank]
}

fn put_registers(out: &mut Writer, registers: &[u8]) {
    // Most registers of a sparse value are zero, so they are tested in blocks.
    let blocks = (0..=u16::MAX).step_by(16).zip(registers.as_chunks::<16>().0);
    let blocks = blocks.filter(|(_, block)| u128::from_ne_bytes(**block) != 0);
    let nonzero = blocks
        .flat_map(|(first, block)| (first..=first + 15).zip(block))
        .filter(|(_, rank)| **rank > 0);

    // The sparse form takes three bytes per nonzero register, and the dense form one per register.
    if 3 * nonzero.clone().count() >= registers.len() {
        out.slice(2, registers);
    } else {
        out.field(
            3,
            &Vec::from_iter(nonzero.flat_map(|(index, rank)| triple(index, *rank))),
        );
    }
}

fn read_registers(fields: &Fields) -> Result<Hll> {
    let precision: u8 = fields.get(1)?;
    if !(PRECISION_MIN..=PRECISION_MAX).contains(&precision) {
        return Err(out_of_range("hll.precision", precision));
    }
    let mut registers: Vec<u8> = fields.get(2)?;
    if registers.is_empty() {
        registers.resize(1 << precision, 0);
    }

    let bad = |got: usize| out_of_range("registers of a HyperLogLog", got);
    let sparse = fields.slice(3)?;
    let (triples, []) = sparse.as_chunks() else {
        return Err(bad(sparse.len()));
    };
    for &[low, high, rank] in triples {
        let index = usize::from(u16::from_le_bytes([low, high]));
        *registers.get_mut(index).ok_or_else(|| bad(index))? = rank;
    }

    let len = registers.len();
    Hll::from_registers(registers)
        .filter(|_| len == 1 << precision)
        .ok_or_else(|| bad(len))
}

/// Decodes the adds of the actor whose entry in the clock is `last`.
fn decode_adds(last: Dot, gaps: &[u64], encoded: &[[u8; 3]]) -> Result<Vec<RecentAdd>> {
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
    Ok(adds)
}
