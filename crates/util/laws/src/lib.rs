//! quickcheck with a fixed seed, so that property tests are deterministic. Set `CARTWHEEL_LAW_SEED` to
//! generate different cases.

use quickcheck::{Gen, QuickCheck};

/// quickcheck's default.
const SIZE: usize = 100;

pub fn generator(size: usize) -> Gen {
    let seed = std::env::var("CARTWHEEL_LAW_SEED").map(|seed| seed.parse());
    Gen::from_size_and_seed(
        size,
        seed.unwrap_or(Ok(0))
            .expect("CARTWHEEL_LAW_SEED must be a number"),
    )
}

#[expect(clippy::disallowed_methods, reason = "the generator is replaced immediately")]
pub fn checker() -> QuickCheck {
    QuickCheck::new().rng(generator(SIZE))
}

/// Turns each function into a test, like `quickcheck!`.
#[macro_export]
macro_rules! laws {
    ($($(#[$attribute:meta])* fn $name:ident($($argument:ident: $kind:ty),* $(,)?) -> $result:ty $body:block)*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            fn law($($argument: $kind),*) -> $result $body
            $crate::checker().quickcheck(law as fn($($kind),*) -> $result);
        }
    )*};
}
