//! The revocations that operators store in the cluster state.

use std::path::Path;

use cartwheel_core::membership::Metadata;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Proof;
use super::files::{TlsFileError, chain};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

const KEY: &str = "revoked-key";
const OLDER_THAN: &str = "revoked-older";

/// What the cluster needs to recognize a certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertificateId {
    /// The common name, which is empty if there is none.
    pub name: String,
    /// The SHA-256 hash of the public key, in hex. It is the key that leaks, whichever certificates it has.
    pub key: String,
    /// In seconds since the Unix epoch.
    pub valid_from: i64,
}

impl CertificateId {
    /// Reads the certificate of a user or a node from a PEM file, in which its authorities may follow it.
    pub fn read(path: &Path) -> Result<Self, FileError<TlsFileError>> {
        let file = FileContent::read(path)?;
        let chain = chain(&file)?;
        let (_, parsed) = x509_parser::parse_x509_certificate(&chain[0])
            .map_err(|error| file.invalid(TlsFileError::Malformed(error)))?;
        if parsed.is_ca() {
            return Err(file.invalid(TlsFileError::IsAuthority));
        }

        let is_authority =
            |der: &[u8]| x509_parser::parse_x509_certificate(der).is_ok_and(|(_, parsed)| parsed.is_ca());
        if !chain[1..].iter().all(|issuer| is_authority(issuer)) {
            return Err(file.invalid(TlsFileError::SeveralHolders));
        }

        let proof = Proof::of(Some(&chain));
        proof
            .id()
            .ok_or_else(|| file.invalid(TlsFileError::NoCertificate))
    }

    /// Returns whether this certificate has another key than `other`, and was not issued after it.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        self.key != other.key && self.valid_from <= other.valid_from
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Revocation {
    /// All certificates with this one's key.
    Key(CertificateId),
    /// All older certificates with this one's name, for when their files are lost.
    OlderThan(CertificateId),
}

impl Revocation {
    pub fn covers(&self, certificate: &CertificateId) -> bool {
        match self {
            Self::Key(revoked) => revoked.key == certificate.key,
            Self::OlderThan(kept) => kept.name == certificate.name && certificate.is_older_than(kept),
        }
    }

    /// Returns the name of this revocation's entry in the cluster's metadata.
    pub fn entry_name(&self) -> Vec<u8> {
        let name = match self {
            Self::Key(revoked) => json!([KEY, revoked.key]),
            Self::OlderThan(kept) => json!([OLDER_THAN, kept.name, kept.key]),
        };
        name.to_string().into_bytes()
    }

    pub fn is_entry_name(name: &[u8]) -> bool {
        serde_json::from_slice::<Vec<String>>(name)
            .is_ok_and(|list| list.first().is_some_and(|kind| kind == KEY || kind == OLDER_THAN))
    }

    /// Returns the revocation in `metadata` that has the same entry as this one.
    pub fn stored_in(&self, metadata: &Metadata) -> Option<Self> {
        let value = metadata.get(&self.entry_name())?.value.as_ref()?;
        serde_json::from_slice(&value.0).ok()
    }

    pub fn all_in(metadata: &Metadata) -> Vec<Self> {
        let values = metadata.values().filter_map(|entry| entry.value.as_ref());
        values
            .filter_map(|value| serde_json::from_slice(&value.0).ok())
            .collect()
    }

    /// Returns whether any revocation in `metadata` covers `certificate`.
    pub fn applies_to(certificate: &CertificateId, metadata: &Metadata) -> bool {
        // The entries of one name are adjacent, and begin with the unfinished list.
        let mut prefix = json!([OLDER_THAN, certificate.name]).to_string().into_bytes();
        prefix.pop();
        let of_name = metadata
            .range(prefix.clone()..)
            .take_while(|(name, _)| name.starts_with(&prefix));
        let older = of_name.filter_map(|(_, entry)| serde_json::from_slice(&entry.value.as_ref()?.0).ok());
        older
            .chain(Self::Key(certificate.clone()).stored_in(metadata))
            .any(|stored: Self| stored.covers(certificate))
    }
}
