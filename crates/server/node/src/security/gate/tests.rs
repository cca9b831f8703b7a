use http::StatusCode;

use super::super::hash_password;
use super::super::policy::Grantee;
use super::*;

const USERS: &str = r#"
    enabled = true
    [[user]]
    name = "alice"
    # milk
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
    to = ["alice"]
    permissions = ["riak_kv.get"]
    type = "default"
"#;

fn gate() -> Gate {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("security.toml");
    let hash = hash_password("milk").to_string();
    std::fs::write(&path, USERS.replace("HASH", &hash)).expect("written");
    Gate::open(Some(&path)).expect("valid")
}

fn from(address: [u8; 4], proof: Proof) -> Origin {
    Origin {
        address: address.into(),
        proof,
    }
}

fn certificate(name: &str) -> Proof {
    Proof::Certificate {
        key: String::new(),
        valid_from: 0,
        expires: i64::MAX,
        common_name: Some(name.to_owned()),
        names: Vec::new(),
    }
}

async fn authenticate(
    gate: &Gate,
    origin: &Origin,
    credentials: Option<&str>,
) -> Result<String, (u16, String)> {
    let mut headers = HeaderMap::new();
    if let Some(credentials) = credentials {
        let value = format!("Basic {}", STANDARD.encode(credentials));
        headers.insert(AUTHORIZATION, value.parse().expect("a header"));
    }
    match gate.admit(origin, &headers).await {
        Ok(Principal::User { name, .. }) => Ok(name),
        Ok(Principal::Anybody) => Ok(String::new()),
        Err(Denial { refusal, reason }) => Err((refusal.status().as_u16(), reason.to_string())),
    }
}

#[tokio::test]
async fn the_log_gives_the_reason_for_each_failed_authentication() {
    let gate = gate();
    let local = from([127, 0, 0, 1], Proof::NoCertificate);
    assert_eq!(
        authenticate(&gate, &local, Some("alice:milk")).await,
        Ok("alice".to_owned())
    );
    assert_eq!(
        authenticate(&gate, &local, Some("alice:milk")).await,
        Ok("alice".to_owned()),
        "the correct password is cached"
    );
    let with_certificate = from([127, 0, 0, 1], certificate("bob"));
    assert_eq!(
        authenticate(&gate, &with_certificate, None).await,
        Ok("bob".to_owned())
    );
    assert_eq!(
        authenticate(&gate, &with_certificate, Some("bob:")).await,
        Ok("bob".to_owned())
    );
    for (origin, credentials, status, reason) in [
        (
            &from([127, 0, 0, 1], Proof::NoTls),
            Some("alice:milk"),
            426,
            "no TLS",
        ),
        (&local, None, 401, "no credentials"),
        (&local, Some("alice"), 401, "not HTTP Basic"),
        (
            &local,
            Some("alice:mi:lk"),
            401,
            "wrong password for user \"alice\"",
        ),
        (&local, Some("mallory:milk"), 401, "unknown user name"),
        (
            &local,
            Some("bob:milk"),
            401,
            "user \"bob\" needs a certificate, but sent none",
        ),
        (&with_certificate, Some("alice:"), 401, "wrong password"),
        (
            &from([127, 0, 0, 1], certificate("alice")),
            Some("bob:"),
            401,
            "presented a certificate for \"alice\"",
        ),
        (
            &from([10, 0, 0, 1], Proof::NoCertificate),
            Some("alice:milk"),
            401,
            "no source admits user \"alice\" from 10.0.0.1",
        ),
    ] {
        let (status_code, logged) = authenticate(&gate, origin, credentials).await.expect_err(reason);
        assert_eq!(status_code, status, "{logged}");
        assert!(logged.contains(reason), "{logged:?} should say {reason:?}");
        assert!(!logged.contains("milk") && !logged.contains("mi:lk"), "{logged}");
    }
}

/// Someone guessing passwords does not delay clients from other addresses, or clients whose password is
/// cached.
#[tokio::test(flavor = "multi_thread")]
async fn hundreds_of_guesses_do_not_block_other_clients() {
    let gate = Arc::new(gate());
    let local = from([127, 0, 0, 1], Proof::NoCertificate);
    let other_address = from([127, 0, 0, 2], Proof::NoCertificate);
    assert_eq!(
        authenticate(&gate, &local, Some("alice:milk")).await,
        Ok("alice".to_owned())
    );
    let mut guesses = tokio::task::JoinSet::new();
    for number in 0..300 {
        let gate = Arc::clone(&gate);
        let local = local.clone();
        #[expect(clippy::disallowed_methods, reason = "the test joins them")]
        guesses.spawn(async move { authenticate(&gate, &local, Some(&format!("alice:{number}"))).await });
    }
    assert_eq!(
        authenticate(&gate, &local, Some("alice:milk")).await,
        Ok("alice".to_owned()),
        "the correct password is cached"
    );
    assert_eq!(
        authenticate(&gate, &other_address, Some("alice:milk")).await,
        Ok("alice".to_owned())
    );
    // Checked guesses are slow, so only wait for the first one that is rejected without a check.
    loop {
        let guess = guesses
            .join_next()
            .await
            .expect("some guesses are refused without a check")
            .expect("no panic");
        match guess.expect_err("a guess") {
            (503, reason) => break assert_eq!(reason, DenialReason::TooManyChecks.to_string()),
            (status, reason) => {
                assert_eq!(
                    (status, reason.as_str()),
                    (401, "wrong password for user \"alice\"")
                );
            }
        }
    }
}

