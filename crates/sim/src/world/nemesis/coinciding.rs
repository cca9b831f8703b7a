//! Generation of faults that coincide with rare protocol states, which a randomly timed fault hardly ever
//! hits.

use super::{Draw, Nemesis};
use crate::scenario::faults::Fault;
use crate::scenario::nemesis::RandomFault;

/// The rarity at which a state gets the full probability. Each step below it divides the probability by
/// three.
const RARITY_MAX: u32 = 3;

/// The number of attempts to generate a fault that the budget allows.
const ATTEMPTS_MAX: usize = 3;

impl Nemesis {
    /// Decides whether a fault coincides with `beginning`, and if so returns its delay in nanoseconds.
    pub(crate) fn delay_of_coinciding(&mut self, beginning: Beginning) -> Option<u64> {
        if self.spec.coincide.value() == 0.0 || beginning.rarity == 0 {
            return None;
        }

        let rarity = beginning.rarity + u32::from(beginning.hazard.is_some());
        let one_in = 3_u64.pow(RARITY_MAX.saturating_sub(rarity)) * u64::from(beginning.count);
        let is_injected = self.stream.below(one_in) == 0 && self.stream.happens(self.spec.coincide.chance());
        if !is_injected {
            return None;
        }

        // A listed fault runs before other events at the same time, so a run can be expanded into explicit
        // steps only if no event shares the fault's time.
        Some(self.stream.between(1, 999) + self.draw_gap())
    }

    /// Generates a fault for `node` or `peer`. If there is no peer, any running node can stand in.
    pub(crate) fn draw_coinciding(
        &mut self,
        node: u32,
        peer: Option<u32>,
        hazard: Option<Hazard>,
        up: &[u32],
        down: usize,
    ) -> Option<(RandomFault, Fault)> {
        let stand_in = up.get(self.stream.index(up.len())).copied();
        let peer = peer.or(stand_in)?;
        let target = self.pick(&[node, peer]);
        if !up.contains(&target) {
            return None;
        }

        let mut kinds = self.aimed_kinds();
        kinds.extend([
            RandomFault::ReadErrors,
            RandomFault::WriteErrors,
            RandomFault::LateLink,
        ]);
        if let Some(hazard) = hazard
            && self.stream.below(3) > 0
        {
            kinds = hazard.kinds();
        }

        for _ in 0..ATTEMPTS_MAX {
            let kind = self.pick(&kinds);
            if let Ok(fault) = self.draw_within_budget(kind, target, down) {
                return Some((kind, fault));
            }
        }
        None
    }

    fn draw_within_budget(&mut self, kind: RandomFault, node: u32, down: usize) -> Draw {
        let lasts = self.draw_aimed_duration();
        let fault = self.draw_at_node(kind, lasts, node)?;
        self.budget.admit(&fault, down)?;
        Ok(fault)
    }
}

/// A node's entry into a state that no node has been in for a while.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Beginning {
    /// The sum of the rarities of the state and the situation.
    pub rarity: u32,
    /// How many times the state has been entered in this situation, including this time.
    pub count: u32,
    pub hazard: Option<Hazard>,
}

/// The kind of fault that tests a state best, and that hits it most of the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Hazard {
    DiskError,
    Restart,
}

impl Hazard {
    fn kinds(self) -> Vec<RandomFault> {
        match self {
            Self::DiskError => vec![RandomFault::ReadErrors, RandomFault::WriteErrors],
            Self::Restart => vec![RandomFault::Crash, RandomFault::Kill, RandomFault::Restart],
        }
    }
}
