//! The certificate revocation lists (CRLs) in a file of authorities.
//!
//! An authority needs no list, and an expired list stays in force. Refusing all certificates in these cases
//! would stop a whole cluster on a date that nobody has chosen.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::revocation_list::CertificateRevocationList;

use super::files::{TlsFileError, chain, pem};
use crate::config::reload::FileContent;
use crate::error::FileError;
use crate::health::verdict::FileFacts;
use crate::runtime::unix_seconds;
use crate::util::printable::printable;

/// The tag of an object identifier, which every DER file contains, and no text does.
const DER_TAG: u8 = 0x06;
const ISSUER_CHARS_MAX: usize = 200;

#[derive(Default)]
pub(super) struct RevocationLists {
    /// The newest first, because rustls uses only the first list that applies to a certificate.
    pub lists: Vec<CertificateRevocationListDer<'static>>,
    /// When the newest list of each issuer expires, by its description.
    expiries: BTreeMap<String, Option<i64>>,
}

impl RevocationLists {
    /// Reads the lists in `ca`. `certificate` is the node's own, whose intermediates may have signed some.
    pub fn read(ca: &FileContent, certificate: &FileContent) -> Result<Self, FileError<TlsFileError>> {
        // The PEM parser would skip it, and nothing would be revoked.
        if ca.bytes.contains(&DER_TAG) {
            return Err(ca.invalid(TlsFileError::BinaryList));
        }
        let encoded: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(pem(ca)).collect();
        let encoded = encoded.map_err(|error| ca.invalid(TlsFileError::NotPem(error)))?;
        let signers = [chain(ca)?, chain(certificate)?].concat();

        let mut parsed = Vec::new();
        for der in encoded.iter().rev() {
            let (_, list) =
                x509_parser::parse_x509_crl(der).map_err(|_| ca.invalid(TlsFileError::DamagedList))?;
            check_signature(&list, &signers, ca)?;
            parsed.push((der, list));
        }
        parsed.sort_by_key(|(_, list)| Reverse((list.last_update().timestamp(), list.crl_number().cloned())));

        let mut lists = Self::default();
        for (der, list) in parsed {
            let issuer = printable(list.issuer().to_string().as_bytes(), ISSUER_CHARS_MAX);
            let description = format!("{}, the revocation list of {issuer}", ca.path.display());
            let expires = list.next_update().map(|time| time.timestamp());
            lists.expiries.entry(description).or_insert(expires);
            lists.lists.push(der.clone());
        }
        Ok(lists)
    }

    /// Adds the expired lists to `facts`.
    pub fn check(&self, facts: &mut FileFacts) {
        for (description, expires) in &self.expiries {
            if expires.is_some_and(|expires| expires < unix_seconds()) {
                facts.expiring.insert(format!(
                    "{description}: it has expired, and is still enforced; add a current one"
                ));
            }
        }
    }
}

/// Checks `list` against those `signers` that it names as its issuer. With a wrong signature, rustls would
/// refuse every certificate of the issuer.
fn check_signature(
    list: &CertificateRevocationList<'_>,
    signers: &[CertificateDer<'_>],
    ca: &FileContent,
) -> Result<(), FileError<TlsFileError>> {
    let issuers: Vec<_> = signers
        .iter()
        .filter_map(|signer| Some(x509_parser::parse_x509_certificate(signer).ok()?.1))
        .filter(|signer| signer.subject().as_raw() == list.issuer().as_raw())
        .collect();
    if issuers
        .iter()
        .any(|issuer| list.verify_signature(issuer.public_key()).is_err())
    {
        return Err(ca.invalid(TlsFileError::DamagedList));
    }

    // This is no error, because a list that is left behind must not keep its authority from being removed.
    if issuers.is_empty() {
        tracing::warn!(
            file = %ca.path.display(),
            issuer = list.issuer().to_string(),
            "a revocation list is from no authority in its file, and has no effect unless its issuer is an \
             intermediate of one"
        );
    }
    Ok(())
}
