//! Figure 8 of the Dynamo paper: how evenly three partitioning strategies spread the load.
//!
//! The efficiency of a ring is the mean node load divided by the highest. A node's load is the share of the
//! key space for which it is one of the N homes.

use std::collections::BTreeMap;

use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;
use cartwheel_plot::{Figure, Panel, Scale, Series, Style};
use cartwheel_sim::streams::Draws;
use serde_json::json;

use crate::{Comparison, Lab, Row, Section, Source, check_limit};

/// The limit on the total number of tokens, and on the number of partitions.
const TOKENS_MAX: u32 = 1_000_000;
const NODES_MAX: u32 = 1_000;

const PUBLISHED_TOKENS: [u32; 10] = [2, 4, 8, 16, 32, 64, 128, 256, 512, 1_024];
/// The points of the three strategies, read off the figure, for each T in [`PUBLISHED_TOKENS`].
const PUBLISHED: [[f64; 10]; 3] = [
    [0.52, 0.61, 0.69, 0.76, 0.82, 0.87, 0.91, 0.93, 0.95, 0.96],
    [0.53, 0.61, 0.70, 0.76, 0.82, 0.85, 0.88, 0.87, 0.85, 0.84],
    [0.86, 0.87, 0.90, 0.92, 0.94, 0.96, 0.97, 0.98, 0.98, 0.99],
];
const TOLERANCE: f64 = 0.015;

/// A partitioning strategy, with its number in the paper.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strategy {
    /// T random tokens per node, which also delimit the partitions.
    RandomTokens = 1,
    /// T random tokens per node, and Q partitions of equal size.
    EqualPartitions = 2,
    /// Partitions of equal size, and the same number of them for each node.
    EqualShares = 3,
}

impl Strategy {
    const ALL: [Self; 3] = [Self::RandomTokens, Self::EqualPartitions, Self::EqualShares];

