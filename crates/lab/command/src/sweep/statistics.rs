//! Means and confidence intervals across seeds.

use std::fmt;

/// Student's t for a 95 % interval, by degrees of freedom starting at 1.
const STUDENT: [f64; 9] = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262];

/// The normal distribution's quantile for a 95 % interval.
const NORMAL: f64 = 1.959_964;

/// What one run contributes to a mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    Amount,
    /// A fraction from 0 to 1, such as the availability.
    Share,
    /// 1 if something happened in the run, and 0 if not.
    Event,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    pub mean: f64,
    interval: Interval,
}

/// A 95 % confidence interval.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Interval {
    /// That of a single value.
    Unknown,
    /// Half the width of an interval around the mean.
    Margin(f64),
    Bounds([f64; 2]),
}

impl Estimate {
    pub const fn exact(mean: f64) -> Self {
        Self {
            mean,
            interval: Interval::Unknown,
        }
    }

    /// Returns `None` if there are no values.
    pub fn of(nature: Nature, values: &[f64]) -> Option<Self> {
        let Self { mean, interval } = Self::of_amounts(values)?;
        let interval = match (nature, interval) {
            (Nature::Event, _) => Interval::Bounds(wilson(mean, NORMAL * NORMAL / values.len() as f64)),
            // Wilson's interval for the number of trials that would have this margin. Far from 0 and 1, it is
            // Student's.
            (Nature::Share, Interval::Margin(margin)) if margin > 0.0 => {
                Interval::Bounds(wilson(mean, margin * margin / (mean * (1.0 - mean))))
            }
            _ => interval,
        };
        Some(Self { mean, interval })
    }

    /// Estimates by how much the first value of a pair exceeds the second.
    pub fn of_difference(nature: Nature, pairs: &[(f64, f64)]) -> Option<Self> {
        let differences = Vec::from_iter(pairs.iter().map(|(one, other)| one - other));
        let Self { mean, interval } = Self::of_amounts(&differences)?;
        let interval = match (nature, interval) {
            (Nature::Event, _) => Interval::Bounds(newcombe(pairs)),
            (Nature::Share, Interval::Margin(margin)) if mean.abs() + margin > 1.0 => {
                Interval::Bounds([(mean - margin).max(-1.0), (mean + margin).min(1.0)])
            }
            _ => interval,
        };
        Some(Self { mean, interval })
    }

    fn of_amounts(values: &[f64]) -> Option<Self> {
        let freedom = values.len().checked_sub(1)?;
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        if freedom == 0 {
            return Some(Self::exact(mean));
        }

        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let margin = student(freedom) * (squares / freedom as f64 / count).sqrt();
        // Rounding errors can give equal values a tiny margin.
        let margin = if margin > mean.abs() * 1e-12 { margin } else { 0.0 };
        Some(Self {
            mean,
            interval: Interval::Margin(margin),
        })
    }

    #[must_use]
    pub fn scaled(self, factor: f64) -> Self {
        let interval = match self.interval {
            Interval::Unknown => Interval::Unknown,
            Interval::Margin(margin) => Interval::Margin(margin * factor),
            Interval::Bounds(bounds) => Interval::Bounds(bounds.map(|bound| bound * factor)),
        };
        Self {
            mean: self.mean * factor,
            interval,
        }
    }

    pub fn bounds(self) -> Option<[f64; 2]> {
        match self.interval {
            Interval::Unknown => None,
            Interval::Margin(margin) => Some([self.mean - margin, self.mean + margin]),
            Interval::Bounds(bounds) => Some(bounds),
        }
    }
}

/// Returns Wilson's score interval. `weight` is the square of the quantile, divided by the number of trials.
fn wilson(share: f64, weight: f64) -> [f64; 2] {
    let middle = (share + weight / 2.0) / (1.0 + weight);
    let margin = (weight * share * (1.0 - share) + weight * weight / 4.0).sqrt() / (1.0 + weight);
    [
        (middle - margin).clamp(0.0, share),
        (middle + margin).clamp(share, 1.0),
    ]
}

