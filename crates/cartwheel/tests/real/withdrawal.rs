//! Tests that access ends when it is withdrawn, also on open connections, and that a password can change
//! without an outage.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, SystemTime};

use cartwheel_riak::pb::code;
use tempfile::TempDir;

use crate::cluster::{Node, free_address, wait_until};
use crate::http;
use crate::https::{Authority, Client, Login, client_tls_config, peer_tls_config};
use crate::pb_security::{connect_with_tls, log_in};

const USERS: &str = r#"
enabled = true
user = [{ name = "admin" }, { name = "bob" }, { name = "n4" }]
source = [{ users = ["admin", "bob", "n4"], cidr = "127.0.0.1/32", method = "certificate" }]
grant = [{ to = ["admin", "n4"], permissions = ["cartwheel.admin"] }, { to = ["admin"], permissions = ["riak_kv.get", "riak_kv.put"] }]
"#;

struct Member {
    node: Node,
    pb: SocketAddr,
    admin: Login,
}

/// A cluster with TLS and users, whose nodes all read the authority's own `ca.pem`.
struct Shop {
    members: Vec<Member>,
    authority: Authority,
    dir: TempDir,
}

impl Shop {
    fn start(count: usize) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::new(&dir.path().join("ca"));
        let admin = authority.certify_user("admin");
        let nodes: Vec<Node> = (1..=count)
            .map(|number| Node::new(&dir, &format!("n{number}")))
            .collect();
        let peers: Vec<_> = nodes.iter().map(|node| (node.name.as_str(), node.peer)).collect();
        nodes.iter().for_each(|node| node.configure("test", &peers));

        let mut members = Vec::new();
        for mut node in nodes {
            let https = free_address();
            let pb = free_address();
            authority.certify(&node.name, node.dir());
            node.configure_also(
                &format!("https = \"{https}\"\npb = \"{pb}\"\nsecurity = \"users.toml\"\nheader_timeout_ms = 600000"),
                &(peer_tls_config(&authority, &node.name) + &client_tls_config(&authority, &node)),
            );
            fs::write(node.dir().join("users.toml"), USERS).expect("written");
            node.spawn();
            let admin = Login::new(https, &authority, &admin);
            members.push(Member { node, pb, admin });
        }
        members.iter().for_each(Member::wait_until_ready);
        Self {
            members,
            authority,
            dir,
        }
    }

    /// Runs a command as the administrator at the first node. The error is the output of a failure.
    fn try_run(&self, words: &str) -> Result<String, String> {
        let admin = &self.members[0].admin;
        let mut command = admin.command();
        command
            .current_dir(self.dir.path())
            .env("CARTWHEEL_NODE", admin.url());
        let done = command.args(words.split(' ')).output().expect("the binary");
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        if done.status.success() {
            Ok(output)
        } else {
            Err(output)
        }
    }

    fn run(&self, words: &str) -> String {
        self.try_run(words).expect(words)
    }

    fn refuses(&self, words: &str, reason: &str) {
        let output = self.try_run(words).expect_err(words);
        assert!(output.contains(reason), "{output}");
    }

    fn wait_for_status(&self, member: &str, status: &str) {
        wait_until(&format!("{member} is {status}"), || {
            let output = self.try_run("cluster status").unwrap_or_else(|output| output);
            output.lines().any(|line| {
                let words: Vec<&str> = line.split_whitespace().take(3).collect();
                words.contains(&member) && words.contains(&status)
            })
        });
    }

    /// Returns a client with the certificate and key that `path` names without their extensions.
    fn client(&self, path: &Path) -> Client {
        Client::new(
            &self.authority,
            Some(&crate::https::Identity(self.dir.path().join(path))),
        )
    }

    fn append_to_ca(&self, text: impl AsRef<[u8]>) {
        let file = fs::File::options().append(true).open(self.authority.ca());
        file.expect("opened").write_all(text.as_ref()).expect("written");
    }
}

