//! `cartwheel sweep merge` combines several tables into one, restoring the column order and types that a
//! sweep writes.

mod input;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use cartwheel_cli::output::print_progress;

use self::input::Input;
use super::comparison::ComparisonArgs;
use super::measure::measures;
use crate::data_file;
use crate::data_file::frame::{Cell, Column, Frame, Kind, Metadata, RUN};

#[derive(clap::Args)]
pub struct Args {
    /// Tables from the same sweep (.parquet or .csv).
    #[arg(required = true)]
    inputs: Vec<PathBuf>,
    /// Write the merged table to this .parquet or .csv file.
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
    /// Overwrite the output file if it exists.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub comparison: ComparisonArgs,
}

pub fn run(args: &Args) -> Result<Frame> {
    data_file::check(&args.output, args.force)?;

    let mut inputs = Vec::new();
    for path in &args.inputs {
        inputs.push(Input::read(path)?);
    }
    let frame = merge(&inputs)?;
    warn_of_several_builds(&frame);

    args.comparison.check(&frame.columns)?;
    args.comparison.plot.check_for_table(&frame.columns)?;
    data_file::write(&frame, &args.output, args.force)?;
    Ok(frame)
}

fn warn_of_several_builds(frame: &Frame) {
    let Some(index) = frame.position("build") else {
        return;
    };
    let mut builds = frame.rows.iter().filter_map(|row| row[index].as_str());
    if let Some(first) = builds.next()
        && let Some(other) = builds.find(|build| *build != first)
    {
        print_progress(&format!(
            "warning: the runs come from different builds, such as {first:?} and {other:?}, so they \
             may not be comparable"
        ));
    }
}

fn merge(inputs: &[Input]) -> Result<Frame> {
    check_column_names(inputs)?;
    let metadata = common_metadata(inputs)?;
    let columns = merged_columns(inputs)?;
    let rows = rows_by_run(inputs, &columns)?;
    Ok(Frame {
        columns,
        rows,
        metadata,
    })
}

fn merged_columns(inputs: &[Input]) -> Result<Vec<Column>> {
    // A table without metadata may have been saved by another program, with its columns in another order.
    let reference = inputs
        .iter()
        .find(|input| !input.metadata.is_empty())
        .or(inputs.first())
        .context("no input tables")?;
    if reference.position(RUN).is_none() {
        bail!("{}: no integer column `{RUN}`", reference.path.display());
    }

    let measures: Vec<Column> = measures().into_iter().map(|measure| measure.column).collect();
    let column = |name: &String| match measures.iter().find(|measure| measure.name == *name) {
        Some(measure) => measure.clone(),
        None => Column::new(name, kind_of_setting(name, inputs)),
    };
    Ok(usual_order(reference, &measures)
        .into_iter()
        .map(column)
        .collect())
}

/// The first of `columns` must be the run. Fails if a run occurs twice.
fn rows_by_run(inputs: &[Input], columns: &[Column]) -> Result<Vec<Vec<Cell>>> {
    let mut rows: BTreeMap<i64, (&Path, Vec<Cell>)> = BTreeMap::new();
    for input in inputs {
        let path = &input.path;
        for (row, (place, _)) in input.typed_rows(columns)?.into_iter().zip(&input.rows) {
            let run = row[0]
                .as_i64()
                .with_context(|| format!("{}: a row without `{RUN}`", place.within(path)))?;
            if let Some((other, _)) = rows.insert(run, (path, row)) {
                bail!("{} and {}: both have run {run}", other.display(), path.display());
            }
        }
    }
    Ok(rows.into_values().map(|(_, row)| row).collect())
}

