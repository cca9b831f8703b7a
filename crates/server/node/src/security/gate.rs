//! Authentication of clients before the API serves them, and authorization of their requests.
//!
//! Checking a password is deliberately slow, and [`PasswordChecks`] limits the number of checks. The gate
//! therefore caches successful checks, keyed by an HMAC that only this process can compute. A client that
//! sends its password with every request only waits for the first check.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cartwheel_riak::http::Refusal;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use ring::hmac;

use super::access::Access;
use super::checks::{PasswordChecks, QueueSlot, QueuedCheck};
use super::file::{SecurityFileError, read};
use super::password::PasswordHash;
use super::policy::{Method, Permission, Policy, Scope};
use super::required_permissions::Requirement;
use super::shared::SharedPolicy;
use crate::config::reload::ReloadedFiles;
use crate::error::FileError;
use crate::runtime::random;
use crate::tls::Proof;
use crate::util::sync::lock;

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
}

/// Why a login or a request was rejected. Clients are only shown `NotGranted`, and the rest is for the log.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DenialReason {
    #[error("security is on, and this connection has no TLS")]
    NoTls,
    #[error("no credentials")]
    NoCredentials,
    #[error("the credentials are not HTTP Basic")]
    NotBasic,
    /// The password was not checked, so this is not a failed login.
    #[error("too many passwords wait for their check")]
    TooManyChecks,
    #[error("unknown user {user:?}")]
    UnknownUser { user: String },
    #[error("no source admits user {user:?} from {address}")]
    NoSource { user: String, address: IpAddr },
    #[error("user {user:?} needs a certificate, but sent none")]
    NoCertificate { user: String },
    #[error("user {user:?} presented a certificate for {proven:?}")]
    WrongCertificate { user: String, proven: String },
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
    User { name: String, policy: Arc<Policy> },
}

/// A user who has logged in on a connection. Records how they did, so that the node can later check whether
/// the same login would still succeed.
#[derive(Debug)]
pub(crate) struct Login {
    name: String,
    /// The hash that the password matched, if the user needed one.
    password: Option<PasswordHash>,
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

        let mut merged = lock(&self.merged);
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

    /// Authenticates an HTTP request.
    pub async fn admit(&self, origin: &Origin, headers: &HeaderMap) -> Result<Principal, Denial> {
        let Some(policy) = self.active_policy() else {
            return Ok(Principal::Anybody);
        };
        if origin.proof == Proof::NoTls {
            return Err(Denial {
                refusal: Refusal::TlsRequired,
                reason: DenialReason::NoTls,
            });
        }

        match self.identify(&policy, origin, headers).await {
            Ok(name) => Ok(Principal::User { name, policy }),
            Err(reason @ DenialReason::TooManyChecks) => Err(Denial {
                refusal: Refusal::TooManyPasswordChecks,
                reason,
            }),
            Err(reason) => Err(Denial::unauthenticated(reason)),
        }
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

        let name = self
            .authenticate(&policy, origin, name.to_owned(), password.to_owned())
            .await?;
        Ok(Login::new(&policy, origin, name))
    }

    /// Returns the principal for an earlier login, with its current permissions. The login is only rechecked
    /// if the policy has changed.
    pub fn principal(&self, origin: &Origin, login: &mut Login) -> Result<Principal, DenialReason> {
        let Some(policy) = self.active_policy() else {
            return Ok(Principal::Anybody);
        };

        // The weak reference keeps the old policy's allocation alive, so a new policy cannot have the same
        // address.
        if !std::ptr::eq(login.checked_policy.as_ptr(), Arc::as_ptr(&policy)) {
            login.check_again(&policy, origin)?;
            login.checked_policy = Arc::downgrade(&policy);
        }
        Ok(Principal::User {
            name: login.name.clone(),
            policy,
        })
    }

