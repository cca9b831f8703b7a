//! Reports on bucket types and effective bucket properties.

use cartwheel_core::{ClientError, Key};
use cartwheel_riak::props::{Owner, OwnerProps, render};

use super::Server;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::types::TypeReport;

impl Server {
    /// Returns `None` if clients cannot use the type. A node that is not serving fails instead, because it
    /// may just not have learned of the type or the properties yet.
    pub(super) fn props_of(&self, owner: &Owner) -> Result<Option<OwnerProps>, AdminError> {
        let status = self.node.status();
        if status.knows_cluster() && status.cluster().has_type(owner.bucket_type()) {
            Ok(Some(self.props_of_any(owner)))
        } else if status.serves() {
            Ok(None)
        } else {
            Err(not_serving())
        }
    }

    pub(super) fn type_reports(&self) -> Result<Vec<TypeReport>, AdminError> {
        if !self.node.status().knows_cluster() {
            return Err(not_serving());
        }

        let types = &self.node.status().cluster().types;
        let created = types
            .iter()
            .map(|(name, bucket_type)| (name.as_slice(), bucket_type.is_active));

        let mut reports = Vec::new();
        for (name, is_active) in std::iter::once((Key::DEFAULT_TYPE, true)).chain(created) {
            let owner = Owner::Type(name.to_vec());
            let props = OwnerProps {
                is_active,
                ..self.props_of_any(&owner)
            };
            reports.push(TypeReport {
                name: String::from_utf8_lossy(name).into_owned(),
                active: is_active,
                props: render(&owner, &props),
            });
        }
        Ok(reports)
    }

    /// Returns the properties of `owner`, whether or not its type is active.
    fn props_of_any(&self, owner: &Owner) -> OwnerProps {
        let status = self.node.status();
        // In Riak, one member (the claimant) is responsible for types. Here any member will do, as long as
        // all nodes report the same one.
        let claimant = status
            .cluster()
            .active()
            .next()
            .map(|node| self.peers.name(node))
            .unwrap_or_default();
        OwnerProps::of(&status, owner, claimant)
    }
}

fn not_serving() -> AdminError {
    AdminError::new(AdminErrorKind::NotAMember, ClientError::NotAMember.to_string())
}
