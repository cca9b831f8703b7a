//! Reports on bucket types and effective bucket properties.

use cartwheel_core::{ClientError, Key};
use cartwheel_driver::State;
use cartwheel_riak::props::{Owner, OwnerProps, render};

use crate::admin::data::{self, PropsLine};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::types::TypeReport;

/// Returns `None` if clients cannot use the type. A node that is not serving fails instead, because it
/// may just not have learned of the type or the properties yet.
pub(crate) fn props_of(state: &State, owner: &Owner) -> Result<Option<OwnerProps>, AdminError> {
    let status = state.node.status();
    if status.knows_cluster() && status.cluster().has_type(owner.bucket_type()) {
        Ok(Some(props_of_any(state, owner)))
    } else if status.serves() {
        Ok(None)
    } else {
        Err(not_serving())
    }
}

pub(crate) fn type_reports(state: &State) -> Result<Vec<TypeReport>, AdminError> {
    if !state.node.status().knows_cluster() {
        return Err(not_serving());
    }

    let types = &state.node.status().cluster().types;
    let created = types
        .iter()
        .map(|(name, bucket_type)| (name.as_slice(), bucket_type.is_active));

    let mut reports = Vec::new();
    for (name, is_active) in std::iter::once((Key::DEFAULT_TYPE, true)).chain(created) {
        let owner = Owner::Type(name.to_vec());
        let props = OwnerProps {
            is_active,
            ..props_of_any(state, &owner)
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
fn props_of_any(state: &State, owner: &Owner) -> OwnerProps {
    let status = state.node.status();
    // In Riak, one member (the claimant) is responsible for types. Here any member will do, as long as
    // all nodes report the same one.
    let claimant = status
        .cluster()
        .active()
        .next()
        .map(|node| state.peers.name(node))
        .unwrap_or_default();
    OwnerProps::of(&status, owner, claimant)
}

pub(crate) fn own_props(state: &State) -> Vec<PropsLine> {
    let status = state.node.status();
    data::own_props(
        status.cluster(),
        &status.effective_props_of_type(Key::DEFAULT_TYPE),
    )
}

fn not_serving() -> AdminError {
    AdminError::new(AdminErrorKind::NotAMember, ClientError::NotAMember.to_string())
}
