//! Tests users and TLS at the protocol-buffers port. The order of the steps and the messages must be the same
//! as in Riak.

use std::io::Write;
use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{RpbAuthReq, RpbDelReq, RpbErrorResp, RpbGetResp, RpbPutResp};
use tempfile::TempDir;

use crate::cluster::{Node, free_address, wait_until};
use crate::https::{Authority, Client as Tls, client_tls_config};
use crate::pb::{Client, error_of, get, put, single_node};
use crate::security::{USERS, hash};

fn node_with_users(dir: &TempDir, authority: &Authority) -> (Node, SocketAddr) {
    let mut node = Node::new(dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    authority.certify("n1", node.dir());
    let pb = free_address();
    node.configure_also(
        &format!("pb = \"{pb}\"\nsecurity = \"security.toml\""),
        &client_tls_config(authority, &node),
    );
    std::fs::write(
        node.dir().join("security.toml"),
        USERS.replace("HASH", &hash("milk")),
    )
    .expect("written");
    node.spawn();
    wait_until("it answers", || std::net::TcpStream::connect(pb).is_ok());
    (node, pb)
}

/// Connects in the same way as Riak's clients: sends STARTTLS, and then starts TLS on the same socket.
pub fn connect_with_tls(pb: SocketAddr, tls: &Tls) -> Client {
    let mut plain = std::net::TcpStream::connect(pb).expect("connected");
    plain
        .set_read_timeout(Some(crate::cluster::WAIT_MAX))
        .expect("set");
    plain.write_all(&[0, 0, 0, 1, code::START_TLS]).expect("sent");
    let mut answer = [0; 5];
    std::io::Read::read_exact(&mut plain, &mut answer).expect("answered");
    assert_eq!(answer, [0, 0, 0, 1, code::START_TLS]);
    Client::over(tls.connect_over(plain, pb.ip()))
}

pub fn log_in(client: &mut Client, user: &str, password: &str) -> Result<u8, String> {
    let [user, password] = [user, password].map(|text| Bytes::copy_from_slice(text.as_bytes()));
    client.send(&RpbAuthReq { user, password }).expect("sent");
    let frame = client
        .receive()
        .expect("an answer")
        .expect("the connection is still open");
    error_of(&frame).map_or(Ok(frame.code), Err)
}

#[test]
#[ignore = "second tier: slow"]
fn clients_need_tls_then_authentication_then_permissions() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let bob_certificate = authority.certify_user("bob");
    let (node, pb) = node_with_users(&dir, &authority);
    let anybody = Tls::new(&authority, None);

    let mut plain = Client::connect(pb);
    for _ in 0..2 {
        let refused = plain.ask_bare(code::PING_REQ);
        assert_eq!(
            refused,
            Err("Security is enabled, please STARTTLS first".to_owned())
        );
    }
    assert_eq!(
        log_in(&mut plain, "alice", "milk"),
        Err("Security is enabled, please STARTTLS first".to_owned())
    );

    let mut alice = connect_with_tls(pb, &anybody);
    let refused = alice.ask_bare(code::PING_REQ);
    assert_eq!(
        refused,
        Err("Security is enabled, please authenticate first".to_owned())
    );
    assert_eq!(
        log_in(&mut alice, "alice", "bread"),
        Err("Authentication failed".to_owned())
    );
    assert_eq!(log_in(&mut alice, "alice", "milk"), Ok(code::AUTH_RESP));
    assert_eq!(alice.ask_bare(code::PING_REQ), Ok(code::PING_RESP));
    alice.put("carts", "k", "bread");
    let delete = RpbDelReq {
        bucket: "carts".into(),
        key: "k".into(),
        ..RpbDelReq::default()
    };
    let denied = "Permission denied: User 'alice' does not have 'riak_kv.delete' on default/carts";
    assert_eq!(alice.ask::<RpbGetResp>(&delete), Err(denied.to_owned()));
    assert_eq!(
        alice.get("carts", "k").content[0].value,
        "bread",
        "the connection stays open"
    );

    // A certificate authenticates only its owner.
    let mut bob = connect_with_tls(pb, &Tls::new(&authority, Some(&bob_certificate)));
    assert_eq!(log_in(&mut bob, "bob", ""), Ok(code::AUTH_RESP));
    assert_eq!(bob.get("carts", "k").content[0].value, "bread");
    let elsewhere = bob.ask::<RpbPutResp>(&put("cards", "k", "v"));
    let denied = "Permission denied: User 'bob' does not have 'riak_kv.put' on default/cards";
    assert_eq!(elsewhere, Err(denied.to_owned()));
    let log = node.log();
    assert!(
        !log.contains("milk") && !log.contains("bread"),
        "no password is logged:\n{log}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn wrong_passwords_and_early_requests_end_the_connection() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let (node, pb) = node_with_users(&dir, &authority);
    let anybody = Tls::new(&authority, None);
    let mut client = connect_with_tls(pb, &anybody);
    for (user, password, is_last) in [
        ("alice", "bread", false),
        ("mallory", "milk", false),
        ("bob", "", true),
    ] {
        let mut request = BytesMut::new();
        frame::put_request(
            &mut request,
            &RpbAuthReq {
                user: user.into(),
                password: password.into(),
            },
        );
        client.stream.write_all(&request).expect("sent");
        let frame = client
            .receive()
            .expect("an answer")
            .expect("the connection is still open");
        let error: RpbErrorResp = prost::Message::decode(frame.body).expect("an error");
        assert_eq!(
            (error.text().as_str(), error.closes),
            ("Authentication failed", Some(is_last))
        );
    }
    assert!(client.has_hung_up());
    for logged in [
        "wrong password for user \"alice\"",
        "unknown user name",
        "user \"bob\" needs a certificate, but sent none",
    ] {
        node.wait_until_logged(logged);
    }
    assert!(
        !node.log().contains("mallory"),
        "an unknown name may be a password"
    );

    // An attacker between a client and the node could insert requests before TLS starts. The node must not
    // execute them.
    let mut bytes = BytesMut::from(&[0, 0, 0, 1, code::START_TLS][..]);
    frame::put(&mut bytes, &put("carts", "k", "v"));
    let mut attacker = Client::connect(pb);
    attacker.stream.write_all(&bytes).expect("sent");
    assert_eq!(
        attacker.receive().expect("an answer"),
        Some(Frame {
            code: code::START_TLS,
            body: Bytes::new()
        })
    );
    assert!(attacker.has_hung_up());

    // Messages have a lower size limit before authentication.
    let mut long = connect_with_tls(pb, &anybody);
    long.stream.write_all(&(1_u32 << 20).to_be_bytes()).expect("sent");
    assert!(error_of(&long.receive().expect("an answer").expect("a reason")).is_some());
}

#[test]
fn without_security_starttls_and_authentication_are_refused() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_node, pb) = single_node(&dir, "");
    let mut client = Client::connect(pb);
    let refused = client.ask_bare(code::START_TLS);
    assert_eq!(
        refused,
        Err("Security not enabled; STARTTLS not allowed.".to_owned())
    );
    assert_eq!(
        log_in(&mut client, "alice", "milk"),
        Err("Unknown message code: 253".to_owned())
    );
    assert_eq!(
        client.ask::<RpbGetResp>(&get("b", "k")),
        Ok(RpbGetResp::default())
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_connection_ends_when_the_password_of_its_user_changes() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new(&dir.path().join("ca"));
    let bob_certificate = authority.certify_user("bob");
    let (node, pb) = node_with_users(&dir, &authority);
    let mut alice = connect_with_tls(pb, &Tls::new(&authority, None));
    assert_eq!(log_in(&mut alice, "alice", "milk"), Ok(code::AUTH_RESP));
    let mut bob = connect_with_tls(pb, &Tls::new(&authority, Some(&bob_certificate)));
    assert_eq!(log_in(&mut bob, "bob", ""), Ok(code::AUTH_RESP));
    assert_eq!(alice.ask_bare(code::PING_REQ), Ok(code::PING_RESP));

    std::fs::write(
        node.dir().join("security.toml"),
        USERS.replace("HASH", &hash("bread")),
    )
    .expect("written");
    let mut result = Ok(code::PING_RESP);
    wait_until("alice must authenticate again", || {
        result = alice.ask_bare(code::PING_REQ);
        result.is_err()
    });
    assert_eq!(
        result,
        Err("Security is enabled, please authenticate first".to_owned())
    );
    assert!(alice.has_hung_up());
    let reason = "the password of user \"alice\" has changed since the login";
    node.wait_until_logged(reason);
    assert_eq!(
        bob.ask_bare(code::PING_REQ),
        Ok(code::PING_RESP),
        "bob's login is still valid"
    );
    let mut alice = connect_with_tls(pb, &Tls::new(&authority, None));
    assert_eq!(log_in(&mut alice, "alice", "bread"), Ok(code::AUTH_RESP));
}
