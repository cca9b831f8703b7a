//! Implements a certificate authority, and the certificates that it signs. Existing files are never overwritten, and
//! only the owner can read the keys.

use std::fs::{self, File};
use std::io::Write;
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, SanType,
};

const DAY: Duration = Duration::from_secs(24 * 3_600);
/// The validity of a certificate begins this long before its creation, because the clocks of other machines may be
/// behind.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(3_600);
const FILE_NAME: &str = "ca";

pub struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// Returns the paths of the new files.
    pub fn make(dir: &Path, days: u32) -> Result<Vec<PathBuf>, String> {
        let key = KeyPair::generate().map_err(|error| error.to_string())?;
        // The id distinguishes this authority from others, which could otherwise have the same name.
        let id: String =
            key.public_key_raw().iter().rev().take(4).map(|byte| format!("{byte:02x}")).collect();
        let mut params = new_params(&format!("Cartwheel authority {id}"), days);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(|error| error.to_string())?;
        write_pair(dir, FILE_NAME, &certificate.pem(), &key.serialize_pem())
    }

    pub fn open(dir: &Path) -> Result<Self, String> {
        let [certificate, key] = ["pem", "key"].map(|end| dir.join(format!("{FILE_NAME}.{end}")));
        let pair = KeyPair::from_pem(&read(&key)?)
            .map_err(|error| format!("{}: contains no private key: {error}", key.display()))?;
        let issuer = Issuer::from_ca_cert_pem(&read(&certificate)?, pair)
            .map_err(|error| format!("{}: contains no CA certificate: {error}", certificate.display()))?;
        Ok(Self(issuer))
    }

    /// Writes a new key and its certificate to `dir`, and returns the paths of the files. `hosts` are those that clients use for a node.
    /// `None` creates the certificate of a client.
    pub fn issue(
        &self,
        name: &str,
        hosts: Option<&[String]>,
        days: u32,
        dir: &Path,
    ) -> Result<Vec<PathBuf>, String> {
        if name.is_empty() || name == FILE_NAME || name.contains(['/', '\\', '\0']) {
            return Err(format!("{name:?} cannot be the name of a file beside {FILE_NAME}.pem"));
        }
        let mut params = new_params(name, days);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if let Some(hosts) = hosts {
            params.subject_alt_names = alternatives(name, hosts)?;
            // A node connects to its peers, and accepts connections from them.
            params.extended_key_usages.insert(0, ExtendedKeyUsagePurpose::ServerAuth);
        }
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(|error| error.to_string())?;
        let certificate = params.signed_by(&key, &self.0).map_err(|error| error.to_string())?;
        write_pair(dir, name, &certificate.pem(), &key.serialize_pem())
    }
}

fn new_params(common_name: &str, days: u32) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = SystemTime::now();
    (params.not_before, params.not_after) = ((now - CLOCK_SKEW_MAX).into(), (now + days * DAY).into());
    params
}

fn alternatives(name: &str, hosts: &[String]) -> Result<Vec<SanType>, String> {
    if !cartwheel_node::is_provable(name) {
        return Err(format!(
            "cannot issue a certificate for the node {name:?}; use only letters, digits, - and ."
        ));
    }
    let alternative = |host: &String| match host.parse::<IpAddr>() {
        Ok(address) => Ok(SanType::IpAddress(address)),
        Err(_) if cartwheel_node::is_provable(host) => dns(host),
        Err(_) => Err(format!("--host {host:?}: neither a name nor an address")),
    };
    std::iter::once(dns(name)).chain(hosts.iter().filter(|host| *host != name).map(alternative)).collect()
}

fn dns(name: &str) -> Result<SanType, String> {
    name.try_into().map(SanType::DnsName).map_err(|error: rcgen::Error| error.to_string())
}

/// Writes `NAME.pem` and `NAME.key` in `dir`, and returns their paths.
fn write_pair(dir: &Path, name: &str, certificate: &str, key: &str) -> Result<Vec<PathBuf>, String> {
    fs::create_dir_all(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let [certificate_path, key_path] = ["pem", "key"].map(|end| dir.join(format!("{name}.{end}")));
    // Both files are checked before anything is written, because a new key is useless with an old certificate.
    for path in [&certificate_path, &key_path] {
        if path.exists() {
            return Err(format!("{}: already exists, and is not overwritten", path.display()));
        }
    }
    write(&key_path, key, 0o600)?;
    write(&certificate_path, certificate, 0o644)?;
    Ok(vec![certificate_path, key_path])
}

fn write(path: &Path, text: &str, mode: u32) -> Result<(), String> {
    let file = File::options().write(true).create_new(true).mode(mode).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()));
    written.map_err(|error| format!("{}: {error}", path.display()))
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| format!("{}: cannot be read: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_are_private_and_existing_files_are_kept() {
        let dir = tempfile::tempdir().expect("a directory");
        Authority::make(dir.path(), 1).expect("made");
        let authority = Authority::open(dir.path()).expect("there");
        let issue = || authority.issue("n1", Some(&["127.0.0.1".to_owned()]), 1, dir.path());
        let files = issue().expect("issued");
        let mode = |path: &Path| std::fs::metadata(path).expect("there").permissions().mode() & 0o777;
        assert_eq!(mode(&files[1]) & 0o077, 0);
        assert_eq!(mode(&dir.path().join("ca.key")) & 0o077, 0);

        let key = read(&files[1]).expect("there");
        let why = issue().expect_err("not twice");
        assert!(why.ends_with("n1.pem: already exists, and is not overwritten"), "{why}");
        assert_eq!(read(&files[1]).expect("there"), key);
        assert!(Authority::make(dir.path(), 1).is_err());
    }

    #[test]
    fn invalid_names_are_refused() {
        let dir = tempfile::tempdir().expect("a directory");
        Authority::make(dir.path(), 1).expect("made");
        let authority = Authority::open(dir.path()).expect("there");
        for name in ["", "ca", "../n1", "n 1", "riak@127.0.0.1"] {
            assert!(authority.issue(name, Some(&[]), 1, dir.path()).is_err(), "{name:?}");
        }
        assert!(authority.issue("n1", Some(&["no host".to_owned()]), 1, dir.path()).is_err());
    }
}
