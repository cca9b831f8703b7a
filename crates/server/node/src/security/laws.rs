//! Property tests on random policies.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use cartwheel_core::bucket::Bucket;
use ipnet::{IpNet, Ipv4Net};
use quickcheck::{Arbitrary, Gen};

use super::policy::{Grantee, Method, Permission, Policy, Scope, Source, User};

const USERS: [&str; 3] = ["alice", "bob", "carol"];
const GROUPS: [&str; 3] = ["shop", "staff", "ops"];
const NAMES: [&[u8]; 2] = [b"default", b"carts"];

fn choose<T: Clone>(g: &mut Gen, of: &[T]) -> T {
    g.choose(of).expect("not empty").clone()
}

impl Arbitrary for Permission {
    fn arbitrary(g: &mut Gen) -> Self {
        choose(g, &Self::ALL[..4])
    }
}

impl Arbitrary for Grantee {
    fn arbitrary(g: &mut Gen) -> Self {
        let roles = [&USERS[..], &GROUPS[..]].concat();
        if u8::arbitrary(g).is_multiple_of(7) {
            Self::All
        } else {
            Self::Role(choose(g, &roles).to_owned())
        }
    }
}

impl Arbitrary for Scope {
    fn arbitrary(g: &mut Gen) -> Self {
        let [bucket_type, name] = [choose(g, &NAMES), choose(g, &NAMES)].map(<[u8]>::to_vec);
        match u8::arbitrary(g) % 5 {
            0 => Self::Any,
            1 => Self::Type(bucket_type),
            _ => Self::Bucket(Bucket { bucket_type, name }),
        }
    }
}

impl Arbitrary for Source {
    fn arbitrary(g: &mut Gen) -> Self {
        let network = Ipv4Net::new(address(g), u8::arbitrary(g) % 33).expect("a prefix length");
        let method = choose(g, &[Method::Trust, Method::Password, Method::Certificate]);
        Self {
            grantee: Grantee::arbitrary(g),
            network: IpNet::V4(network.trunc()),
            method,
        }
    }
}

impl Arbitrary for Policy {
    fn arbitrary(g: &mut Gen) -> Self {
        let groups = |g: &mut Gen| -> BTreeSet<String> {
            GROUPS
                .iter()
                .filter(|_| bool::arbitrary(g))
                .map(|&group| group.to_owned())
                .collect()
        };
        let mut policy = Self {
            enabled: Some(true),
            sources: Vec::arbitrary(g),
            ..Self::default()
        };
        for user in USERS {
            policy.users.insert(
                user.to_owned(),
                User {
                    password: None,
                    new_password: None,
                    groups: groups(g),
                },
            );
        }
        // Groups can be members of each other in a cycle.
        for group in GROUPS {
            policy.groups.insert(group.to_owned(), groups(g));
        }
        for _ in 0..g.size() / 8 {
            policy.grant(
                Permission::arbitrary(g),
                Scope::arbitrary(g),
                Grantee::arbitrary(g),
            );
        }
        policy
    }
}

/// Generates an address from a small range, so that networks overlap.
fn address(g: &mut Gen) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, u8::arbitrary(g) % 2, u8::arbitrary(g) % 4)
}

fn permissions_of(policy: &Policy) -> Vec<bool> {
    let mut scopes = vec![Scope::Any];
    for bucket_type in NAMES {
        scopes.push(Scope::Type(bucket_type.to_vec()));
        let bucket = |name: &[u8]| Bucket {
            bucket_type: bucket_type.to_vec(),
            name: name.to_vec(),
        };
        scopes.extend(NAMES.map(|name| Scope::Bucket(bucket(name))));
    }
    let checks = USERS
        .iter()
        .flat_map(|user| scopes.iter().map(move |scope| (user, scope)));
    let checks = checks.flat_map(|pair| {
        Permission::ALL[..4]
            .iter()
            .map(move |permission| (pair, *permission))
    });
    checks
        .map(|((user, scope), permission)| policy.allows(user, permission, scope))
        .collect()
}

fn is_within(inner: &[bool], outer: &[bool]) -> bool {
    inner.iter().zip(outer).all(|(inner, outer)| inner <= outer)
}