/// After a node restarts, all of an application's connections send the same password at once.
#[tokio::test]
async fn requests_with_the_same_password_share_one_check() {
    let gate = Arc::new(gate());
    let busy = gate.checks.block_all().await;
    let log_in = || {
        let gate = Arc::clone(&gate);
        let local = from([127, 0, 0, 1], Proof::NoCertificate);
        cartwheel_runtime::tasks::spawn_for_test(async move {
            authenticate(&gate, &local, Some("alice:milk")).await
        })
    };
    let first = log_in();
    let others: Vec<_> = (0..150).map(|_| log_in()).collect();
    for _ in 0..10 {
        tokio::task::yield_now().await;
    }
    // If the client that queued the check disconnects, the others need a new one.
    first.abort();
    drop(busy);
    for other in others {
        assert_eq!(other.await.expect("no panic"), Ok("alice".to_owned()));
    }
}

#[tokio::test]
async fn every_failed_authentication_waits_for_a_hash_check() {
    let gate = gate();
    let local = from([127, 0, 0, 1], Proof::NoCertificate);
    let other_address = from([10, 0, 0, 1], Proof::NoCertificate);
    let no_password = with_change(&gate, |policy| {
        policy.sources.retain(|source| source.grantee == Grantee::All);
    });
    for (gate, origin, credentials, what) in [
        (&gate, &local, "alice:bread", "a wrong password"),
        (&gate, &local, "mallory:milk", "an unknown user"),
        (&gate, &local, "bob:milk", "needs a certificate, but sent none"),
        (
            &gate,
            &from([127, 0, 0, 1], certificate("alice")),
            "bob:milk",
            "another's certificate",
        ),
        (&gate, &other_address, "alice:milk", "no source"),
        (&no_password, &local, "bob:milk", "no password"),
    ] {
        let busy = gate.checks.block_all().await;
        let result = tokio::time::timeout(std::time::Duration::from_millis(20), async {
            authenticate(gate, origin, Some(credentials)).await
        });
        assert!(result.await.is_err(), "{what} skips the hash check");
        drop(busy);
        assert!(
            authenticate(gate, origin, Some(credentials)).await.is_err(),
            "{what}"
        );
    }
}

#[test]
fn the_dummy_hash_costs_as_much_as_the_hash_of_some_user() {
    let gate = gate();
    let hashes = [1_000, 5_000].map(|iterations| {
        let hash: PasswordHash = hash_password("x")
            .to_string()
            .replace("i=600000", &format!("i={iterations}"))
            .parse()
            .expect("a hash");
        hash
    });
    let users = with_change(&gate, |policy| {
        for (name, hash) in ["alice", "bob"].iter().zip(hashes) {
            policy.users.get_mut(*name).expect("the user exists").password = Some(hash);
        }
    });
    let policy = users.policy();
    let cost = |name: &str| users.dummy_hash_for(&policy, name).iterations();
    let costs: BTreeSet<u32> = (0..100).map(|number| cost(&format!("user{number}"))).collect();
    assert_eq!(costs, BTreeSet::from([1_000, 5_000]));
    assert_eq!(
        cost("mallory"),
        cost("mallory"),
        "an unknown name has the same cost each time"
    );
    let nobody = with_change(&users, |policy| policy.users.clear());
    assert_eq!(
        nobody.dummy_hash_for(&nobody.policy(), "mallory").iterations(),
        600_000
    );
}

fn with_change(gate: &Gate, change: impl FnOnce(&mut Policy)) -> Gate {
    let mut policy = Policy::clone(&gate.policy());
    change(&mut policy);
    let after = Gate::open(None).expect("no file");
    after.shared.replace(policy);
    after
}

