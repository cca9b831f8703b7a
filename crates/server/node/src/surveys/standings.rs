//! Asks all nodes, just before a membership change, for what decides whether it is safe.

use cartwheel_core::id::NodeId;
use serde::{Deserialize, Serialize};

use crate::admin::error::AdminError;
use crate::admin::standings::Standings;
use crate::clients::api::ClientApi;
use crate::config::founders::Founders;
use crate::server::inquiries;
use cartwheel_driver::peers::inquiry::{Content, InquiryError, Question};

/// One node's reply.
#[derive(Serialize, Deserialize)]
struct Standing {
    /// The IDs of the members that it is connected to, and that answer its requests.
    reaches: Vec<u64>,
    founders: Founders,
}

impl ClientApi {
    pub(crate) async fn standings(&self) -> Result<Standings, AdminError> {
        let mut directory = self.ask(inquiries::directory).await?;
        directory.members.append(&mut directory.joining);

        let mut standings = Standings::default();
        for (node, content) in self.survey(&directory, Question::standing()).await {
            // Even an error that the node itself has sent shows that it is running.
            if matches!(content, Ok(_) | Err(InquiryError::Remote(_))) || node == directory.me {
                standings.roll.answered.insert(node);
            }
            if let Ok(Standing { reaches, founders }) = serde_json::from_slice(&content.unwrap_or_default()) {
                standings.roll.reached.extend(reaches.into_iter().map(NodeId));
                standings.founders.insert(node, founders);
            }
        }
        Ok(standings)
    }

    pub(super) async fn own_standing(&self) -> Content {
        let directory = self.ask(inquiries::directory).await;
        let directory = directory.map_err(|error| InquiryError::Remote(error.message))?;

        let mut reaches = Vec::new();
        for (node, peer) in &directory.members {
            if peer.as_ref().is_some_and(|peer| peer.is_connected()) && !directory.unreachable.contains(node)
            {
                reaches.push(node.0);
            }
        }
        let founders = self.reloader.founders().await;
        Ok(serde_json::to_vec(&Standing { reaches, founders })?.into())
    }
}