/// Returns Newcombe's interval for the difference of two paired shares of events, which combines their Wilson
/// intervals by their correlation.
fn newcombe(pairs: &[(f64, f64)]) -> [f64; 2] {
    let count = pairs.len() as f64;
    let mean = |value: fn(&(f64, f64)) -> f64| pairs.iter().map(value).sum::<f64>() / count;
    let one = mean(|pair| pair.0);
    let other = mean(|pair| pair.1);

    // Without the continuity correction, a few runs that agree would leave no doubt.
    let covariance = mean(|pair| pair.0 * pair.1) - one * other;
    let covariance = covariance - covariance.clamp(0.0, 0.5 / count);
    let spread = (one * (1.0 - one) * other * (1.0 - other)).sqrt();
    let correlation = if spread > 0.0 { covariance / spread } else { 0.0 };
    let combined = |a: f64, b: f64| (a * a - 2.0 * correlation * a * b + b * b).max(0.0).sqrt();

    let [[low, high], [other_low, other_high]] =
        [one, other].map(|share| wilson(share, NORMAL * NORMAL / count));
    [
        one - other - combined(one - low, other_high - other),
        one - other + combined(high - one, other - other_low),
    ]
}

/// Returns Student's t. Beyond the table, the Cornish-Fisher expansion is accurate to three decimals.
fn student(freedom: usize) -> f64 {
    let inverse = 1.0 / freedom as f64;
    let expansion = 1.95996 + inverse * (2.3723 + inverse * (2.8225 + inverse * 2.5558));
    STUDENT.get(freedom - 1).copied().unwrap_or(expansion)
}

/// Returns the decimals that show two significant digits of the margin. If that is 0, they show four of the
/// mean, unless it is whole.
fn decimals_for(mean: f64, margin: f64) -> usize {
    const DECIMALS_MAX: f64 = 9.0;

    let precision = if margin > 0.0 { margin } else { mean.abs() / 100.0 };
    if precision == 0.0 || (margin == 0.0 && mean.fract() == 0.0) {
        return 0;
    }
    (1.0 - precision.log10().floor()).clamp(0.0, DECIMALS_MAX) as usize
}

/// Writes the margin to two significant digits, and all else to the same precision. The `+` flag adds signs.
impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let margin = self.bounds().map_or(0.0, |[low, high]| (high - low) / 2.0);
        let decimals = decimals_for(self.mean, margin);
        let has_signs = f.sign_plus();
        let number = |value: f64| {
            if has_signs {
                format!("{value:+.decimals$}")
            } else {
                format!("{value:.decimals$}")
            }
        };

        f.write_str(&number(self.mean))?;
        match self.interval {
            Interval::Unknown => Ok(()),
            Interval::Margin(margin) => write!(f, " ± {margin:.decimals$}"),
            Interval::Bounds([low, high]) => write!(f, " ({} to {})", number(low), number(high)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(values: &[f64]) -> String {
        Estimate::of(Nature::Amount, values)
            .map(|estimate| format!("{estimate:+}"))
            .unwrap_or_default()
    }

    #[test]
    fn the_interval_of_a_share_stays_within_its_range() {
        let percent =
            |nature, values: &[f64]| Estimate::of(nature, values).unwrap().scaled(100.0).to_string();
        assert_eq!(percent(Nature::Event, &[1.0, 1.0, 1.0, 0.0]), "75 (30 to 95)");
        assert_eq!(percent(Nature::Event, &[0.0; 10]), "0 (0 to 28)");
        assert_eq!(percent(Nature::Share, &[1.0, 1.0, 1.0, 0.0]), "75 (13 to 98)");
        // Student's interval is 50.0 ± 2.5.
        assert_eq!(percent(Nature::Share, &[0.49, 0.5, 0.51]), "50.0 (47.5 to 52.5)");
    }

    #[test]
    fn a_difference_of_shares_stays_within_its_range_and_keeps_some_doubt() {
        let percent = |nature, pairs: &[(f64, f64)]| {
            format!(
                "{:+}",
                Estimate::of_difference(nature, pairs).unwrap().scaled(100.0)
            )
        };
        let mostly = [(1.0, 0.0), (1.0, 0.0), (1.0, 0.0), (0.0, 0.0)];
        assert_eq!(percent(Nature::Share, &mostly), "+75 (-5 to +100)");
        assert_eq!(percent(Nature::Event, &mostly), "+75 (+9 to +95)");
        assert_eq!(percent(Nature::Event, &[(0.0, 0.0); 10]), "+0 (-28 to +28)");
    }

    #[test]
    fn intervals_are_those_of_the_textbook() {
        assert_eq!(shown(&[1.0, 2.0, 3.0, 4.0, 5.0]), "+3.0 ± 2.0");
        assert_eq!(
            [
                shown(&[]),
                shown(&[-0.123_456]),
                shown(&[7.0, 7.0]),
                shown(&[0.0, 0.0])
            ],
            ["", "-0.1235", "+7 ± 0", "+0 ± 0"]
        );
        for (freedom, published) in [(10, 2.228), (30, 2.042), (120, 1.980)] {
            assert!((student(freedom) - published).abs() < 0.0006, "{freedom}");
        }
    }
}
