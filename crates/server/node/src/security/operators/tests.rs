use std::collections::BTreeMap;

use cartwheel_core::Config;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Cluster;
use cartwheel_core::ring::Ring;

use super::super::policy::Method;
use super::super::report::{RoleReport, SecurityReport};
use super::super::shared::policy_of;
use super::super::{SecurityCopy, as_withdrawal, hash_password};
use super::*;

struct TestCluster(Cluster);

impl TestCluster {
    fn new() -> Self {
        let config = Config::new(NodeId(1), Ring::new(&[NodeId(1)], 8, 1).expect("a ring"));
        Self(Cluster::founded(&[NodeId(1)], config.ring, 1, &BTreeMap::new()))
    }

    fn run(&mut self, request: &SecurityRequest) -> Result<(), CommandError> {
        let changes = changes(&self.0.metadata, request)?;
        self.0
            .set_metadata(NodeId(1), changes)
            .expect("the metadata fits");
        Ok(())
    }

    /// Returns whether the request is possible without a majority.
    fn force(&mut self, request: &SecurityRequest) -> bool {
        let changes = changes(&self.0.metadata, request).expect("a valid request");
        let withdrawal = as_withdrawal(&self.0.metadata, request, changes);
        withdrawal.is_some_and(|changes| self.0.force_metadata(NodeId(3), changes).is_ok())
    }

    fn policy(&self) -> Policy {
        policy_of(&self.0.metadata)
    }
}

fn role(name: &str, groups: &[&str]) -> Role {
    let groups = Some(groups.iter().map(|group| (*group).to_owned()).collect());
    Role {
        name: name.to_owned(),
        password_hash: None,
        groups,
    }
}

fn named(name: &str) -> Role {
    Role {
        name: name.to_owned(),
        ..Role::default()
    }
}

fn grant(permissions: &[&str], place: &[&str], roles: &[&str]) -> Grant {
    let list = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let bucket_type = place.first();
    let bucket = place.get(1);
    Grant {
        permissions: list(permissions),
        bucket_type: bucket_type.map(|name| (*name).to_owned()),
        bucket: bucket.map(|name| (*name).to_owned()),
        roles: list(roles),
    }
}

fn source(users: &[&str], cidr: &str, method: &str) -> SecurityRequest {
    let users = users.iter().map(|name| (*name).to_owned()).collect();
    SecurityRequest::AddSource {
        users,
        cidr: cidr.to_owned(),
        method: method.to_owned(),
    }
}

fn shop() -> TestCluster {
    let mut shop = TestCluster::new();
    let hash = Some(hash_password("milk").to_string());
    for request in [
        SecurityRequest::AddGroup(role("staff", &[])),
        SecurityRequest::AddGroup(role("shoppers", &["staff"])),
        SecurityRequest::AddUser(Role {
            password_hash: hash,
            ..role("alice", &["shoppers"])
        }),
        source(&["alice"], "10.1.2.3/8", "password"),
        source(&["all"], "127.0.0.1/32", "trust"),
        SecurityRequest::Grant(grant(
            &["riak_kv.get", "riak_kv.put"],
            &["default", "carts"],
            &["staff"],
        )),
        SecurityRequest::Grant(grant(&["riak_kv.delete"], &["maps"], &["alice"])),
        SecurityRequest::Grant(grant(&["riak_kv.list_keys"], &[], &["all"])),
    ] {
        assert_eq!(shop.run(&request), Ok(()), "{request:?}");
    }
    shop
}

fn bucket(bucket_type: &str, name: &str) -> Scope {
    Scope::Bucket(Bucket {
        bucket_type: bucket_type.into(),
        name: name.into(),
    })
}

#[test]
fn commands_change_the_policy() {
    let mut shop = shop();
    let policy = shop.policy();
    assert_eq!(policy.enabled, None);
    assert!(
        policy.users["alice"]
            .password
            .as_ref()
            .expect("set")
            .matches("milk")
    );
    assert_eq!(
        policy.method("alice", [10, 9, 9, 9].into()),
        Some(Method::Password)
    );
    assert_eq!(policy.method("alice", [127, 0, 0, 1].into()), Some(Method::Trust));
    assert!(
        policy.allows("alice", Permission::Put, &bucket("default", "carts")),
        "through a nested group"
    );
    assert!(!policy.allows("alice", Permission::Put, &bucket("default", "cards")));
    assert!(policy.allows("alice", Permission::Delete, &bucket("maps", "any")));
    assert!(policy.allows("alice", Permission::ListKeys, &bucket("default", "cards")));
    assert_eq!(shop.run(&SecurityRequest::Enable {}), Ok(()));
    assert_eq!(shop.policy().enabled, Some(true));
    assert_eq!(shop.run(&SecurityRequest::Disable {}), Ok(()));
    assert_eq!(shop.policy().enabled, Some(false));
}

