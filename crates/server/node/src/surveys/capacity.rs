//! Queries the disk space of the nodes in a plan, and rejects a commit that will not fit.

use cartwheel_core::AdminOp;
use serde::Deserialize;

use crate::admin::capacity::{Fit, SpaceReport, estimate};
use crate::admin::cluster::{AdminAnswer, CommitRequest, PlanReport};
use crate::admin::disk::DiskReport;
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::api::ClientApi;
use crate::server::OperatorOp;
use crate::server::inquiries;
use cartwheel_driver::peers::inquiry::{Content, InquiryError, Question};

/// The part of a node's summary needed here. The rest may differ between releases.
#[derive(Deserialize)]
struct Summary {
    status: Status,
}

#[derive(Deserialize)]
struct Status {
    disk: Option<DiskReport>,
}

impl ClientApi {
    /// Runs an operation that returns a plan, and fills in the plan's sizes.
    pub(crate) async fn change_plan(&self, op: impl Into<OperatorOp>) -> Result<AdminAnswer, AdminError> {
        let mut answer = self.change(op).await?;
        if let Some(plan) = &mut answer.plan {
            self.measure(&mut plan.space).await?;
        }
        Ok(answer)
    }

    /// Commits the staged changes. Fails if they are known not to fit, unless the request forces the commit.
    pub(crate) async fn commit(&self, request: CommitRequest) -> Result<AdminAnswer, AdminError> {
        // If there is no plan, or not the expected one, the commit itself reports the error.
        let (answer, standings) = tokio::join!(self.change_plan(AdminOp::Plan), self.standings());
        let staged = answer.unwrap_or_default().plan;
        let planned = staged.filter(|plan| request.plan.as_ref().is_none_or(|shown| *shown == plan.plan));
        if !request.force
            && let Some(plan) = &planned
        {
            check_fit(plan)?;
        }

        let mut answer = self.change(OperatorOp::Commit(request, standings?)).await?;

        // The commit's own report has no sizes, so return the one that was measured.
        if let (Some(committed), Some(planned)) = (&mut answer.plan, planned)
            && committed.plan == planned.plan
        {
            *committed = planned;
        }
        Ok(answer)
    }

    /// Asks the nodes in `reports` about their disks, and fills in the sizes and estimates.
    async fn measure(&self, reports: &mut [SpaceReport]) -> Result<(), AdminError> {
        // A survey only asks the directory's members, but a plan also involves joining nodes.
        let mut directory = self.ask(inquiries::directory).await?;
        let mut nodes = std::mem::take(&mut directory.members);
        nodes.append(&mut directory.joining);
        nodes.retain(|(node, _)| reports.iter().any(|report| report.node == directory.name(*node)));
        directory.members = nodes;

        for (node, content) in self.survey(&directory, Question::summary()).await {
            let name = directory.name(node);
            if let Some(report) = reports.iter_mut().find(|report| report.node == name) {
                report.set_disk(disk_in(content));
            }
        }

        estimate(reports);
        Ok(())
    }
}

fn disk_in(content: Content) -> Result<Option<DiskReport>, InquiryError> {
    let summary: Summary = serde_json::from_slice(&content?)?;
    Ok(summary.status.disk)
}

fn check_fit(plan: &PlanReport) -> Result<(), AdminError> {
    let too_small = plan.space.iter().filter(|report| report.fit() == Fit::TooLarge);
    let names: Vec<&str> = too_small.map(|report| report.node.as_str()).collect();
    if names.is_empty() {
        return Ok(());
    }

    let message = format!(
        "the data will not fit on the disks of {}; stage more nodes or different weights, free up space, \
         or `clear` the plan; with `cluster commit --force`, the change starts but stalls once these \
         disks are full",
        names.join(", ")
    );
    Err(AdminError::new(AdminErrorKind::NoRoom, message))
}
