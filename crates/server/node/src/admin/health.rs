//! The health of all members (`GET /cartwheel/cluster/health`).

use serde::{Deserialize, Serialize};

use crate::health::HealthReport;
use crate::peers::inquiry::{Content, InquiryError};

/// The health that a member reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum MemberHealth {
    Known(HealthReport),
    Unknown { error: String },
}

impl MemberHealth {
    /// Parses only the health, because the rest of the summary differs between releases.
    pub(crate) fn of_summary(summary: Content) -> Self {
        #[derive(Deserialize)]
        struct Summary {
            status: Status,
        }
        #[derive(Deserialize)]
        struct Status {
            health: Option<HealthReport>,
        }

        let health = summary.and_then(|json| {
            let summary: Summary = serde_json::from_slice(&json)?;
            summary.status.health.ok_or(InquiryError::NoHealth)
        });
        match health {
            Ok(report) => Self::Known(report),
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
