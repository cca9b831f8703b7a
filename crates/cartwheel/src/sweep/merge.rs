use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::comparison::ComparisonArgs;
use super::measure::measures;
use crate::data_file::frame::{Cell, Column, Frame, Kind, Metadata, RUN, text};
use crate::data_file::{self, Format};

#[derive(clap::Args)]
pub struct Args {
    /// The tables of one sweep, .parquet or .csv.
    #[arg(required = true)]
    inputs: Vec<PathBuf>,
    /// The file for the merged table, .parquet or .csv.
    #[arg(short, long, value_name = "FILE")]
    output: PathBuf,
    /// Replace the output file if it exists.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    pub comparison: ComparisonArgs,
}

pub fn run(args: &Args) -> Result<Frame, String> {
    data_file::check(&args.output, args.force)?;
    let input = |path: &PathBuf| {
        let (path, has_types) = (path.clone(), Format::of(path)? == Format::Parquet);
        Ok(Input { frame: data_file::read(&path)?, path, has_types })
    };
    let frame = merge(args.inputs.iter().map(input).collect::<Result<_, String>>()?)?;
    args.comparison.check(&frame.columns, Some(1))?;
    data_file::write(&frame, &args.output, args.force)?;
    Ok(frame)
}

struct Input {
    path: PathBuf,
    frame: Frame,
    /// This is false for a CSV table, whose cells are text.
    has_types: bool,
}

fn merge(mut inputs: Vec<Input>) -> Result<Frame, String> {
    check_column_names(&inputs)?;
    let order =
        inputs.iter().find(|input| input.has_types).or(inputs.first()).map(|input| usual_order(&input.frame));
    inputs.iter_mut().for_each(|input| arrange(&mut input.frame, order.as_deref().unwrap_or_default()));
    let metadata = common_metadata(&inputs)?;
    let columns = columns(&inputs)?;
    let mut rows: BTreeMap<i64, (PathBuf, Vec<Cell>)> = BTreeMap::new();
    let run = columns.iter().position(|column| column.name == RUN && column.kind == Kind::Int);
    let first = inputs.first().map_or(Path::new(""), |input| &input.path);
    let run = run.ok_or_else(|| format!("{}: no column `{RUN}` of whole numbers", first.display()))?;
    for Input { path, frame, has_types } in inputs {
        let of_input = if has_types { frame.rows } else { parse_rows(&path, &columns, &frame.rows)? };
        for row in of_input {
            let Some(number) = row[run].as_i64() else {
                return Err(format!("{}: a row without `{RUN}`", path.display()));
            };
            if let Some((other, _)) = rows.insert(number, (path.clone(), row)) {
                return Err(format!("{} and {}: both have run {number}", other.display(), path.display()));
            }
        }
    }
    Ok(Frame { columns, rows: rows.into_values().map(|(_, row)| row).collect(), metadata })
}

fn check_column_names(inputs: &[Input]) -> Result<(), String> {
    let Some((first, rest)) = inputs.split_first() else { return Ok(()) };
    let names = |input: &Input| -> Vec<String> {
        input.frame.columns.iter().map(|column| column.name.clone()).collect()
    };
    let missing_column = |from: &Input, other: &Input| {
        let name = names(other).into_iter().find(|name| from.frame.position(name).is_none())?;
        Some(format!("{} has no column `{name}`", from.path.display()))
    };
    for other in rest {
        let both = format!("{} and {}", first.path.display(), other.path.display());
        if let Some(missing) = missing_column(other, first).or_else(|| missing_column(first, other)) {
            return Err(format!("{both} differ: {missing}"));
        }
    }
    for input in inputs {
        if let Some((_, name)) =
            names(input).iter().enumerate().find(|(at, name)| input.frame.position(name) != Some(*at))
        {
            return Err(format!("{}: two columns have the name `{name}`", input.path.display()));
        }
    }
    Ok(())
}