/// Checks that all tables have the same columns, each of them once.
fn check_column_names(inputs: &[Input]) -> Result<()> {
    let Some((first, rest)) = inputs.split_first() else {
        return Ok(());
    };
    let missing_column = |from: &Input, other: &Input| {
        let name = other.names.iter().find(|name| from.position(name).is_none())?;
        Some(format!("{} has no column `{name}`", from.path.display()))
    };
    for other in rest {
        let both = format!("{} and {}", first.path.display(), other.path.display());
        if let Some(missing) = missing_column(other, first).or_else(|| missing_column(first, other)) {
            bail!("{both} differ: {missing}");
        }
    }

    for input in inputs {
        for (index, name) in input.names.iter().enumerate() {
            if input.position(name) != Some(index) {
                bail!("{}: two columns have the name `{name}`", input.path.display());
            }
        }
    }
    Ok(())
}

/// The role of a column. The variants are in the order of a sweep's table.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Role {
    Run,
    Setting,
    Seed,
    Measure(usize),
    /// An unknown column after those of the sweep.
    Appended,
}

/// Returns the column names in a sweep's order: run, settings, seed, measures. Unknown columns count as
/// settings, unless they were appended after the seed in a table that starts with the run.
fn usual_order<'a>(input: &'a Input, measures: &[Column]) -> Vec<&'a String> {
    let trailing = names_after_settings(input, measures);
    let mut names: Vec<&String> = input.names.iter().collect();
    names.sort_by_cached_key(|&name| {
        if let Some(index) = measures.iter().position(|measure| measure.name == *name) {
            Role::Measure(index)
        } else if name == RUN {
            Role::Run
        } else if name == "seed" {
            Role::Seed
        } else if trailing.contains(name) {
            Role::Appended
        } else {
            Role::Setting
        }
    });
    names
}

/// Returns the names after the seed or the first measure, whichever comes later.
fn names_after_settings<'a>(input: &'a Input, measures: &[Column]) -> &'a [String] {
    // A table that does not start with the run has been reordered, so its positions mean nothing.
    if input.position(RUN) != Some(0) {
        return &[];
    }

    let is_measure = |name: &String| measures.iter().any(|measure| measure.name == *name);
    let boundaries = [input.position("seed"), input.names.iter().position(is_measure)];
    match boundaries.into_iter().flatten().max() {
        Some(boundary) => &input.names[boundary + 1..],
        None => &[],
    }
}

/// Returns the metadata shared by the tables, ignoring those that have none. Fails if they belong to
/// different sweeps.
fn common_metadata(inputs: &[Input]) -> Result<Metadata> {
    let mut known = inputs.iter().filter(|input| !input.metadata.is_empty());
    let Some(first) = known.next() else {
        return Ok(Metadata::new());
    };
    for other in known {
        if let Some(difference) = first_difference(&first.metadata, &other.metadata) {
            let first = first.path.display();
            let other = other.path.display();
            bail!("{first} and {other} come from different sweeps: {difference}");
        }
    }
    Ok(first.metadata.clone())
}

fn first_difference(one: &Metadata, other: &Metadata) -> Option<String> {
    for (name, here) in one {
        let Some((_, there)) = other.iter().find(|(key, there)| key == name && there != here) else {
            continue;
        };
        // An error message must be a single line, so it cannot include the scenario.
        if here.contains('\n') {
            return Some(name.clone());
        }
        return Some(format!("{name} ({here}; {there})"));
    }
    None
}

/// Returns the type that the sweep wrote, if a table still has its metadata. Otherwise returns the narrowest
/// type that fits all values, preferring types declared by Parquet tables.
fn kind_of_setting(name: &str, inputs: &[Input]) -> Kind {
    const NARROWEST_FIRST: [Kind; 4] = [Kind::Bool, Kind::Int, Kind::Float, Kind::Text];

    if [RUN, "seed"].contains(&name) {
        return Kind::Int;
    }

    let fits = |kind: Kind| inputs.iter().all(|input| input.fits(name, kind));
    for input in inputs {
        if !input.metadata.is_empty()
            && let Some(written) = input.kind(name)
            && fits(written)
        {
            return written;
        }
    }

    for kind in NARROWEST_FIRST {
        let is_declared = inputs.iter().any(|input| input.kind(name) == Some(kind));
        if is_declared && fits(kind) {
            return kind;
        }
    }

    // `2.0` fits an integer, but a sweep writes it only in a column of floats.
    let has_decimals = inputs.iter().any(|input| input.has_decimals(name));
    NARROWEST_FIRST
        .into_iter()
        .filter(|&kind| kind != Kind::Int || !has_decimals)
        .find(|&kind| fits(kind))
        .unwrap_or(Kind::Text)
}

