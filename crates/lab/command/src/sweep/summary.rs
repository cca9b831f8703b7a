//! The printed summary of a sweep, with one line for each combination of settings.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_cli::output::print_line;
use cartwheel_cli::table::Table;
use cartwheel_sim::report::{Measurements, why_unmeasured};
use cartwheel_sim::text::row;

use super::comparison::Combinations;
use super::measure::{MISSED_FAULTS, ORACLES_OFF, SETTLE_NEEDED, UNREAD_SETTINGS};
use super::plan::{BASELINE, CODE};
use crate::data_file::frame::{Cell, Frame, RUN};
use crate::rows::{print_command, print_row};

/// Summarizes consecutive rows with the same settings in one line. The settings are the columns between the
/// run number and the seed. Returns `None` if there are no rows or a column is missing.
pub fn summary(frame: &Frame) -> Option<String> {
    let combinations = Combinations::of(frame)?;
    let mut header = combinations.headings();
    header.extend([
        "runs",
        "green",
        "availability",
        "lost writes",
        "stale reads",
        "stale",
        "get p99 ms",
        "put p99 ms",
    ]);

    let mut table = Table::new(header);
    for rows in &combinations.runs {
        let mut cells = combinations.cells(&rows[0]);
        cells.extend(summarize(frame, rows)?);
        table.push(cells);
    }
    Some(table.fitted(combinations.settings.len()))
}

/// Returns the cells that summarize the runs of one combination, or `None` if the table has no count of gets.
fn summarize(frame: &Frame, rows: &[Vec<Cell>]) -> Option<[String; 8]> {
    let gets: f64 = numbers(frame, rows, "gets_succeeded")?.iter().sum();
    let green = match frame.position("verdict") {
        Some(verdict) => rows.iter().filter(|row| row[verdict] == "green").count(),
        None => 0,
    };

    // Runs with data types do not count stale reads or lost writes.
    let lost = sum(frame, rows, "lost_writes");
    let stale = sum(frame, rows, "stale_reads");
    let stale_share = match stale {
        Some(stale) if gets > 0.0 => Some(stale / gets),
        _ => None,
    };

    Some([
        rows.len().to_string(),
        green.to_string(),
        percent(mean(frame, rows, "availability")),
        lost.map_or("-".into(), |lost| lost.to_string()),
        stale.map_or("-".into(), |stale| stale.to_string()),
        percent(stale_share),
        ms(mean(frame, rows, "get_p99_us")),
        ms(mean(frame, rows, "put_p99_us")),
    ])
}

fn numbers(frame: &Frame, rows: &[Vec<Cell>], name: &str) -> Option<Vec<f64>> {
    let column = frame.position(name)?;
    Some(rows.iter().filter_map(|row| row[column].as_f64()).collect())
}

fn sum(frame: &Frame, rows: &[Vec<Cell>], name: &str) -> Option<f64> {
    let numbers = numbers(frame, rows, name).filter(|numbers| !numbers.is_empty())?;
    Some(numbers.iter().sum())
}

fn mean(frame: &Frame, rows: &[Vec<Cell>], name: &str) -> Option<f64> {
    let numbers = numbers(frame, rows, name).filter(|numbers| !numbers.is_empty())?;
    Some(numbers.iter().sum::<f64>() / numbers.len() as f64)
}

/// Returns what a reader of the summary must know about its figures.
pub fn remarks(frame: &Frame) -> Vec<String> {
    let mut lines = Vec::new();
    if Combinations::of(frame).is_some_and(|combinations| combinations.runs.iter().any(|runs| runs.len() > 1))
    {
        lines.push(row(
            "p99",
            "the mean of each run's; `--cdf get_latency_us` pools all requests",
        ));
    }
    for name in [
        "availability",
        "lost_writes",
        "stale_reads",
        "get_p99_us",
        "put_p99_us",
    ] {
        lines.extend(missing_values(frame, name));
    }

    lines.extend(final_failures(frame));
    lines.extend(oracles_off(frame).map(|names| row("oracles off", names)));
    lines.extend(unread_settings(frame));
    lines
}

/// Returns a line about the runs whose clients were still failing at the end, which can be green.
fn final_failures(frame: &Frame) -> Option<String> {
    let shares = numbers(frame, &frame.rows, "final_availability")?;
    let failing = shares
        .iter()
        .filter(|share| **share < Measurements::FINAL_AVAILABILITY_MIN)
        .count();
    let text = format!(
        "requests were still failing in {failing} of {} runs; see the column final_availability",
        frame.rows.len()
    );
    (failing > 0).then(|| row("at the end", text))
}

pub fn oracles_off(frame: &Frame) -> Option<String> {
    let column = frame.position(ORACLES_OFF)?;
    let cells = frame.rows.iter().filter_map(|row| row[column].as_str());
    let names = BTreeSet::from_iter(cells.flat_map(str::split_whitespace));
    Some(Vec::from_iter(names).join(", "))
}