impl Member {
    fn wait_until_ready(&self) {
        wait_until("the node is ready", || {
            http::get(self.node.http, "/ready").is_ok_and(|response| response.status == 200)
        });
    }

    /// Returns the status of a ping, or `None` if the node refuses the connection.
    fn ping(&self, client: &Client, credentials: Option<&str>) -> Option<u16> {
        let response = client.send(self.admin.https, "GET", "/ping", credentials, "");
        Some(response.ok()?.status)
    }

    /// Opens a connection at each port, and logs in.
    fn connect(&self, client: &Client, user: &str, password: &str) -> OpenConnections {
        use base64::Engine;
        let mut pb = connect_with_tls(self.pb, client);
        assert_eq!(log_in(&mut pb, user, password), Ok(code::AUTH_RESP));

        let https = self.admin.https;
        let mut http = client.connect_over(http::connect(https).expect("connected"), https.ip());
        let basic = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
        write!(
            http,
            "GET /ping HTTP/1.1\r\nhost: {https}\r\nauthorization: Basic {basic}\r\n\r\n"
        )
        .expect("sent");
        let mut status = [0; 12];
        http.read_exact(&mut status).expect("answered");
        assert_eq!(&status, b"HTTP/1.1 200");
        OpenConnections {
            pb,
            http: Box::new(http),
        }
    }

    fn health(&self) -> String {
        let response = http::get(self.node.http, "/health/checks").expect("answered");
        assert_eq!(response.status, 200, "a load balancer must keep the node");
        String::from_utf8_lossy(response.to_http().body()).into_owned()
    }
}

struct OpenConnections {
    pb: crate::pb::Client,
    http: Box<dyn Read>,
}

impl OpenConnections {
    /// Sends nothing, so only the node can have closed them.
    fn wait_until_closed(mut self) {
        let is_end = |error: std::io::Error| error.kind() == std::io::ErrorKind::UnexpectedEof;
        assert!(self.http.read_to_end(&mut Vec::new()).is_err_and(is_end));
        assert!(self.pb.receive().map_or_else(is_end, |frame| frame.is_none()));
    }
}

