//! Authentication of clients before the API serves them, and authorization of their requests.
//!
//! Checking a password is deliberately slow, and [`PasswordChecks`] limits the number of checks. The gate
//! therefore caches successful checks, keyed by an HMAC that only this process can compute. A client that
//! sends its password with every request only waits for the first check.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Weak};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cartwheel_riak::http::Refusal;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use parking_lot::Mutex;
use ring::hmac;

use super::access::Access;
use super::audience::Audience;
use super::checks::{PasswordChecks, QueueSlot, QueuedCheck};
use super::file::{SecurityFileError, read};
use super::password::{PasswordHash, PasswordId};
use super::policy::{Method, Permission, Policy, Scope, User};
use super::required_permissions::Requirement;
use super::safeguards::{Ports, Safeguards};
use super::shared::SharedPolicy;
use super::user_certificates::UserCertificates;
use cartwheel_runtime::FileError;
use cartwheel_runtime::random;
use cartwheel_runtime::reload::ReloadedFiles;
use cartwheel_tls::Proof;

const REMEMBERED_PASSWORDS_MAX: usize = 1024;

/// Where a client connects from, and what TLS has established about it.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub address: IpAddr,
    pub proof: Proof,
}

/// A rejected request: the error for the client, and the reason for the log.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Denial {
    pub refusal: Refusal,
    pub reason: DenialReason,
}

impl Denial {
    pub fn unauthenticated(reason: DenialReason) -> Self {
        Self {
            refusal: Refusal::Unauthenticated,
            reason,
        }
    }

    fn forbidden(reason: DenialReason) -> Self {
        Self {
            refusal: Refusal::Forbidden(format!("{reason}\n")),
            reason,
        }
    }
}

/// Why a login or a request was rejected. Why a login has failed is only for the log.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DenialReason {
    #[error(
        "security is off, so this node serves only loopback addresses; turn security on \
         (docs/operate/users.md), or set `insecure = true` in the node's configuration to serve anybody"
    )]
    OtherMachine,
    #[error(
        "security is off, and the host {host:?} is not in this node's configuration; use an IP address or \
         localhost, or add an origin such as \"http://NAME:PORT\" to `web_origins` and restart the node"
    )]
    UnknownHost { host: String },
    #[error("security is on, and this connection has no TLS")]
    NoTls,
    #[error("no credentials")]
    NoCredentials,
    #[error("the credentials are not HTTP Basic")]
    NotBasic,
    /// The password was not checked, so this is not a failed login.
    #[error("too many passwords wait for their check")]
    TooManyChecks,
    #[error("this node has not received the cluster's users yet")]
    UsersAwaited,
    /// The name is not logged, because it may be a password that was typed in its place.
    #[error("unknown user name")]
    UnknownUser,
    #[error("no source admits user {user:?} from {address}")]
    NoSource { user: String, address: IpAddr },
    #[error("user {user:?} needs a certificate, but sent none")]
    NoCertificate { user: String },
    #[error("user {user:?} presented a certificate for {proven:?}")]
    WrongCertificate { user: String, proven: String },
    #[error("user {user:?} presented a certificate that is revoked")]
    RevokedCertificate { user: String },
    #[error("user {user:?} has no password")]
    NoPassword { user: String },
    #[error("wrong password for user {user:?}")]
    WrongPassword { user: String },

    #[error("security was turned on after this request had started")]
    SecurityTurnedOn,
    #[error("user {user:?} no longer exists")]
    UserDeleted { user: String },
    #[error("no source admits user {user:?} from {address} any more")]
    SourceDeleted { user: String, address: IpAddr },
    #[error("user {user:?} now needs a certificate, and has not presented its own")]
    CertificateNowRequired { user: String },
    #[error("the password of user {user:?} has changed since the login")]
    PasswordChanged { user: String },

    #[error(
        "Permission denied: User '{user}' does not have '{}'{}",
        permission.name(),
        match scope.to_string() {
            scope if scope.is_empty() => scope,
            scope => format!(" on {scope}"),
        }
    )]
    NotGranted {
        user: String,
        permission: Permission,
        scope: Box<Scope>,
    },
    #[error("the request's origin is not in web_origins: {page:?}")]
    WebOrigin { page: String },
}

#[derive(Debug)]
pub(crate) enum Principal {
    /// Security is disabled, so the client may do anything.
    Anybody,
    /// `policy` is the one in effect when the login was last checked.
    User {
        name: String,
        /// The password that matched, if the user needed one.
        password: Option<PasswordId>,
        policy: Arc<Policy>,
    },
}

