//! One certificate revocation list (CRL), and the certificates that it revokes.
//!
//! A list applies to all certificates that its issuer's key has signed. A distribution point only says where to
//! download a list, so it limits nothing here: an operator who installs a list expects its entries to be refused.

use std::collections::BTreeSet;

use x509_parser::certificate::X509Certificate;
use x509_parser::error::X509Error;
use x509_parser::extensions::{ParsedExtension, X509Extension};
use x509_parser::num_bigint::BigUint;
use x509_parser::oid_registry::OID_X509_EXT_DELTA_CRL_INDICATOR;
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::x509::{SubjectPublicKeyInfo, X509Name};

use cartwheel_runtime::printable::printable;

const ISSUER_CHARS_MAX: usize = 200;

/// Why a list cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum ListDefect {
    #[error("is damaged, or its signature does not match the authority of that name")]
    Damaged,
    #[error("has an unsupported kind of signature; sign it with SHA-256 or SHA-384")]
    UnsupportedSignature,
    #[error("is a delta, which has only the latest changes; use a full list")]
    Delta,
    #[error("is indirect, and may name the certificates of other authorities; use the list of each")]
    Indirect,
    #[error("has the critical extension {0}, whose meaning is unknown")]
    UnknownExtension(String),
    #[error(
        "is missing, or older than the one in use, so revoked certificates would work again; append the current \
         list, or restart the node to do without it"
    )]
    Lost,
}

/// The key that has signed a list. An authority that gets a new key may keep its name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Signer {
    /// A key in the node's files, in DER format.
    Known(Vec<u8>),
    /// Any other, such as that of an intermediate that only clients send, with its identifier if the list has one.
    Unknown(Option<Vec<u8>>),
}

#[derive(Debug)]
pub(super) struct RevocationList {
    pub der: Vec<u8>,
    pub issuer: String,
    pub signer: Signer,
    /// Tells the lists of an authority that divides its certificates among several.
    pub part: Vec<u8>,
    pub number: Option<BigUint>,
    /// In seconds since the Unix epoch.
    pub issued_at: i64,
    pub expires: Option<i64>,
    pub serials: BTreeSet<BigUint>,
}

impl RevocationList {
    pub fn new(
        list: &CertificateRevocationList<'_>,
        signers: &[X509Certificate<'_>],
    ) -> Result<Self, ListDefect> {
        let mut part = Vec::new();
        for extension in list.extensions() {
            match extension.parsed_extension() {
                ParsedExtension::IssuingDistributionPoint(point) if point.indirect_crl => {
                    return Err(ListDefect::Indirect);
                }
                ParsedExtension::IssuingDistributionPoint(_) => part = extension.value.to_vec(),
                _ if extension.oid == OID_X509_EXT_DELTA_CRL_INDICATOR => return Err(ListDefect::Delta),
                _ => check_is_understood(extension)?,
            }
        }

        let mut serials = BTreeSet::new();
        for entry in list.iter_revoked_certificates() {
            entry.extensions().iter().try_for_each(check_is_understood)?;
            serials.insert(entry.serial().clone());
        }

        Ok(Self {
            der: list.as_raw().to_vec(),
            issuer: name(list.issuer()),
            signer: find_signer(list, signers)?,
            part,
            number: list.crl_number().cloned(),
            issued_at: list.last_update().timestamp(),
            expires: list.next_update().map(|time| time.timestamp()),
            serials,
        })
    }

    /// Returns whether this list takes the place of `other`. If their numbers and dates disagree on which is the
    /// newer, neither does, so that a CA's wrong clock or reset counter hides no entry.
    pub fn supersedes(&self, other: &Self) -> bool {
        let has_lower_number = self.number.is_some() && self.number < other.number;
        (&self.issuer, &self.signer, &self.part) == (&other.issuer, &other.signer, &other.part)
            && self.issued_at >= other.issued_at
            && !has_lower_number
    }

    pub fn revokes(&self, certificate: &X509Certificate<'_>) -> bool {
        if !self.serials.contains(&certificate.serial) || !is_same_name(&self.issuer, certificate.issuer()) {
            return false;
        }

        match &self.signer {
            Signer::Known(key) => {
                SubjectPublicKeyInfo::from_der(key).is_ok_and(|(_, key)| has_signed(&key, certificate))
            }
            Signer::Unknown(id) => {
                let ids = id.as_deref().zip(issuer_key_id(certificate.extensions()));
                ids.is_none_or(|(of_list, of_certificate)| of_list == of_certificate)
            }
        }
    }
}

pub(super) fn has_issued(authority: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    is_same_name(&name(authority.subject()), certificate.issuer())
        && has_signed(authority.public_key(), certificate)
}

pub(super) fn name(name: &X509Name<'_>) -> String {
    printable(name.to_string().as_bytes(), ISSUER_CHARS_MAX)
}

/// Compares text, because an authority may encode its name differently in lists and in certificates.
fn is_same_name(text: &str, other: &X509Name<'_>) -> bool {
    text.eq_ignore_ascii_case(&name(other))
}

/// This supports every kind of signature that the TLS library does.
fn has_signed(key: &SubjectPublicKeyInfo<'_>, certificate: &X509Certificate<'_>) -> bool {
    certificate.verify_signature(Some(key)).is_ok()
}

fn check_is_understood(extension: &X509Extension<'_>) -> Result<(), ListDefect> {
    let parsed = extension.parsed_extension();
    if extension.critical && (parsed.unsupported() || parsed.error().is_some()) {
        return Err(ListDefect::UnknownExtension(extension.oid.to_id_string()));
    }
    Ok(())
}

fn find_signer(
    list: &CertificateRevocationList<'_>,
    signers: &[X509Certificate<'_>],
) -> Result<Signer, ListDefect> {
    let issuer = name(list.issuer());
    let key_id = issuer_key_id(list.extensions());

    let mut defect = None;
    for signer in signers
        .iter()
        .filter(|signer| is_same_name(&issuer, signer.subject()))
    {
        let is_other_key = key_id
            .zip(own_key_id(signer))
            .is_some_and(|(wanted, own)| wanted != own);
        match list.verify_signature(signer.public_key()) {
            Ok(()) => return Ok(Signer::Known(signer.public_key().raw.to_vec())),
            Err(_) if is_other_key => {}
            Err(X509Error::SignatureUnsupportedAlgorithm) => defect = Some(ListDefect::UnsupportedSignature),
            Err(_) => defect = Some(ListDefect::Damaged),
        }
    }
    defect.map_or(Ok(Signer::Unknown(key_id.map(<[u8]>::to_vec))), Err)
}

fn issuer_key_id<'a>(extensions: &'a [X509Extension<'_>]) -> Option<&'a [u8]> {
    extensions
        .iter()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
            _ => None,
        })
}

fn own_key_id<'a>(certificate: &'a X509Certificate<'_>) -> Option<&'a [u8]> {
    certificate
        .extensions()
        .iter()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
            _ => None,
        })
}
