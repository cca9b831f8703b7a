//! The security policy: how each user must authenticate, and what they may do.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use cartwheel_core::bucket::Bucket;
use ipnet::{IpAdd, IpNet};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::password::PasswordHash;
use cartwheel_tls::{Proof, Revocation};

/// Riak's permissions, plus `Admin`, `Monitor` and `Backup`, which are specific to Cartwheel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Permission {
    Get,
    Put,
    Delete,
    ListKeys,
    ListBuckets,
    MapReduce,
    Index,
    GetPreflist,
    GetBucket,
    SetBucket,
    GetBucketType,
    SetBucketType,
    /// Permission to view and change the cluster: everything under `/cartwheel/`.
    Admin,
    /// Permission to read the metrics, the members and their health. `Admin` includes it.
    Monitor,
    /// Permission to download backups, and to change nothing but the time of the last one.
    Backup,
}

impl Permission {
    pub const ALL: [Self; 15] = [
        Self::Get,
        Self::Put,
        Self::Delete,
        Self::ListKeys,
        Self::ListBuckets,
        Self::MapReduce,
        Self::Index,
        Self::GetPreflist,
        Self::GetBucket,
        Self::SetBucket,
        Self::GetBucketType,
        Self::SetBucketType,
        Self::Admin,
        Self::Monitor,
        Self::Backup,
    ];

    pub fn is_of_riak(self) -> bool {
        !matches!(self, Self::Admin | Self::Monitor | Self::Backup)
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "riak_kv.get",
            Self::Put => "riak_kv.put",
            Self::Delete => "riak_kv.delete",
            Self::ListKeys => "riak_kv.list_keys",
            Self::ListBuckets => "riak_kv.list_buckets",
            Self::MapReduce => "riak_kv.mapreduce",
            Self::Index => "riak_kv.index",
            Self::GetPreflist => "riak_kv.get_preflist",
            Self::GetBucket => "riak_core.get_bucket",
            Self::SetBucket => "riak_core.set_bucket",
            Self::GetBucketType => "riak_core.get_bucket_type",
            Self::SetBucketType => "riak_core.set_bucket_type",
            Self::Admin => "cartwheel.admin",
            Self::Monitor => "cartwheel.monitor",
            Self::Backup => "cartwheel.backup",
        }
    }
}

/// The wildcard for all users, and for all of Riak's permissions.
pub(super) const ALL: &str = "all";

/// The wildcard for all bucket types in grants. No bucket type may have this name.
const ANY: &str = "any";

/// Returns whether `name` is [`ANY`], ignoring case.
pub(crate) fn means_any_type(name: &str) -> bool {
    name.eq_ignore_ascii_case(ANY)
}

/// A grant that allows less than it appears to. The message explains what to write instead.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GrantMistake {
    #[error(
        "{permission} on {} allows nothing: it applies to the whole cluster; write {permission} on {ANY}",
        scope.as_written()
    )]
    ClusterWide { permission: &'static str, scope: Scope },
    #[error(
        "{permission} on {} allows nothing outside a bucket type of that name; omit the type to grant \
         it everywhere",
        scope.as_written()
    )]
    TypeNamedAny { permission: &'static str, scope: Scope },
    #[error(
        "{permission} on {} allows nothing outside a bucket type named {ANY}; write {permission} on TYPE \
         {bucket} (most buckets are of type default), or {permission} on {ANY} for all buckets",
        scope.as_written()
    )]
    BucketOfAny {
        permission: &'static str,
        scope: Scope,
        bucket: String,
    },
    #[error(
        "{permission} on {} allows nothing: it applies to a whole bucket type; write {permission} on \
         {bucket_type}",
        scope.as_written()
    )]
    TypeWide {
        permission: &'static str,
        scope: Scope,
        bucket_type: String,
    },
}