/// A user who has logged in on a connection. Records how they did, so that the node can later check whether
/// the same login would still succeed.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    name: String,
    password: Option<PasswordId>,
    /// The policy that this login was last checked against. Weak, so that old policies can be freed.
    checked_policy: Weak<Policy>,
}

/// The cached result of merging two policies, which is valid until either is replaced.
struct MergedPolicy {
    file: Arc<Policy>,
    shared: Arc<Policy>,
    policy: Arc<Policy>,
}

pub(crate) struct Gate {
    pub file: Option<Arc<ReloadedFiles<Policy, SecurityFileError>>>,
    pub shared: SharedPolicy,
    pub audience: Audience,
    pub ports: Ports,
    pub user_certificates: UserCertificates,
    merged: Mutex<Option<MergedPolicy>>,
    checks: PasswordChecks,
    hmac_key: hmac::Key,
    remembered_passwords: Arc<RememberedPasswords>,
    /// A hash that no password matches, checked when a login is bound to fail for another reason, such as an
    /// unknown name. All failures then take equally long, so a client cannot discover which names exist.
    dummy_hash: PasswordHash,
}

impl Gate {
    pub fn open(file: Option<&Path>) -> Result<Self, FileError<SecurityFileError>> {
        let open = |path: &Path| {
            ReloadedFiles::open("users and grants", vec![path.to_owned()], |files, _| {
                read(&files[0])
            })
        };
        Ok(Self {
            file: file.map(open).transpose()?,
            shared: SharedPolicy::default(),
            audience: Audience::default(),
            ports: Ports::default(),
            user_certificates: UserCertificates::default(),
            merged: Mutex::default(),
            checks: PasswordChecks::new(),
            hmac_key: hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()),
            remembered_passwords: Arc::default(),
            dummy_hash: PasswordHash::dummy(),
        })
    }

    /// Returns the policy in effect: that of the file, if there is one, merged over the cluster's.
    pub fn policy(&self) -> Arc<Policy> {
        let shared = self.shared.load();
        let Some(file) = self.file.as_ref().map(|file| file.present()) else {
            return shared;
        };

        let mut merged = self.merged.lock();
        if let Some(merged) = merged.as_ref()
            && Arc::ptr_eq(&merged.file, &file)
            && Arc::ptr_eq(&merged.shared, &shared)
        {
            return Arc::clone(&merged.policy);
        }

        let policy = Arc::new(file.merged_over(&shared));
        *merged = Some(MergedPolicy {
            file,
            shared,
            policy: Arc::clone(&policy),
        });
        policy
    }

    pub fn safeguards(&self) -> Safeguards {
        Safeguards {
            ports: self.ports.clone(),
            file: self.file.as_ref().map(|file| file.present()).unwrap_or_default(),
            is_on: self.is_on(),
            certificates: BTreeMap::new(),
        }
    }

    /// Authenticates an HTTP request.
    pub async fn admit(&self, origin: &Origin, headers: &HeaderMap) -> Result<Principal, Denial> {
        let Some(policy) = self.active_policy() else {
            self.check_host(origin, headers)?;
            return self.admit_without_login(origin);
        };
        if origin.proof == Proof::NoTls {
            return Err(Denial {
                refusal: Refusal::TlsRequired,
                reason: DenialReason::NoTls,
            });
        }

        match self.identify(&policy, origin, headers).await {
            Ok((name, password)) => Ok(Principal::User {
                name,
                password,
                policy,
            }),
            Err(reason @ DenialReason::TooManyChecks) => Err(Denial {
                refusal: Refusal::TooManyPasswordChecks,
                reason,
            }),
            Err(reason @ DenialReason::UsersAwaited) => Err(Denial {
                refusal: Refusal::UsersAwaited,
                reason,
            }),
            Err(reason) => Err(Denial::unauthenticated(reason)),
        }
    }

    /// Admits a client while security is off, if it is in the node's audience.
    pub fn admit_without_login(&self, origin: &Origin) -> Result<Principal, Denial> {
        if self.audience.includes(origin.address) {
            return Ok(Principal::Anybody);
        }

        // The cluster's users may still arrive, or have just done so. The client should then try again.
        if self.shared.is_awaited() || self.is_on() {
            return Err(Denial {
                refusal: Refusal::UsersAwaited,
                reason: DenialReason::UsersAwaited,
            });
        }
        Err(Denial::forbidden(DenialReason::OtherMachine))
    }

    fn check_host(&self, origin: &Origin, headers: &HeaderMap) -> Result<(), Denial> {
        // With TLS, a browser checks the name itself. Another machine is refused whatever name it uses.
        if origin.proof != Proof::NoTls || !self.audience.includes(origin.address) {
            return Ok(());
        }
        match self.audience.unknown_host(headers) {
            Some(host) => Err(Denial::forbidden(DenialReason::UnknownHost { host })),
            None => Ok(()),
        }
    }

    /// Returns whether a client at `address` needs no login.
    pub fn is_open_to(&self, address: IpAddr) -> bool {
        !self.is_on() && self.audience.includes(address)
    }

    pub fn is_on(&self) -> bool {
        self.active_policy().is_some()
    }

    fn active_policy(&self) -> Option<Arc<Policy>> {
        let policy = self.policy();
        if policy.enabled == Some(true) {
            Some(policy)
        } else {
            None
        }
    }

    /// Logs a user in. The connection's client certificate can stand in for `password`.
    pub async fn log_in(&self, origin: &Origin, name: &str, password: &str) -> Result<Login, DenialReason> {
        // Security is disabled, so the client has proven nothing. It has to log in again if security is
        // enabled later.
        let Some(policy) = self.active_policy() else {
            return Ok(Login {
                name: name.to_owned(),
                password: None,
                checked_policy: Weak::new(),
            });
        };

        let (name, password) = self
            .authenticate(&policy, origin, name.to_owned(), password.to_owned())
            .await?;
        Ok(Login {
            name,
            password,
            checked_policy: Arc::downgrade(&policy),
        })
    }

    /// Returns the principal for an earlier login, with its current permissions. The login is only rechecked
    /// if the policy has changed.
    pub fn principal(&self, origin: &Origin, login: &mut Login) -> Result<Principal, DenialReason> {
        let Some(policy) = self.active_policy() else {
            return self.admit_without_login(origin).map_err(|denial| denial.reason);
        };

        // The weak reference keeps the old policy's allocation alive, so a new policy cannot have the same
        // address.
        if !std::ptr::eq(login.checked_policy.as_ptr(), Arc::as_ptr(&policy)) {
            login.check_again(&policy, origin)?;
            login.checked_policy = Arc::downgrade(&policy);
        }
        Ok(Principal::User {
            name: login.name.clone(),
            password: login.password,
            policy,
        })
    }

    /// Authenticates the user named in the `Authorization` header or, without one, in the client certificate.
    async fn identify(
        &self,
        policy: &Policy,
        origin: &Origin,
        headers: &HeaderMap,
    ) -> Result<(String, Option<PasswordId>), DenialReason> {
        let (name, password) = match headers.get(AUTHORIZATION) {
            Some(header) => parse_basic(header.as_bytes()).ok_or(DenialReason::NotBasic)?,
            None => {
                let name = origin.proof.common_name().ok_or(DenialReason::NoCredentials)?;
                (name.to_owned(), String::new())
            }
        };
        self.authenticate(policy, origin, name, password).await
    }

    async fn authenticate(
        &self,
        policy: &Policy,
        origin: &Origin,
        name: String,
        password: String,
    ) -> Result<(String, Option<PasswordId>), DenialReason> {
        // Read this first, because the users can arrive while the password is checked.
        let is_awaited = self.shared.is_awaited();
        match self.check_credentials(policy, origin, name, password).await {
            Err(_) if is_awaited => Err(DenialReason::UsersAwaited),
            result => result,
        }
    }

    async fn check_credentials(
        &self,
        policy: &Policy,
        origin: &Origin,
        name: String,
        password: String,
    ) -> Result<(String, Option<PasswordId>), DenialReason> {
        let address = origin.address;
        let mut checks = 0;
        let reason = match user_with_password(policy, origin, &name) {
            Ok(None) => {
                if let Proof::Certificate { expires, .. } = origin.proof
                    && policy.method(&name, address) == Some(Method::Certificate)
                {
                    self.user_certificates.on_login(&name, address, expires);
                }
                return Ok((name, None));
            }
            Ok(Some(user)) => {
                if let Some(id) = self.find_password(address, &name, &password, user).await? {
                    return Ok((name, Some(id)));
                }
                checks = user.passwords().count();
                DenialReason::WrongPassword { user: name.clone() }
            }
            Err(reason) => reason,
        };

        // All failures take equally many checks, so that the delay does not reveal which names exist.
        let checks_max = policy
            .users
            .values()
            .map(|user| user.passwords().count())
            .fold(1, usize::max);
        for _ in checks..checks_max {
            let dummy = self.dummy_hash_for(policy, &name);
            self.check_password(address, &name, &password, &dummy).await?;
        }
        Err(reason)
    }

    /// Returns which of the passwords of `user` is `password`.
    async fn find_password(
        &self,
        address: IpAddr,
        name: &str,
        password: &str,
        user: &User,
    ) -> Result<Option<PasswordId>, DenialReason> {
        // Failed checks are not cached, so the old password would always wait for a check of the new.
        if user.new_password.is_some()
            && let Some(old) = &user.password
            && self
                .remembered_passwords
                .contains(&self.code(name, password, old))
        {
            return Ok(Some(old.id()));
        }

        for hash in user.passwords() {
            if self.check_password(address, name, password, hash).await? {
                return Ok(Some(hash.id()));
            }
        }
        Ok(None)
    }

    /// Returns the key of a check in the cache. It covers the hash, so that a cached success does not survive a
    /// change of the password.
    fn code(&self, name: &str, password: &str, hash: &PasswordHash) -> Vec<u8> {
        let mut context = hmac::Context::with_key(&self.hmac_key);
        for part in [name, "\0", password] {
            context.update(part.as_bytes());
        }
        hash.add_to(&mut context);
        context.sign().as_ref().to_vec()
    }

    /// Returns a hash that no password matches, for a login that is bound to fail.
    ///
    /// Hashes can differ in their iteration counts, so the dummy takes the count of some real user. A given
    /// name always gets the same count, so trying it repeatedly does not reveal that it does not exist.
    fn dummy_hash_for(&self, policy: &Policy, name: &str) -> PasswordHash {
        let seed = hmac::sign(&self.hmac_key, name.as_bytes());
        let seed = seed
            .as_ref()
            .first_chunk()
            .map_or(0, |bytes| usize::from_le_bytes(*bytes));

        let hashes = || policy.users.values().filter_map(|user| user.password.as_ref());
        let template = seed
            .checked_rem(hashes().count())
            .and_then(|seed| hashes().nth(seed));
        match template {
            Some(hash) => self.dummy_hash.with_cost_of(hash),
            None => self.dummy_hash.clone(),
        }
    }

    /// Returns whether `password` matches `hash`, using a cached or concurrent check if there is one.
    async fn check_password(
        &self,
        address: IpAddr,
        name: &str,
        password: &str,
        hash: &PasswordHash,
    ) -> Result<bool, DenialReason> {
        let code = self.code(name, password, hash);
        loop {
            if self.remembered_passwords.contains(&code) {
                return Ok(true);
            }
            let Some(check) = self.checks.enqueue(address, &code) else {
                return Err(DenialReason::TooManyChecks);
            };
            match check {
                QueuedCheck::New(queue_slot) => {
                    return Ok(self.run_check(queue_slot, code, password, hash).await);
                }
                QueuedCheck::Shared(mut result) => {
                    let result = result.wait_for(Option::is_some).await.map(|result| *result);
                    // There is no result if the client that queued the check disconnected before it started.
                    if let Ok(Some(is_correct)) = result {
                        return Ok(is_correct);
                    }
                }
            }
        }
    }

    async fn run_check(
        &self,
        queue_slot: QueueSlot,
        code: Vec<u8>,
        password: &str,
        hash: &PasswordHash,
    ) -> bool {
        let Some(running) = self.checks.start(&queue_slot).await else {
            return false;
        };
        // An identical check may have finished just before this one was queued.
        if self.remembered_passwords.contains(&code) {
            return true;
        }

        let hash = hash.clone();
        let password = password.to_owned();
        let remembered_passwords = Arc::clone(&self.remembered_passwords);
        // If the client disconnects, the check continues on its thread, and keeps its queue slot until it
        // finishes.
        let work = move || {
            let _running = running;
            let is_correct = hash.matches(&password);
            if is_correct {
                remembered_passwords.insert(code);
            }
            queue_slot.finish(is_correct);
            is_correct
        };
        cartwheel_runtime::blocking(work).await
    }
}

