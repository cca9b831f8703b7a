//! Reports bucket types, and the effective properties of buckets.

use cartwheel_core::membership::Props;
use cartwheel_core::version::Policy;
use cartwheel_core::{ClientError, Key};
use cartwheel_riak::props::{Owner, OwnerProps, render};

use super::Server;
use crate::cluster::AdminError;
use crate::types::TypeReport;

impl Server {
    /// Returns `None` if clients cannot use the type. A node that does not serve may only not know it yet.
    pub(super) fn props_of(&self, owner: &Owner) -> Result<Option<OwnerProps>, AdminError> {
        let status = self.node.status();
        match status.cluster().has_type(owner.bucket_type()) {
            true => Ok(Some(self.props_of_any(owner))),
            false if status.serves() => Ok(None),
            false => Err(AdminError::new("not_a_member", ClientError::NotAMember.to_string())),
        }
    }

    pub(super) fn type_reports(&self) -> Vec<TypeReport> {
        let status = self.node.status();
        let created =
            status.cluster().types.iter().map(|(name, bucket_type)| (name.as_slice(), bucket_type.is_active));
        let report = |(name, active): (&[u8], bool)| {
            let owner = Owner::Type(name.to_vec());
            let props = render(&owner, &OwnerProps { is_active: active, ..self.props_of_any(&owner) });
            TypeReport { name: String::from_utf8_lossy(name).into_owned(), active, props }
        };
        std::iter::once((Key::DEFAULT_TYPE, true)).chain(created).map(report).collect()
    }

    fn props_of_any(&self, owner: &Owner) -> OwnerProps {
        let status = self.node.status();
        let cluster = status.cluster();
        let (props, effective_props) = match owner {
            Owner::Bucket(bucket) => (cluster.props_with_type(bucket), status.effective_props(bucket)),
            Owner::Type(name) => {
                let props = cluster.props_of_type(name).cloned();
                (props.unwrap_or_else(Props::default), status.effective_props_of_type(name))
            }
        };
        let riak_defaults = status.effective_props_of_type(Key::DEFAULT_TYPE).policy == Policy::OneValue;
        // In Riak, one member (the claimant) is responsible for types. Here any member will do, but all nodes must name
        // the same one.
        let claimant = cluster.active().next().map(|node| self.peers.name(node)).unwrap_or_default();
        OwnerProps { props, effective_props, is_active: true, claimant, riak_defaults }
    }
}
