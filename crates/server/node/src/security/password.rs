//! Password hashing with PBKDF2-HMAC-SHA-256. The text form is `$pbkdf2-sha256$i=600000$SALT$HASH`, with the
//! salt and hash in unpadded base64.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use ring::hmac;
use ring::pbkdf2::{self, PBKDF2_HMAC_SHA256};
use serde::{Deserialize, Deserializer, de};

use cartwheel_runtime::random;

/// The iteration count for new hashes. One check takes about a fifth of a second on one core.
const ITERATIONS: NonZeroU32 = NonZeroU32::new(600_000).expect("not zero");
/// Fewer iterations give no protection, and more would make a check take seconds.
const ITERATIONS_ALLOWED: std::ops::RangeInclusive<u32> = 1_000..=10_000_000;
const SALT_BYTES: usize = 16;
const HASH_BYTES: usize = 32;

#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash {
    iterations: NonZeroU32,
    salt: Vec<u8>,
    hash: Vec<u8>,
}

/// Tells a user's passwords apart. Without the salt, it does not help to guess one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PasswordId([u8; 16]);

pub fn hash_password(password: &str) -> PasswordHash {
    PasswordHash::new(password, ITERATIONS, random::<SALT_BYTES>().to_vec())
}

/// Returns whether `password` is empty, or has the same hash: HMAC pads its key with zeros.
pub fn is_empty_password(password: &str) -> bool {
    password.bytes().all(|byte| byte == 0)
}

/// Reads the text of a hash. Serde's own error would quote a value of another type, which may be a password.
pub(super) fn deserialize_hash<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    Option::deserialize(input).map_err(|_| de::Error::custom(HashError::NotAHash))
}

impl PasswordHash {
    fn new(password: &str, iterations: NonZeroU32, salt: Vec<u8>) -> Self {
        let mut hash = vec![0; HASH_BYTES];
        pbkdf2::derive(
            PBKDF2_HMAC_SHA256,
            iterations,
            &salt,
            password.as_bytes(),
            &mut hash,
        );
        Self {
            iterations,
            salt,
            hash,
        }
    }

    /// Returns a hash that no password matches, and that takes as long to check as a new hash.
    pub(super) fn dummy() -> Self {
        Self {
            iterations: ITERATIONS,
            salt: random::<SALT_BYTES>().to_vec(),
            hash: random::<HASH_BYTES>().to_vec(),
        }
    }

    pub(super) fn id(&self) -> PasswordId {
        PasswordId(*self.hash.first_chunk().expect("a hash has 32 bytes"))
    }

    /// Makes the code that `context` computes depend on this hash.
    pub(super) fn add_to(&self, context: &mut hmac::Context) {
        context.update(&self.iterations.get().to_le_bytes());
        context.update(&self.hash);
    }

    /// Returns a copy that takes as long to check as `other`.
    pub(super) fn with_cost_of(&self, other: &Self) -> Self {
        Self {
            iterations: other.iterations,
            ..self.clone()
        }
    }

    #[cfg(test)]
    pub(super) fn iterations(&self) -> u32 {
        self.iterations.get()
    }

    /// Returns whether `password` matches. Deliberately slow, so do not call it on a thread that other tasks
    /// need. An empty password never matches, even its own hash.
    pub fn matches(&self, password: &str) -> bool {
        self.verify(password) && !is_empty_password(password)
    }

    /// Returns whether this is a hash of the empty password. As slow as [`Self::matches`].
    pub(crate) fn is_of_empty_password(&self) -> bool {
        self.verify("")
    }

    fn verify(&self, password: &str) -> bool {
        let Self {
            iterations,
            salt,
            hash,
        } = self;
        pbkdf2::verify(PBKDF2_HMAC_SHA256, *iterations, salt, password.as_bytes(), hash).is_ok()
    }
}

impl fmt::Display for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let salt = STANDARD_NO_PAD.encode(&self.salt);
        let hash = STANDARD_NO_PAD.encode(&self.hash);
        write!(f, "$pbkdf2-sha256$i={}${salt}${hash}", self.iterations)
    }
}

/// Omits the hash, because anyone who reads the log could use it to guess the password.
impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash")
    }
}

/// Why a text is not a password hash. It never includes the text, which may be a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum HashError {
    #[error("not a hash; use the output of `cartwheel security hash`")]
    NotAHash,
    #[error(
        "the hash has too few or too many iterations; use i={} to i={}",
        ITERATIONS_ALLOWED.start(),
        ITERATIONS_ALLOWED.end()
    )]
    Iterations,
    #[error("an empty password is not allowed")]
    Empty,
    #[error("the hash is truncated, or not base64")]
    Truncated,
}

impl FromStr for PasswordHash {
    type Err = HashError;

    fn from_str(text: &str) -> Result<Self, HashError> {
        let parts: Vec<&str> = text.split('$').collect();
        let ["", "pbkdf2-sha256", iterations, salt, hash] = parts.as_slice() else {
            return Err(HashError::NotAHash);
        };

        let iterations = parse_iterations(iterations).ok_or(HashError::Iterations)?;
        let salt = STANDARD_NO_PAD.decode(salt).unwrap_or_default();
        let hash = STANDARD_NO_PAD.decode(hash).unwrap_or_default();
        if salt.is_empty() || hash.len() != HASH_BYTES {
            return Err(HashError::Truncated);
        }

        Ok(Self {
            iterations,
            salt,
            hash,
        })
    }
}

/// Parses a field such as `i=600000`. Returns `None` if it is malformed or out of range.
fn parse_iterations(field: &str) -> Option<NonZeroU32> {
    let count: u32 = field.strip_prefix("i=")?.parse().ok()?;
    if !ITERATIONS_ALLOWED.contains(&count) {
        return None;
    }
    NonZeroU32::new(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hash_matches_its_password_and_survives_a_round_trip() {
        let few = NonZeroU32::new(1_000).expect("not zero");
        let hash = PasswordHash::new("milk", few, b"salt".to_vec());
        assert!(hash.matches("milk") && !hash.matches("Milk") && !hash.matches(""));
        assert_eq!(hash.to_string().parse(), Ok(hash.clone()));
        assert!(!format!("{hash:?}").contains(&STANDARD_NO_PAD.encode(b"salt")));
    }

    #[test]
    fn a_hash_of_the_empty_password_matches_nothing() {
        let hash = PasswordHash::new("", NonZeroU32::MIN, b"salt".to_vec());
        assert!(hash.is_of_empty_password() && !hash.matches("") && !hash.matches("\0"));
    }

    /// Uses a test vector from RFC 7914, section 11.
    #[test]
    fn computes_the_hash_of_the_rfcs_test_vector() {
        let hash = PasswordHash::new("passwd", NonZeroU32::MIN, b"salt".to_vec());
        assert_eq!(&hash.hash[..8], [0x55, 0xac, 0x04, 0x6e, 0x56, 0xe3, 0x08, 0x9f]);
    }

    #[test]
    fn invalid_hashes_are_refused() {
        for (text, why) in [
            ("milk", "not a hash"),
            ("$argon2id$i=1000$c2FsdA$aGFzaA", "not a hash"),
            (
                "$pbkdf2-sha256$i=1$c2FsdA$aGFzaA",
                "too few or too many iterations",
            ),
            ("$pbkdf2-sha256$i=1000$c2FsdA$aGFzaA", "truncated"),
        ] {
            let error = text.parse::<PasswordHash>().expect_err("refused").to_string();
            assert!(error.contains(why) && !error.contains("c2FsdA"), "{error}");
        }
    }
}
