//! The first step that an operator should take for each failed check and each kind of refused request.

use cartwheel_riak::ErrorCode;
use serde::Serialize;

use super::supervisor::Supervisor;
use crate::health::Check;

#[derive(Clone, Debug, Serialize)]
pub(super) struct Advice {
    /// Commands are in backticks.
    step: String,
    /// The section of the manual that has the remaining steps.
    manual: String,
}

impl Advice {
    pub fn new(step: impl Into<String>, section: &str) -> Self {
        Self {
            step: step.into(),
            manual: format!("docs/operate/{section}"),
        }
    }

    pub fn incident(step: impl Into<String>, alert: &str) -> Self {
        Self::new(step, &format!("incidents.md#{}", alert.to_lowercase()))
    }

    pub fn for_check(check: Check, supervisor: Supervisor) -> Self {
        let log = supervisor.log();
        let (alert, step) = match check {
            Check::NotServing => (
                "CartwheelNodeNotServing",
                &*format!("Send clients to other nodes, and read its log{log}."),
            ),
            Check::NoQuorum => (
                "CartwheelNoQuorum",
                "Start the members that do not answer. If their own status pages open, this node is cut off: \
                 send clients to them, and check the network to their peer ports. Do not remove members to \
                 regain a quorum, unless their disks are gone for good.",
            ),
            Check::DiskHung => (
                "CartwheelDiskHangs",
                "Look for errors of the disk or its mount: `dmesg`.",
            ),
            Check::DiskFailing => (
                "CartwheelStoreRefuses",
                "Read its log and `dmesg`. If the disk is broken, replace the node.",
            ),
            Check::DiskFull => ("CartwheelStoreRefuses", MORE_SPACE),
            Check::DiskNearlyFull => ("CartwheelDiskFills", MORE_SPACE),
            Check::ClockOff => (
                "CartwheelClocksDisagree",
                "Check the time service of its machine, such as with `timedatectl`.",
            ),
            Check::CatchingUp => (
                "CartwheelCatchesUp",
                "Stop no other node until `cartwheel cluster transfers --watch` has finished.",
            ),
            Check::CertificateInvalid => (
                "CartwheelCertificateInvalid",
                "Check its clock. If that is right, renew the certificate.",
            ),
            Check::CertificateExpiring => ("CartwheelCertificateExpires", "Renew the certificate."),
            Check::ReloadFailed => ("CartwheelReloadFailed", "Fix the file before the node restarts."),
            Check::SettingsDiffer => (
                "CartwheelSettingsDiffer",
                "Make these settings the same on all nodes.",
            ),
            Check::DataLost => (
                "CartwheelDataLost",
                "Keep all old disks and backups until the keys are back.",
            ),
            Check::LinkBroken => (
                "CartwheelLinkBroken",
                "Check the firewalls and routes between their peer ports, in both directions.",
            ),
        };
        Self::incident(step, alert)
    }

    /// Returns `None` if the cause of the refusal is in the request, and not in the cluster.
    pub fn for_failure(code: ErrorCode, supervisor: Supervisor) -> Option<Self> {
        let step = match code {
            ErrorCode::Invalid
            | ErrorCode::Denied
            | ErrorCode::NoSuchType
            | ErrorCode::WrongType
            | ErrorCode::TooManySiblings
            | ErrorCode::CounterTooLarge => return None,
            ErrorCode::QuorumUnmet | ErrorCode::Uncovered => {
                "Too few replicas answered without an error. Bring back the members that are down or full."
            }
            ErrorCode::Timeout => "See what the slow requests below have waited for.",
            ErrorCode::Overloaded => "Lower the load, or add nodes. The client's error names the limit.",
            ErrorCode::StorageFailed => "Free space on the full disks, or replace the failing ones.",
            ErrorCode::Starting | ErrorCode::NotServing | ErrorCode::Stopping => {
                "Send clients only to nodes whose `/health/checks` passes."
            }
            _ => &format!("Read the client's error, and the node's log{}.", supervisor.log()),
        };
        Some(Self::incident(step, "CartwheelRequestsFail"))
    }

    pub fn after_recovery() -> Self {
        let step = "All members answer now. If the count does not fall, clients ask for more replicas than there are.";
        Self::incident(step, "CartwheelRequestsFail")
    }

    pub fn for_handshakes() -> Self {
        let step = "Give the client a valid certificate, and the cluster's CA.";
        Self::new(step, "security.md#renew-certificates")
    }

    pub fn for_bad_request(code: ErrorCode) -> Self {
        let step = match code {
            ErrorCode::Denied => "The node's log names the client, and the login or grant that it lacks.",
            ErrorCode::TooManySiblings => {
                "The node's log names the key. Read it, and write one value with the context of that read."
            }
            ErrorCode::NoSuchType | ErrorCode::WrongType => {
                "Compare the client's bucket type with `cartwheel admin bucket-type list`."
            }
            _ => "The client's own error says what is wrong with its request.",
        };
        Self::incident(step, "CartwheelRequestsRefused")
    }
}

const MORE_SPACE: &str =
    "Free space on the disk, enlarge it, or add a node. After deletes, run `cartwheel cluster compact`.";
