//! Runs quickcheck with a fixed seed, so that a law passes or fails in the same way each time. The environment variable
//! `CARTWHEEL_LAW_SEED` selects other cases.

use quickcheck::{Gen, QuickCheck};

/// The default of quickcheck.
const SIZE: usize = 100;

pub fn generator(size: usize) -> Gen {
    let seed = std::env::var("CARTWHEEL_LAW_SEED").map(|seed| seed.parse());
    Gen::from_size_and_seed(size, seed.unwrap_or(Ok(0)).expect("CARTWHEEL_LAW_SEED must be a number"))
}

#[expect(clippy::disallowed_methods, reason = "the generator is replaced at once")]
pub fn checker() -> QuickCheck {
    QuickCheck::new().rng(generator(SIZE))
}

/// Makes a test of each function, as `quickcheck!` does.
#[macro_export]
macro_rules! laws {
    ($($(#[$attribute:meta])* fn $name:ident($($argument:ident: $kind:ty),*) -> $result:ty $body:block)*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            fn law($($argument: $kind),*) -> $result $body
            $crate::checker().quickcheck(law as fn($($kind),*) -> $result);
        }
    )*};
}