/// The HMACs of credentials that were found to be correct. The set is cleared when it is full.
#[derive(Default)]
struct RememberedPasswords(Mutex<BTreeSet<Vec<u8>>>);

impl RememberedPasswords {
    fn contains(&self, code: &[u8]) -> bool {
        self.0.lock().contains(code)
    }

    fn insert(&self, code: Vec<u8>) {
        let mut codes = self.0.lock();
        if codes.len() >= REMEMBERED_PASSWORDS_MAX {
            codes.clear();
        }
        codes.insert(code);
    }
}

impl Login {
    /// Returns `None` if security is disabled.
    pub fn of(principal: &Principal) -> Option<Self> {
        let Principal::User {
            name,
            password,
            policy,
        } = principal
        else {
            return None;
        };
        Some(Self {
            name: name.clone(),
            password: *password,
            checked_policy: Arc::downgrade(policy),
        })
    }

    pub fn is_of(&self, principal: &Principal) -> bool {
        matches!(principal, Principal::User { name, password, .. } if *name == self.name && *password == self.password)
    }

    /// Checks that the same login would succeed under `policy`, without hashing the password again.
    fn check_again(&self, policy: &Policy, origin: &Origin) -> Result<(), DenialReason> {
        let Self { name, password, .. } = self;
        let user = policy
            .users
            .get(name)
            .ok_or_else(|| DenialReason::UserDeleted { user: name.clone() })?;

        let address = origin.address;
        match policy.method(name, address) {
            _ if policy.revokes(&origin.proof) => {
                Err(DenialReason::RevokedCertificate { user: name.clone() })
            }
            None => Err(DenialReason::SourceDeleted {
                user: name.clone(),
                address,
            }),
            Some(Method::Trust) => Ok(()),
            Some(Method::Certificate) if origin.proof.common_name() == Some(name) => Ok(()),
            Some(Method::Certificate) => Err(DenialReason::CertificateNowRequired { user: name.clone() }),
            Some(Method::Password) if user.passwords().any(|hash| Some(hash.id()) == *password) => Ok(()),
            Some(Method::Password) => Err(DenialReason::PasswordChanged { user: name.clone() }),
        }
    }
}

