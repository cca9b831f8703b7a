//! `cartwheel cluster scrub` and `compact`.

use std::process::ExitCode;

use anyhow::Result;
use cartwheel_cli::output::{counted, print_json_or, print_result, progress_bar, success_if};
use indicatif::HumanBytes;

use crate::common::advice::next_command;
use crate::common::client::Client;
use crate::common::passes::{MemberCompaction, Pass, compact_members, compact_node, compacted, run};
use crate::common::survey::members;

pub async fn scrub(client: &Client, json: bool) -> Result<ExitCode> {
    let bar = progress_bar(
        Some(0),
        "{bar:30} {bytes} of {total_bytes} checked ({elapsed})\n{msg}",
    );
    let Pass {
        node, before, after, ..
    } = run(client, "/cartwheel/scrub", &bar, |disk| disk.scrubs).await?;

    let damaged = after.damaged_files.saturating_sub(before.damaged_files) as usize;
    let checked = HumanBytes(after.scrub_bytes_read);
    print_json_or(json, &after, |_| match damaged {
        0 if after.damaged_files > 0 => {
            let repaired = counted(after.damaged_files as usize, "damaged file");
            format!("{node} checked {checked} and found no new damage; it repaired {repaired} earlier")
        }
        0 => format!("{node} checked {checked} and found no damage"),
        _ => format!(
            "{node} found {} and kept what could be read; see its log for details. `{}` waits until it has \
             fetched the rest. If this happens again, replace its disk once `{}` agrees",
            counted(damaged, "damaged file"),
            next_command("cluster transfers --watch"),
            next_command("cluster ok-to-stop")
        ),
    });
    Ok(success_if(damaged == 0))
}

pub async fn compact(client: &Client, json: bool) -> Result<ExitCode> {
    let bar = progress_bar(None, "{spinner} compacting ({elapsed}) {msg}");
    let Pass {
        node, before, after, ..
    } = compact_node(client, &bar).await?;
    print_result(json, &after, |_| compacted(&node, &before, &after))
}

pub async fn compact_all(client: &Client, json: bool) -> Result<ExitCode> {
    let all = compact_members(client, &members(client).await?).await;
    print_json_or(json, &all, |all| {
        Vec::from_iter(all.iter().map(MemberCompaction::line)).join("\n")
    });
    Ok(success_if(all.iter().all(|member| member.error.is_none())))
}
