use std::convert::identity;

#[derive(Clone, Debug)]
pub(super) struct Axis {
    scale: fn(f64) -> f64,
    from: f64,
    to: f64,
    pub ticks: Vec<(f64, String)>,
}

impl Axis {
    /// Creates an axis from 0 to the largest of `values`.
    pub fn linear(values: impl Iterator<Item = f64>) -> Self {
        let max = values.fold(0.0, f64::max).max(f64::MIN_POSITIVE);
        let decade = 10_f64.powf(max.log10().floor());
        let step = [0.2, 0.5, 1.0, 2.0].into_iter().map(|it| it * decade).find(|step| max / step <= 6.0);
        let step = step.unwrap_or(max);
        let ticks = (0..=6).map(|number| f64::from(number) * step).filter(|tick| *tick <= max * 1.05);
        Self { scale: identity, from: 0.0, to: max * 1.05, ticks: ticks.map(labelled).collect() }
    }

    /// Creates an axis from the smallest to the largest of `values`. Values that are not above 0 are ignored.
    pub fn logarithmic(values: impl Iterator<Item = f64>) -> Self {
        let values: Vec<_> = values.filter(|value| *value > 0.0).collect();
        let [min, max] = [f64::min, f64::max].map(|extreme| values.iter().copied().reduce(extreme));
        let (from, to) = min.zip(max).map_or((0.1, 10.0), |(min, max)| (min / 1.2, max * 1.2));
        let steps: &[f64] = if to / from > 1_000.0 { &[1.0] } else { &[1.0, 2.0, 5.0] };
        let decades = from.log10().floor() as i32..=to.log10().ceil() as i32;
        let ticks = decades.flat_map(|decade| steps.iter().map(move |step| step * 10_f64.powi(decade)));
        let ticks = ticks.filter(|tick| (from..=to).contains(tick)).map(labelled);
        Self { scale: f64::log10, from, to, ticks: ticks.collect() }
    }

    /// Creates an axis for percentiles, positioned by their number of nines: 90 %, 99 %, 99.9 %, ...
    pub fn nines(values: impl Iterator<Item = f64>) -> Self {
        let to = values.fold(1.0, f64::max);
        let names = [
            (0.0, "0 %"),
            (0.301, "50 %"),
            (1.0, "90 %"),
            (2.0, "99 %"),
            (3.0, "99.9 %"),
            (4.0, "99.99 %"),
            (5.0, "99.999 %"),
            (6.0, "99.9999 %"),
        ];
        let ticks =
            names.into_iter().filter(|(nines, _)| *nines <= to).map(|(at, name)| (at, name.to_owned()));
        Self { scale: identity, from: 0.0, to, ticks: ticks.collect() }
    }

    /// Returns the position of a value, from 0 to 1.
    pub fn fraction(&self, value: f64) -> f64 {
        let [value, from, to] = [value.max(self.from), self.from, self.to].map(self.scale);
        ((value - from) / (to - from)).clamp(0.0, 1.0)
    }
}

fn labelled(value: f64) -> (f64, String) {
    let digits = if value == 0.0 || value >= 1.0 { 1 } else { 1 + (-value.log10()).ceil() as usize };
    let text = format!("{value:.digits$}");
    (value, text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labels(axis: &Axis) -> Vec<&str> {
        axis.ticks.iter().map(|(_, label)| &label[..]).collect()
    }

    #[test]
    fn tick_labels_are_few_round_numbers() {
        assert_eq!(labels(&Axis::linear([8_400.0, 3.0].into_iter())), ["0", "2000", "4000", "6000", "8000"]);
        assert_eq!(labels(&Axis::linear([1.2].into_iter())), ["0", "0.2", "0.4", "0.6", "0.8", "1", "1.2"]);
        assert_eq!(
            labels(&Axis::logarithmic([0.06, 7.0].into_iter())),
            ["0.05", "0.1", "0.2", "0.5", "1", "2", "5"]
        );
        assert_eq!(labels(&Axis::logarithmic([0.01, 700.0].into_iter())), ["0.01", "0.1", "1", "10", "100"]);
        assert_eq!(labels(&Axis::nines([2.5].into_iter())), ["0 %", "50 %", "90 %", "99 %"]);
    }

    #[test]
    fn all_decades_have_the_same_length() {
        let axis = Axis::logarithmic([1.2, 100.0 / 1.2].into_iter());
        assert!((axis.fraction(10.0) - 0.5).abs() < 1e-9);
        assert_eq!((axis.fraction(0.0), axis.fraction(1e9)), (0.0, 1.0));
    }
}