cartwheel_laws::laws! {
    fn a_grant_removes_no_permission(
        policy: Policy,
        permission: Permission,
        scope: Scope,
        grantee: Grantee,
    ) -> bool {
        let mut more = policy.clone();
        more.grant(permission, scope, grantee);
        is_within(&permissions_of(&policy), &permissions_of(&more))
    }

    fn a_grant_to_all_applies_to_every_user(policy: Policy, permission: Permission, scope: Scope) -> bool {
        let mut policy = policy;
        policy.grant(permission, scope.clone(), Grantee::All);
        USERS.iter().all(|user| policy.allows(user, permission, &scope))
    }

    fn an_unknown_user_has_no_permissions(policy: Policy, permission: Permission, scope: Scope) -> bool {
        let mut policy = policy;
        policy.grant(permission, scope.clone(), Grantee::All);
        !policy.allows("mallory", permission, &scope)
    }

    fn revoking_undoes_a_grant(
        policy: Policy,
        permission: Permission,
        scope: Scope,
        grantee: Grantee,
    ) -> bool {
        let mut before = policy;
        before.revoke(permission, scope.clone(), grantee.clone());
        let mut after = before.clone();
        after.grant(permission, scope.clone(), grantee.clone());
        after.revoke(permission, scope, grantee);
        before == after
    }

    fn a_grant_for_a_type_applies_to_its_buckets(
        policy: Policy,
        permission: Permission,
        bucket: Scope,
    ) -> bool {
        let wider = |scope: &Scope| match scope {
            Scope::Bucket(bucket) => Scope::Type(bucket.bucket_type.clone()),
            _ => Scope::Any,
        };
        USERS.iter().all(|user| {
            policy.allows(user, permission, &wider(&bucket)) <= policy.allows(user, permission, &bucket)
        })
    }

    fn a_member_has_the_permissions_of_its_groups(
        policy: Policy,
        permission: Permission,
        scope: Scope,
    ) -> bool {
        let mut policy = policy;
        policy.users.entry("alice".to_owned()).or_default().groups.insert("shop".to_owned());
        policy.groups.entry("shop".to_owned()).or_default().insert("staff".to_owned());
        policy.grant(permission, scope.clone(), Grantee::Role("staff".to_owned()));
        policy.allows("alice", permission, &scope)
    }

    fn the_order_of_sources_does_not_matter(policy: Policy, host: u8) -> bool {
        let mut reversed = policy.clone();
        reversed.sources.reverse();
        let ip = IpAddr::from([10, 0, host / 4 % 2, host % 4]);
        USERS.iter().all(|user| policy.method(user, ip) == reversed.method(user, ip))
    }

    fn the_most_specific_source_decides(policy: Policy, host: u8) -> bool {
        let mut policy = policy;
        let ip = IpAddr::from([10, 0, host / 4 % 2, host % 4]);
        let own = Grantee::Role("alice".to_owned());
        policy.sources.retain(|source| source.grantee != own || source.network.prefix_len() < 32);
        policy.sources.push(Source { grantee: own, network: IpNet::from(ip), method: Method::Trust });
        policy.method("alice", ip) == Some(Method::Trust)
    }

    fn a_wider_source_changes_nothing_where_a_narrower_one_decides(policy: Policy, host: u8) -> bool {
        let ip = IpAddr::from([10, 0, host / 4 % 2, host % 4]);
        let everywhere: IpNet = "0.0.0.0/0".parse().expect("a network");
        let mut policy = policy;
        policy.sources.retain(|source| source.network != everywhere);
        let before = policy.method("alice", ip);
        policy.sources.push(Source { grantee: Grantee::All, network: everywhere, method: Method::Trust });
        policy.method("alice", ip) == before.or(Some(Method::Trust))
    }
}

#[test]
fn only_users_who_can_log_in_count_as_administrators() {
    let everywhere = ("all", "127.0.0.0/8", Method::Password);
    for (sources, has_password, expected) in [
        (&[][..], true, false),
        (&[everywhere][..], true, true),
        (&[everywhere], false, false),
        (
            &[everywhere, ("oscar", "127.0.0.0/8", Method::Certificate)],
            false,
            true,
        ),
        (&[everywhere, ("all", "127.0.0.9/32", Method::Trust)], false, true),
        // The two narrower sources cover the wider one, so it never applies.
        (
            &[
                ("all", "127.0.0.0/8", Method::Trust),
                ("all", "127.0.0.0/9", Method::Password),
                ("all", "127.128.0.0/9", Method::Password),
            ],
            false,
            false,
        ),
    ] {
        let source = |(user, network, method): &(&str, &str, Method)| Source {
            grantee: if *user == "all" {
                Grantee::All
            } else {
                Grantee::Role((*user).to_owned())
            },
            network: network.parse().expect("a network"),
            method: *method,
        };
        let mut policy = Policy {
            sources: sources.iter().map(source).collect(),
            ..Policy::default()
        };
        let password = has_password.then(|| super::hash_password("milk"));
        policy.users.insert(
            "oscar".to_owned(),
            User {
                password,
                ..User::default()
            },
        );
        policy.grant(Permission::Admin, Scope::Any, Grantee::Role("oscar".to_owned()));
        let admins = policy.admins(&Method::ALL);
        assert_eq!(admins == ["oscar"], expected, "{sources:?}, {has_password}");
    }
}

#[test]
fn a_source_for_the_user_comes_before_a_narrower_network() {
    let source = |grantee: Grantee, network: &str, method| Source {
        grantee,
        network: network.parse().expect("a network"),
        method,
    };
    let sources = vec![
        source(Grantee::All, "10.0.0.1/32", Method::Trust),
        source(Grantee::Role("alice".to_owned()), "10.0.0.0/8", Method::Password),
    ];
    let policy = Policy {
        sources,
        ..Policy::default()
    };
    let ip = |address: &str| address.parse().expect("an address");
    assert_eq!(policy.method("alice", ip("10.0.0.1")), Some(Method::Password));
    assert_eq!(policy.method("bob", ip("10.0.0.1")), Some(Method::Trust));
    assert_eq!(policy.method("bob", ip("::ffff:10.0.0.1")), Some(Method::Trust));
    assert_eq!(policy.method("bob", ip("10.0.0.2")), None);
}

impl Policy {
    /// Removes one grant. As in Riak, the same permission through a group or in a wider scope remains.
    fn revoke(&mut self, permission: Permission, scope: Scope, grantee: Grantee) {
        let key = (grantee, scope);
        if let Some(permissions) = self.grants.get_mut(&key) {
            permissions.remove(&permission);
            if permissions.is_empty() {
                self.grants.remove(&key);
            }
        }
    }
}
