//! Requests of operators that involve all members. The node sends each an
//! [inquiry](cartwheel_driver::peers::inquiry), and combines the replies. `own_state` has the other end.

mod capacity;
pub(crate) mod overview;
mod own_state;
mod standings;
mod top;

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_core::id::NodeId;
use futures_util::future::join_all;

use crate::admin::backups::{self, LastBackups};
use crate::admin::error::AdminError;
use crate::admin::health::MemberHealth;
use crate::admin::replicas::{self, ObjectReport};
use crate::clients::api::ClientApi;
use crate::server::inquiries;
use crate::server::inquiries::place_of;
use cartwheel_driver::peers::inquiry::{Content, Directory, Question, ask};

/// The maximum number of concurrent requests that fan out to all members. Any more have to wait.
pub(crate) const SURVEYS_MAX: usize = 4;

impl ClientApi {
    /// Asks all active members concurrently, including this node. The result has an entry for each.
    pub async fn survey(&self, directory: &Directory, question: Question) -> BTreeMap<NodeId, Content> {
        let _permit = self.surveys.acquire().await;

        let inquiries = join_all(
            directory
                .members
                .iter()
                .map(|(node, _)| async { (*node, directory.ask(*node, &question).await) }),
        );
        let own = question.in_time(self.reply_to(question.clone()));
        let (contents, own) = tokio::join!(inquiries, own);

        let mut contents = BTreeMap::from_iter(contents);
        contents.insert(directory.me, own);
        contents
    }

    /// Tells the connected members that this node is about to stop, so that they do not log it as a failure.
    pub async fn announce_stop(&self) {
        let Ok(directory) = self.ask(inquiries::directory).await else {
            return;
        };

        let question = Question {
            is_stopping: true,
            ..Question::default()
        };
        let peers = directory.members.iter().filter_map(|(_, peer)| peer.as_deref());
        let connected = peers.filter(|peer| peer.is_connected());
        join_all(connected.map(|peer| ask(peer, &directory.credentials, &question))).await;
    }

    /// Returns the health of each active member, by name.
    pub async fn health_of_all(&self) -> Result<BTreeMap<String, MemberHealth>, AdminError> {
        let directory = self.ask(inquiries::directory).await?;
        let summaries = self.survey(&directory, Question::summary()).await.into_iter();
        Ok(summaries
            .map(|(node, summary)| (directory.name(node), MemberHealth::of_summary(summary)))
            .collect())
    }

    /// Compares the records that the members have of `key`.
    pub async fn replicas_of(&self, key: &Key) -> Result<ObjectReport, AdminError> {
        let owned = key.clone();
        let place = self.ask(move |state| place_of(state, &owned)).await??;
        let directory = self.ask(inquiries::directory).await?;

        let contents = self.survey(&directory, Question::record(key)).await;
        let records = contents
            .into_iter()
            .map(|(node, content)| (node, content.and_then(replicas::decode)))
            .collect();
        Ok(replicas::compare(key, &place, records, &directory))
    }

    /// Returns when each member's data was last backed up.
    pub async fn last_backups(&self) -> Result<LastBackups, AdminError> {
        let directory = self.ask(inquiries::directory).await?;

        let mut summaries = BTreeMap::new();
        for (node, summary) in self.survey(&directory, Question::summary()).await {
            let summary = serde_json::from_slice(&summary.unwrap_or_default()).unwrap_or_default();
            summaries.insert(directory.name(node), summary);
        }
        Ok(backups::last_of_summaries(&summaries))
    }
}
