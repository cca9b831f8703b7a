//! What a node's CA files contain, for commands that must agree with them.

use std::path::Path;

use pem::Pem;
use serde::{Deserialize, Serialize};
use x509_parser::parse_x509_certificate;

use super::files::{TlsFileError, chain};
use super::revocation_list::has_issued;
use super::revocation_lists::RevocationLists;
use cartwheel_runtime::FileError;
use cartwheel_runtime::reload::FileContent;

/// The response to `GET /cartwheel/authorities`. Each item is in PEM format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Authorities {
    pub certificates: Vec<String>,
    /// The lists that are in force.
    pub revocation_lists: Vec<String>,
}

impl Authorities {
    pub(super) fn add(&mut self, file: &RevocationLists) {
        let add = |items: &mut Vec<String>, tag, der: &[u8]| {
            let text = pem::encode(&Pem::new(tag, der));
            if !items.contains(&text) {
                items.push(text);
            }
        };
        for certificate in &file.signers {
            add(&mut self.certificates, "CERTIFICATE", certificate);
        }
        for list in &file.lists {
            add(&mut self.revocation_lists, "X509 CRL", &list.der);
        }
    }

    /// Returns whether one of these authorities has issued the certificate in the file `path`, or an intermediate
    /// that follows it there. Dates and purposes do not matter.
    pub fn have_issued(&self, path: &Path) -> Result<bool, FileError<TlsFileError>> {
        let blocks = Vec::from_iter(self.certificates.iter().flat_map(pem::parse));
        let trusted = Vec::from_iter(
            blocks
                .iter()
                .flat_map(|block| parse_x509_certificate(block.contents())),
        );
        let chain = chain(&FileContent::read(path)?)?;
        let chain = Vec::from_iter(chain.iter().flat_map(|der| parse_x509_certificate(der)));

        let mut next = chain.first();
        for _ in 0..chain.len() {
            let Some((_, certificate)) = next else { break };
            if trusted
                .iter()
                .any(|(_, authority)| has_issued(authority, certificate))
            {
                return Ok(true);
            }
            next = chain.iter().find(|(_, issuer)| has_issued(issuer, certificate));
        }
        Ok(false)
    }
}
