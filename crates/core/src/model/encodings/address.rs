//! Encodes a member's [`Capabilities`] as comma-separated fields after its address.
//!
//! Earlier releases store and gossip an address unchanged. They would drop a new field of the cluster state,
//! so nodes of two releases would never agree on that state.

use alloc::vec::Vec;

use crate::model::membership::{Contact, Feature};

const FEATURE_FIELDS: [(Feature, &str); 8] = [
    (Feature::NumberedAttempts, "attempts=numbered"),
    (Feature::PackedContexts, "context=packed"),
    (Feature::RetainedTombstones, "tombstones=retained"),
    (Feature::Leases, "leases=granted"),
    (Feature::CancelledLeaves, "leaves=cancellable"),
    (Feature::LagReports, "lags=reported"),
    (Feature::RequestLogs, "requests=logged"),
    (Feature::PendingChanges, "changes=pending"),
];
const OFFERS_FIELD: &str = "forward=offer";
/// Earlier releases expect this field last.
const RING_FIELD: &str = "ring=homes";

/// What the release of a member supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Capabilities {
    /// One bit for each [`Feature`].
    features: u32,
    /// Whether it waits for permission before it applies a put that it was offered.
    pub accepts_offers: bool,
    /// Whether it can read rings that list all homes of each partition.
    pub reads_homes: bool,
}

impl Capabilities {
    pub const ALL: Self = Self {
        features: (1 << FEATURE_FIELDS.len()) - 1,
        accepts_offers: true,
        reads_homes: true,
    };
    pub const WITHOUT_FEATURES: Self = Self {
        features: 0,
        ..Self::ALL
    };

    pub fn has(self, feature: Feature) -> bool {
        self.features & bit(feature) != 0
    }
}

fn bit(feature: Feature) -> u32 {
    1 << feature as u32
}

impl Contact {
    /// Returns this contact with `capabilities` appended. It must not contain any yet.
    pub(crate) fn announcing(&self, capabilities: Capabilities) -> Self {
        let mut fields = Vec::new();
        if !self.address.is_empty() {
            fields.push(self.address.as_str());
        }

        for (feature, field) in FEATURE_FIELDS {
            if capabilities.has(feature) {
                fields.push(field);
            }
        }
        if capabilities.accepts_offers {
            fields.push(OFFERS_FIELD);
        }
        if capabilities.reads_homes {
            fields.push(RING_FIELD);
        }

        Self {
            name: self.name.clone(),
            address: fields.join(","),
        }
    }

    /// Returns whether the node announces `feature`.
    pub fn announces(&self, feature: Feature) -> bool {
        self.capabilities().has(feature)
    }

    pub(crate) fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities {
            features: 0,
            accepts_offers: false,
            reads_homes: false,
        };

        for field in self.address.split(',') {
            if let Some((feature, _)) = FEATURE_FIELDS.iter().find(|(_, known)| *known == field) {
                capabilities.features |= bit(*feature);
            }
            capabilities.accepts_offers |= field == OFFERS_FIELD;
            // This field counts only if it is the last one.
            capabilities.reads_homes = field == RING_FIELD;
        }
        capabilities
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capabilities_have_their_released_form() {
        let contact = Contact {
            name: "n1".into(),
            address: "host:1".into(),
        };
        assert_eq!(
            contact.announcing(Capabilities::WITHOUT_FEATURES).address,
            "host:1,forward=offer,ring=homes"
        );
        assert_eq!(
            Contact::default().announcing(Capabilities::ALL).address,
            "attempts=numbered,context=packed,tombstones=retained,leases=granted,leaves=cancellable,lags=reported,requests=logged,changes=pending,forward=offer,ring=homes"
        );
    }

    cartwheel_laws::laws! {
        fn capabilities_survive_the_address(features: u32, accepts_offers: bool, reads_homes: bool) -> bool {
            let features = features & Capabilities::ALL.features;
            let capabilities = Capabilities { features, accepts_offers, reads_homes };
            Contact::default().announcing(capabilities).capabilities() == capabilities
        }
    }
}