    fn number(self) -> usize {
        self as usize
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Parameters {
    /// S, the number of nodes.
    pub nodes: u32,
    pub n: u8,
    /// T, the number of tokens per node, or `None` for all ten values in the figure.
    pub tokens: Option<u32>,
    /// Q, the number of partitions in strategy 2. Strategy 3 has S times T.
    pub partitions: u32,
}

impl Parameters {
    /// The paper gives neither T nor Q. These values fit its figure.
    pub const PAPER: Self = Self {
        nodes: 30,
        n: 3,
        tokens: None,
        partitions: 1_000,
    };

    fn check(self) -> Result<(), String> {
        let tokens = self.tokens.unwrap_or(1_024);
        check_limit("--nodes", self.nodes, NODES_MAX)?;
        check_limit("-n", self.n.into(), self.nodes.min(32))?;
        check_limit("--tokens", tokens, TOKENS_MAX / self.nodes)?;
        check_limit("--partitions", self.partitions, TOKENS_MAX)
    }

    /// Returns the efficiency in the paper's figure, if it has a point for these parameters.
    fn published(self, strategy: Strategy, tokens: u32) -> Option<f64> {
        let is_of_paper = (self.nodes, self.n) == (Self::PAPER.nodes, Self::PAPER.n)
            && (strategy != Strategy::EqualPartitions || self.partitions == Self::PAPER.partitions);
        if !is_of_paper {
            return None;
        }

        let column = PUBLISHED_TOKENS
            .iter()
            .position(|&published| published == tokens)?;
        Some(PUBLISHED[strategy.number() - 1][column])
    }
}

pub fn compare(parameters: Parameters, lab: Lab<'_>) -> Result<Comparison, String> {
    parameters.check()?;
    let token_counts = match parameters.tokens {
        Some(tokens) => vec![tokens],
        None => PUBLISHED_TOKENS.to_vec(),
    };

    let rows = lab.in_parallel("fig8", Strategy::ALL.len() * token_counts.len(), |part| {
        let strategy = Strategy::ALL[part / token_counts.len()];
        measure(parameters, strategy, token_counts[part % token_counts.len()], lab)
    });
    let own_rows = lab.in_parallel("fig8: Cartwheel's ring", token_counts.len(), |part| {
        measure_own_ring(parameters, token_counts[part])
    });

    Ok(Comparison {
        name: "fig8",
        source: "DeCandia et al., \"Dynamo\", SOSP 2007, figure 8".into(),
        figure: figure(parameters, &token_counts, &rows, &own_rows),
        sections: vec![
            Section {
                key: "rows",
                heading: "efficiency: mean load / highest load",
                rows,
            },
            Section {
                key: "cartwheel",
                heading: "efficiency of Cartwheel's own ring",
                rows: own_rows,
            },
        ],
        notes: vec![
            "Cartwheel does not place tokens at random, so the three strategies are a model of \
             placement alone.",
            "Cartwheel chooses all homes of each partition. The closed form is the best that whole \
             partitions allow.",
        ],
        ..Comparison::default()
    })
}

fn measure(parameters: Parameters, strategy: Strategy, tokens: u32, lab: Lab<'_>) -> Row {
    let number = strategy.number();
    let mut draws = lab.draws(&[number, tokens as usize]);
    let efficiency = mean_efficiency(parameters, strategy, tokens, &mut draws);

    let fields = json!({ "strategy": number, "tokens": tokens, "efficiency": efficiency });
    let mut row = Row::new(format!("strategy {number}, T = {tokens}"), fields, efficiency, 3);
    row.source = Source::MonteCarlo;
    row.published(parameters.published(strategy, tokens))
        .within(TOLERANCE)
}

/// Averages over enough random rings for a standard error below 0.002.
fn mean_efficiency(parameters: Parameters, strategy: Strategy, tokens: u32, draws: &mut Draws) -> f64 {
    let Parameters {
        nodes, n, partitions, ..
    } = parameters;
    let mut points = nodes * tokens;
    if strategy == Strategy::EqualPartitions {
        points += partitions;
    }
    let work_per_ring = points * u32::from(n);
    let rings = (30_000_000 / work_per_ring).clamp(30, 20_000);

    let mut sum = 0.0;
    for _ in 0..rings {
        let owners = shuffled_owners(nodes, tokens, draws);
        let shares = shares(strategy, owners.len(), partitions, draws);
        let highest = loads(&owners, &shares, nodes as usize, n.into())
            .into_iter()
            .fold(0.0, f64::max);
        sum += f64::from(n) / f64::from(nodes) / highest;
    }
    sum / f64::from(rings)
}

/// With random tokens, the order of owners is a random permutation, independent of the token positions.
fn shuffled_owners(nodes: u32, tokens: u32, draws: &mut Draws) -> Vec<usize> {
    let mut owners: Vec<usize> = (0..(nodes * tokens) as usize)
        .map(|token| token % nodes as usize)
        .collect();
    for last in (1..owners.len()).rev() {
        owners.swap(last, draws.index(last + 1));
    }
    owners
}

/// Returns for each token, clockwise, the share of the key space whose first home is the owner of this token.
fn shares(strategy: Strategy, tokens: usize, partitions: u32, draws: &mut Draws) -> Vec<f64> {
    if strategy == Strategy::EqualShares {
        return vec![1.0 / tokens as f64; tokens];
    }

    // The gaps between random points on a circle are exponential variates, normalized by their sum.
    let gaps: Vec<f64> = (0..tokens).map(|_| -libm::log(draws.unit())).collect();
    let circle = gaps.iter().sum::<f64>();
    let partitions = f64::from(partitions);
    if strategy == Strategy::RandomTokens {
        return gaps.iter().map(|gap| gap / circle).collect();
    }

    // A partition goes to the first token after its end. `position` is measured in partitions, so a token
    // gets one partition for each whole number in the gap before it.
    let mut position = draws.unit();
    let mut shares = Vec::with_capacity(tokens);
    for gap in gaps {
        let before = position.floor();
        position += gap / circle * partitions;
        shares.push((position.floor() - before) / partitions);
    }
    shares
}

/// Returns each node's load. A share goes to the first `n` distinct owners clockwise from its token.
fn loads(owners: &[usize], shares: &[f64], nodes: usize, n: usize) -> Vec<f64> {
    let mut loads = vec![0.0; nodes];
    // For each node, the last token whose share it got.
    let mut counted_for = vec![None; nodes];
    for (token, share) in shares.iter().enumerate().filter(|(_, share)| **share > 0.0) {
        let mut homes = 0;
        for &owner in owners[token..].iter().chain(&owners[..token]) {
            if homes == n {
                break;
            }
            if counted_for[owner] != Some(token) {
                counted_for[owner] = Some(token);
                loads[owner] += share;
                homes += 1;
            }
        }
    }
    loads
}

/// Measures Cartwheel's own ring. Its partition count must be a power of two, so this uses the one nearest to
/// S times T.
fn measure_own_ring(Parameters { nodes, n, .. }: Parameters, tokens: u32) -> Row {
    // Rounding up from just above two thirds of a number gives its nearest power of two: 95 gives 64, and 96
    // gives 128.
    let partitions = (nodes * tokens * 2 / 3 + 1)
        .next_power_of_two()
        .clamp(Ring::PARTITIONS_MIN, Ring::PARTITIONS_MAX);
    let members: Vec<NodeId> = (1..=u64::from(nodes)).map(NodeId).collect();
    let ring = Ring::new(&members, partitions, n).expect("the parameters were checked");

    let mut loads: BTreeMap<NodeId, u32> = BTreeMap::new();
    for partition in (0..partitions).map(cartwheel_core::ring::Partition) {
        for home in ring.read_homes(partition, n).iter() {
            *loads.entry(*home).or_default() += 1;
        }
    }

    let mean = f64::from(partitions) * f64::from(n) / f64::from(nodes);
    let efficiency = mean / f64::from(loads.into_values().max().unwrap_or(1));
    let fields = json!({ "partitions": partitions, "efficiency": efficiency });
    Row::new(format!("Q = {partitions}"), fields, efficiency, 3)
        .checked_by(Source::ClosedForm, mean / mean.ceil())
}

fn figure(parameters: Parameters, token_counts: &[u32], rows: &[Row], own_rows: &[Row]) -> Figure {
    let total_tokens = || {
        token_counts
            .iter()
            .map(|tokens| f64::from(tokens * parameters.nodes))
    };
    let ours = |rows: &[Row]| Vec::from_iter(total_tokens().zip(rows.iter().map(|row| 100.0 * row.ours)));
    let rows_by_strategy = Strategy::ALL.into_iter().zip(rows.chunks(token_counts.len()));

    let mut series = Vec::new();
    for (colour, (strategy, rows)) in rows_by_strategy.enumerate() {
        let name = format!("strategy {}", strategy.number());
        series.push(Series::new(&name, colour, Style::Line, ours(rows)));

        let published = total_tokens()
            .zip(rows)
            .filter_map(|(size, row)| Some((size, 100.0 * row.published?)));
        // The published points of all strategies share one entry in the legend.
        let name = if strategy == Strategy::EqualShares && rows[0].published.is_some() {
            "published"
        } else {
            ""
        };
        series.push(Series::new(name, colour, Style::Rings, published));
    }
    series.push(Series::new("Cartwheel", 3, Style::Line, ours(own_rows)));

    let title = "efficiency: mean load of a node (% of the highest load)".into();
    let x_label = "tokens of all nodes".into();
    let panels = vec![Panel {
        title,
        x_label,
        x: Scale::Logarithmic,
        series,
        ..Panel::default()
    }];
    Figure {
        title: format!(
            "Dynamo, figure 8: {} nodes, N = {}",
            parameters.nodes, parameters.n
        ),
        panels,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::TEST_LAB;

    #[test]
    fn a_share_goes_to_distinct_nodes() {
        assert_eq!(
            loads(&[0, 0, 1, 2], &[0.5, 0.25, 0.125, 0.125], 3, 2),
            [0.875, 0.875, 0.25]
        );
    }

    #[test]
    fn the_first_points_of_the_figure_are_reproduced() {
        let comparison = compare(
            Parameters {
                tokens: Some(2),
                ..Parameters::PAPER
            },
            TEST_LAB,
        )
        .unwrap();
        assert_eq!(
            comparison
                .rows()
                .filter(|row| row.is_within == Some(true))
                .count(),
            3,
            "{comparison:?}"
        );
    }

    /// With one token per node and N = 1, the higher load of two nodes is uniform between 0.5 and 1.
    #[test]
    fn two_nodes_have_the_efficiency_of_the_closed_form() {
        let parameters = Parameters {
            nodes: 2,
            n: 1,
            tokens: Some(1),
            partitions: 1,
        };
        let rows = &compare(parameters, TEST_LAB).unwrap().sections[0].rows;
        assert!((rows[0].ours - 2_f64.ln()).abs() < 0.005, "{rows:?}");
        assert_eq!((rows[1].ours, rows[2].ours), (0.5, 1.0));
        assert!(
            compare(Parameters { n: 3, ..parameters }, TEST_LAB).is_err_and(|why| why.ends_with("1 to 2"))
        );
    }
}