#[test]
fn revoking_removes_only_the_named_permissions() {
    let mut shop = shop();
    let carts = bucket("default", "carts");
    let revoked = grant(&["riak_kv.put"], &["default", "carts"], &["staff"]);
    assert_eq!(shop.run(&SecurityRequest::Revoke(revoked)), Ok(()));
    assert!(!shop.policy().allows("alice", Permission::Put, &carts));
    assert!(shop.policy().allows("alice", Permission::Get, &carts));
}

#[test]
fn deleting_a_user_or_a_group_deletes_its_grants() {
    let mut shop = shop();
    assert_eq!(shop.run(&SecurityRequest::DelGroup(named("staff"))), Ok(()));
    let policy = shop.policy();
    assert!(policy.groups["shoppers"].is_empty() && !policy.groups.contains_key("staff"));
    assert!(!policy.allows("alice", Permission::Get, &bucket("default", "carts")));
    assert_eq!(shop.run(&SecurityRequest::DelUser(named("alice"))), Ok(()));
    assert_eq!(shop.run(&SecurityRequest::AddUser(role("alice", &[]))), Ok(()));
    let policy = shop.policy();
    assert!(
        !policy.allows("alice", Permission::Delete, &bucket("maps", "any")),
        "a new alice is not the old one"
    );
    assert_eq!(policy.method("alice", [10, 9, 9, 9].into()), None);
    assert!(policy.users["alice"].password.is_none());
}

#[test]
fn altering_a_user_keeps_the_values_that_are_not_named() {
    let mut shop = shop();
    let other = Role {
        groups: None,
        password_hash: Some(hash_password("bread").to_string()),
        ..role("alice", &[])
    };
    assert_eq!(shop.run(&SecurityRequest::AlterUser(other)), Ok(()));
    let alice = shop.policy().users["alice"].clone();
    assert!(alice.password.expect("set").matches("bread") && alice.groups.contains("shoppers"));
    assert_eq!(shop.run(&SecurityRequest::AlterUser(role("alice", &[]))), Ok(()));
    let alice = shop.policy().users["alice"].clone();
    assert!(alice.password.expect("set").matches("bread") && alice.groups.is_empty());
}

#[test]
fn errors_use_riaks_messages() {
    let mut shop = shop();
    let before = shop.0.clone();
    for (request, why) in [
        (
            SecurityRequest::AddUser(role("alice", &[])),
            "This name is already in use",
        ),
        (
            SecurityRequest::AddUser(role("staff", &[])),
            "This name is already in use",
        ),
        (
            SecurityRequest::AddUser(role("all", &[])),
            "This name is reserved: all",
        ),
        (
            SecurityRequest::AddUser(role("a/b", &[])),
            "Illegal character(s) in name",
        ),
        (
            SecurityRequest::AddUser(role("bob", &["nobody"])),
            "Group(s) not recognized: nobody",
        ),
        (
            SecurityRequest::AlterUser(role("bob", &[])),
            "User not recognized: bob",
        ),
        (
            SecurityRequest::DelGroup(named("alice")),
            "Group not recognized: alice",
        ),
        (
            source(&["bob"], "10.0.0.0/8", "trust"),
            "User(s) not recognized: bob",
        ),
        (
            source(&["alice"], "10.0.0.0/8", "pam"),
            "Source not recognized: pam",
        ),
        (
            source(&["alice"], "10.0.0.0/99", "trust"),
            "10.0.0.0/99 is not a network",
        ),
        (
            SecurityRequest::Grant(grant(&["riak_kv.fly"], &[], &["alice"])),
            "Permission not recognized: riak_kv.fly",
        ),
        (
            SecurityRequest::Grant(grant(&["riak_kv.get"], &[], &["bob"])),
            "Name(s) not recognized: bob",
        ),
    ] {
        let error = shop.run(&request).expect_err(why).to_string();
        assert!(error.starts_with(why), "{request:?}: {error}");
    }
    assert_eq!(shop.0, before);
}

#[test]
fn the_file_has_priority_and_grants_add_up() {
    let mut shop = shop();
    shop.run(&SecurityRequest::Enable {})
        .expect("the request succeeds");
    let mut file = Policy {
        enabled: Some(false),
        ..Policy::default()
    };
    file.users.insert("oscar".to_owned(), Default::default());
    file.users.insert("staff".to_owned(), Default::default());
    file.grant(
        Permission::Admin,
        Scope::Any,
        super::super::policy::Grantee::Role("oscar".to_owned()),
    );
    let merged = file.merged_over(&shop.policy());
    assert_eq!(
        merged.enabled,
        Some(false),
        "a node's file can let operators in again"
    );
    assert_eq!(
        Policy {
            enabled: None,
            ..file
        }
        .merged_over(&shop.policy())
        .enabled,
        Some(true)
    );
    assert!(
        !merged.groups.contains_key("staff"),
        "a name is one user or one group"
    );
    assert!(merged.allows("alice", Permission::Delete, &bucket("maps", "any")));
    assert_eq!(
        merged.admins(&Method::ALL),
        ["oscar"],
        "the source for all users applies to oscar"
    );
}

