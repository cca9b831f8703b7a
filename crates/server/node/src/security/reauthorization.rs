//! Repeated permission checks during a long request, because users and grants may be removed while it runs.

use std::sync::Arc;

use super::access::Access;
use super::gate::{Denial, DenialReason, Gate, Login, Origin, Principal};

/// A check that a user still has permission for one action. The code that runs the action calls
/// [`check`](Self::check) before each part.
pub(crate) struct Reauthorization {
    gate: Arc<Gate>,
    origin: Origin,
    /// `None` if security was disabled when the request started.
    login: Option<Login>,
    access: Access,
}

impl Reauthorization {
    /// `principal` must be connected from `origin`, and currently have the permission.
    pub fn new(gate: &Arc<Gate>, origin: &Origin, principal: &Principal, access: Access) -> Self {
        Self {
            gate: Arc::clone(gate),
            origin: origin.clone(),
            login: Login::of(principal),
            access,
        }
    }

    /// Checks that the user could still log in and still has the permission.
    pub fn check(&mut self) -> Result<(), Denial> {
        match &mut self.login {
            Some(login) => {
                let principal = self
                    .gate
                    .principal(&self.origin, login)
                    .map_err(Denial::unauthenticated)?;
                principal.authorize(&self.access)
            }
            None if self.gate.is_on() => Err(Denial::unauthenticated(DenialReason::SecurityTurnedOn)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
