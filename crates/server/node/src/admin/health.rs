//! The health of all members (`GET /cartwheel/cluster/health`).

use serde::{Deserialize, Serialize};

use crate::health::HealthReport;
use crate::peers::inquiry::{Content, InquiryError};

/// The health that a member reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum MemberHealth {
    Known(KnownHealth),
    Unknown { error: String },
}

/// A member's checks, and the fields of its [`Report`](crate::Report) that its operator should know of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownHealth {
    #[serde(flatten)]
    pub report: HealthReport,
    #[serde(flatten)]
    pub notes: MemberNotes,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberNotes {
    pub version: Option<String>,
    pub needs_restart: Vec<String>,
    pub quarantined: Vec<String>,
}

impl MemberHealth {
    /// Parses only these parts, because the rest of the summary differs between releases.
    pub(crate) fn of_summary(summary: Content) -> Self {
        #[derive(Deserialize)]
        struct Summary {
            status: Status,
        }
        #[derive(Deserialize)]
        struct Status {
            health: Option<HealthReport>,
            #[serde(flatten)]
            notes: MemberNotes,
        }

        let health = summary.and_then(|json| {
            let Status { health, notes } = serde_json::from_slice::<Summary>(&json)?.status;
            let report = health.ok_or(InquiryError::NoHealth)?;
            Ok(KnownHealth { report, notes })
        });
        match health {
            Ok(known) => Self::Known(known),
            Err(InquiryError::Connection(error)) => Self::Unknown {
                error: format!("the node that was asked cannot connect to it: {error}"),
            },
            Err(error) => Self::Unknown {
                error: error.to_string(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_of_an_earlier_release_does_not_count_as_healthy() {
        let health = MemberHealth::of_summary(Ok(r#"{"status": {"serves": true}}"#.into()));
        assert_eq!(
            health,
            MemberHealth::Unknown {
                error: "its release does not report health".to_owned()
            }
        );
    }
}