    /// Authenticates the user named in the `Authorization` header or, without one, in the client certificate.
    async fn identify(
        &self,
        policy: &Policy,
        origin: &Origin,
        headers: &HeaderMap,
    ) -> Result<String, DenialReason> {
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
    ) -> Result<String, DenialReason> {
        let address = origin.address;
        match required_hash(policy, origin, &name) {
            Ok(None) => Ok(name),
            Ok(Some(hash)) => {
                if self.check_password(address, &name, &password, hash).await? {
                    Ok(name)
                } else {
                    Err(DenialReason::WrongPassword { user: name })
                }
            }
            Err(reason) => {
                // Take as long as for a wrong password, so that the delay does not reveal which names exist.
                let dummy = self.dummy_hash_for(policy, &name);
                self.check_password(address, &name, &password, &dummy).await?;
                Err(reason)
            }
        }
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
        // The code covers the hash, so a cached success does not survive a change of the password.
        let text = format!("{name}\0{password}\0{hash}");
        let code = hmac::sign(&self.hmac_key, text.as_bytes()).as_ref().to_vec();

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
        crate::runtime::blocking(work).await.unwrap_or(false)
    }
}

/// The HMACs of credentials that were found to be correct. The set is cleared when it is full.
#[derive(Default)]
struct RememberedPasswords(Mutex<BTreeSet<Vec<u8>>>);

impl RememberedPasswords {
    fn contains(&self, code: &[u8]) -> bool {
        lock(&self.0).contains(code)
    }

    fn insert(&self, code: Vec<u8>) {
        let mut codes = lock(&self.0);
        if codes.len() >= REMEMBERED_PASSWORDS_MAX {
            codes.clear();
        }
        codes.insert(code);
    }
}

impl Login {
    pub(super) fn new(policy: &Arc<Policy>, origin: &Origin, name: String) -> Self {
        let password = match policy.method(&name, origin.address) {
            Some(Method::Password) => policy.users.get(&name).and_then(|user| user.password.clone()),
            Some(Method::Trust | Method::Certificate) | None => None,
        };
        Self {
            name,
            password,
            checked_policy: Arc::downgrade(policy),
        }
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
            None => Err(DenialReason::SourceDeleted {
                user: name.clone(),
                address,
            }),
            Some(Method::Trust) => Ok(()),
            Some(Method::Certificate) if origin.proof.common_name() == Some(name) => Ok(()),
            Some(Method::Certificate) => Err(DenialReason::CertificateNowRequired { user: name.clone() }),
            Some(Method::Password) if password.is_some() && *password == user.password => Ok(()),
            Some(Method::Password) => Err(DenialReason::PasswordChanged { user: name.clone() }),
        }
    }
}

impl Principal {
    /// Checks that the principal has the required permissions. The error reports the first missing one.
    pub fn authorize(&self, Access { action, scope }: &Access) -> Result<(), Denial> {
        match action.requirement() {
            Requirement::Everybody | Requirement::Users => Ok(()),
            Requirement::Granted(permissions) => {
                for permission in permissions {
                    self.check_permission(*permission, scope)?;
                }
                Ok(())
            }
        }
    }

    fn check_permission(&self, permission: Permission, scope: &Scope) -> Result<(), Denial> {
        let Self::User { name, policy } = self else {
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

/// Returns the hash that the password for `name` must match, or `None` if no password is needed. Fails if no
/// password would be accepted.
fn required_hash<'a>(
    policy: &'a Policy,
    origin: &Origin,
    name: &str,
) -> Result<Option<&'a PasswordHash>, DenialReason> {
    let user = policy.users.get(name).ok_or_else(|| DenialReason::UnknownUser {
        user: name.to_owned(),
    })?;

    let Origin { address, proof } = origin;
    match policy.method(name, *address) {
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
        Some(Method::Password) => match &user.password {
            Some(hash) => Ok(Some(hash)),
            None => Err(DenialReason::NoPassword {
                user: name.to_owned(),
            }),
        },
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
mod tests {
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
            (&local, Some("mallory:milk"), 401, "unknown user \"mallory\""),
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
            tokio::spawn(async move { authenticate(&gate, &local, Some("alice:milk")).await })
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
}
