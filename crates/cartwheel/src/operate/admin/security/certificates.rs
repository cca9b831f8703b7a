//! `cartwheel admin security revoke-certificate`.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use bytes::Bytes;
use cartwheel_cli::output::{print_line, print_refusal, report_bad_input, warn};
use cartwheel_node::{Authorities, CertificateId, Revocation, SecurityRequest};
use http::{Method, StatusCode};

use super::Force;
use crate::common::client::Client;

#[derive(clap::Args)]
#[group(skip)]
pub struct Args {
    /// The certificate, in PEM format. Its key and the authority's are not needed.
    file: PathBuf,
    /// Keep this certificate, and revoke all older ones with its name. For when you do not have their files.
    #[arg(long)]
    older_than: bool,
}

impl Args {
    pub fn revocation(&self) -> Result<Revocation> {
        let certificate = CertificateId::read(&self.file).map_err(|error| anyhow::anyhow!("{error}"))?;
        Ok(if self.older_than {
            Revocation::OlderThan(certificate)
        } else {
            Revocation::Key(certificate)
        })
    }
}

pub async fn revoke(args: &Args, force: Force, client: &Client) -> Result<ExitCode> {
    let revocation = match args.revocation() {
        Ok(revocation) => revocation,
        Err(why) => return Ok(report_bad_input(&why)),
    };
    let own = client.tls.as_ref().and_then(|tls| tls.identity.as_ref());
    if !force.force && own.is_some_and(|own| revocation.covers(&own.certificate)) {
        return print_refusal(
            "this command logs in with that certificate; create a new one, and log in with it. Nothing was \
              changed; --force makes the change anyway",
        );
    }

    if !force.force && !is_trusted(&args.file, client).await? {
        return print_refusal(&format!(
            "no authority that {client} trusts has issued {}, so revoking it would take no access away. If an \
             intermediate has, append that to the file. Nothing was changed; --force makes the change anyway",
            args.file.display()
        ));
    }

    let done = match &revocation {
        Revocation::Key(revoked) => format!(
            "revoked the certificate of {:?} that is valid from {}",
            revoked.name,
            issued(revoked)
        ),
        Revocation::OlderThan(kept) => format!(
            "revoked all certificates of {:?} that are older than this one",
            kept.name
        ),
    };
    match force
        .send(SecurityRequest::RevokeCertificate { revocation }, client)
        .await?
    {
        Ok(()) => print_line(&done),
        Err(why) => return print_refusal(&why),
    }
    Ok(ExitCode::SUCCESS)
}

async fn is_trusted(certificate: &Path, client: &Client) -> Result<bool> {
    let response = client
        .send(Method::GET, "/cartwheel/authorities", Bytes::new())
        .await?;
    // An upgrade must not stand in the way of a revocation.
    if response.status() == StatusCode::NOT_FOUND {
        warn(&format!(
            "{client} runs 0.2.0, and cannot tell whether the certificate is from this cluster"
        ));
        return Ok(true);
    }

    let authorities: Authorities = client.decode(&response)?;
    authorities
        .have_issued(certificate)
        .map_err(|error| anyhow::anyhow!("{error}"))
}

/// Formats the start of a certificate's validity.
pub fn issued(certificate: &CertificateId) -> String {
    /// The end of the year 9999, beyond which the formatting panics.
    const SECONDS_MAX: i64 = 253_402_300_799;
    let seconds = certificate.valid_from.clamp(0, SECONDS_MAX).unsigned_abs();
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds)).to_string()
}