/// Returns a list of the authority in `dir` that revokes `certificates`, and has expired.
pub fn expired_list(dir: &Path, certificates: &[&Path]) -> String {
    let read = |path: &Path| fs::read_to_string(path).expect("a file");
    let key = rcgen::KeyPair::from_pem(&read(&dir.join("ca.key"))).expect("a key");
    let issuer = rcgen::Issuer::from_ca_cert_pem(&read(&dir.join("ca.pem")), key).expect("an authority");
    let hour = Duration::from_secs(3_600);
    let revoked = |path: &&Path| {
        let (_, pem) = x509_parser::pem::parse_x509_pem(read(path).as_bytes()).expect("PEM");
        rcgen::RevokedCertParams {
            serial_number: pem
                .parse_x509()
                .expect("a certificate")
                .raw_serial()
                .to_vec()
                .into(),
            revocation_time: (SystemTime::now() - 2 * hour).into(),
            reason_code: None,
            invalidity_date: None,
        }
    };
    let list = rcgen::CertificateRevocationListParams {
        this_update: (SystemTime::now() - 2 * hour).into(),
        next_update: (SystemTime::now() - hour).into(),
        crl_number: (certificates.len() as u64).into(),
        issuing_distribution_point: None,
        revoked_certs: certificates.iter().map(revoked).collect(),
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    list.signed_by(&issuer).expect("signed").pem().expect("PEM")
}

#[test]
#[ignore = "second tier: slow"]
fn one_command_revokes_a_certificate_on_all_nodes() {
    let mut shop = Shop::start(3);
    shop.run("cert client bob --ca ca -o old");
    let bob = shop.client("old/bob".as_ref());
    let open = shop.members[1].connect(&bob, "bob", "");

    shop.refuses("admin security revoke-certificate ca/ca.pem", "an authority");
    shop.refuses(
        "admin security revoke-certificate ca/admin.pem",
        "logs in with that certificate",
    );
    shop.run("cert authority staging");
    shop.run("cert client bob --ca staging -o staging");
    shop.refuses(
        "admin security revoke-certificate staging/bob.pem",
        "would take no access away",
    );
    shop.run("admin security revoke-certificate old/bob.pem");
    open.wait_until_closed();
    assert!(shop.run("admin security print-revocations").contains("bob"));

    // The client would resume its session if the node let it.
    assert_eq!(shop.members[1].ping(&bob, None), None);
    shop.members[1].node.terminate();
    shop.members[1].node.spawn();
    shop.members[1].wait_until_ready();
    assert_eq!(shop.members[1].ping(&bob, None), None);

    shop.run("admin security unrevoke-certificate old/bob.pem");
    wait_until("bob is back", || shop.members[1].ping(&bob, None) == Some(200));
    shop.run("cert client bob --ca ca -o new");
    shop.run("admin security revoke-certificate --older-than new/bob.pem");
    wait_until("the old one is refused", || {
        shop.members[1].ping(&bob, None).is_none()
    });
    assert_eq!(
        shop.members[1].ping(&shop.client("new/bob".as_ref()), None),
        Some(200)
    );
    shop.refuses(
        "admin security revoke-certificate --older-than old/bob.pem",
        "revoked itself",
    );

    // A certificate of the same second would count as older.
    std::thread::sleep(Duration::from_secs(1));

    // Undoing a later revocation leaves the earlier one.
    shop.run("cert client bob --ca ca -o newest");
    let undo = "admin security unrevoke-certificate --older-than newest/bob.pem";
    shop.refuses(undo, "No revocation matched");
    shop.run("admin security revoke-certificate --older-than newest/bob.pem");
    shop.run(undo);
    assert_eq!(shop.members[0].ping(&bob, None), None);

    let read = |path: &str| fs::read(shop.dir.path().join(path)).expect("a file");
    let both = [read("new/bob.pem"), read("newest/bob.pem")].concat();
    fs::write(shop.dir.path().join("both.pem"), both).expect("written");
    shop.refuses("admin security revoke-certificate both.pem", "several users");

    let n3 = &shop.members[2].node;
    let revoke_n3 = format!(
        "admin security revoke-certificate {}",
        n3.dir().join("n3.pem").display()
    );
    shop.refuses(&revoke_n3, "would be cut off: n3");
    shop.run(&format!("{revoke_n3} --force"));
    shop.members[0]
        .node
        .wait_until_logged("closed a connection to a peer");
    n3.wait_until_logged("refused by the other side: the certificate of \"n3\" is revoked");
    wait_until("a change warns of n3", || {
        shop.run("admin security revoke-certificate new/bob.pem")
            .contains("n3 does not answer")
    });
}

#[test]
#[ignore = "second tier: slow"]
fn a_revocation_list_is_enforced_when_expired_and_not_replaced_by_a_damaged_one() {
    let shop = Shop::start(2);
    let ca = shop.dir.path().join("ca");
    let bob = Client::new(&shop.authority, Some(&shop.authority.certify_user("bob")));
    let [n1, n2] = &shop.members[..] else {
        unreachable!()
    };
    let open = n1.connect(&bob, "bob", "");

    // The newer of two lists counts.
    shop.append_to_ca(expired_list(&ca, &[]) + &expired_list(&ca, &[&ca.join("bob.pem")]));
    open.wait_until_closed();
    assert_eq!(n1.ping(&bob, None), None);
    wait_until("the expiry is reported", || {
        n1.health().contains("is still enforced")
    });
    assert_eq!(n1.admin.get("/ping").expect("answered").status, 200);

    let good = fs::read(shop.authority.ca()).expect("a file");
    let mut damaged = pem::parse(expired_list(&ca, &[])).expect("PEM").into_contents();
    *damaged.last_mut().expect("a signature") ^= 1;
    shop.append_to_ca(pem::Pem::new("X509 CRL", damaged).to_string());
    n1.node.wait_until_logged("is damaged, or its signature");
    assert_eq!(n1.ping(&bob, None), None);
    assert_eq!(n1.admin.get("/ping").expect("answered").status, 200);

    fs::write(shop.authority.ca(), good).expect("written");
    shop.append_to_ca(expired_list(
        &ca,
        &[&ca.join("bob.pem"), &n2.node.dir().join("n2.pem")],
    ));
    n1.node.wait_until_logged("closed a connection to a peer");
    n2.node.wait_until_logged("our certificate is revoked");
}

#[test]
#[ignore = "second tier: slow"]
fn removing_an_authority_closes_its_connections_and_no_others() {
    let shop = Shop::start(1);
    let n1 = &shop.members[0];
    let only_own = fs::read(shop.authority.ca()).expect("a file");
    let other = Authority::new(&shop.dir.path().join("other"));
    shop.append_to_ca(fs::read(other.ca()).expect("a file"));
    let bob = Client::new(&shop.authority, Some(&other.certify_user("bob")));
    wait_until("both are trusted", || n1.ping(&bob, None) == Some(200));
    let removed = n1.connect(&bob, "bob", "");
    let mut kept = n1.connect(&shop.client("ca/admin".as_ref()), "admin", "");

    fs::write(shop.authority.ca(), only_own).expect("written");
    removed.wait_until_closed();
    assert_eq!(kept.pb.ask_bare(code::PING_REQ), Ok(code::PING_RESP));
}

#[test]
#[ignore = "second tier: slow"]
fn both_passwords_work_until_the_old_one_is_retired() {
    let shop = Shop::start(1);
    let n1 = &shop.members[0];
    let client = Client::new(&shop.authority, None);
    let statuses = || ["alice:old", "alice:new"].map(|credentials| n1.ping(&client, Some(credentials)));
    shop.run("admin security add-user alice password=old --from 127.0.0.1/32");
    let old = n1.connect(&client, "alice", "old");
    shop.refuses("admin security retire-password alice", "no second password");

    shop.run("admin security add-password alice password=new");
    shop.refuses(
        "admin security add-password alice password=third",
        "two passwords already",
    );
    assert!(
        shop.run("admin security print-user alice")
            .contains("2: old and new")
    );
    assert_eq!(statuses(), [Some(200), Some(200)]);
    let mut new = n1.connect(&client, "alice", "new");

    shop.run("admin security retire-password alice");
    assert_eq!(statuses(), [Some(401), Some(200)]);
    old.wait_until_closed();
    assert_eq!(new.pb.ask_bare(code::PING_REQ), Ok(code::PING_RESP));

    shop.run("admin security del-source alice 127.0.0.1/32");
    new.wait_until_closed();
}

#[test]
#[ignore = "second tier: slow"]
fn a_retired_node_is_refused_until_its_name_joins_again() {
    let mut shop = Shop::start(4);
    let files = ["pem", "key"].map(|end| shop.members[3].node.dir().join(format!("n4.{end}")));
    for file in &files {
        fs::copy(file, shop.dir.path().join(file.file_name().expect("a name"))).expect("copied");
    }
    let retired = shop.client("n4".as_ref());
    let open = shop.members[0].connect(&retired, "n4", "");

    shop.run("cluster leave n4");
    wait_until("the leave is committed", || {
        shop.try_run("cluster commit").is_ok()
    });
    shop.wait_for_status("n4", "left");
    open.wait_until_closed();
    assert_eq!(shop.members[0].ping(&retired, None), None);

    let n4 = &mut shop.members[3].node;
    n4.terminate();
    n4.spawn();
    n4.wait_until_logged("which has left the cluster or was removed");

    // A new machine takes the name. It learns under the old name that it needs the next.
    n4.kill();
    n4.lose_disk();
    files
        .iter()
        .for_each(|file| fs::remove_file(file).expect("removed"));
    shop.authority.certify("n4", n4.dir());
    let refusals = |node: &Node| node.log().matches("which has left the cluster").count();
    let before = refusals(n4);
    n4.spawn();
    wait_until("all members have refused it", || refusals(n4) >= before + 3);

    shop.run("cluster join n4");
    wait_until("the join is committed", || shop.try_run("cluster commit").is_ok());
    shop.wait_for_status("n4~2", "member");
    shop.members[3].wait_until_ready();
    assert_eq!(shop.members[0].ping(&retired, None), None);
}

#[test]
#[ignore = "second tier: slow"]
fn a_removed_node_hands_over_its_writes_but_learns_no_password() {
    let mut shop = Shop::start(4);
    // This returns once n4 has saved a cluster state.
    shop.run("admin security add-user carol password=tea --from 127.0.0.1/32");
    shop.members[3].node.kill();
    shop.run("cluster remove n4");
    wait_until("the removal is committed", || {
        shop.try_run("cluster commit").is_ok()
    });
    shop.wait_for_status("n4", "removed");
    shop.run("admin security add-user alice password=milk --from 127.0.0.1/32");

    // Alone, n4 cannot know that it was removed.
    shop.members[..3].iter_mut().for_each(|member| member.node.kill());
    shop.members[3].node.spawn();
    wait_until("n4 acknowledges a write", || {
        let admin = &shop.members[3].admin;
        let mut put = admin.command();
        put.args("put carts alice milk -w 1 --blind --node".split(' '));
        put.arg(admin.url())
            .output()
            .expect("the binary")
            .status
            .success()
    });

    shop.members[..3]
        .iter_mut()
        .for_each(|member| member.node.spawn());
    wait_until("the write has arrived", || {
        shop.try_run("get carts alice")
            .is_ok_and(|value| value.contains("milk"))
    });

    let n4 = &shop.members[3];
    n4.node.wait_until_logged("was removed");
    let mut users = String::new();
    // It restarts to quarantine its data.
    wait_until("n4 answers", || {
        let response = n4.admin.get("/cartwheel/security");
        users = response.map_or_default(|response| response.values().concat());
        users.contains("bob")
    });
    assert!(!users.contains("alice"), "{users}");
}

#[test]
fn the_status_page_counts_what_clients_have_experienced() {
    let shop = Shop::start(1);
    let n1 = &shop.members[0];
    let overview = || {
        serde_json::from_str::<serde_json::Value>(&n1.admin.get("/status.json").expect("answered").body)
            .expect("JSON")
    };
    let status_of = |client: &Client, method, key, credentials| {
        let path = format!("/buckets/carts/keys/{key}");
        Some(
            client
                .send(n1.admin.https, method, &path, credentials, "")
                .ok()?
                .status,
        )
    };
    shop.run("admin security add-user ann password=milk --from 127.0.0.0/8 --grant riak_kv.put,riak_kv.delete --on any");

    let anonymous = Client::new(&shop.authority, None);
    assert_eq!(status_of(&anonymous, "DELETE", "answered", None), Some(401));
    assert_eq!(
        status_of(&anonymous, "DELETE", "answered", Some("ann:milk")),
        Some(404)
    );
    assert_eq!(status_of(&anonymous, "DELETE", "unanswered", None), Some(401));

    shop.authority.certify_expired("bob", shop.dir.path());
    assert_eq!(
        status_of(&shop.client("bob".as_ref()), "DELETE", "expired", None),
        None
    );
    wait_until("both refusals are counted", || {
        overview()["nodes"]["n1"]["refused"] == serde_json::json!({ "denied": 1, "tls": 1 })
    });
    let overview = overview();
    assert!(
        overview["findings"]
            .to_string()
            .contains("certificate has expired"),
        "{overview}"
    );
    assert_eq!(overview["nodes"]["n1"]["latencies"]["get"]["count"], 0);
}
