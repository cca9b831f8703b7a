//! Tests of TLS between two nodes, over a real connection.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::{Proof, TlsError, Transport};
use crate::{ClientTls, PeerTls};
use cartwheel_runtime::reload::FileFacts;

struct Authority {
    dir: TempDir,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        let certificate = params.self_signed(&key).expect("signed");
        std::fs::write(dir.path().join("ca.pem"), certificate.pem()).expect("written");
        Self {
            dir,
            issuer: Issuer::new(params, key),
        }
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    fn certify(&self, name: &str, days: i64) {
        let mut params = CertificateParams::new([name.to_owned()]).expect("a name");
        params.distinguished_name.push(DnType::CommonName, name);
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        let day = Duration::from_secs(24 * 3_600);
        let now = SystemTime::now();
        params.not_before = (now - 400 * day).into();
        let days_abs = u32::try_from(days.unsigned_abs()).expect("the number fits") * day;
        params.not_after = if days < 0 { now - days_abs } else { now + days_abs }.into();
        let key = KeyPair::generate().expect("a key");
        let certificate = params.signed_by(&key, &self.issuer).expect("signed");
        std::fs::write(self.path(&format!("{name}.pem")), certificate.pem()).expect("written");
        std::fs::write(self.path(&format!("{name}.key")), key.serialize_pem()).expect("written");
    }

    /// Returns the TLS settings of the node `name`, which trusts the authority `ca`.
    fn node(&self, name: &str, ca: &Path) -> Transport {
        let [certificate, key] = ["pem", "key"].map(|end| self.path(&format!("{name}.{end}")));
        Transport::for_peers(
            Some(&PeerTls {
                ca: ca.to_owned(),
                certificate,
                key,
            }),
            name,
        )
        .expect("good files")
    }
}

/// Connects `caller` to `callee`, which should be n2, and returns each side's result. The caller only learns
/// that it was accepted when it gets a response, so both sides send a byte.
async fn connect(caller: &Transport, callee: &Transport) -> (Result<u8, TlsError>, Result<Proof, TlsError>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address: SocketAddr = listener.local_addr().expect("an address");
    let here = async {
        let stream = TcpStream::connect(address).await.expect("connected");
        let (mut stream, _) = caller.connect(stream, "n2").await?;
        stream.write_all(b"?").await?;
        stream.flush().await?;
        Ok(stream.read_u8().await?)
    };
    let there = async {
        let (stream, _) = listener.accept().await.expect("a caller");
        let (mut stream, proof, _) = callee.accept(stream).await?;
        stream.read_u8().await?;
        stream.write_all(b"!").await?;
        stream.flush().await?;
        Ok(proof)
    };
    tokio::join!(here, there)
}

fn assert_error(result: &Result<impl std::fmt::Debug, impl std::fmt::Display>, what: &str) {
    let why = result.as_ref().expect_err("refused").to_string();
    assert!(why.contains(what), "{why:?} should say {what:?}");
}

#[tokio::test]
async fn nodes_with_certificates_of_one_authority_prove_their_names() {
    let authority = Authority::new();
    for name in ["n1", "n2"] {
        authority.certify(name, 1);
    }
    let ca = authority.path("ca.pem");
    let (here, there) = connect(&authority.node("n1", &ca), &authority.node("n2", &ca)).await;
    assert_eq!(here.ok(), Some(b'!'));
    let proof = there.expect("the handshake succeeds");
    assert!(proof.proves_name("n1") && !proof.proves_name("n2"), "{proof:?}");
    assert_eq!(proof.common_name(), Some("n1"));
}

#[tokio::test]
async fn both_sides_describe_why_the_handshake_failed() {
    let ours = Authority::new();
    let theirs = Authority::new();
    for name in ["n1", "n2", "n3"] {
        ours.certify(name, 1);
        theirs.certify(name, 1);
    }
    ours.certify("old", -1);
    let ca = ours.path("ca.pem");
    let n1 = ours.node("n1", &ca);
    let n2 = ours.node("n2", &ca);
    let plain = Transport::default();

    let (here, there) = connect(&n1, &theirs.node("n2", &ca)).await;
    assert_error(&here, "issued by an untrusted authority");
    assert_error(&there, "does not trust the authority of our certificate");
    let (here, there) = connect(&theirs.node("n1", &ca), &n2).await;
    assert_error(&here, "does not trust the authority of our certificate");
    assert_error(&there, "issued by an untrusted authority");
    let (here, there) = connect(&ours.node("old", &ca), &n2).await;
    assert_error(&here, "our certificate has expired");
    assert_error(&there, "the other side's certificate has expired");
    let (here, there) = connect(&n1, &ours.node("n3", &ca)).await;
    assert_error(&here, "n2");
    assert_error(&there, "does not accept our certificate");
    let (here, there) = connect(&plain, &n2).await;
    assert_eq!(here.ok(), Some(0x15), "the reply is a TLS alert");
    assert_error(&there, "does not use TLS");
    let (here, _) = connect(&n1, &plain).await;
    assert_error(&here, "does not use TLS");
}

