use ring::digest::{SHA256, digest};
use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::CertificateId;

/// The identity of the other side. The TLS library has already verified the certificate.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Proof {
    /// The connection does not use TLS, so no proof was required.
    #[default]
    NoTls,
    /// The other side uses TLS, but presented no certificate.
    NoCertificate,
    Certificate {
        /// The subject's common name, which Riak treats as the user name.
        common_name: Option<String>,
        /// The DNS names in the certificate. For a node, they include its name.
        names: Vec<String>,
        /// The SHA-256 hash of the public key, in hex.
        key: String,
        /// In seconds since the Unix epoch, like `expires`.
        valid_from: i64,
        expires: i64,
    },
}

impl Proof {
    /// Extracts the identity from the first certificate in `chain`, which is the other side's own.
    pub fn of(chain: Option<&[CertificateDer<'_>]>) -> Self {
        let Some(first) = chain.and_then(|chain| chain.first()) else {
            return Self::NoCertificate;
        };
        let Ok((_, certificate)) = X509Certificate::from_der(first) else {
            return Self::NoCertificate;
        };

        let common_name = certificate.subject().iter_common_name().next();
        let common_name = common_name.and_then(|name| name.as_str().ok()).map(str::to_owned);

        let alternatives = certificate.subject_alternative_name().ok().flatten();
        let names = alternatives
            .iter()
            .flat_map(|extension| &extension.value.general_names);
        let names = names.filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        });

        let key = digest(&SHA256, certificate.public_key().raw);
        Self::Certificate {
            common_name,
            names: names.collect(),
            key: key
                .as_ref()
                .iter()
                .map(|byte| format!("{byte:02x}"))
                .collect::<Vec<_>>()
                .concat(),
            valid_from: certificate.validity().not_before.timestamp(),
            expires: certificate.validity().not_after.timestamp(),
        }
    }

    /// Returns whether the other side's certificate contains the DNS name `name`. Without TLS, every name is
    /// accepted.
    pub fn proves_name(&self, name: &str) -> bool {
        match self {
            Self::NoTls => true,
            Self::NoCertificate => false,
            Self::Certificate { names, .. } => names
                .iter()
                .any(|listed| listed == cartwheel_core::membership::base_name(name)),
        }
    }

    pub fn id(&self) -> Option<CertificateId> {
        let Self::Certificate {
            common_name,
            key,
            valid_from,
            ..
        } = self
        else {
            return None;
        };
        Some(CertificateId {
            name: common_name.clone().unwrap_or_default(),
            key: key.clone(),
            valid_from: *valid_from,
        })
    }

    pub fn names(&self) -> &[String] {
        match self {
            Self::Certificate { names, .. } => names,
            Self::NoTls | Self::NoCertificate => &[],
        }
    }

    pub fn common_name(&self) -> Option<&str> {
        match self {
            Self::Certificate { common_name, .. } => common_name.as_deref(),
            Self::NoTls | Self::NoCertificate => None,
        }
    }
}
