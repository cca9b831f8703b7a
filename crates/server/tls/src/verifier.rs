//! Verifies the other side's certificate: rustls finds a path to an authority, and this leaves out what is revoked.

use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::files::{TlsFileError, authorities_except, crypto_provider};
use super::revocation_lists::RevocationLists;
use super::{Proof, Withdrawals};
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

#[derive(Debug)]
pub(super) struct Verifier {
    of_callers: Arc<dyn ClientCertVerifier>,
    of_callees: Arc<WebPkiServerVerifier>,
    pub lists: RevocationLists,
    /// Set for clients, which need no certificate. A withdrawn one is refused during the handshake, so that they are
    /// told why. Peers are told in their own handshake.
    withdrawals: Option<Withdrawals>,
}

impl Verifier {
    /// `certificate` is the node's own.
    pub fn new(
        ca: &FileContent,
        certificate: &FileContent,
        withdrawals: Option<Withdrawals>,
    ) -> Result<Arc<Self>, FileError<TlsFileError>> {
        let lists = RevocationLists::read(ca, certificate)?;
        let roots = authorities_except(ca, |authority| lists.revokes(authority))?;
        let unusable = |error| ca.invalid(TlsFileError::Verifier(error));

        let of_callers = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider());
        let of_callees = WebPkiServerVerifier::builder_with_provider(roots, crypto_provider());
        Ok(Arc::new(Self {
            of_callers: of_callers.build().map_err(unusable)?,
            of_callees: of_callees.build().map_err(unusable)?,
            lists,
            withdrawals,
        }))
    }

    /// Verifies a chain at the time `at`. `callee` is the name that this node has called, if it is the caller.
    pub fn verify(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        callee: Option<&ServerName<'_>>,
        at: UnixTime,
    ) -> Result<(), Error> {
        if self.lists.revokes(own) {
            return Err(CertificateError::Revoked.into());
        }

        let valid = intermediates
            .iter()
            .filter(|certificate| !self.lists.revokes(certificate));
        let valid = Vec::from_iter(valid.cloned());
        let result = match callee {
            Some(name) => self
                .of_callees
                .verify_server_cert(own, &valid, name, &[], at)
                .map(drop),
            None => self.of_callers.verify_client_cert(own, &valid, at).map(drop),
        };
        match result {
            Err(_) if valid.len() < intermediates.len() => Err(CertificateError::Revoked.into()),
            result => result,
        }
    }
}

/// The methods that both traits have.
macro_rules! signature_checks {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.of_callers
                .verify_tls12_signature(message, certificate, signature)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.of_callers
                .verify_tls13_signature(message, certificate, signature)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.of_callers.supported_verify_schemes()
        }
    };
}

impl ClientCertVerifier for Verifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if let Some(withdrawals) = &self.withdrawals
            && withdrawals
                .check(&Proof::of(Some(std::slice::from_ref(own))))
                .is_err()
        {
            return Err(CertificateError::Revoked.into());
        }
        self.verify(own, intermediates, None, now)?;
        Ok(ClientCertVerified::assertion())
    }

    fn client_auth_mandatory(&self) -> bool {
        self.withdrawals.is_none()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_callers.root_hint_subjects()
    }

    signature_checks!();
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(own, intermediates, Some(name), now)?;
        Ok(ServerCertVerified::assertion())
    }

    signature_checks!();
}

#[cfg(test)]
mod tests;