/// Returns the names of the columns as a sweep writes them: the run, the settings, the seed, and the measures. Other columns count
/// as settings, unless they were added behind the seed of a table that begins with the run.
fn usual_order(frame: &Frame) -> Vec<String> {
    let measures: Vec<String> = measures().into_iter().map(|measure| measure.column.name).collect();
    let first_measure = frame.columns.iter().position(|column| measures.contains(&column.name));
    let added_from = first_measure.max(frame.position("seed")).filter(|_| frame.position(RUN) == Some(0));
    let rank = |(at, name): &(usize, String)| match measures.iter().position(|measure| measure == name) {
        Some(measure) => 3 + measure,
        None if name == RUN => 0,
        None if name == "seed" => 2,
        None if added_from.is_some_and(|from| *at > from) => usize::MAX,
        None => 1,
    };
    let mut names: Vec<(usize, String)> =
        frame.columns.iter().map(|column| column.name.clone()).enumerate().collect();
    names.sort_by_key(rank);
    names.into_iter().map(|(_, name)| name).collect()
}

fn arrange(frame: &mut Frame, order: &[String]) {
    let places: Vec<usize> = order.iter().filter_map(|name| frame.position(name)).collect();
    frame.columns = places.iter().map(|at| frame.columns[*at].clone()).collect();
    frame.rows.iter_mut().for_each(|row| *row = places.iter().map(|at| row[*at].take()).collect());
}

/// Ignores tables without metadata. It fails if the tables belong to different sweeps.
fn common_metadata(inputs: &[Input]) -> Result<Metadata, String> {
    let mut known = inputs.iter().filter(|input| !input.frame.metadata.is_empty());
    let Some(first) = known.next() else { return Ok(Metadata::new()) };
    for other in known {
        let mut pairs = first.frame.metadata.iter().zip(&other.frame.metadata);
        if let Some(((name, here), (_, there))) = pairs.find(|(here, there)| here != there) {
            // An error message has a single line, so it cannot contain the scenario.
            let how = if here.contains('\n') { String::new() } else { format!(" ({here}; {there})") };
            let (first, other) = (first.path.display(), other.path.display());
            return Err(format!("{first} and {other} come from different sweeps: {name}{how}"));
        }
    }
    Ok(first.frame.metadata.clone())
}

/// Returns the columns with their types. These are the types of a Parquet table if there is one. Otherwise they are the known types of
/// measures, and for other columns the types that fit all values.
fn columns(inputs: &[Input]) -> Result<Vec<Column>, String> {
    let mut typed = inputs.iter().filter(|input| input.has_types);
    if let Some(first) = typed.next() {
        for other in typed {
            let mut pairs = first.frame.columns.iter().zip(&other.frame.columns);
            if let Some((one, _)) = pairs.find(|(one, other)| one.kind != other.kind) {
                let (first, other) = (first.path.display(), other.path.display());
                return Err(format!("{first} and {other} differ: column `{}` has another type", one.name));
            }
        }
        return Ok(first.frame.columns.clone());
    }
    let known: BTreeMap<String, Kind> =
        measures().into_iter().map(|measure| (measure.column.name, measure.column.kind)).collect();
    let column = |(at, Column { name, .. }): (usize, &Column)| {
        let texts = inputs.iter().flat_map(|input| &input.frame.rows).filter_map(|row| row.get(at)?.as_str());
        let guessed = || if [RUN, "seed"].contains(&name.as_str()) { Kind::Int } else { Kind::of(&texts) };
        Column::new(name, known.get(name).copied().unwrap_or_else(guessed))
    };
    Ok(inputs.first().map_or(&[][..], |input| &input.frame.columns).iter().enumerate().map(column).collect())
}

fn parse_rows(path: &Path, columns: &[Column], rows: &[Vec<Cell>]) -> Result<Vec<Vec<Cell>>, String> {
    let row = |(number, row): (usize, &Vec<Cell>)| {
        let cells = columns.iter().zip(row).map(|(Column { name, kind }, cell)| {
            let text = text(cell);
            // If a column of whole numbers has an empty cell, pandas saves 12 as `12.0`.
            kind.read(text.strip_suffix(".0").filter(|_| *kind == Kind::Int).unwrap_or(&text)).ok_or_else(
                || format!("{}:{}: {name}: `{text}`; allowed: {}", path.display(), number + 2, kind.name()),
            )
        });
        cells.collect()
    };
    rows.iter().enumerate().map(row).collect()
}

