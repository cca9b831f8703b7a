//! Axis ranges and ticks.

use std::convert::identity;
use std::ops::Range;

use plotters::coord::ranged1d::{KeyPointHint, NoDefaultFormatting, Ranged, ValueFormatter};

use crate::Scale;

/// The room that a linear axis leaves beyond its values, as a fraction of its length without that room.
const LINEAR_PADDING: f64 = 0.05;
/// The factor by which a logarithmic axis extends beyond its values.
const LOGARITHMIC_PADDING: f64 = 1.2;
/// The smallest distance between ticks at given values, as a fraction of the axis.
const TICK_GAP_MIN: f64 = 0.08;
/// The most steps between ticks that the values of a linear axis may span.
const LINEAR_STEPS_MAX: u8 = 6;
/// A logarithmic axis whose ends differ by more than this factor has ticks only at powers of ten.
const FINE_TICKS_RATIO_MAX: f64 = 300.0;
/// The most powers of ten that get a tick.
const DECADES_MAX: usize = 10;

#[derive(Clone, Debug)]
pub struct Axis {
    /// Maps values to a space in which the axis is linear.
    scale: fn(f64) -> f64,
    from: f64,
    to: f64,
    /// The value and the label of each tick.
    ticks: Vec<(f64, String)>,
}

impl Axis {
    pub fn new(scale: &Scale, values: impl Iterator<Item = f64>) -> Self {
        let values = values.filter(|value| value.is_finite());
        match scale {
            Scale::Linear => Self::linear(&Vec::from_iter(values)),
            Scale::Logarithmic => Self::logarithmic(&Vec::from_iter(values.filter(|value| *value > 0.0))),
            Scale::Nines => Self::nines(values.fold(1.0, f64::max)),
            Scale::Names(names) => Self::names(names),
        }
    }

    /// Moves the ticks to `values`, unless they would be too close together.
    pub fn with_ticks_at(mut self, mut values: Vec<f64>) -> Self {
        values.sort_by(f64::total_cmp);
        values.dedup();
        let have_room = values
            .windows(2)
            .all(|pair| self.fraction(pair[1]) - self.fraction(pair[0]) >= TICK_GAP_MIN);
        if !have_room || values.iter().any(|value| !value.is_finite()) {
            return self;
        }

        // A linear axis then does not have to include 0.
        if self.from == 0.0
            && let [first, .., last] = values[..]
        {
            self.from = first - (last - first) * LINEAR_PADDING;
        }
        self.ticks = values.into_iter().map(labelled).collect();
        self
    }

    fn linear(values: &[f64]) -> Self {
        let (min, max) = extremes(values)
            .filter(|(_, max)| *max > 0.0)
            .unwrap_or((0.0, 1.0));
        let is_far_from_zero = min > 0.9 * max && min < max;
        let from = if is_far_from_zero {
            min - (max - min) * LINEAR_PADDING
        } else {
            0.0
        };
        let to = max + (max - from) * LINEAR_PADDING;

        // Use the smallest round step that does not give too many ticks.
        let decade = 10_f64.powf((max - from).log10().floor());
        let step = [0.2, 0.5, 1.0, 2.0]
            .into_iter()
            .map(|factor| factor * decade)
            .find(|step| (max - from) / step <= f64::from(LINEAR_STEPS_MAX))
            .unwrap_or(max);
        let ticks =
            (0..=LINEAR_STEPS_MAX + 1).map(|number| ((from / step).ceil() + f64::from(number)) * step);

        Self {
            scale: identity,
            from,
            to,
            ticks: ticks.filter(|tick| *tick <= to).map(labelled).collect(),
        }
    }

    fn logarithmic(values: &[f64]) -> Self {
        let (from, to) = match extremes(values) {
            Some((min, max)) => (min / LOGARITHMIC_PADDING, max * LOGARITHMIC_PADDING),
            None => (0.1, 10.0),
        };

        let steps: &[f64] = if to / from > FINE_TICKS_RATIO_MAX {
            &[1.0]
        } else {
            &[1.0, 2.0, 5.0]
        };
        let decades = from.log10().floor() as i32..=to.log10().ceil() as i32;
        let stride = decades.clone().count().div_ceil(DECADES_MAX);
        let ticks = decades
            .step_by(stride)
            .flat_map(|decade| steps.iter().map(move |step| step * 10_f64.powi(decade)))
            .filter(|tick| (from..=to).contains(tick))
            .map(labelled);

        Self {
            scale: f64::log10,
            from,
            to,
            ticks: ticks.collect(),
        }
    }

