//! Warnings about staged changes that are valid, but may be mistakes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use cartwheel_node::{ChangeKind, ChangeReport, MemberReport, MemberState};

use crate::common::client::Client;

pub async fn of_changes(client: &Client, changes: &[ChangeReport]) -> Result<Vec<String>> {
    let members = client.cluster().await?.members;
    let mut warnings = Vec::new();
    for member in &members {
        let name = &member.name;
        if member.status == MemberState::Joining || !changes.iter().any(|change| declares_dead(change, name))
        {
            continue;
        }

        if member.seen.is_alive() {
            warnings.push(format!(
                "warning: {name} is alive, so `commit` refuses to declare it dead: `leave`, or `replace` \
                 without `--dead`, hands off its data first; `clear` discards the staged changes"
            ));
        } else {
            warnings.push(format!(
                "warning: any writes that only {name} has will be lost; keep its disk if you can"
            ));
        }
    }

    warnings.extend(of_emptied_zones(&members, changes));
    Ok(warnings)
}

fn declares_dead(change: &ChangeReport, member: &str) -> bool {
    change.node == member && (change.dead || change.change == ChangeKind::Remove)
}

fn of_emptied_zones(members: &[MemberReport], changes: &[ChangeReport]) -> Vec<String> {
    let members = members
        .iter()
        .filter(|member| member.status == MemberState::Member);
    let mut zones: BTreeMap<_, _> = members.map(|member| (&member.name, &member.zone)).collect();
    let before: BTreeSet<_> = zones.values().copied().filter(|zone| !zone.is_empty()).collect();

    for change in changes {
        match change.change {
            ChangeKind::Leave | ChangeKind::Remove => {
                zones.remove(&change.node);
            }
            ChangeKind::Join | ChangeKind::Set => {
                if let Some(zone) = &change.zone {
                    zones.insert(&change.node, zone);
                }
            }
            // The replacement inherits the zone.
            ChangeKind::Replace => {}
        }
    }

    let after: BTreeSet<_> = zones.into_values().collect();
    let left = after.len();
    before
        .difference(&after)
        .map(|zone| format!("warning: zone {zone} will have no members; zones left: {left}"))
        .collect()
}
