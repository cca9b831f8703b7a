//! Bucket type management in the admin API.

use cartwheel_core::AdminOp;
use cartwheel_core::bucket::{Props, TypeError};
use cartwheel_core::membership::PlanError;
use cartwheel_riak::props;
use cartwheel_riak::props::ignored::with_warning;

use super::Response;
use super::admin::json;
use crate::admin::cluster::Applied;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::admin::types::TypeRequest;
use crate::clients::api::ClientApi;
use crate::security::means_any_type;

impl ClientApi {
    pub(super) async fn create_type(&self, request: TypeRequest) -> Result<Response, AdminError> {
        if means_any_type(&request.name) {
            let why = format!("The name '{}' may not be used for bucket types", request.name);
            return Err(AdminError::invalid(why));
        }

        let props = self.read_props(&request)?;
        let op = AdminOp::CreateType {
            name: request.name.into_bytes(),
            props: props.clone(),
        };
        Ok(with_warning(self.change_type(op).await?, &props))
    }

    pub(super) async fn update_type(&self, request: TypeRequest) -> Result<Response, AdminError> {
        let props = self.read_props(&request)?;
        let op = AdminOp::SetTypeProps {
            name: request.name.into_bytes(),
            props: props.clone(),
        };
        Ok(with_warning(self.change_type(op).await?, &props))
    }

    pub(super) async fn activate_type(&self, request: TypeRequest) -> Result<Response, AdminError> {
        if !request.props.is_empty() {
            return Err(AdminError::invalid("props: must be set when the type is created"));
        }

        let name = request.name.into_bytes();
        self.change_type(AdminOp::ActivateType { name }).await
    }

    fn read_props(&self, request: &TypeRequest) -> Result<Props, AdminError> {
        props::read(&request.props, self.defaults.n)
            .map_err(|error| AdminError::new(AdminErrorKind::InvalidProps, error.to_string()))
    }

    async fn change_type(&self, op: AdminOp) -> Result<Response, AdminError> {
        let answer = self.change(op).await.map_err(with_riak_error_name)?;
        json(&Applied::from(answer))
    }
}

/// Prefixes the message with Riak's name for the error. Riak's console prints errors as Erlang terms, and
/// scripts search for these names.
fn with_riak_error_name(refused: AdminError) -> AdminError {
    let Some(PlanError::Type(error)) = refused.why.as_deref() else {
        return refused;
    };

    let (kind, message) = match error {
        TypeError::Default => (AdminErrorKind::DefaultType, format!("default_type: {error}")),
        TypeError::Undefined => (AdminErrorKind::Undefined, format!("undefined: {error}")),
        TypeError::AlreadyActive => (AdminErrorKind::AlreadyActive, format!("already_active: {error}")),
        TypeError::NotActive => (AdminErrorKind::NotActive, format!("not_active: {error}")),
        TypeError::Name { .. } | TypeError::TooMany { .. } => (AdminErrorKind::Invalid, error.to_string()),
        TypeError::Props(cause) => match props::PropertyError::of(cause) {
            Some(problem) => (AdminErrorKind::InvalidProps, problem.to_string()),
            None => (AdminErrorKind::InvalidProps, error.to_string()),
        },
    };
    AdminError::new(kind, message)
}