#[tokio::test]
async fn a_caller_without_a_certificate_is_refused_in_the_tls_handshake() {
    let authority = Authority::new();
    authority.certify("n2", 1);
    let ca = authority.path("ca.pem");
    let n2 = authority.node("n2", &ca);
    let without_certificate = super::CallerTls::new(&ca, None).expect("an authority");
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let here = async {
        let stream = TcpStream::connect(address).await.expect("connected");
        let mut stream = without_certificate
            .connect("n2", stream)
            .await
            .expect("the handshake succeeds on the caller's side");
        stream
            .read_u8()
            .await
            .map_err(|error| super::describe_io_error(&error))
    };
    let there = async {
        let (stream, _) = listener.accept().await.expect("a caller");
        n2.accept(stream).await.map(|(_, proof, _)| proof)
    };
    let (here, there) = tokio::join!(here, there);
    assert_error(&there, "the other side presented no certificate");
    assert_error(&here, "it wants a certificate");
}

#[tokio::test]
async fn valid_new_files_are_used_for_new_connections() {
    let authority = Authority::new();
    let ca = authority.path("ca.pem");
    authority.certify("n1", 1);
    authority.certify("n2", -1);
    let n1 = authority.node("n1", &ca);
    let n2 = authority.node("n2", &ca);
    assert_error(
        &connect(&n1, &n2).await.0,
        "the other side's certificate has expired",
    );
    assert!(n2.report()[0].days_left < 0);

    authority.certify("n2", 400);
    n2.reload();
    assert_eq!(connect(&n1, &n2).await.0.ok(), Some(b'!'));
    assert!((399..=400).contains(&n2.report()[0].days_left));

    std::fs::copy(authority.path("n1.key"), authority.path("n2.key")).expect("copied");
    n2.reload();
    assert_eq!(
        connect(&n1, &n2).await.0.ok(),
        Some(b'!'),
        "the key of another certificate is not used"
    );
}

#[tokio::test]
async fn a_renewed_certificate_that_peers_refuse_does_not_replace_a_good_one() {
    let authority = Authority::new();
    let other = Authority::new();
    let ca = authority.path("ca.pem");
    for name in ["n1", "n2", "n2.shop.example"] {
        authority.certify(name, 1);
    }
    other.certify("n2", 1);
    let n1 = authority.node("n1", &ca);
    let n2 = authority.node("n2", &ca);
    let replace = |from: &Authority, name: &str| {
        for end in ["pem", "key"] {
            std::fs::copy(
                from.path(&format!("{name}.{end}")),
                authority.path(&format!("n2.{end}")),
            )
            .expect("copied");
        }
    };
    for mistake in [
        "is not among its DNS names",
        "no authority in the file `ca` has signed it",
        "has expired",
    ] {
        match mistake {
            "has expired" => authority.certify("n2", -1),
            "is not among its DNS names" => replace(&authority, "n2.shop.example"),
            _ => replace(&other, "n2"),
        }
        n2.reload();
        assert_eq!(connect(&n1, &n2).await.0.ok(), Some(b'!'), "{mistake}");
        assert!(n2.problem().is_none());
        let started = authority.node("n2", &ca);
        let problem = started
            .problem()
            .expect("the problem is detected at the start")
            .to_string();
        assert!(
            problem.contains("n2.pem: peers will not accept it: ") && problem.contains(mistake),
            "{problem}"
        );
    }
}

/// A node's peers may trust an authority that the node itself does not know.
#[test]
fn a_certificate_that_was_always_in_doubt_can_be_renewed() {
    let authority = Authority::new();
    let other = Authority::new();
    authority.certify("n1", 1);
    let n1 = authority.node("n1", &other.path("ca.pem"));
    authority.certify("n1", 400);
    n1.reload();
    assert!(n1.report()[0].days_left > 300);
}

