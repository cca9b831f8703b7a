//! A certificate authority and the certificates that it signs. Existing files are never overwritten, and keys
//! are readable only by their owner.

use std::fs::{self, File};
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow, bail};
use cartwheel_cli::output::{counted, print_progress};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, SanType,
};

use super::verify::Verifier;

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// Certificates are backdated by this much, because other machines' clocks may be behind.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3_600);
const FILE_NAME: &str = "ca";

pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    verifier: Verifier,
}

/// A certificate and its key, in PEM format.
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

impl Authority {
    /// Creates a certificate authority in `dir` and returns the paths of the new files.
    pub fn make(dir: &Path, days: u32) -> Result<Vec<PathBuf>> {
        let Pair { certificate, key } = Self::generate(days)?;
        write_pair(dir, FILE_NAME, &certificate, &key)
    }

    pub fn generate(days: u32) -> Result<Pair> {
        let key = KeyPair::generate()?;

        // The id distinguishes this authority from others, which could otherwise have the same name.
        let id: String = key
            .public_key_raw()
            .iter()
            .rev()
            .take(4)
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let mut params = new_params(&format!("Cartwheel authority {id}"), days);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];

        Ok(Pair {
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
        })
    }

    pub fn open(dir: &Path) -> Result<Self> {
        let [certificate, key] = ["pem", "key"].map(|end| dir.join(format!("{FILE_NAME}.{end}")));
        let pair = KeyPair::from_pem(&read(&key)?)
            .map_err(|error| anyhow!("{}: contains no private key: {error}", key.display()))?;
        Self::new(&read(&certificate)?, pair).map_err(|why| anyhow!("{}: {why}", certificate.display()))
    }

    pub fn of_pair(Pair { certificate, key }: &Pair) -> Result<Self> {
        Self::new(certificate, KeyPair::from_pem(key)?)
    }

    fn new(certificate: &str, key: KeyPair) -> Result<Self> {
        let verifier = Verifier::new(certificate, key.public_key_raw())?;
        let issuer = Issuer::from_ca_cert_der(&verifier.authority, key)
            .map_err(|error| anyhow!("contains no CA certificate: {error}"))?;
        Ok(Self { issuer, verifier })
    }

    /// Writes a new key and certificate to `dir` and returns their paths. `hosts` lists the hosts that
    /// clients use to reach a node, or is `None` for a client certificate.
    pub fn issue(&self, name: &str, hosts: Option<&[String]>, days: u32, dir: &Path) -> Result<Vec<PathBuf>> {
        if name.is_empty() || name == FILE_NAME || name.contains(['/', '\\', '\0']) {
            bail!("{name:?} cannot be used as a file name next to {FILE_NAME}.pem");
        }

        let Pair { certificate, key } = self.sign(name, hosts, days)?;
        write_pair(dir, name, &certificate, &key)
    }

    /// Like [`issue`](Self::issue), but writes no files.
    pub fn sign(&self, name: &str, hosts: Option<&[String]>, days: u32) -> Result<Pair> {
        let mut params = leaf_params(name, hosts, days)?;
        let key = KeyPair::generate()?;
        let outlives_authority = params.not_after > self.verifier.expires;
        if outlives_authority {
            params.not_after = self.verifier.expires.into();
        }

        let certificate = params.signed_by(&key, &self.issuer)?;
        let verified = self.verifier.verify(certificate.der(), name, hosts);
        verified.map_err(|why| {
            anyhow!("the certificate for {name:?} would not verify, so nothing was written: {why}")
        })?;

        if outlives_authority {
            let at = humantime::format_rfc3339_seconds(self.verifier.expires);
            print_progress(&format!(
                "warning: the certificate for {name:?} expires with its authority at {at}, instead of in {}",
                counted(days as usize, "day")
            ));
        }
        Ok(Pair {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        })
    }
}

/// Returns the parameters of a node's certificate, or of a client's if `hosts` is `None`.
fn leaf_params(name: &str, hosts: Option<&[String]>, days: u32) -> Result<CertificateParams> {
    let mut params = new_params(name, days);
    params.is_ca = IsCa::ExplicitNoCa;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.use_authority_key_identifier_extension = true;

    if let Some(hosts) = hosts {
        params.subject_alt_names = subject_alt_names(name, hosts)?;
        // A node is both a TLS client and a TLS server to its peers.
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
    } else {
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    }
    Ok(params)
}

fn new_params(common_name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);

    let now = SystemTime::now();
    params.not_before = (now - CLOCK_SKEW_MAX).into();
    params.not_after = (now + days * DAY).into();
    params
}

fn subject_alt_names(name: &str, hosts: &[String]) -> Result<Vec<SanType>> {
    if !cartwheel_node::is_provable(name) {
        bail!("cannot issue a certificate for the node {name:?}; use only letters, digits, - and .");
    }

    let mut names = vec![dns(name)?];
    for host in hosts.iter().filter(|host| *host != name) {
        match host.parse::<IpAddr>() {
            Ok(address) => names.push(SanType::IpAddress(address)),
            Err(_) if cartwheel_node::is_provable(host) => names.push(dns(host)?),
            Err(_) => bail!("--host {host:?}: not a valid host name or IP address"),
        }
    }
    Ok(names)
}

fn dns(name: &str) -> Result<SanType> {
    Ok(SanType::DnsName(name.try_into()?))
}