#[test]
fn the_report_contains_no_secrets() {
    let shop = shop();
    let report = SecurityReport::of(&shop.0.metadata, None, false);
    let names = |roles: &[RoleReport]| roles.iter().map(|role| role.name.clone()).collect::<Vec<_>>();
    assert_eq!(
        (names(&report.users), names(&report.groups)),
        (vec!["alice".into()], vec!["shoppers".into(), "staff".into()])
    );
    assert_eq!(report.sources.len(), 2);
    assert_eq!(report.sources[0].cidr, "10.0.0.0/8");
    assert_eq!(report.grants.len(), 3);
    assert!(report.admins.is_empty());
    assert!(!serde_json::to_string(&report).expect("JSON").contains("pbkdf2"));
}

#[test]
fn a_grant_without_effect_is_refused_with_advice() {
    let mut shop = shop();
    for (permission, place, instead) in [
        (
            "cartwheel.admin",
            &["default"][..],
            "write cartwheel.admin on any",
        ),
        (
            "cartwheel.admin",
            &["default", "carts"],
            "write cartwheel.admin on any",
        ),
        (
            "riak_kv.get",
            &["any", "carts"],
            "write riak_kv.get on TYPE carts",
        ),
        (
            "riak_kv.get",
            &["Any", "carts"],
            "write riak_kv.get on TYPE carts",
        ),
        ("riak_kv.get", &["any"], "omit the type to grant it everywhere"),
        (
            "riak_kv.list_buckets",
            &["maps", "carts"],
            "write riak_kv.list_buckets on maps",
        ),
        (
            "riak_core.set_bucket_type",
            &["maps", "carts"],
            "write riak_core.set_bucket_type on maps",
        ),
        ("all", &["any", "carts"], "on TYPE carts"),
    ] {
        let before = shop.0.clone();
        let why = shop.run(&SecurityRequest::Grant(grant(&[permission], place, &["alice"])));
        let why = why.expect_err(instead).to_string();
        assert!(why.contains("allows nothing") && why.contains(instead), "{why}");
        assert_eq!(shop.0, before);
    }
    let all = grant(&["all"], &["default", "carts"], &["alice"]);
    assert_eq!(
        shop.run(&SecurityRequest::Grant(all)),
        Ok(()),
        "`all` grants the permissions that apply to this scope"
    );
    let policy = shop.policy();
    assert!(policy.allows("alice", Permission::Delete, &bucket("default", "carts")));
    assert!(!policy.allows(
        "alice",
        Permission::ListBuckets,
        &Scope::Type(b"default".to_vec())
    ));
}

