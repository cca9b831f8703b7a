//! `cartwheel sim list` shows the built-in scenarios.

use std::io::IsTerminal;

use anyhow::Error;
use cartwheel_cli::output::{CommandResult, print_line, print_success, to_json};
use cartwheel_cli::table::Table;

use crate::{rows, scenario};

#[derive(clap::Args)]
pub struct Args {
    /// Only list the scenarios with this text in their name, folder or description.
    filter: Option<String>,
    /// Also list the scenarios that test Cartwheel itself. This is the default outside a terminal.
    #[arg(long)]
    all: bool,
    /// Print the list as JSON.
    #[arg(long)]
    json: bool,
    /// Print this scenario's file instead, for example to edit a copy.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["filter", "all", "json"])]
    show: Option<String>,
}

pub fn run(args: &Args) -> CommandResult {
    if let Some(name) = &args.show {
        return print_success(&scenario::text(name).map_err(Error::msg)?.trim_end());
    }

    let mut entries = scenario::list().map_err(Error::msg)?;
    let is_short = !args.all && !args.json && args.filter.is_none() && std::io::stdout().is_terminal();
    if is_short {
        print_line(&short_list(&entries, rows::columns()));
        return print_success(&format!(
            "\n--all lists all {}, a word searches them, and --show NAME prints one.",
            entries.len()
        ));
    }

    let filter = args.filter.as_deref().unwrap_or_default().to_lowercase();
    entries.retain(|entry| entry.iter().any(|text| text.to_lowercase().contains(&filter)));
    if args.json {
        let objects = entries.iter().map(
            |[name, folder, about]| serde_json::json!({ "name": name, "folder": folder, "about": about }),
        );
        return print_success(&to_json(&Vec::from_iter(objects)));
    }
    if entries.is_empty() {
        return print_success(&format!("no built-in scenario mentions {filter:?}"));
    }

    let mut table = Table::new(["scenario", "folder", "about"]);
    for entry in entries {
        table.push(entry.into());
    }
    print_success(&table)
}

/// Returns the scenarios for users, one to a line of at most `columns`.
fn short_list(entries: &[[String; 3]], columns: usize) -> Table {
    let scenarios = cartwheel_scenarios::for_users();
    let name_width = scenarios
        .iter()
        .map(|scenario| scenario.name.len())
        .max()
        .unwrap_or(0);
    // The table puts two spaces between its columns.
    let room = columns.saturating_sub(name_width + 2).max(10);

    let mut table = Table::new(["scenario", "about"]);
    for scenario in scenarios {
        let Some([name, _, about]) = entries.iter().find(|[name, ..]| *name == scenario.name) else {
            continue;
        };
        let is_long = about.chars().count() > room;
        let about = if is_long {
            format!("{}…", textwrap::wrap(about, room - 1)[0])
        } else {
            about.clone()
        };
        table.push(vec![name.clone(), about]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_list_fits_a_screen_and_starts_with_the_lessons() {
        let text = short_list(&scenario::list().unwrap(), 80).to_string();
        assert!(
            text.lines().count() <= 59 && text.lines().all(|line| line.chars().count() <= 80),
            "{text}"
        );
        assert!(
            text.lines()
                .skip(1)
                .take(6)
                .all(|line| line.starts_with("lesson-")),
            "{text}"
        );
    }
}