#[tokio::test]
async fn a_login_is_valid_only_as_long_as_it_could_be_repeated() {
    let gate = gate();
    let local = from([127, 0, 0, 1], Proof::NoCertificate);
    let with_certificate = from([127, 0, 0, 1], certificate("bob"));
    let mut alice = gate
        .log_in(&local, "alice", "milk")
        .await
        .expect("the login succeeds");
    let mut bob = gate
        .log_in(&with_certificate, "bob", "")
        .await
        .expect("the login succeeds");
    assert!(gate.principal(&local, &mut alice).is_ok());

    let same = with_change(&gate, |policy| policy.grants.clear());
    let alice_now = same
        .principal(&local, &mut alice)
        .expect("her credentials have not changed");
    assert!(
        alice_now
            .check_permission(Permission::Get, &Scope::Type(b"default".to_vec()))
            .is_err(),
        "her grants are gone, so she may no longer read"
    );
    assert!(same.principal(&with_certificate, &mut bob).is_ok());

    let milk_again = hash_password("milk");
    let other_password = with_change(&gate, |policy| {
        policy.users.get_mut("alice").expect("the user exists").password = Some(milk_again);
    });
    let reason = other_password
        .principal(&local, &mut alice)
        .expect_err("her password has changed");
    assert!(
        reason
            .to_string()
            .contains("password of user \"alice\" has changed"),
        "{reason}"
    );
    assert!(
        other_password.principal(&local, &mut alice).is_err(),
        "later requests are refused too"
    );
    assert!(other_password.principal(&with_certificate, &mut bob).is_ok());

    let no_user = with_change(&gate, |policy| drop(policy.users.remove("alice")));
    let reason = no_user.principal(&local, &mut alice).expect_err("deleted");
    assert_eq!(reason.to_string(), "user \"alice\" no longer exists");

    let no_source = with_change(&gate, |policy| {
        policy.sources.retain(|source| source.grantee != Grantee::All);
    });
    let reason = no_source.principal(&local, &mut alice).expect_err("deleted");
    assert_eq!(
        reason.to_string(),
        "no source admits user \"alice\" from 127.0.0.1 any more"
    );
    assert!(
        no_source.principal(&with_certificate, &mut bob).is_ok(),
        "bob has his own source"
    );

    let by_password = with_change(&gate, |policy| {
        policy.sources.retain(|source| source.grantee == Grantee::All);
    });
    assert!(
        by_password.principal(&with_certificate, &mut bob).is_err(),
        "a certificate is not a password"
    );
    assert!(
        gate.principal(&local, &mut alice).is_ok() && gate.principal(&with_certificate, &mut bob).is_ok()
    );
}

#[tokio::test]
async fn a_login_made_while_security_was_off_ends_when_it_is_turned_on() {
    let gate = gate();
    let local = from([127, 0, 0, 1], Proof::NoCertificate);
    let off = with_change(&gate, |policy| policy.enabled = Some(false));
    let mut anybody = off
        .log_in(&local, "alice", "")
        .await
        .expect("any login succeeds while security is off");
    assert!(matches!(
        off.principal(&local, &mut anybody),
        Ok(Principal::Anybody)
    ));
    assert!(
        gate.principal(&local, &mut anybody).is_err(),
        "a login made while security was off is not valid"
    );
}

#[tokio::test]
async fn without_a_grant_a_request_is_refused_with_riaks_message() {
    let gate = gate();
    let policy = gate.policy();
    let alice = Principal::User {
        name: "alice".to_owned(),
        password: None,
        policy,
    };
    let carts = Scope::Bucket(cartwheel_core::bucket::Bucket {
        bucket_type: b"default".to_vec(),
        name: b"carts".to_vec(),
    });
    assert!(alice.check_permission(Permission::Get, &carts).is_ok());
    let denial = alice
        .check_permission(Permission::Delete, &carts)
        .expect_err("no grant");
    assert_eq!(denial.refusal.status(), StatusCode::FORBIDDEN);
    let text = "Permission denied: User 'alice' does not have 'riak_kv.delete' on default/carts";
    assert_eq!(denial.refusal.to_string(), text);
    let denial = alice
        .check_permission(Permission::Admin, &Scope::Any)
        .expect_err("no grant");
    assert_eq!(
        denial.reason.to_string(),
        "Permission denied: User 'alice' does not have 'cartwheel.admin'"
    );
}

#[tokio::test]
async fn no_login_is_called_wrong_before_the_users_have_arrived() {
    let gate = gate();
    let origin = from([127, 0, 0, 1], Proof::NoCertificate);
    for (is_awaited, status) in [(true, 503), (false, 401)] {
        gate.shared.set_awaited(is_awaited);
        let refused = authenticate(&gate, &origin, Some("carol:tea")).await;
        assert_eq!(refused.expect_err("not in the file").0, status);
        assert!(authenticate(&gate, &origin, Some("alice:milk")).await.is_ok());
    }
}
