//! The columns of the `--operations` table, which has one row per operation.

use std::path::{Path, PathBuf};

use anyhow::Result;
use cartwheel_cli::output::print_progress;
use cartwheel_sim::{OperationRow, ScenarioFile};

use crate::data_file::TableFile;
use crate::data_file::frame::{Cell, Column, Kind, count};

type Field = (&'static str, Kind, fn(&OperationRow<'_>) -> Cell);

const FIELDS: [Field; 18] = [
    ("client", Kind::Int, |row| row.client.into()),
    ("zone", Kind::Text, |row| row.zone.into()),
    ("node", Kind::Int, |row| row.node.into()),
    ("key", Kind::Text, |row| row.key.into()),
    ("kind", Kind::Text, |row| row.kind.into()),
    ("start_us", Kind::Int, |row| count(row.start_us)),
    ("end_us", Kind::Int, |row| count(row.end_us)),
    ("latency_us", Kind::Int, |row| count(row.latency_us)),
    ("attempts", Kind::Int, |row| row.attempts.into()),
    ("outcome", Kind::Text, |row| row.outcome.into()),
    ("versions", Kind::Int, |row| row.versions.into()),
    ("behind_versions", Kind::Int, |row| {
        row.staleness.map(|staleness| staleness.versions).into()
    }),
    ("behind_us", Kind::Int, |row| {
        row.staleness.map(|staleness| staleness.time_us).into()
    }),
    // Text, because as plain numbers a single write and a list of writes would give a CSV column different
    // types in different rows.
    ("write", Kind::Text, |row| {
        row.write.map(|write| write.to_string()).into()
    }),
    ("returned", Kind::Text, |row| {
        row.returned
            .iter()
            .map(ToString::to_string)
            .reduce(|all, write| all + " " + &write)
            .into()
    }),
    ("sent_us", Kind::Int, |row| {
        (row.attempts > 0).then_some(row.sent_us).into()
    }),
    ("behind_own_writes", Kind::Int, |row| {
        row.staleness.map(|staleness| staleness.own_writes).into()
    }),
    ("behind_own_reads", Kind::Int, |row| {
        row.staleness.map(|staleness| staleness.own_reads).into()
    }),
];

/// The table of a run in progress. A run cannot be stopped, so a write error is kept until its end.
pub struct OperationsFile {
    path: PathBuf,
    table: Result<TableFile>,
    /// The build and the command. CSV has no metadata, so the first row takes them.
    origin: [Cell; 2],
}

impl OperationsFile {
    pub fn create(path: &Path, scenario: &ScenarioFile, seed: u64, replay: &str) -> Result<Self> {
        let mut columns = FIELDS.map(|(name, kind, _)| Column::new(name, kind)).to_vec();
        columns.extend(["build", "replay"].map(|name| Column::new(name, Kind::Text)));
        columns.push(Column::new("partition", Kind::Int));
        let metadata = vec![
            ("cartwheel.version".into(), cartwheel_sim::BUILD.to_owned()),
            ("cartwheel.seed".into(), seed.to_string()),
            ("cartwheel.scenario".into(), scenario.to_file()),
            ("cartwheel.command".into(), replay.to_owned()),
        ];
        let table = TableFile::create(path, &columns, &metadata)?;
        Ok(Self {
            path: path.to_owned(),
            table: Ok(table),
            origin: [cartwheel_sim::BUILD.into(), replay.into()],
        })
    }

    pub fn push(&mut self, row: &OperationRow<'_>) {
        if let Ok(table) = &mut self.table
            && let Err(error) = table.push(
                FIELDS
                    .iter()
                    .map(|(.., cell)| cell(row))
                    .chain(std::mem::take(&mut self.origin))
                    .chain([row.partition.into()])
                    .collect(),
            )
        {
            self.table = Err(error);
        }
    }

    pub fn finish(self) -> Result<()> {
        let table = self.table?;
        let rows = table.rows;
        table.finish(true)?;
        print_progress(&format!("operations    {rows} rows in {}", self.path.display()));
        Ok(())
    }
}
