//! The `--help` overview, shell completions and man pages.

use std::path::Path;
use std::process::ExitCode;

use anyhow::anyhow;
use cartwheel_cli::output::{CommandResult, print_success};
use clap::Command;

const FIRST_STEPS: &str = "\
  cartwheel sim run shopping-cart --seed 42   simulate five nodes under faults
  cartwheel dev --data carts                  start three nodes on this machine
  cartwheel put carts alice milk              write to them, from another terminal
  cartwheel init carts HOST...                write the files for a cluster on real machines
  cartwheel help COMMAND                      show the options of a command";

/// A group of commands in the help.
pub struct Audience {
    pub title: &'static str,
    pub has_command: fn(&str) -> bool,
}

/// Groups the commands in the help by audience. This needs a custom template, because clap supports only one
/// subcommand heading.
pub fn with_groups(root: Command, audiences: &[Audience]) -> Command {
    let heading = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();

    // The last group has the commands that belong to no audience.
    let mut groups = vec![String::new(); audiences.len() + 1];
    for command in root.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = command.get_name();
        let about = command.get_about().cloned().unwrap_or_default();
        let group = audiences
            .iter()
            .position(|audience| (audience.has_command)(name))
            .unwrap_or(audiences.len());
        groups[group] += &format!("  {literal}{name:11}{literal:#}  {about}\n");
    }

    let titles = audiences.iter().map(|audience| audience.title).chain(["Install"]);
    let groups: String = titles
        .zip(groups)
        .map(|(title, lines)| format!("{heading}{title}:{heading:#}\n{lines}\n"))
        .collect();
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}{heading}Options:{heading:#}\n{{options}}\n\n\
         {heading}First steps:{heading:#}\n  {FIRST_STEPS}\n\n\
         Pages such as docs/tutorial.md are in the source tree, in the archive of a release, and in /usr/share/doc/cartwheel."
    ))
}

pub fn completions(mut root: Command, shell: clap_complete::Shell) -> CommandResult {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, "cartwheel", &mut script);
    print_success(&String::from_utf8_lossy(&script).trim_end())
}

pub fn man(root: Command, dir: Option<&Path>) -> CommandResult {
    if let Some(dir) = dir {
        clap_mangen::generate_to(root, dir)
            .map_err(|error| anyhow!("{}: cannot write the pages: {error}", dir.display()))?;
        return Ok(ExitCode::SUCCESS);
    }

    let mut page = Vec::new();
    clap_mangen::Man::new(root).render(&mut page)?;
    print_success(&String::from_utf8_lossy(&page).trim_end())
}