/// Writes `NAME.pem` and `NAME.key` in `dir`, and returns their paths.
fn write_pair(dir: &Path, name: &str, certificate: &str, key: &str) -> Result<Vec<PathBuf>> {
    fs::create_dir_all(dir).map_err(|error| anyhow!("{}: {error}", dir.display()))?;
    let [certificate_path, key_path] = ["pem", "key"].map(|end| dir.join(format!("{name}.{end}")));

    // Both files are checked before anything is written, because a new key is useless with an old
    // certificate.
    for path in [&certificate_path, &key_path] {
        if path.symlink_metadata().is_ok() {
            bail!("{}: already exists and will not be overwritten", path.display());
        }
    }

    write(&key_path, key, 0o600)?;
    write(&certificate_path, certificate, 0o644)?;
    Ok(vec![certificate_path, key_path])
}

fn write(path: &Path, text: &str, mode: u32) -> Result<()> {
    let file = File::options().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| anyhow!("{}: {error}", path.display()))
}

fn read(path: &Path) -> Result<String> {
    cartwheel_node::bounded_file::read_to_string(path)
        .map_err(|error| anyhow!("{}: cannot be read: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn keys_are_private_and_existing_files_are_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        Authority::make(dir.path(), 1).expect("made");
        let authority = Authority::open(dir.path()).expect("the authority exists");
        let issue = || authority.issue("n1", Some(&["127.0.0.1".to_owned()]), 1, dir.path());
        let files = issue().expect("issued");
        let mode = |path: &Path| {
            std::fs::metadata(path)
                .expect("the path exists")
                .permissions()
                .mode()
                & 0o777
        };
        assert_eq!(mode(&files[1]) & 0o077, 0);
        assert_eq!(mode(&dir.path().join("ca.key")) & 0o077, 0);

        let key = read(&files[1]).expect("the path exists");
        let why = issue()
            .expect_err("an existing certificate is not overwritten")
            .to_string();
        assert!(
            why.ends_with("n1.pem: already exists and will not be overwritten"),
            "{why}"
        );
        assert_eq!(read(&files[1]).expect("the path exists"), key);
        assert!(Authority::make(dir.path(), 1).is_err());
    }

    /// Writes a certificate authority as a third-party tool might.
    fn foreign_authority(change: fn(&mut CertificateParams)) -> tempfile::TempDir {
        let dir = tempfile::tempdir().expect("a directory");
        let key = KeyPair::generate().expect("a key");
        let mut params = new_params("other", 5);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        change(&mut params);
        let certificate = params.self_signed(&key).expect("signed");
        write_pair(dir.path(), FILE_NAME, &certificate.pem(), &key.serialize_pem()).expect("written");
        dir
    }

    fn issue_in(dir: &Path, host: &str) -> Result<Vec<PathBuf>> {
        Authority::open(dir)?.issue("n1", Some(&[host.to_owned()]), 397, dir)
    }

    #[test]
    fn certificates_that_would_not_verify_are_not_written() {
        let only_example = |params: &mut CertificateParams| {
            let permitted_subtrees = vec![rcgen::GeneralSubtree::DnsName("example".to_owned())];
            params.name_constraints = Some(rcgen::NameConstraints {
                permitted_subtrees,
                excluded_subtrees: Vec::new(),
            });
        };
        let mixed = foreign_authority(|_| {});
        fs::write(
            mixed.path().join("ca.key"),
            KeyPair::generate().expect("a key").serialize_pem(),
        )
        .expect("written");
        for (dir, host, words) in [
            (mixed, "a", "no certificate for the key"),
            (
                foreign_authority(|params| params.not_after = params.not_before),
                "a",
                "has expired",
            ),
            (
                foreign_authority(|params| params.not_before = params.not_after),
                "a",
                "not valid yet",
            ),
            (
                foreign_authority(|params| params.is_ca = IsCa::ExplicitNoCa),
                "a",
                "may not sign",
            ),
            (
                foreign_authority(|params| params.key_usages = vec![KeyUsagePurpose::CrlSign]),
                "a",
                "may not sign",
            ),
            (
                foreign_authority(|params| {
                    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
                }),
                "a",
                "servers",
            ),
            (
                foreign_authority(|params| params.distinguished_name.push(DnType::CommonName, "n1")),
                "a",
                "same name",
            ),
            (foreign_authority(only_example), "a.example", "would not verify"),
            (foreign_authority(|_| {}), "a.example.", "would not verify"),
        ] {
            let why = issue_in(dir.path(), host).expect_err(words).to_string();
            assert!(why.contains(words), "{why}");
            assert_eq!(
                fs::read_dir(dir.path()).expect("the path exists").count(),
                2,
                "{why}"
            );
        }
    }

    #[test]
    fn a_certificate_expires_with_its_authority_which_need_not_be_the_first_in_its_file() {
        let old = foreign_authority(|_| {});
        let new = foreign_authority(|params| params.not_after += DAY);
        let [old_pem, new_pem] =
            [&old, &new].map(|dir| read(&dir.path().join("ca.pem")).expect("the path exists"));
        fs::write(new.path().join("ca.pem"), old_pem + &new_pem).expect("written");
        let issued = read(&issue_in(new.path(), "::1").expect("issued")[0]).expect("the path exists");
        let expires = |text: &str| {
            let (_, pem) = x509_parser::pem::parse_x509_pem(text.as_bytes()).expect("PEM");
            pem.parse_x509().expect("a certificate").validity().not_after
        };
        assert_eq!(expires(&issued), expires(&new_pem));
    }

    #[test]
    fn invalid_names_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        Authority::make(dir.path(), 1).expect("made");
        let authority = Authority::open(dir.path()).expect("the authority exists");
        for name in ["", "ca", "../n1", "n 1", "riak@127.0.0.1"] {
            assert!(
                authority.issue(name, Some(&[]), 1, dir.path()).is_err(),
                "{name:?}"
            );
        }
        assert!(
            authority
                .issue("n1", Some(&["no host".to_owned()]), 1, dir.path())
                .is_err()
        );
    }
}