impl Permission {
    /// If granting this permission in `scope` allows less than it appears to, explains why and what to write
    /// instead.
    pub fn mistake_in(self, scope: &Scope) -> Option<GrantMistake> {
        let permission = self.name();
        let text = |name: &[u8]| String::from_utf8_lossy(name).into_owned();

        Some(match (self, scope) {
            (_, Scope::Any) => return None,
            _ if !self.is_of_riak() => GrantMistake::ClusterWide {
                permission,
                scope: scope.clone(),
            },
            (_, Scope::Type(name)) if is_any(name) => GrantMistake::TypeNamedAny {
                permission,
                scope: scope.clone(),
            },
            (_, Scope::Bucket(Bucket { bucket_type, name })) if is_any(bucket_type) => {
                GrantMistake::BucketOfAny {
                    permission,
                    scope: scope.clone(),
                    bucket: text(name),
                }
            }
            (
                Self::ListBuckets | Self::GetBucketType | Self::SetBucketType,
                Scope::Bucket(Bucket { bucket_type, .. }),
            ) => GrantMistake::TypeWide {
                permission,
                scope: scope.clone(),
                bucket_type: text(bucket_type),
            },
            _ => return None,
        })
    }
}

fn is_any(name: &[u8]) -> bool {
    std::str::from_utf8(name).is_ok_and(means_any_type)
}

#[derive(Debug, thiserror::Error)]
#[error("{name:?} is not a permission; allowed values are {}", Permission::ALL.map(Permission::name).join(", "))]
pub struct UnknownPermission {
    name: String,
}

impl FromStr for Permission {
    type Err = UnknownPermission;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = Self::ALL.into_iter().find(|permission| permission.name() == name);
        found.ok_or_else(|| UnknownPermission {
            name: name.to_owned(),
        })
    }
}

/// The users to whom a grant or a source applies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(crate) enum Grantee {
    All,
    /// A user, or all members of a group. Users and groups share one namespace.
    Role(String),
}

impl Grantee {
    fn includes(&self, user: &str) -> bool {
        match self {
            Self::All => true,
            Self::Role(name) => name == user,
        }
    }

    pub fn name(&self) -> &str {
        match self {
            Self::All => ALL,
            Self::Role(name) => name,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    /// For a grant, everywhere. For a request, no particular bucket.
    Any,
    Type(Vec<u8>),
    Bucket(Bucket),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("bucket {bucket:?} needs a type")]
pub struct MissingType {
    bucket: String,
}

impl Scope {
    /// Creates a scope that covers everything if there is no type, and all buckets of the type if there is no
    /// bucket.
    pub fn new(bucket_type: Option<&str>, bucket: Option<&str>) -> Result<Self, MissingType> {
        let bytes = |name: &str| name.as_bytes().to_vec();
        match (bucket_type.map(bytes), bucket) {
            (None, None) => Ok(Self::Any),
            (Some(bucket_type), None) => Ok(Self::Type(bucket_type)),
            (Some(bucket_type), Some(bucket)) => Ok(Self::Bucket(Bucket {
                bucket_type,
                name: bytes(bucket),
            })),
            (None, Some(bucket)) => Err(MissingType {
                bucket: bucket.to_owned(),
            }),
        }
    }

    /// Returns the names of the bucket type and of the bucket, as far as the scope has them.
    pub fn names(&self) -> (Option<String>, Option<String>) {
        let text = |name: &[u8]| Some(String::from_utf8_lossy(name).into_owned());
        match self {
            Self::Any => (None, None),
            Self::Type(name) => (text(name), None),
            Self::Bucket(Bucket { bucket_type, name }) => (text(bucket_type), text(name)),
        }
    }

    /// Formats the scope as an operator writes it in a grant: `any`, `TYPE` or `TYPE BUCKET`.
    pub fn as_written(&self) -> String {
        match self.names() {
            (None, _) => ANY.to_owned(),
            (Some(bucket_type), None) => bucket_type,
            (Some(bucket_type), Some(bucket)) => format!("{bucket_type} {bucket}"),
        }
    }

    /// Returns whether one of the two scopes lies within the other.
    pub fn overlaps(&self, other: &Self) -> bool {
        self.enclosing().contains(other) || other.enclosing().contains(self)
    }

    /// Returns the scopes whose grants apply to this scope, including itself.
    fn enclosing(&self) -> Vec<Self> {
        match self {
            Self::Any => vec![Self::Any],
            Self::Type(_) => vec![Self::Any, self.clone()],
            Self::Bucket(bucket) => {
                vec![Self::Any, Self::Type(bucket.bucket_type.clone()), self.clone()]
            }
        }
    }
}

/// Formats a scope as in Riak's messages: `TYPE/BUCKET`, `TYPE`, or an empty string for `Any`.
impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bucket_type, bucket) = self.names();
        let names: Vec<String> = bucket_type.into_iter().chain(bucket).collect();
        f.write_str(&names.join("/"))
    }
}

