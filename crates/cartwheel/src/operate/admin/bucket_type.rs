//! `cartwheel admin bucket-type` manages bucket types.

use std::process::ExitCode;

use anyhow::Result;
use cartwheel_cli::output::{print_line, print_refusal, print_success, warn};
use cartwheel_node::data::UserBytes;
use cartwheel_node::{TypeReport, TypeRequest, describe_ignored_props};
use cartwheel_riak::props::ignored::check_beside_props;
use serde_json::{Map, Value};

use super::erlang::term;
use crate::common::client::Client;

#[derive(clap::Subcommand)]
pub enum Command {
    /// List all bucket types and whether they are active.
    List,
    /// Show the status and properties of a bucket type.
    Status {
        /// Name of the bucket type.
        name: String,
    },
    /// Create a bucket type.
    ///
    /// Clients cannot use the type until it is activated. Until then, it can be created again.
    Create {
        /// Name of the bucket type.
        name: String,
        /// Properties as JSON, such as '{"props":{"n_val":2}}'. Omitted properties get their defaults.
        props: Option<String>,
    },
    /// Activate a bucket type so that clients can use it (cannot be undone).
    Activate {
        /// Name of the bucket type.
        name: String,
        /// Wait until every member that responds knows the type, which is the default.
        #[arg(long, hide = true)]
        wait: bool,
    },
    /// Update the properties of an active bucket type.
    Update {
        /// Name of the bucket type.
        name: String,
        /// Properties as JSON, such as '{"props":{"n_val":2}}'. Omitted properties are left unchanged.
        props: String,
    },
}

/// The words for a change in Riak's messages.
struct Action {
    /// Also the last part of the request's path.
    verb: &'static str,
    doing: &'static str,
    done: &'static str,
}

const CREATE: Action = Action {
    verb: "create",
    doing: "creating",
    done: "created",
};
const ACTIVATE: Action = Action {
    verb: "activate",
    doing: "activating",
    done: "has been activated",
};
const UPDATE: Action = Action {
    verb: "update",
    doing: "updating",
    done: "updated",
};

pub async fn run(command: Command, client: &Client) -> Result<ExitCode> {
    match command {
        Command::List => list(client).await,
        Command::Status { name } => status(&name, client).await,
        Command::Create { name, props } => change(CREATE, name, props, client).await,
        Command::Activate { name, .. } => change(ACTIVATE, name, None, client).await,
        Command::Update { name, props } => change(UPDATE, name, Some(props), client).await,
    }
}

async fn change(action: Action, name: String, props: Option<String>, client: &Client) -> Result<ExitCode> {
    let Action { verb, doing, done } = action;
    let props = match parse_props(props.as_deref().unwrap_or(r#"{"props":{}}"#)) {
        Ok(props) => props,
        Err(error) => return print_refusal(&format!("Cannot {verb} bucket type {name}: {error}")),
    };

    let request = TypeRequest {
        name: name.clone(),
        props,
    };
    let path = format!("/cartwheel/types/{verb}");
    match client.try_post(&path, &request).await? {
        Ok(applied) => {
            for member in applied.unreached {
                warn(&format!(
                    "{member} does not answer, and gets this change when it returns"
                ));
            }
            warn_of_ignored(&request.props);
            print_success(&format!("{name} {done}"))
        }
        Err(why) => print_refusal(&format!("Error {doing} bucket type {name}:\n{why}")),
    }
}

async fn list(client: &Client) -> Result<ExitCode> {
    for TypeReport { name, active, .. } in client.get::<Vec<TypeReport>>("/cartwheel/types").await? {
        let status = if active { "active" } else { "not active" };
        print_line(&format!("{} ({status})", UserBytes(name.into())));
    }
    Ok(ExitCode::SUCCESS)
}

async fn status(name: &str, client: &Client) -> Result<ExitCode> {
    let types: Vec<TypeReport> = client.get("/cartwheel/types").await?;
    let Some(bucket_type) = types.iter().find(|bucket_type| bucket_type.name == name) else {
        return print_refusal(&format!("{name} is not an existing bucket type"));
    };

    let status = if bucket_type.active {
        "is active"
    } else {
        "has been created and may be activated"
    };
    print_line(&format!("{name} {status}\n"));
    for (property, value) in bucket_type.props.iter().rev() {
        print_line(&format!("{property}: {}", term(value)));
    }
    Ok(ExitCode::SUCCESS)
}

fn warn_of_ignored(props: &Map<String, Value>) {
    // The node has already checked `n_val` against the cluster's N.
    let props = cartwheel_riak::props::read(props, u8::MAX).unwrap_or_default();
    if let Some(warning) = describe_ignored_props(&props) {
        warn(&warning);
    }
}

fn parse_props(text: &str) -> Result<Map<String, Value>, String> {
    let Ok(Value::Object(mut fields)) = serde_json::from_str(text) else {
        return Err("invalid json".to_owned());
    };
    match fields.remove("props") {
        Some(Value::Object(props)) => {
            check_beside_props(&fields).map_err(|error| error.to_string())?;
            Ok(props)
        }
        _ => Err("no props field found in json".to_owned()),
    }
}
