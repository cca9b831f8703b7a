//! Generates random histories. Every step is valid in any state, so the shrinker can remove steps freely.

use cartwheel_core::datatype::Kind;
use cartwheel_core::version::Policy;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::requests::{BYSTANDER, CONFLICTS};

pub const HOMES: usize = 3;
/// The index of the fallback, which drops its record after handing it off.
pub const FALLBACK: usize = HOMES;
pub const CLIENTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    Values(Policy),
    DataType(Kind),
}

pub const SUBJECTS: [Subject; 8] = [
    Subject::Values(Policy::KeepSiblings),
    Subject::Values(Policy::OneValue),
    Subject::Values(Policy::LastWriteWins),
    Subject::DataType(Kind::Counter),
    Subject::DataType(Kind::Set),
    Subject::DataType(Kind::Map),
    Subject::DataType(Kind::GSet),
    Subject::DataType(Kind::Hll),
];

#[derive(Clone, Debug)]
pub struct Setup {
    pub subject: Subject,
    pub request_ids_max: usize,
    /// How many steps pass before sets and maps keep request logs, as in a cluster that is being upgraded.
    pub steps_without_logs: u64,
    pub retries_max: usize,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    /// The client keeps the context for its later writes.
    Read {
        client: usize,
        at: usize,
    },
    Write {
        client: usize,
        at: usize,
        what: What,
        context: Source,
        ttl: Option<u64>,
    },
    /// The client retries its last write. All clients but the first number their attempts.
    Retry {
        client: usize,
        at: usize,
    },
    /// Renews what the node has. All nodes may be synced before and after that.
    Touch {
        at: usize,
        ttl: u64,
        is_everywhere: bool,
    },
    /// From now on, an update without a time to live keeps the expiry of its data type.
    KeepExpiries,
    /// From now on, a tombstone keeps no totals that have been subtracted.
    ForgetTotals,
    Sync {
        from: usize,
        to: usize,
    },
    /// The node turns its expired values into tombstones.
    Sweep {
        at: usize,
    },
    /// The node starts the retention period of its tombstones.
    Stamp {
        at: usize,
    },
    Restart {
        at: usize,
    },
    HandOver,
    /// Reaps the tombstones, if all nodes agree on them.
    Reap,
    /// Syncs the nodes that are up, and empties the key. The specification then forgets all writes.
    Empty {
        by: Ending,
    },
    /// The last home goes down or comes back. While it is down, another node takes its steps.
    Away(bool),
}

#[derive(Clone, Copy, Debug)]
pub enum What {
    /// A put, or a change of a data type. The number selects which.
    Usual(u8),
    Delete,
    /// A plain value, even under the key of a data type.
    Put,
}

/// The context that a client sends.
#[derive(Clone, Copy, Debug)]
pub enum Source {
    None,
    LastRead,
    NewRead,
}

#[derive(Clone, Copy, Debug)]
pub enum Ending {
    Delete,
    /// After the delete, the key is left alone until all homes have given its tombstone a retention
    /// timestamp.
    DeleteAndPause,
    Expiry,
}

struct Dice {
    rng: ChaCha8Rng,
    /// The weight of each kind of step, in the order of [`Self::step`]. Varies between histories.
    weights: [u64; 11],
    /// How many writes out of four have a time to live.
    ttl_quarters: u64,
    last_client: usize,
}

impl Dice {
    fn new(seed: u64) -> Self {
        let weights = [2, 8, 3, 1, 3, 4, 2, 1, 1, 1, 1];
        Self {
            rng: ChaCha8Rng::seed_from_u64(seed),
            weights,
            ttl_quarters: 1,
            last_client: 0,
        }
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.rng.next_u64() % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.below(from.len())]
    }

    fn setup(&mut self, subject: Subject) -> Setup {
        Setup {
            subject,
            steps_without_logs: self.pick(&[0, 0, 0, 8, u64::MAX]),
            request_ids_max: self.pick(&[2, 4, 256]),
            retries_max: self.pick(&[2, 32, 32]),
        }
    }

    fn step(&mut self) -> Step {
        if self.below(3) == 0 {
            self.last_client = self.below(CLIENTS);
        }
        let client = self.last_client;
        let at = if self.below(10) == 0 {
            FALLBACK
        } else {
            self.below(HOMES)
        };
        let context = self.pick(&[
            Source::None,
            Source::None,
            Source::LastRead,
            Source::NewRead,
            Source::NewRead,
        ]);
        let ttl = (self.below(4) < self.ttl_quarters as usize).then(|| self.pick(&[1, 2, 4, 8, 30]));
        let mut roll = self.rng.next_u64() % self.weights.iter().sum::<u64>();
        let kind = self.weights.iter().position(|&weight| {
            let is_hit = roll < weight;
            roll = roll.saturating_sub(weight);
            is_hit
        });
        match kind {
            Some(0) => Step::Read { client, at },
            Some(1) => Step::Write {
                client,
                at,
                what: What::Usual(self.below(256) as u8),
                context,
                ttl,
            },
            Some(2) => Step::Write {
                client,
                at,
                what: What::Delete,
                context,
                ttl: None,
            },
            Some(3) => Step::Write {
                client,
                at,
                what: What::Put,
                context,
                ttl,
            },
            Some(4) => Step::Retry { client, at },
            Some(5) => Step::Sync {
                from: self.below(HOMES + 1),
                to: at,
            },
            Some(6) => Step::Sweep { at },
            Some(7) => Step::Stamp { at },
            Some(8) => Step::Restart { at },
            Some(9) => Step::HandOver,
            _ => Step::Reap,
        }
    }
}

