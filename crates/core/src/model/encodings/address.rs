//! Encodes the features of a member's release as comma-separated fields after its address.
//!
//! Earlier releases store and gossip an address unchanged. They would drop a new field of the cluster state,
//! so nodes of two releases would never agree on that state.

use alloc::format;

use crate::model::membership::{Contact, Feature};

/// What this release announces. A node of 0.2.0 turns a rule off if a member lacks its field.
const FIELDS: &str = "attempts=numbered,context=packed,tombstones=retained,leases=granted,leaves=cancellable,\
                      lags=reported,requests=logged,changes=pending,deletes=exact,steps=renewed,\
                      fences=replicated,forward=offer,ring=homes,settings=receipts,writes=checked";

fn field(feature: Feature) -> &'static str {
    match feature {
        Feature::RetainedTombstones => "tombstones=retained",
        Feature::ReplicatedFences => "fences=replicated",
        Feature::Receipts => "settings=receipts",
        Feature::CheckedWrites => "writes=checked",
    }
}

impl Contact {
    /// Returns this contact with the features of this release appended. It must not contain any yet.
    pub(crate) fn with_features(&self) -> Self {
        let separator = if self.address.is_empty() { "" } else { "," };
        Self {
            name: self.name.clone(),
            address: format!("{}{separator}{FIELDS}", self.address),
        }
    }

    /// Returns whether the node announces `feature`.
    pub(crate) fn announces(&self, feature: Feature) -> bool {
        self.address.split(',').any(|found| found == field(feature))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn features_have_their_released_form() {
        let contact = Contact {
            name: "n1".into(),
            address: "host:1".into(),
        };
        assert_eq!(
            contact.with_features().address,
            "host:1,attempts=numbered,context=packed,tombstones=retained,leases=granted,leaves=cancellable,lags=reported,requests=logged,changes=pending,deletes=exact,steps=renewed,fences=replicated,forward=offer,ring=homes,settings=receipts,writes=checked"
        );
        assert_eq!(Contact::default().with_features().address, FIELDS);

        for feature in [
            Feature::RetainedTombstones,
            Feature::ReplicatedFences,
            Feature::Receipts,
            Feature::CheckedWrites,
        ] {
            assert!(!contact.announces(feature));
            assert!(contact.with_features().announces(feature));
        }
    }
}
