//! What a campaign has learned about its program.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::program::Warning;

/// A fact that stays true once any copy of the program has shown it.
#[derive(Default)]
pub struct Flag(AtomicBool);

impl Flag {
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Default)]
pub struct Habits {
    /// The first reason why the program cannot be simulated.
    pub breakdown: OnceLock<String>,
    /// What the program did that lockstep does not allow.
    pub out_of_step: OnceLock<&'static str>,
    /// A visit other than the setup and the check has sent a request.
    pub has_contact: Flag,
    /// One run has used the ports of several clients.
    pub uses_several_ports: Flag,
    /// A visit has used the port of another's client.
    pub shares_ports: Flag,
    /// A crashed visit has retried until it was reconnected.
    pub outlasts_crashes: Flag,
    /// The program keeps state across `reset`.
    pub needs_isolation: Flag,
    /// A program of version 1 hangs or exits after a closed connection.
    pub needs_responses: Flag,
    /// The first `fail` with which a program of version 1 has reacted to a closed connection.
    pub excused_failure: OnceLock<String>,
    /// The first `error` of a visit without a failed request, after those of other visits had failed.
    pub error_without_request: OnceLock<String>,
    /// The first request for something that only a real node has.
    pub unsimulated: OnceLock<String>,
}

impl Habits {
    /// Returns whether a port tells who sent a request.
    pub fn uses_own_ports(&self) -> bool {
        self.uses_several_ports.is_set() && !self.shares_ports.is_set()
    }

    /// Returns whether the failed requests of one visit may keep others from sending theirs.
    pub fn may_share_circuit_breaker(&self) -> bool {
        let has_shared_state = self.out_of_step.get().is_some() || self.error_without_request.get().is_some();
        has_shared_state && !self.uses_own_ports()
    }

    pub fn warnings(&self) -> Vec<Warning> {
        let mut warnings = Vec::new();
        let mut warn = |label, text| warnings.push(Warning { label, text });
        let advice = "Report it with `error`, and say `version 2`";

        if self.needs_responses.is_set() {
            warn(
                "UNTESTED",
                format!(
                    "the program hangs or exits after a closed connection, so it got timeouts instead. {advice}"
                ),
            );
        }
        if let Some(failure) = self.excused_failure.get() {
            warn(
                "EXCUSED",
                format!("version 1 may fail on a closed connection, and did: {failure}. {advice}"),
            );
        }
        if let Some(error) = self.error_without_request.get() {
            warn(
                "EXCUSED",
                format!("visits gave up after the requests of others had failed: {error}"),
            );
        }
        if self.outlasts_crashes.is_set() {
            let text = "a visit that retries 32 times cannot crash. To test crashes, let it give up sooner";
            warn("UNTESTED", text.into());
        }
        if let Some(path) = self.unsimulated.get() {
            warn(
                "UNTESTED",
                format!("only real nodes serve {path}, so the program got a 501"),
            );
        }
        warnings
    }
}