/// An earlier release accepted such grants.
#[test]
fn stored_grants_on_the_type_any_have_no_wider_effect_and_are_reported() {
    let mut shop = shop();
    let places = [Scope::Type(b"any".to_vec()), bucket("any", "carts")];
    let entries = places.map(|scope| Entry::Grant("alice".to_owned(), Permission::Index, scope));
    let stored = entries
        .iter()
        .map(|entry| (entry.name(), Some(MetadataValue(b"true".to_vec()))));
    shop.0.set_metadata(NodeId(1), stored.collect()).expect("stored");
    let policy = shop.policy();
    assert!(!policy.allows("alice", Permission::Index, &bucket("default", "carts")));
    assert!(
        policy.allows("alice", Permission::Index, &bucket("any", "carts")),
        "the grant applies to the bucket type `any`"
    );
    let mistakes = |shop: &TestCluster| {
        let report = SecurityReport::of(&shop.0.metadata, None, false);
        report
            .grants
            .iter()
            .flat_map(|grant| grant.mistakes.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(mistakes(&shop).len(), 2, "{:?}", mistakes(&shop));
    for place in [&["any"][..], &["any", "carts"]] {
        let revoked = grant(&["riak_kv.index"], place, &["alice"]);
        assert_eq!(shop.run(&SecurityRequest::Revoke(revoked)), Ok(()));
    }
    assert!(mistakes(&shop).is_empty());
}

fn with_password(name: &str, number: u8) -> Role {
    let hash = format!(
        "$pbkdf2-sha256$i={}$c2FsdA${}",
        1_000 + u32::from(number),
        "A".repeat(43)
    );
    Role {
        password_hash: Some(hash),
        ..named(name)
    }
}

fn passwords_of_alice(cluster: &TestCluster) -> Vec<u32> {
    let policy = cluster.policy();
    policy.users["alice"]
        .passwords()
        .map(|hash| hash.iterations() - 1_000)
        .collect()
}

#[test]
fn without_a_majority_only_withdrawals_are_possible() {
    use SecurityRequest as R;
    for (request, is_possible) in [
        (R::AlterUser(role("alice", &[])), true),
        (R::AlterUser(role("alice", &["staff"])), false),
        (R::AlterUser(with_password("alice", 1)), true),
        (R::AddPassword(with_password("alice", 1)), false),
        (R::DelGroup(named("shoppers")), true),
        (R::Revoke(grant(&["riak_kv.delete"], &["maps"], &["alice"])), true),
        (R::Grant(grant(&["riak_kv.delete"], &[], &["alice"])), false),
        (R::AddUser(named("bob")), false),
        (R::Disable {}, false),
    ] {
        let mut forced = shop();
        let mut agreed = TestCluster(forced.0.clone());
        assert_eq!(forced.force(&request), is_possible, "{request:?}");
        agreed.run(&request).expect("a valid request");
        assert!(!is_possible || forced.policy() == agreed.policy(), "{request:?}");
    }
}

#[test]
fn a_forced_withdrawal_and_a_change_of_another_field_both_hold() {
    use SecurityRequest as R;
    let mut majority = shop();
    let mut alone = TestCluster(majority.0.clone());
    for number in [1, 2] {
        assert!(alone.force(&R::AlterUser(with_password("alice", number))));
    }
    majority
        .run(&R::AlterUser(role("alice", &["staff"])))
        .expect("valid");
    majority.0.merge(&alone.0);
    assert_eq!(passwords_of_alice(&majority), [2]);
    assert_eq!(
        majority.policy().users["alice"].groups,
        ["staff".to_owned()].into()
    );

    let mut alone = TestCluster(majority.0.clone());
    assert!(alone.force(&R::AlterUser(role("alice", &[]))));
    majority
        .run(&R::AlterUser(with_password("alice", 1)))
        .expect("valid");
    majority.0.merge(&alone.0);
    assert_eq!(passwords_of_alice(&majority), [1]);
    assert!(majority.policy().users["alice"].groups.is_empty());

    majority
        .run(&R::AlterUser(role("alice", &["staff"])))
        .expect("valid");
    assert_eq!(majority.policy().users["alice"].groups.len(), 1);
}

#[test]
fn what_a_deletion_has_missed_gives_no_access_to_members_or_to_a_new_role_of_that_name() {
    use SecurityRequest as R;
    let may_index =
        |cluster: &TestCluster, user| cluster.policy().allows(user, Permission::Index, &Scope::Any);
    let mut majority = shop();
    let mut alone = TestCluster(majority.0.clone());
    assert!(alone.force(&R::DelGroup(named("staff"))));
    majority.run(&R::AddUser(role("bob", &["staff"]))).expect("valid");
    majority
        .run(&R::Grant(grant(&["riak_kv.index"], &[], &["staff"])))
        .expect("valid");
    majority.0.merge(&alone.0);
    assert!(!may_index(&majority, "bob"));

    majority.run(&R::AddGroup(named("staff"))).expect("valid");
    majority
        .run(&R::AddUser(role("carol", &["staff"])))
        .expect("valid");
    assert!(!may_index(&majority, "carol"));
    assert!(majority.policy().users["bob"].groups.is_empty());
}

#[test]
fn a_copy_adds_only_what_the_cluster_has_never_had() {
    use SecurityRequest as R;
    let backup = shop();
    let copy_to = |cluster: &mut TestCluster| {
        let report = SecurityReport::of(&cluster.0.metadata, None, true);
        let copy = SecurityCopy::of(&backup.0.metadata, &report).expect("the report is complete");
        copy.requests
            .iter()
            .for_each(|request| cluster.run(request).expect("valid"));
    };
    let mut empty = TestCluster::new();
    copy_to(&mut empty);
    assert_eq!(empty.policy(), backup.policy());

    for withdrawal in [
        R::DelUser(named("alice")),
        R::DelGroup(named("staff")),
        R::AlterUser(role("alice", &[])),
        R::AlterUser(with_password("alice", 1)),
        R::Revoke(grant(&["riak_kv.put"], &["default", "carts"], &["staff"])),
        R::DelSource {
            users: vec!["all".into()],
            cidr: "127.0.0.1/32".into(),
        },
    ] {
        let mut cluster = TestCluster(backup.0.clone());
        cluster.run(&withdrawal).expect("valid");
        let before = cluster.policy();
        copy_to(&mut cluster);
        assert_eq!(cluster.policy(), before, "{withdrawal:?}");
    }
}
