//! Means and confidence intervals across seeds.

use std::fmt;

/// Student's t for a 95 % interval, by degrees of freedom starting at 1.
const STUDENT: [f64; 9] = [12.706, 4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262];

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Estimate {
    pub mean: f64,
    /// Half the width of the 95 % confidence interval, or `None` for a single value.
    pub margin: Option<f64>,
}

impl Estimate {
    /// Returns `None` if there are no values.
    pub fn of(values: impl Iterator<Item = f64>) -> Option<Self> {
        let values: Vec<f64> = values.collect();
        let freedom = values.len().checked_sub(1)?;
        let count = values.len() as f64;
        let mean = values.iter().sum::<f64>() / count;
        let squares: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
        let margin = (freedom > 0).then(|| student(freedom) * (squares / freedom as f64 / count).sqrt());
        Some(Self { mean, margin })
    }
}

/// Returns Student's t. Beyond the table, the Cornish-Fisher expansion is accurate to three decimals.
fn student(freedom: usize) -> f64 {
    let inverse = 1.0 / freedom as f64;
    let expansion = 1.95996 + inverse * (2.3723 + inverse * (2.8225 + inverse * 2.5558));
    STUDENT.get(freedom - 1).copied().unwrap_or(expansion)
}

/// Writes the margin to two significant digits and the mean to the same precision. The `+` flag adds a sign.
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

impl fmt::Display for Estimate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Rounding errors can give equal values a tiny margin.
        let margin = self.margin.map(|margin| {
            if margin > self.mean.abs() * 1e-12 {
                margin
            } else {
                0.0
            }
        });

        let decimals = decimals_for(self.mean, margin.unwrap_or(0.0));
        if f.sign_plus() {
            write!(f, "{:+.decimals$}", self.mean)?;
        } else {
            write!(f, "{:.decimals$}", self.mean)?;
        }
        if let Some(margin) = margin {
            write!(f, " ± {margin:.decimals$}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(values: &[f64]) -> String {
        Estimate::of(values.iter().copied())
            .map(|estimate| format!("{estimate:+}"))
            .unwrap_or_default()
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