    fn nines(to: f64) -> Self {
        let names = ["0", "90", "99", "99.9", "99.99", "99.999", "99.9999"];
        let ticks = (0..).map(f64::from).zip(names).filter(|(nines, _)| *nines <= to);
        Self {
            scale: identity,
            from: 0.0,
            to,
            ticks: ticks.map(|(nines, name)| (nines, format!("{name} %"))).collect(),
        }
    }

    fn names(names: &[String]) -> Self {
        let ticks = names
            .iter()
            .zip(0..)
            .map(|(name, index)| (f64::from(index), name.clone()))
            .collect();
        Self {
            scale: identity,
            from: -0.5,
            to: names.len() as f64 - 0.5,
            ticks,
        }
    }

    /// Returns the position of a value, from 0 to 1.
    fn fraction(&self, value: f64) -> f64 {
        let [value, from, to] = [value.max(self.from), self.from, self.to].map(self.scale);
        ((value - from) / (to - from)).clamp(0.0, 1.0)
    }
}

impl Ranged for Axis {
    type FormatOption = NoDefaultFormatting;
    type ValueType = f64;

    fn map(&self, value: &f64, (first, last): (i32, i32)) -> i32 {
        first + (self.fraction(*value) * f64::from(last - first)).round() as i32
    }

    fn key_points<Hint: KeyPointHint>(&self, hint: Hint) -> Vec<f64> {
        // `plotters` asks separately for the minor grid lines, of which there are none.
        if hint.weight().allow_light_points() {
            return Vec::new();
        }
        self.ticks.iter().map(|(value, _)| *value).collect()
    }

    fn range(&self) -> Range<f64> {
        self.from..self.to
    }
}

impl ValueFormatter<f64> for Axis {
    fn format_ext(&self, value: &f64) -> String {
        self.ticks
            .iter()
            .find(|(tick, _)| tick == value)
            .map(|(_, label)| crate::drawing::plain(label))
            .unwrap_or_default()
    }
}

fn extremes(values: &[f64]) -> Option<(f64, f64)> {
    let min = values.iter().copied().reduce(f64::min)?;
    let max = values.iter().copied().reduce(f64::max)?;
    Some((min, max))
}

/// Returns a tick at `value`, with a label such as `2000` or `1.5 M`.
fn labelled(value: f64) -> (f64, String) {
    let (unit, suffix) = match value {
        1e9.. => (1e9, " G"),
        1e6.. => (1e6, " M"),
        1e5.. => (1e3, " k"),
        _ => (1.0, ""),
    };

    // Rounding to six digits hides floating-point error, as in 0.1 + 0.2.
    let rounded: f64 = format!("{:.5e}", value / unit).parse().unwrap_or(value);
    (value, format!("{rounded}{suffix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: &Axis) -> Vec<&str> {
        axis.ticks.iter().map(|(_, label)| &label[..]).collect()
    }

    #[test]
    fn tick_labels_are_few_round_numbers() {
        assert_eq!(
            labels(&Axis::linear(&[8_400.0, 3.0])),
            ["0", "2000", "4000", "6000", "8000"]
        );
        assert_eq!(
            labels(&Axis::linear(&[1.2])),
            ["0", "0.2", "0.4", "0.6", "0.8", "1", "1.2"]
        );
        assert_eq!(
            labels(&Axis::linear(&[0.985, 1.0])),
            ["0.985", "0.99", "0.995", "1"]
        );
        assert_eq!(labels(&Axis::linear(&[1.6e6])), ["0", "500 k", "1 M", "1.5 M"]);
        assert_eq!(
            labels(&Axis::logarithmic(&[0.06, 7.0])),
            ["0.05", "0.1", "0.2", "0.5", "1", "2", "5"]
        );
        assert_eq!(
            labels(&Axis::logarithmic(&[0.01, 700.0])),
            ["0.01", "0.1", "1", "10", "100"]
        );
        assert_eq!(labels(&Axis::nines(2.5)), ["0 %", "90 %", "99 %"]);
        assert_eq!(
            labels(&Axis::linear(&[3.0]).with_ticks_at(vec![3.0, 1.0, 3.0])),
            ["1", "3"]
        );
    }

    #[test]
    fn all_decades_have_the_same_length() {
        let axis = Axis::logarithmic(&[1.2, 100.0 / 1.2]);
        assert!((axis.fraction(10.0) - 0.5).abs() < 1e-9);
        assert_eq!((axis.fraction(0.0), axis.fraction(1e9)), (0.0, 1.0));
    }
}
