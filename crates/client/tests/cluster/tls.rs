use std::path::{Path, PathBuf};

use cartwheel_client::testing::{ClientTls, TestCluster};
use cartwheel_client::{Client, Error, Tls};
use rcgen::{BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair};

const USERS: &str = r#"
enabled = true
[[user]]
name = "alice"
password = "HASH"
[[user]]
name = "bob"
[[source]]
users = ["all"]
cidr = "127.0.0.0/8"
method = "password"
[[source]]
users = ["bob"]
cidr = "127.0.0.0/8"
method = "certificate"
[[grant]]
to = ["alice", "bob"]
permissions = ["riak_kv.get"]
[[grant]]
to = ["alice", "bob"]
permissions = ["riak_kv.put"]
type = "default"
bucket = "carts"
"#;

struct CertificateDir(PathBuf);

impl CertificateDir {
    fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn write(dir: &Path) -> Self {
        let files = Self(dir.to_owned());
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params
            .distinguished_name
            .push(DnType::CommonName, "test authority");
        let ca = params.self_signed(&key).expect("signed").pem();
        let issuer = Issuer::from_ca_cert_pem(&ca, key).expect("an authority");
        std::fs::write(files.path("ca.pem"), ca).expect("written");
        let issue = |name: &str, hosts: &[&str], usage| {
            let hosts: Vec<String> = hosts.iter().map(ToString::to_string).collect();
            let mut params = CertificateParams::new(hosts).expect("names");
            params.distinguished_name.push(DnType::CommonName, name);
            params.extended_key_usages = vec![usage];
            let key = KeyPair::generate().expect("a key");
            let certificate = params.signed_by(&key, &issuer).expect("signed");
            std::fs::write(files.path(&format!("{name}.pem")), certificate.pem()).expect("written");
            std::fs::write(files.path(&format!("{name}.key")), key.serialize_pem()).expect("written");
        };
        issue("node", &["127.0.0.1", "n1"], ExtendedKeyUsagePurpose::ServerAuth);
        issue("bob", &[], ExtendedKeyUsagePurpose::ClientAuth);
        let hash = cartwheel_client::testing::hash_password("milk");
        std::fs::write(files.path("security.toml"), USERS.replace("HASH", &hash)).expect("written");
        files
    }

    fn tls(&self) -> Tls {
        Tls::with_ca_file(self.path("ca.pem")).expect("an authority")
    }
}

#[tokio::test]
async fn users_log_in_with_a_password_or_a_certificate_and_others_are_rejected() {
    let dir = tempfile::tempdir().expect("a directory");
    let files = CertificateDir::write(dir.path());
    let node_tls = ClientTls {
        certificate: files.path("node.pem"),
        key: files.path("node.key"),
        client_ca: Some(files.path("ca.pem")),
    };
    let alice = Client::builder().tls(files.tls()).user("alice", "milk");
    let cluster = TestCluster::builder(2)
        .client(alice)
        .security(files.path("security.toml"), node_tls);
    let cluster = cluster.start().await.expect("a cluster");
    let nodes = cluster
        .addresses()
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>();
    let carts = |client: &Client| client.bucket("carts");
    carts(&cluster.client())
        .put("k", "milk")
        .await
        .expect("alice may write to carts");

    let denied = cluster
        .client()
        .bucket("others")
        .put("k", "v")
        .await
        .expect_err("alice may not write to other buckets");
    assert!(matches!(denied, Error::Denied(_)), "{denied}");

    let bobs = files
        .tls()
        .with_certificate_files(files.path("bob.pem"), files.path("bob.key"));
    let bob = Client::builder().tls(bobs.expect("files")).user("bob", "");
    let bob = bob
        .connect(nodes.clone())
        .await
        .expect("bob logs in with his certificate");
    assert!(carts(&bob).get("k").await.expect("bob may read").is_found());

    let refused = [
        Client::builder().tls(files.tls()).user("alice", "bread"),
        Client::builder().tls(files.tls()).user("bob", ""),
    ];
    for builder in refused {
        let refused = builder
            .connect(nodes.clone())
            .await
            .expect_err("the credentials are refused");
        assert!(matches!(refused, Error::NotLetIn { .. }), "{refused}");
    }
    let plain = Client::connect(nodes.clone()).await.expect_err("TLS comes first");
    assert!(matches!(plain, Error::Denied(_)), "{plain}");

    let other = tempfile::tempdir().expect("a directory");
    let other_client = Client::builder()
        .tls(CertificateDir::write(other.path()).tls())
        .user("alice", "milk");
    let refused = other_client
        .connect(nodes)
        .await
        .expect_err("the client does not trust the node's certificate");
    assert!(
        matches!(&refused, Error::NotLetIn { why, .. } if why.contains("TLS")),
        "{refused}"
    );
}

#[test]
fn a_builder_does_not_print_its_password() {
    let printed = format!("{:?}", Client::builder().user("alice", "sesame"));
    assert!(printed.contains("alice"), "{printed}");
    assert!(!printed.contains("sesame"), "{printed}");
}

#[tokio::test]
async fn a_password_needs_tls() {
    let built = Client::builder().user("alice", "milk").build(["127.0.0.1:8087"]);
    assert!(matches!(built, Err(Error::Setup(why)) if why.contains("tls")));
}

/// Runs the `files` cases of `conformance/connections.toml`.
#[tokio::test]
async fn new_connections_use_the_files_as_they_are_now() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let [good, other, own] = dirs.each_ref().map(|dir| CertificateDir::write(dir.path()));
    let node_tls = ClientTls {
        certificate: good.path("node.pem"),
        key: good.path("node.key"),
        client_ca: Some(good.path("ca.pem")),
    };
    let cluster = TestCluster::builder(1)
        .client(Client::builder().tls(good.tls()).user("alice", "milk"))
        .security(good.path("security.toml"), node_tls);
    let cluster = cluster.start().await.expect("a cluster");
    let take = |from: &CertificateDir, names: &[&str]| {
        for name in names {
            std::fs::copy(from.path(name), own.path(name)).expect("copied");
        }
    };

    let table: toml::Table =
        toml::from_str(include_str!("../../../../conformance/connections.toml")).expect("TOML");
    for case in table["files"].as_array().expect("cases") {
        let (outdated, mismatched): (&[&str], &[&str]) = match case["change"].as_str() {
            Some("certificate") => (&["bob.pem", "bob.key"], &[]),
            Some("authority") => (&["ca.pem"], &[]),
            Some("half") => (&[], &["bob.key"]),
            unknown => panic!("{unknown:?}"),
        };
        take(&good, &["ca.pem", "bob.pem", "bob.key"]);
        take(&other, outdated);
        let tls = own
            .tls()
            .with_certificate_files(own.path("bob.pem"), own.path("bob.key"));
        let builder = Client::builder()
            .idle_timeout(std::time::Duration::ZERO)
            .user("bob", "");
        let client = builder
            .tls(tls.expect("files"))
            .build([cluster.addresses()[0].to_string()])
            .expect("settings");
        assert_eq!(client.ping().await.is_ok(), outdated.is_empty(), "{case}");

        take(&good, outdated);
        take(&other, mismatched);
        client
            .ping()
            .await
            .unwrap_or_else(|error| panic!("{case}: {error}"));
    }
}