#[test]
fn unusable_files_are_refused_with_the_file_and_the_reason() {
    let authority = Authority::new();
    authority.certify("n1", 1);
    authority.certify("n2", 1);
    std::fs::write(authority.path("empty"), "").expect("written");
    let refusal = |ca: &str, certificate: &str, key: &str| {
        let [ca, certificate, key] = [ca, certificate, key].map(|file| authority.path(file));
        Transport::for_peers(Some(&PeerTls { ca, certificate, key }), "n1").map(drop)
    };
    assert_error(&refusal("nowhere", "n1.pem", "n1.key"), "nowhere: cannot be read");
    assert_error(
        &refusal("empty", "n1.pem", "n1.key"),
        "empty: contains no PEM certificate",
    );
    assert_error(
        &refusal("ca.pem", "n1.key", "n1.key"),
        "n1.key: contains no PEM certificate",
    );
    assert_error(
        &refusal("ca.pem", "n1.pem", "n1.pem"),
        "n1.pem: contains no PEM private key",
    );
    assert_error(
        &refusal("ca.pem", "n1.pem", "n2.key"),
        "n2.key: is not the key of the certificate in",
    );
    refusal("ca.pem", "n1.pem", "n1.key").expect("good files");

    let key = std::fs::read_to_string(authority.path("n1.key")).expect("read");
    let with_key = |text: String| {
        std::fs::write(authority.path("other.key"), text).expect("written");
        refusal("ca.pem", "n1.pem", "other.key")
    };
    with_key(format!("\u{feff}{key}")).expect("a byte order mark is ignored");
    assert_error(
        &with_key(key.replace("PRIVATE", "ENCRYPTED PRIVATE")),
        "other.key: is encrypted",
    );
    assert_error(
        &with_key(key.replace("PRIVATE", "RSA PRIVATE")),
        "other.key: is an unsupported kind of key",
    );
}

#[test]
fn every_certificate_of_the_chain_is_reported() {
    let root = Authority::new();
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, "middle");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = (SystemTime::now() + Duration::from_hours(5 * 24 + 12)).into();
    let key = KeyPair::generate().expect("a key");
    let certificate = params.signed_by(&key, &root.issuer).expect("signed");
    let middle = Authority {
        issuer: Issuer::new(params, key),
        ..Authority::new()
    };
    middle.certify("n1", 100);
    let own = std::fs::read_to_string(middle.path("n1.pem")).expect("written");
    std::fs::write(middle.path("n1.pem"), own + &certificate.pem()).expect("written");

    let reports = middle.node("n1", &root.path("ca.pem")).report();
    let places: Vec<_> = reports
        .iter()
        .map(|report| (report.role.as_str(), report.position))
        .collect();
    assert_eq!(places, [("own", 1), ("intermediate", 2), ("authority", 1)]);
    assert_eq!(
        (reports[1].subject.as_str(), reports[1].days_left),
        ("CN=middle", 5)
    );
}

#[test]
fn a_renewed_certificate_that_would_lock_clients_out_is_reported() {
    let authority = Authority::new();
    let other = Authority::new();
    let install = |from: &Authority, name: &str| {
        from.certify(name, 90);
        for end in ["pem", "key"] {
            std::fs::copy(
                from.path(&format!("{name}.{end}")),
                authority.path(&format!("own.{end}")),
            )
            .expect("copied");
        }
    };
    install(&authority, "192.0.2.1");
    let settings = ClientTls {
        certificate: authority.path("own.pem"),
        key: authority.path("own.key"),
        client_ca: Some(authority.path("ca.pem")),
    };
    let node = Transport::for_clients(Some(&settings), &super::Withdrawals::default()).expect("good files");

    let problems_after = |from, name| {
        install(from, name);
        node.reload();
        node.reload();
        let mut facts = FileFacts::default();
        node.check(&mut facts);
        String::from_iter(facts.not_reloaded)
    };
    assert!(problems_after(&authority, "n1").contains("it lacks 192.0.2.1"));
    assert!(problems_after(&other, "192.0.2.1").contains("`client_ca`"));
    assert_eq!(problems_after(&authority, "192.0.2.1"), "");
}
