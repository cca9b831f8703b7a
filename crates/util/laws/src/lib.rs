//! quickcheck with a fixed seed, so that property tests are deterministic. Set `CARTWHEEL_LAW_SEED` to
//! generate different cases.

use quickcheck::{Gen, QuickCheck};

/// quickcheck's default.
const SIZE: usize = 100;

pub fn generator(size: usize) -> Gen {
    let seed = match std::env::var("CARTWHEEL_LAW_SEED") {
        Ok(seed) => seed.parse().expect("CARTWHEEL_LAW_SEED must be a number"),
        Err(_) => 0,
    };
    Gen::from_size_and_seed(size, seed)
}

#[expect(clippy::disallowed_methods, reason = "the generator is replaced immediately")]
pub fn checker() -> QuickCheck {
    QuickCheck::new().rng(generator(SIZE))
}

/// Turns each function into a test, like `quickcheck!`.
#[macro_export]
macro_rules! laws {
    ($(
        $(#[$attribute:meta])*
        fn $name:ident($($argument:ident: $kind:ty),* $(,)?) -> $result:ty $body:block
    )*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            fn law($($argument: $kind),*) -> $result $body
            $crate::checker().quickcheck(law as fn($($kind),*) -> $result);
        }
    )*};
}
