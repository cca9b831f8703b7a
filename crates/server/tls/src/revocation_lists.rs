//! The certificate revocation lists (CRLs) in a file of authorities. Only this module reads them.
//!
//! An authority needs no list, and an expired list stays in force. Refusing all certificates in these cases
//! would stop a whole cluster on a date that nobody has chosen.

use std::path::PathBuf;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};
use x509_parser::certificate::X509Certificate;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

use super::files::{TlsFileError, chain, pem};
use super::revocation_list::{ListDefect, RevocationList, Signer, has_issued, name};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;
use cartwheel_runtime::reload::FileFacts;
use cartwheel_runtime::unix_seconds;

/// The tag of an object identifier, which every DER file contains, and no text does.
const DER_TAG: u8 = 0x06;

#[derive(Debug)]
pub(super) struct RevocationLists {
    path: PathBuf,
    /// The authorities in the file, and the intermediates of the node's own certificate.
    pub signers: Vec<CertificateDer<'static>>,
    /// The signers that are revoked, or that a revoked one has issued.
    revoked_signers: Vec<CertificateDer<'static>>,
    /// The newest list of each signer and part.
    pub lists: Vec<RevocationList>,
}

impl RevocationLists {
    /// Reads the lists in `ca`. `certificate` is the node's own, whose intermediates may have signed some.
    pub fn read(ca: &FileContent, certificate: &FileContent) -> Result<Self, FileError<TlsFileError>> {
        // The PEM parser would skip it, and nothing would be revoked.
        if ca.bytes.contains(&DER_TAG) {
            return Err(ca.invalid(TlsFileError::BinaryList));
        }

        let signers = [chain(ca)?, chain(certificate)?.split_off(1)].concat();
        let mut lists = Self {
            path: ca.path.clone(),
            lists: read_newest(ca, &parse_all(&signers))?,
            signers,
            revoked_signers: Vec::new(),
        };
        while let Some(signer) = lists.signers.iter().find(|signer| lists.is_newly_revoked(signer)) {
            lists.revoked_signers.push(signer.clone());
        }
        Ok(lists)
    }

    fn is_newly_revoked(&self, signer: &CertificateDer<'_>) -> bool {
        !self.revoked_signers.iter().any(|known| known[..] == signer[..]) && self.revokes(signer)
    }

    /// Returns whether a list has the certificate, or has the only certificates of its issuer.
    pub fn revokes(&self, der: &CertificateDer<'_>) -> bool {
        if self.lists.is_empty() {
            return false;
        }
        let Ok((_, certificate)) = parse_x509_certificate(der) else {
            // It may be on a list.
            return true;
        };

        // An authority whose certificate was replaced has a revoked one and a valid one.
        let has_revoked_issuer = parse_all(&self.revoked_signers)
            .iter()
            .any(|signer| has_issued(signer, &certificate));
        self.lists.iter().any(|list| list.revokes(&certificate))
            || (has_revoked_issuer && !self.has_valid_issuer(&certificate))
    }

    fn has_valid_issuer(&self, certificate: &X509Certificate<'_>) -> bool {
        let mut valid = self
            .signers
            .iter()
            .filter(|signer| !self.revoked_signers.contains(signer));
        valid.any(|der| parse_x509_certificate(der).is_ok_and(|(_, signer)| has_issued(&signer, certificate)))
    }

    /// Fails if `previous` has a later list than these, of an authority that is still here.
    pub fn check_replaces(&self, previous: &Self) -> Result<(), FileError<TlsFileError>> {
        let signers = parse_all(&self.signers);
        for old in previous.lists.iter().filter(|old| !old.serials.is_empty()) {
            let is_needed = match &old.signer {
                Signer::Known(key) => signers.iter().any(|signer| signer.public_key().raw == key),
                // Its issuer may be an intermediate of any authority.
                Signer::Unknown(_) => previous
                    .signers
                    .iter()
                    .all(|signer| self.signers.contains(signer)),
            };
            let is_current = |new: &RevocationList| {
                let is_of_same_key = new.signer == old.signer || matches!(old.signer, Signer::Unknown(_));
                let is_older = match (&new.number, &old.number) {
                    (Some(new), Some(old)) if new != old => new < old,
                    _ => new.issued_at < old.issued_at,
                };
                new.issuer == old.issuer && is_of_same_key && !is_older
            };
            if is_needed && !self.lists.iter().any(is_current) {
                let error = TlsFileError::List {
                    issuer: old.issuer.clone(),
                    defect: ListDefect::Lost,
                };
                return Err(FileError::invalid(&self.path, error));
            }
        }
        Ok(())
    }

    pub fn add_to_checksum(&self, checksum: u32) -> u32 {
        let serials = self.lists.iter().flat_map(|list| &list.serials);
        serials.fold(checksum, |checksum, serial| {
            crc32c::crc32c_append(checksum, &serial.to_bytes_be())
        })
    }

    /// Adds the expired lists to `facts`.
    pub fn check(&self, facts: &mut FileFacts) {
        for RevocationList { issuer, expires, .. } in &self.lists {
            if expires.is_some_and(|expires| expires < unix_seconds()) {
                facts.expiring.insert(format!(
                    "{}, the revocation list of {issuer}: it has expired, and is still enforced; add a current one",
                    self.path.display()
                ));
            }
        }
    }
}

fn parse_all<'a>(certificates: &'a [CertificateDer<'_>]) -> Vec<X509Certificate<'a>> {
    let parsed = certificates.iter().flat_map(|der| parse_x509_certificate(der));
    parsed.map(|(_, certificate)| certificate).collect()
}

fn read_newest(
    ca: &FileContent,
    signers: &[X509Certificate<'_>],
) -> Result<Vec<RevocationList>, FileError<TlsFileError>> {
    let mut newest: Vec<RevocationList> = Vec::new();
    for (der, position) in CertificateRevocationListDer::pem_slice_iter(pem(ca)).zip(1..) {
        let der = der.map_err(|error| ca.invalid(TlsFileError::NotPem(error)))?;
        let (_, list) =
            parse_x509_crl(&der).map_err(|_| ca.invalid(TlsFileError::UnreadableList { position }))?;
        let issuer = name(list.issuer());
        let list = RevocationList::new(&list, signers)
            .map_err(|defect| ca.invalid(TlsFileError::List { issuer, defect }))?;
        newest.retain(|known| !list.supersedes(known));
        if !newest.iter().any(|known| known.supersedes(&list)) {
            newest.push(list);
        }
    }
    // Nodes compare checksums of their lists.
    newest.sort_by(|one, other| one.der.cmp(&other.der));

    // This is no error, because a list that is left behind must not keep its authority from being removed.
    for list in newest
        .iter()
        .filter(|list| matches!(list.signer, Signer::Unknown(_)))
    {
        tracing::warn!(
            file = %ca.path.display(),
            issuer = list.issuer,
            "a revocation list is from no authority in its file, so its signature was not checked; it applies \
             if its issuer is an intermediate that clients send"
        );
    }
    Ok(newest)
}