/// Returns 40 steps, with some features disabled and others made more frequent.
pub fn short_history(seed: u64) -> (Setup, Vec<Step>) {
    let mut dice = Dice::new(seed);
    let subject = dice.pick(&[&SUBJECTS[..6], &[SUBJECTS[0], SUBJECTS[5]], &SUBJECTS].concat());
    dice.ttl_quarters = dice.pick(&[0, 1, 1, 3]);
    for at in 2..dice.weights.len() {
        dice.weights[at] *= dice.pick(&[0, 1, 1, 2]);
    }
    (dice.setup(subject), (0..40).map(|_| dice.step()).collect())
}

/// Returns 30 steps that mostly concern one element or field, and so conflict far more often.
pub fn focused_history(seed: u64) -> (Setup, Vec<Step>) {
    let mut dice = Dice::new(seed);
    let (kind, [one, other]) = dice.pick(&CONFLICTS);
    let choices = [one, other, dice.pick(&[one, BYSTANDER])];
    dice.ttl_quarters = 0;
    dice.weights = [
        3,
        6,
        0,
        0,
        dice.pick(&[0, 3, 3]),
        dice.pick(&[3, 8]),
        0,
        0,
        dice.pick(&[0, 1]),
        0,
        0,
    ];

    let mut steps: Vec<Step> = (0..30).map(|_| dice.step()).collect();
    for step in &mut steps {
        if let Step::Write { what, .. } = step {
            *what = What::Usual(dice.pick(&choices));
        }
    }
    (dice.setup(Subject::DataType(kind)), steps)
}

/// Returns 30 steps on one element or field, most of them retries, so that a request has many attempts that
/// overwrite those of others.
pub fn retried_history(seed: u64) -> (Setup, Vec<Step>) {
    let mut dice = Dice::new(seed);
    let (kind, [one, other]) = dice.pick(&CONFLICTS);
    dice.ttl_quarters = 0;
    dice.weights = [2, 5, dice.pick(&[0, 1]), 0, 14, dice.pick(&[1, 3]), 0, 0, 0, 0, 0];

    let mut steps: Vec<Step> = (0..30).map(|_| dice.step()).collect();
    for step in &mut steps {
        if let Step::Write {
            what: What::Usual(choice),
            ..
        } = step
        {
            *choice = dice.pick(&[one, one, other, BYSTANDER]);
        }
    }
    (dice.setup(Subject::DataType(kind)), steps)
}

/// Returns a short history with touches, in which updates keep expiries.
pub fn renewed_history(seed: u64) -> (Setup, Vec<Step>) {
    let (setup, mut steps) = short_history(seed);
    let mut dice = Dice::new(!seed);
    for _ in 0..10 {
        let touch = Step::Touch {
            at: dice.below(HOMES),
            ttl: dice.pick(&[2, 8, 30]),
            is_everywhere: dice.below(3) == 0,
        };
        steps.insert(dice.below(steps.len()), touch);
    }
    steps.insert(0, Step::KeepExpiries);
    (setup, steps)
}

/// Returns 40 steps that count in a map and delete it, as if it had very many counters.
pub fn large_map_history(seed: u64) -> (Setup, Vec<Step>) {
    let mut dice = Dice::new(seed);
    dice.ttl_quarters = 0;
    dice.weights = [2, 8, 3, 0, dice.pick(&[0, 2]), 5, 0, 1, dice.pick(&[0, 1]), 1, 0];

    let mut steps = vec![Step::ForgetTotals];
    steps.extend((0..40).map(|_| dice.step()));
    for step in &mut steps {
        if let Step::Write {
            what: What::Usual(choice),
            ..
        } = step
        {
            // The counter, that of the inner map, and a register.
            *choice = dice.pick(&[0, 0, 160, 8]);
        }
    }
    (dice.setup(Subject::DataType(Kind::Map)), steps)
}

/// Returns many short episodes on the same records. Restarts are rare, nothing is reaped, and one home is
/// down a fifth of the time.
pub fn long_history(seed: u64, length: usize) -> (Setup, Vec<Step>) {
    let mut dice = Dice::new(seed);
    let setup = dice.setup(SUBJECTS[seed as usize % SUBJECTS.len()]);
    dice.weights[8..].fill(0);
    let mut steps = Vec::new();
    for fifth in 1..=5 {
        steps.extend([
            Step::Away(fifth == 3),
            Step::HandOver,
            Step::Restart {
                at: dice.below(HOMES),
            },
        ]);
        while steps.len() < length * fifth / 5 {
            dice.ttl_quarters = dice.pick(&[0, 1, 4]);
            let count = dice.pick(&[2, 10, 10, 60]);
            steps.extend((0..count).map(|_| dice.step()));
            steps.push(Step::Empty {
                by: dice.pick(&[Ending::Delete, Ending::DeleteAndPause, Ending::Expiry]),
            });
        }
    }
    (setup, steps)
}