/// Returns the number of runs that are missing in the table, or `None` if the metadata does not contain the total.
pub fn missing(frame: &Frame) -> Option<u64> {
    let (_, rows) = frame.metadata.iter().find(|(name, _)| name == "cartwheel.rows")?;
    Some(rows.parse::<u64>().ok()?.saturating_sub(frame.rows.len() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shard(runs: &[i64], metadata: &str) -> (Frame, bool) {
        let columns = vec![Column::new(RUN, Kind::Int), Column::new("w", Kind::Text)];
        let rows = runs.iter().map(|run| vec![Cell::from(*run), Cell::from("one")]).collect();
        (Frame { columns, rows, metadata: vec![("cartwheel.command".into(), metadata.into())] }, true)
    }

    fn texts(lines: &str) -> (Frame, bool) {
        (crate::data_file::csv_file::read(lines.as_bytes()).unwrap(), false)
    }

    fn merge_inputs(inputs: Vec<(Frame, bool)>) -> Result<Frame, String> {
        let inputs = inputs.into_iter().zip(["a", "b", "c"]);
        merge(
            inputs.map(|((frame, has_types), path)| Input { path: path.into(), frame, has_types }).collect(),
        )
    }

    #[test]
    fn merged_rows_are_ordered_by_run() {
        let whole =
            merge_inputs(vec![shard(&[1, 3], "x"), texts("run,w\n2,one\n"), shard(&[0], "x")]).unwrap();
        let (expected, _) = shard(&[0, 1, 2, 3], "x");
        assert_eq!(whole, expected);
    }

    #[test]
    fn csv_columns_get_the_types_of_measures_or_of_their_values() {
        let whole =
            merge_inputs(vec![texts("run,r,availability\n0,1,1.0\n"), texts("run,r,availability\n1,2,1\n")])
                .unwrap();
        let kinds: Vec<Kind> = whole.columns.iter().map(|column| column.kind).collect();
        assert_eq!(kinds, [Kind::Int, Kind::Int, Kind::Float]);
    }

    #[test]
    fn a_table_that_another_program_has_saved_gives_the_same_rows() {
        let merged = |text: &str| merge_inputs(vec![texts(text)]).unwrap();
        let clean =
            merged("run,r,seed,as_expected,availability,lost_writes\n0,1,7,true,0.5,\n1,2,7,false,1.0,12\n");
        for text in [
            ",run,r,seed,as_expected,availability,lost_writes\n0,0,1,7,True,0.5,\n1,1,2,7,False,1.0,12.0\n",
            "\u{feff}sep=;\r\nrun;r;seed;as_expected;availability;lost_writes;\r\n0;1;7;TRUE;0,5;;\r\n1;2;7;FALSE;1;12;\r\n;;;;;;\r\n",
            "as_expected,availability,lost_writes,r,run,seed\nfalse,1.0,12,2,1,7\ntrue,0.5,,1,0,7\n",
        ] {
            assert_eq!(merged(text), clean, "{text}");
        }
        let two = merge_inputs(vec![texts("seed,run,r\n7,0,1\n"), texts("r,seed,run\n2,8,1\n")]).unwrap();
        assert_eq!(two, merged("run,r,seed\n0,1,7\n1,2,8\n"));
    }

    #[test]
    fn tables_that_do_not_match_are_refused_with_a_reason() {
        let wrong = |inputs| merge_inputs(inputs).unwrap_err();
        assert_eq!(wrong(vec![shard(&[0], "x"), shard(&[0], "x")]), "a and b: both have run 0");
        assert_eq!(
            wrong(vec![shard(&[0], "x"), shard(&[1], "y")]),
            "a and b come from different sweeps: cartwheel.command (x; y)"
        );
        assert_eq!(wrong(vec![shard(&[0], "x"), texts("run\n1\n")]), "a and b differ: b has no column `w`");
        assert_eq!(
            wrong(vec![texts("run,availability\n0,much\n")]),
            "a:2: availability: `much`; allowed: a number"
        );
        assert_eq!(wrong(vec![texts("w\none\n")]), "a: no column `run` of whole numbers");
    }
}
