//! The encoding of quorums as 32-bit numbers. Small numbers are literal counts. Symbolic quorums, such as
//! `all`, use values just below the maximum.

use cartwheel_core::Quorum;

use super::refusal::Refusal;

/// Returns `None` for numbers that exceed the N of any cluster.
pub(crate) fn quorum_of(code: u32) -> Option<Quorum> {
    cartwheel_wire::decode_quorum("quorum", code).ok()
}

/// Returns the bucket's default if the quorum is missing. `n` is only used in the error.
pub(super) fn required(code: Option<u32>, n: u8) -> Result<Quorum, Refusal> {
    Ok(optional(code, n)?.unwrap_or_default())
}

/// Returns `None` if the bucket's default applies. `n` is only used in the error.
pub(super) fn optional(code: Option<u32>, n: u8) -> Result<Option<Quorum>, Refusal> {
    let Some(code) = code else { return Ok(None) };
    match quorum_of(code) {
        Some(Quorum::Default) => Ok(None),
        Some(quorum) => Ok(Some(quorum)),
        None => Err(Refusal::QuorumBeyondN { n }),
    }
}

/// Like [`optional`], but rejects a count above `n`.
pub(crate) fn within_n(code: Option<u32>, n: u8) -> Result<Option<Quorum>, Refusal> {
    match optional(code, n)? {
        Some(Quorum::Count(count)) if count > n => Err(Refusal::QuorumBeyondN { n }),
        quorum => Ok(quorum),
    }
}

/// Decodes the number of distinct nodes that must confirm a request.
pub(super) fn confirms(code: Option<u32>, n: u8) -> Result<Option<u8>, Refusal> {
    Ok(within_n(code, n)?.map(crate::node_confirms::encode))
}

/// Decodes a request's N. `n` is the cluster's N, which is the largest allowed value.
pub(super) fn homes(n_val: Option<u32>, n: u8) -> Result<Option<u8>, Refusal> {
    let Some(asked) = n_val else { return Ok(None) };
    match u8::try_from(asked) {
        Ok(homes) if (1..=n).contains(&homes) => Ok(Some(homes)),
        _ => Err(Refusal::Replicas { asked, n }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pb::code_of;

    #[test]
    fn words_have_riaks_codes() {
        let codes = [
            4_294_967_294,
            4_294_967_293,
            4_294_967_292,
            4_294_967_291,
            0,
            3,
            255,
        ];
        let quorums = codes.map(|code| quorum_of(code).expect("a quorum"));
        assert_eq!(
            quorums[..4],
            [Quorum::One, Quorum::Majority, Quorum::All, Quorum::Default]
        );
        assert_eq!(
            quorums[4..],
            [Quorum::Count(0), Quorum::Count(3), Quorum::Count(255)]
        );
        assert_eq!(quorums.map(code_of), codes);
        assert_eq!(quorum_of(256), None);
        assert_eq!(quorum_of(u32::MAX), None);
    }

    #[test]
    fn a_missing_quorum_differs_from_zero() {
        assert_eq!(optional(None, 3), Ok(None));
        assert_eq!(optional(Some(code_of(Quorum::Default)), 3), Ok(None));
        assert_eq!(optional(Some(0), 3), Ok(Some(Quorum::Count(0))));
        assert_eq!(required(None, 3), Ok(Quorum::Default));
        assert_eq!(required(Some(1_000), 3), Err(Refusal::QuorumBeyondN { n: 3 }));
        assert_eq!(confirms(Some(2), 3), Ok(Some(2)));
        assert_eq!(confirms(Some(4), 3), Err(Refusal::QuorumBeyondN { n: 3 }));
        assert_eq!(homes(Some(4), 3), Err(Refusal::Replicas { asked: 4, n: 3 }));
    }
}