/// How a user authenticates. Ordered from the weakest to the strictest, which [`Policy::method`] relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Method {
    Trust,
    Password,
    /// The user presents a certificate whose common name is their user name.
    Certificate,
}

impl Method {
    pub const ALL: [Self; 3] = [Self::Trust, Self::Password, Self::Certificate];

    pub fn name(self) -> &'static str {
        match self {
            Self::Trust => "trust",
            Self::Password => "password",
            Self::Certificate => "certificate",
        }
    }
}

/// A network from which users may connect, and how they must authenticate there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    pub grantee: Grantee,
    pub network: IpNet,
    pub method: Method,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct User {
    /// `None` if the user cannot log in with a password.
    pub password: Option<PasswordHash>,
    /// A second password, which is valid as well, during a change.
    pub new_password: Option<PasswordHash>,
    pub groups: BTreeSet<String>,
}

impl User {
    pub fn passwords(&self) -> impl Iterator<Item = &PasswordHash> {
        self.new_password.iter().chain(&self.password)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Policy {
    /// `None` if this policy does not say whether security is enabled.
    pub enabled: Option<bool>,
    pub users: BTreeMap<String, User>,
    /// Each group, with the groups that it is a member of.
    pub groups: BTreeMap<String, BTreeSet<String>>,
    pub sources: Vec<Source>,
    pub grants: BTreeMap<(Grantee, Scope), BTreeSet<Permission>>,
    /// Handshakes check these too, but a connection that is open must not get another request through.
    pub revocations: Vec<Revocation>,
}

impl Policy {
    pub fn grant(&mut self, permission: Permission, scope: Scope, grantee: Grantee) {
        self.grants
            .entry((grantee, scope))
            .or_default()
            .insert(permission);
    }

    pub fn revokes(&self, proof: &Proof) -> bool {
        !self.revocations.is_empty()
            && proof
                .id()
                .is_some_and(|id| self.revocations.iter().any(|revocation| revocation.covers(&id)))
    }

    pub fn has_role(&self, name: &str) -> bool {
        self.users.contains_key(name) || self.groups.contains_key(name)
    }

    /// Combines two policies. If both define a user or group, `self` takes precedence. The sources and grants
    /// of both apply.
    pub fn merged_over(&self, other: &Self) -> Self {
        let mut merged = other.clone();
        merged.enabled = self.enabled.or(other.enabled);

        // A user and a group cannot have the same name.
        merged.groups.retain(|name, _| !self.users.contains_key(name));
        merged.users.retain(|name, _| !self.groups.contains_key(name));
        merged.users.extend(self.users.clone());
        merged.groups.extend(self.groups.clone());

        merged.sources.extend(self.sources.iter().cloned());
        for ((grantee, scope), permissions) in &self.grants {
            merged
                .grants
                .entry((grantee.clone(), scope.clone()))
                .or_default()
                .extend(permissions);
        }
        merged
    }

    /// Returns a checksum of the users, groups, sources and grants, which members of different releases
    /// compare. Omits the passwords, because two hashes of the same password differ.
    pub fn checksum(&self) -> u32 {
        let mut lines = BTreeSet::new();
        let users = self.users.iter().map(|(name, user)| (name, &user.groups));
        lines.extend(users.chain(&self.groups).map(|role| json!(role).to_string()));
        for source in &self.sources {
            lines.insert(json!([source.grantee, source.network, source.method]).to_string());
        }
        for ((grantee, scope), permissions) in &self.grants {
            for permission in permissions {
                lines.insert(json!([grantee, scope.names(), permission.name()]).to_string());
            }
        }

        crc32c::crc32c(String::from_iter(lines).as_bytes())
    }

    /// Returns the administrators who can log in from at least one address, by one of `methods`.
    pub fn admins(&self, methods: &[Method]) -> Vec<String> {
        let is_admin = |name: &&String| {
            self.allows(name, Permission::Admin, &Scope::Any) && self.can_log_in(name, methods)
        };
        self.users.keys().filter(is_admin).cloned().collect()
    }

    /// Returns whether `user` could log in from some address, given the right password or certificate.
    fn can_log_in(&self, user: &str, methods: &[Method]) -> bool {
        let has_password = self.users.get(user).is_some_and(|user| user.password.is_some());

        // The set of matching sources only changes at the first address of a network and just past its last
        // one, so trying those addresses is as good as trying all.
        let sources = self.sources.iter().filter(|source| source.grantee.includes(user));
        let mut borders = sources.flat_map(|source| match source.network {
            IpNet::V4(network) => [network.network(), network.broadcast().saturating_add(1)].map(IpAddr::V4),
            IpNet::V6(network) => [network.network(), network.broadcast().saturating_add(1)].map(IpAddr::V6),
        });
        borders.any(|address| match self.method(user, address) {
            None => false,
            Some(method) => methods.contains(&method) && (has_password || method != Method::Password),
        })
    }

    /// Returns whether `permission` is granted in `scope` to the user, to a group that they belong to
    /// directly or indirectly, or to all users.
    pub fn allows(&self, user: &str, permission: Permission, scope: &Scope) -> bool {
        if !self.users.contains_key(user) {
            return false;
        }
        if permission == Permission::Monitor && self.allows(user, Permission::Admin, scope) {
            return true;
        }

        let scopes = scope.enclosing();
        for grantee in self.roles(user) {
            for scope in &scopes {
                let granted = self.grants.get(&(grantee.clone(), scope.clone()));
                if granted.is_some_and(|permissions| permissions.contains(&permission)) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns how `user` must authenticate when connecting from `address`, or `None` if they may not connect
    /// from there.
    ///
    /// The most specific source wins: one for this user beats one for all users, and then a narrower network
    /// beats a wider one. Ties go to the stricter method.
    pub fn method(&self, user: &str, address: IpAddr) -> Option<Method> {
        // An IPv4 client on an IPv6 socket must match IPv4 networks.
        let address = address.to_canonical();
        let matching = self
            .sources
            .iter()
            .filter(|source| source.network.contains(&address) && source.grantee.includes(user));

        let most_specific = matching.max_by_key(|source| {
            (
                source.grantee != Grantee::All,
                source.network.prefix_len(),
                source.method,
            )
        });
        most_specific.map(|source| source.method)
    }

    /// Returns the user or group `name`, all its direct and indirect groups, and `All`.
    pub fn roles(&self, name: &str) -> BTreeSet<Grantee> {
        let mut roles = BTreeSet::from([Grantee::All, Grantee::Role(name.to_owned())]);
        let direct_groups = self
            .users
            .get(name)
            .map(|user| &user.groups)
            .or(self.groups.get(name));
        let mut groups_left: Vec<&String> = direct_groups.into_iter().flatten().collect();

        // Groups can be members of each other, so each is expanded only once.
        while let Some(group) = groups_left.pop() {
            if roles.insert(Grantee::Role(group.clone())) {
                groups_left.extend(self.groups.get(group).into_iter().flatten());
            }
        }
        roles
    }
}
