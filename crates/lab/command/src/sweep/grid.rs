//! `--vary` and `--with`, which span the combinations of a sweep.

use std::collections::BTreeSet;

use anyhow::{Context, Result, bail};
use clap::{ArgMatches, Args, Command, FromArgMatches};

use super::vary::VariedSetting;

const COMBINATIONS_MAX: usize = 100_000;

#[derive(clap::Args)]
struct Options {
    /// Setting to vary and its values, such as workload.cart.clients=5,10,20 (can be repeated).
    ///
    /// PATH is the setting's path in the scenario file; a bare name is enough if only one section has it. VALUES
    /// can be a range: r=1..4 (1, 2, 3) or r=1..=3. Values can be named: 'fault=none=[],crash=[{...}]'. All
    /// combinations of values are run, except invalid ones, such as n=2 with w=3.
    #[arg(long, value_name = "PATH=VALUES")]
    vary: Vec<VariedSetting>,
    /// Setting that varies together with the --vary before it: `--vary r=1,1,2 --with w=1,3,2` runs three pairs.
    ///
    /// It follows the nearest one that has as many values.
    #[arg(long, value_name = "PATH=VALUES", requires = "vary")]
    with: Vec<VariedSetting>,
}

/// The options, with their order on the command line, which clap's derive does not keep.
pub struct GridArgs {
    options: Options,
    /// For each `--with`, the number of `--vary` before it.
    preceding: Vec<usize>,
}

impl FromArgMatches for GridArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let places = |id| matches.indices_of(id).into_iter().flatten();
        let preceding = places("with").map(|with| places("vary").filter(|vary| *vary < with).count());
        Ok(Self {
            options: Options::from_arg_matches(matches)?,
            preceding: preceding.collect(),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for GridArgs {
    fn augment_args(command: Command) -> Command {
        Options::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        Options::augment_args_for_update(command)
    }
}

/// The varied settings. Each `--vary` is a dimension.
pub struct Grid {
    /// Those of `--vary`, and then those of `--with`.
    pub settings: Vec<VariedSetting>,
    /// The dimension of each setting.
    dimension_of: Vec<usize>,
    /// The number of values in each dimension.
    pub sizes: Vec<usize>,
}

impl Grid {
    pub fn new(args: &GridArgs) -> Result<Self> {
        let Options { vary, with } = &args.options;
        let sizes = Vec::from_iter(vary.iter().map(|setting| setting.values.len()));
        let mut dimension_of = Vec::from_iter(0..vary.len());
        for (companion, &preceding) in with.iter().zip(&args.preceding) {
            let candidates = &sizes[..preceding.max(1)];
            let dimension = candidates
                .iter()
                .rposition(|size| *size == companion.values.len());
            dimension_of.push(dimension.with_context(|| {
                format!(
                    "--with {}: it needs as many values as the --vary before it",
                    companion.path()
                )
            })?);
        }

        let grid = Self {
            settings: [&vary[..], with].concat(),
            dimension_of,
            sizes,
        };
        grid.check_values()?;
        grid.check_paths()?;
        Ok(grid)
    }

    /// Returns the setting of a `--vary`, and then its companions.
    fn settings_of(&self, dimension: usize) -> impl Iterator<Item = &VariedSetting> {
        let settings = self.settings.iter().zip(&self.dimension_of);
        settings.filter_map(move |(setting, own)| (*own == dimension).then_some(setting))
    }

    fn check_values(&self) -> Result<()> {
        for (dimension, &size) in self.sizes.iter().enumerate() {
            let values = |choice: usize| {
                Vec::from_iter(
                    self.settings_of(dimension)
                        .map(|setting| setting.values[choice].to_string()),
                )
            };
            if BTreeSet::from_iter((0..size).map(values)).len() < size {
                let what = match self.settings_of(dimension).count() {
                    1 => "value",
                    _ => "combination with --with",
                };
                bail!(
                    "--vary {}: a {what} occurs twice",
                    self.settings[dimension].path()
                );
            }
        }
        Ok(())
    }

    fn check_paths(&self) -> Result<()> {
        for (index, setting) in self.settings.iter().enumerate() {
            let path = setting.path();
            let earlier = &self.settings[..index];
            if earlier.iter().any(|earlier| earlier.path() == path) {
                bail!("--vary {path}: specified twice");
            }
            if let Some(part) = earlier.iter().find(|earlier| setting.contains(earlier)) {
                bail!(
                    "--vary {path}: it would overwrite {}; specify it first",
                    part.path()
                );
            }
        }
        Ok(())
    }

    /// Returns all combinations, each with the index of a value for each setting. The first varies slowest.
    pub fn combinations(&self) -> Result<Vec<Vec<usize>>> {
        let mut points = vec![Vec::new()];
        for &size in &self.sizes {
            if points.len().saturating_mul(size) > COMBINATIONS_MAX {
                bail!("--vary: too many combinations; the limit is {COMBINATIONS_MAX}");
            }

            let mut extended = Vec::new();
            for point in &points {
                extended.extend((0..size).map(|index| [&point[..], &[index]].concat()));
            }
            points = extended;
        }

        let choices = |point: &Vec<usize>| {
            self.dimension_of
                .iter()
                .map(|dimension| point[*dimension])
                .collect()
        };
        Ok(points.iter().map(choices).collect())
    }

    /// Returns the options for a printed command, each with a leading space.
    pub fn options(&self) -> String {
        let mut text = String::new();
        for dimension in 0..self.sizes.len() {
            for (index, setting) in self.settings_of(dimension).enumerate() {
                let option = if index == 0 { "--vary" } else { "--with" };
                text += &format!(" {option} {setting}");
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn combinations(line: &str) -> Result<Vec<Vec<usize>>> {
        let command = GridArgs::augment_args(Command::new("sweep").no_binary_name(true));
        let matches = command.try_get_matches_from(line.split_whitespace())?;
        Grid::new(&GridArgs::from_arg_matches(&matches)?)?.combinations()
    }

    #[test]
    fn the_first_setting_varies_slowest() {
        let all = combinations("--vary r=1,2 --vary w=1,2,3").unwrap();
        assert_eq!(all, [[0, 0], [0, 1], [0, 2], [1, 0], [1, 1], [1, 2]]);
        assert_eq!(combinations("").unwrap(), [[0_usize; 0]]);
        assert!(combinations("--vary r=0..100000 --vary w=0..2").is_err());
    }

    #[test]
    fn a_companion_follows_the_nearest_setting_before_it_that_has_as_many_values() {
        let of_second = combinations("--vary nodes=3,5 --vary r=1,2 --with w=3,2").unwrap();
        assert_eq!(of_second, [[0, 0, 0], [0, 1, 1], [1, 0, 0], [1, 1, 1]]);
        let of_first = combinations("--vary r=1,2 --with w=3,2 --vary nodes=3,5").unwrap();
        assert_eq!(of_first, [[0, 0, 0], [0, 1, 0], [1, 0, 1], [1, 1, 1]]);
        let skipping = combinations("--vary r=1,2 --vary nodes=3 --with w=3,2").unwrap();
        assert_eq!(skipping, [[0, 0, 0], [1, 0, 1]]);
        assert!(combinations("--vary r=1,2 --with w=1,2,3").is_err());
    }
}
