//! The health of all members (`GET /cartwheel/cluster/health`).

use serde::{Deserialize, Serialize};

use crate::health::HealthReport;
use cartwheel_driver::peers::inquiry::{Content, InquiryError};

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

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberNotes {
    pub version: String,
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
            health: HealthReport,
            #[serde(flatten)]
            notes: MemberNotes,
        }

        let health = summary.and_then(|json| {
            let Status { health, notes } = serde_json::from_slice::<Summary>(&json)?.status;
            Ok(KnownHealth {
                report: health,
                notes,
            })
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