/// Returns the number of runs missing from the table, or `None` if the metadata does not record the total.
pub fn missing(frame: &Frame) -> Option<u64> {
    let (_, rows) = frame.metadata.iter().find(|(name, _)| name == "cartwheel.rows")?;
    Some(rows.parse::<u64>().ok()?.saturating_sub(frame.rows.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(runs: &[i64], metadata: &str) -> Frame {
        let columns = vec![Column::new(RUN, Kind::Int), Column::new("w", Kind::Text)];
        let rows = runs
            .iter()
            .map(|run| vec![Cell::from(*run), Cell::from("one")])
            .collect();
        Frame {
            columns,
            rows,
            metadata: vec![("cartwheel.command".into(), metadata.into())],
        }
    }

    fn parquet(frame: &Frame) -> Vec<u8> {
        cartwheel_parquet::register();
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.parquet");
        data_file::write(frame, &path, false).unwrap();
        std::fs::read(path).unwrap()
    }

    fn texts(lines: &str) -> Vec<u8> {
        lines.into()
    }

    fn merge_inputs(files: Vec<Vec<u8>>) -> Result<Frame, String> {
        let directory = tempfile::tempdir().unwrap();
        let input = |(bytes, name)| {
            let path = directory.path().join::<&str>(name);
            std::fs::write::<_, Vec<u8>>(&path, bytes).unwrap();
            Input::read(&path)
        };
        let inputs: Result<Vec<_>, _> = files.into_iter().zip(["a", "b", "c"]).map(input).collect();
        let folder = format!("{}/", directory.path().display());
        inputs
            .and_then(|inputs| merge(&inputs))
            .map_err(|error| error.to_string().replace(&folder, ""))
    }

    #[test]
    fn merged_rows_are_ordered_by_run() {
        let whole = merge_inputs(vec![
            parquet(&shard(&[1, 3], "x")),
            texts("run,w\n2,one\n"),
            parquet(&shard(&[0], "x")),
        ])
        .unwrap();
        let expected = shard(&[0, 1, 2, 3], "x");
        assert_eq!(whole, expected);
    }

    #[test]
    fn csv_columns_get_the_types_of_measures_or_of_their_values() {
        let whole = merge_inputs(vec![
            texts("run,r,availability\n0,1,1.0\n"),
            texts("run,r,availability\n1,2,1\n"),
        ])
        .unwrap();
        let kinds: Vec<Kind> = whole.columns.iter().map(|column| column.kind).collect();
        assert_eq!(kinds, [Kind::Int, Kind::Int, Kind::Float]);
    }

    #[test]
    fn a_table_saved_by_another_program_gives_the_same_rows() {
        let merged = |text: &str| merge_inputs(vec![texts(text)]).unwrap();
        let clean =
            merged("run,r,seed,as_expected,availability,lost_writes\n0,1,7,true,0.5,\n1,2,7,false,1.0,12\n");
        for text in [
            ",run,r,seed,as_expected,availability,lost_writes\n0,0,1,7,True,0.5,\n1,1,2,7,False,1.0,12.0\n",
            "\u{feff}sep=;\r\nrun;r;seed;as_expected;availability;lost_writes;\r\n0;1;7;TRUE;0,5;;\r\n\
             1;2;7;FALSE;1;12;\r\n;;;;;;\r\n",
            "index,run,r,seed,as_expected,availability,lost_writes\n0,0,1,7,TRUE,5E-01,NA\n\
             1,1,2,7,FALSE,1,1.2E+01\n",
            "as_expected,availability,lost_writes,r,run,seed\nfalse,1.0,12,2,1,7\ntrue,0.5,,1,0,7\n",
        ] {
            assert_eq!(merged(text), clean, "{text}");
        }
        let two = merge_inputs(vec![texts("seed,run,r\n7,0,1\n"), texts("r,seed,run\n2,8,1\n")]).unwrap();
        assert_eq!(two, merged("run,r,seed\n0,1,7\n1,2,8\n"));
    }

    #[test]
    fn a_setting_gets_the_narrowest_type_that_fits_all_tables() {
        let kind = |one: &str, other: &str| {
            let inputs = vec![
                texts(&format!("run,x\n0,{one}\n")),
                texts(&format!("run,x\n1,{other}\n")),
            ];
            merge_inputs(inputs).unwrap().columns[1].kind
        };
        assert_eq!([kind("1", ""), kind("1.0", "3")], [Kind::Int, Kind::Float]);
        assert_eq!(
            [kind("true", "FALSE"), kind("1", "quorum")],
            [Kind::Bool, Kind::Text]
        );
    }

    #[test]
    fn text_is_not_written_as_a_formula_and_round_trips() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.csv");
        let rows = (0..)
            .zip(["=1+1", "'=1", "@a", "-a", "-1.5", "'a"])
            .map(|(run, text)| vec![Cell::from(run), text.into()]);
        let frame = Frame {
            rows: rows.collect(),
            metadata: Metadata::new(),
            ..shard(&[], "")
        };
        data_file::write(&frame, &path, false).unwrap();
        let written = std::fs::read_to_string(path).unwrap();
        assert_eq!(written, "run,w\n0,'=1+1\n1,''=1\n2,'@a\n3,'-a\n4,-1.5\n5,'a\n");
        assert_eq!(merge_inputs(vec![texts(&written)]).unwrap(), frame);
    }

    #[test]
    fn tables_that_do_not_match_are_refused_with_a_reason() {
        let wrong = |inputs| merge_inputs(inputs).unwrap_err();
        assert_eq!(
            wrong(vec![parquet(&shard(&[0], "x")), parquet(&shard(&[0], "x"))]),
            "a and b: both have run 0"
        );
        assert_eq!(
            wrong(vec![parquet(&shard(&[0], "x")), parquet(&shard(&[1], "y"))]),
            "a and b come from different sweeps: cartwheel.command (x; y)"
        );
        assert_eq!(
            wrong(vec![parquet(&shard(&[0], "x")), texts("run\n1\n")]),
            "a and b differ: b has no column `w`"
        );
        assert_eq!(
            wrong(vec![texts("run,availability\n0,much\n")]),
            "a:2: availability: `much`; allowed: a number"
        );
        for (text, reason) in [
            (
                "run,trace_digest\n0,1.23457E+31\n",
                "a:2: trace_digest: `1.23457E+31`; expected 32 hexadecimal",
            ),
            (
                "run,trace_digest\n0,12345678901234500000000000000000\n",
                "expected 32 hexadecimal",
            ),
            (
                "run,seed\n\n0,1.23457E+15\n",
                "a:3: seed: `1.23457E+15`; a spreadsheet has rounded it",
            ),
            (
                "run;events\n0;1.200\n",
                "a:2: events: `1.200`; the separator could mark decimals or thousands",
            ),
            (
                "run,seed,events\n0,1,5\n1,2",
                "a:3: the row ends before the last column",
            ),
        ] {
            let error = wrong(vec![texts(text)]);
            assert!(error.contains(reason), "{error}");
        }
        assert_eq!(wrong(vec![texts("w\none\n")]), "a: no integer column `run`");
    }
}