impl Principal {
    /// Checks that the principal has the required permissions. The error reports the first missing one.
    pub fn authorize(&self, Access { action, scope }: &Access) -> Result<(), Denial> {
        match action.requirement() {
            Requirement::Everybody | Requirement::Users => Ok(()),
            Requirement::GrantedOrBackup(_) if self.check_permission(Permission::Backup, scope).is_ok() => {
                Ok(())
            }
            Requirement::Granted(permissions) | Requirement::GrantedOrBackup(permissions) => {
                for permission in permissions {
                    self.check_permission(*permission, scope)?;
                }
                Ok(())
            }
        }
    }

    fn check_permission(&self, permission: Permission, scope: &Scope) -> Result<(), Denial> {
        let Self::User { name, policy, .. } = self else {
            return Ok(());
        };
        if policy.allows(name, permission, scope) {
            return Ok(());
        }

        let reason = DenialReason::NotGranted {
            user: name.clone(),
            permission,
            scope: Box::new(scope.clone()),
        };
        Err(Denial {
            refusal: Refusal::Forbidden(reason.to_string()),
            reason,
        })
    }
}

/// Returns the user `name`, whose password must be checked, or `None` if no password is needed. Fails if no
/// password would be accepted.
fn user_with_password<'a>(
    policy: &'a Policy,
    origin: &Origin,
    name: &str,
) -> Result<Option<&'a User>, DenialReason> {
    let user = policy.users.get(name).ok_or(DenialReason::UnknownUser)?;

    let Origin { address, proof } = origin;
    match policy.method(name, *address) {
        _ if policy.revokes(proof) => Err(DenialReason::RevokedCertificate {
            user: name.to_owned(),
        }),
        None => Err(DenialReason::NoSource {
            user: name.to_owned(),
            address: *address,
        }),
        Some(Method::Trust) => Ok(None),
        Some(Method::Certificate) => match proof.common_name() {
            Some(proven) if proven == name => Ok(None),
            Some(other) => Err(DenialReason::WrongCertificate {
                user: name.to_owned(),
                proven: other.to_owned(),
            }),
            None => Err(DenialReason::NoCertificate {
                user: name.to_owned(),
            }),
        },
        Some(Method::Password) if user.password.is_some() => Ok(Some(user)),
        Some(Method::Password) => Err(DenialReason::NoPassword {
            user: name.to_owned(),
        }),
    }
}

fn parse_basic(header: &[u8]) -> Option<(String, String)> {
    let text = std::str::from_utf8(header).ok()?;
    let (scheme, credentials) = text.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }

    let credentials = STANDARD.decode(credentials.trim()).ok()?;
    let credentials = String::from_utf8(credentials).ok()?;
    let (name, password) = credentials.split_once(':')?;
    Some((name.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests;
