//! Descriptions of TLS handshake errors that help an operator fix them.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

const MARKED_AS_CA: &str = "it is marked as a CA, which `openssl req -x509` does unless it gets `-addext \
    basicConstraints=critical,CA:FALSE`; add that, or create one with `cartwheel cert`";
pub(super) const UNSUPPORTED_SIGNATURE: &str = "its signature is of an unsupported kind; sign it with SHA-256 and a key \
    of P-256, P-384 or RSA with at least 2,048 bits, or create one with `cartwheel cert`";

/// Describes in one line why a connection ended. With TLS, this error is the caller's only sign that it was
/// rejected.
pub fn describe_io_error(error: &io::Error) -> String {
    match tls_error(error) {
        Some(tls_error) => format!("TLS: {}", describe_tls_error(tls_error)),
        // This error's own message is a link to the rustls manual.
        None if error.kind() == io::ErrorKind::UnexpectedEof => "the other side is gone".to_owned(),
        None => error.to_string(),
    }
}

fn tls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref::<Error>()
}

pub(super) fn explain(error: &io::Error) -> String {
    if let Some(error) = tls_error(error) {
        return describe_tls_error(error);
    }
    if is_hang_up(error) {
        return "the other side hung up in the middle of the TLS handshake; is TLS configured there?"
            .to_owned();
    }
    error.to_string()
}

pub fn is_hang_up(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, NotConnected, UnexpectedEof};
    matches!(
        error.kind(),
        UnexpectedEof | ConnectionReset | BrokenPipe | NotConnected
    )
}

/// Describes the TLS error among `error` and its causes, if there is one. With TLS 1.3, a client learns that its
/// certificate was rejected only when it reads the response.
pub fn tls_cause(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let mut causes = std::iter::successors(Some(error), |error| error.source());
    let error = causes.find_map(|cause| tls_error(cause.downcast_ref()?))?;
    Some(describe_tls_error(error))
}

pub(super) fn describe_tls_error(error: &Error) -> String {
    match error {
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the other side does not use TLS on this port, or is another program".to_owned(),
        Error::NoCertificatesPresented => "the other side presented no certificate".to_owned(),
        // If another authority has the same name, only the signature is wrong.
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "the other side's certificate was issued by an untrusted authority".to_owned()
        }
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "the other side's certificate has expired".to_owned()
        }
        Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => "the other side's certificate is not valid yet; check the clocks".to_owned(),
        Error::InvalidCertificate(CertificateError::Revoked) => {
            "the other side's certificate is revoked, or belongs to a retired node".to_owned()
        }
        Error::InvalidCertificate(why) => format!(
            "the other side's certificate is not accepted: {}",
            describe_defect(why)
        ),
        Error::AlertReceived(alert) => format!("the other side aborted: {}", describe_alert(*alert)),
        other => other.to_string(),
    }
}

/// Describes why peers would reject the certificate of the node `name`.
pub(super) fn describe_refusal(error: &Error, name: &str) -> String {
    use CertificateError as Reason;
    let Error::InvalidCertificate(reason) = error else {
        return error.to_string();
    };
    match reason {
        Reason::UnknownIssuer | Reason::BadSignature => {
            "no authority in the file `ca` has signed it".to_owned()
        }
        Reason::Revoked => "a revocation list in the file `ca` has it".to_owned(),
        Reason::Expired | Reason::ExpiredContext { .. } => "it has expired".to_owned(),
        Reason::NotValidYet | Reason::NotValidYetContext { .. } => "it is not valid yet".to_owned(),
        Reason::NotValidForName | Reason::NotValidForNameContext { .. } => {
            format!("{name:?}, the name of this node, is not among its DNS names")
        }
        other => describe_defect(other),
    }
}

pub(super) fn describe_defect(error: &CertificateError) -> String {
    match error {
        CertificateError::Other(other)
            if other.0.downcast_ref() == Some(&webpki::Error::CaUsedAsEndEntity) =>
        {
            MARKED_AS_CA.to_owned()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            UNSUPPORTED_SIGNATURE.to_owned()
        }
        other => other.to_string(),
    }
}

fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::CertificateRequired => "it wants a certificate".to_owned(),
        AlertDescription::CertificateExpired => "our certificate has expired".to_owned(),
        AlertDescription::CertificateRevoked => {
            "our certificate is revoked, or belongs to a retired node".to_owned()
        }
        AlertDescription::UnknownCA | AlertDescription::DecryptError => {
            "it does not trust the authority of our certificate".to_owned()
        }
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => {
            format!("it does not accept our certificate ({alert:?}); its log says why")
        }
        other => format!("{other:?}"),
    }
}