/// Returns a line for each combination that has runs in which a setting had no effect.
fn unread_settings(frame: &Frame) -> Vec<String> {
    let Some((combinations, column)) = Combinations::of(frame).zip(frame.position(UNREAD_SETTINGS)) else {
        return Vec::new();
    };

    let mut lines = Vec::new();
    for rows in &combinations.runs {
        let mut runs: BTreeMap<&str, usize> = BTreeMap::new();
        for name in rows
            .iter()
            .filter_map(|row| row[column].as_str())
            .flat_map(str::split_whitespace)
        {
            *runs.entry(name).or_default() += 1;
        }
        for (name, runs) in runs {
            let settings = combinations.name(&rows[0]);
            lines.push(row(
                "never read",
                format!("{name}, in {runs} of {} runs{settings}", rows.len()),
            ));
        }
    }
    lines
}

/// Returns a line that says why the column `name` is empty in some runs, if it is.
pub fn missing_values(frame: &Frame, name: &str) -> Option<String> {
    let column = frame.position(name)?;
    let empty = Vec::from_iter(frame.rows.iter().filter(|row| row[column].is_null()));
    let is_only_in_baseline = empty.iter().all(|row| is_baseline(frame, row));
    let reason = if is_only_in_baseline && empty.len() < frame.rows.len() && !name.ends_with("_broken") {
        format!("the baseline does not report it, or {}", why_unmeasured(name))
    } else {
        why_unmeasured(name).to_owned()
    };

    let text = format!(
        "{name}, in {} of {} runs: {reason}",
        empty.len(),
        frame.rows.len()
    );
    (!empty.is_empty()).then(|| row("no value", text))
}

fn is_baseline(frame: &Frame, row: &[Cell]) -> bool {
    frame.position(CODE).is_some_and(|code| row[code] == BASELINE)
}

pub fn baseline_build(frame: &Frame) -> Option<&str> {
    let row = frame.rows.iter().find(|row| is_baseline(frame, row))?;
    row[frame.position("build")?].as_str()
}

/// Returns a line for each combination of settings and each fault that was not injected in some of its runs.
pub fn missed_faults(frame: &Frame) -> Vec<String> {
    let Some((combinations, missed)) = Combinations::of(frame).zip(frame.position(MISSED_FAULTS)) else {
        return Vec::new();
    };

    let mut lines = Vec::new();
    for rows in &combinations.runs {
        let settings = combinations.name(&rows[0]);
        let mut runs: BTreeMap<&str, usize> = BTreeMap::new();
        let cells = rows.iter().filter_map(|row| row[missed].as_str());
        for sentence in cells.flat_map(|cell| cell.split(" | ")) {
            *runs.entry(sentence).or_default() += 1;
        }

        let total = rows.len();
        for (sentence, runs) in runs {
            lines.push(format!(
                "missed fault  in {runs} of {total} runs{settings}: {sentence}"
            ));
        }
    }
    lines
}

/// Returns a warning for each combination whose figures measure the clients' queue, and not only the store.
pub fn busy_clients(frame: &Frame) -> Vec<String> {
    let Some(combinations) = Combinations::of(frame) else {
        return Vec::new();
    };

    let mut lines = Vec::new();
    for rows in &combinations.runs {
        let [queued, visits] = ["queued_visits", "visits"].map(|name| sum(frame, rows, name).unwrap_or(0.0));
        if queued > 0.0 {
            let settings = combinations.name(&rows[0]);
            let with = if settings.is_empty() { "" } else { " with" };
            lines.push(row(
                "clients",
                format!("TOO FEW{with}{settings}: {queued} of {visits} visits found every client busy"),
            ));
        }
    }
    if !lines.is_empty() {
        lines.push(row(
            "",
            "the figures include their wait; remove or raise `clients`, or raise `clients_max`",
        ));
    }
    lines
}

/// Prints the command that repeats the first red run, and how many are red only for lack of time.
pub fn print_red_runs(frame: &Frame, plan: &super::plan::Plan) {
    let [Some(verdict), Some(run), Some(settle)] =
        ["verdict", RUN, SETTLE_NEEDED].map(|name| frame.position(name))
    else {
        return;
    };
    let red = Vec::from_iter(
        frame
            .rows
            .iter()
            .filter(|row| row[verdict] == "red" && !is_baseline(frame, row)),
    );
    let Some(first) = red.first().and_then(|row| row[run].as_i64()) else {
        return;
    };

    print_line(&"");
    let short = red.iter().filter(|row| row[settle].as_f64().is_some()).count();
    if short > 0 {
        print_row(
            "settle",
            format!(
                "too short: without it, {short} of the {} red runs are green",
                red.len()
            ),
        );
    }
    print_command(
        "first red run",
        &plan.replay_command(first.cast_unsigned(), |path| path),
    );
}

fn percent(part: Option<f64>) -> String {
    part.map_or("-".into(), |part| format!("{:.3} %", part * 100.0))
}

fn ms(us: Option<f64>) -> String {
    us.map_or("-".into(), |us| format!("{:.2}", us / 1_000.0))
}
