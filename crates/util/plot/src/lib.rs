//! SVG figures, drawn with `plotters`. They are legible at half-page width, on both light and dark
//! backgrounds.

mod axis;
mod drawing;

/// The size of the palette. Colours repeat after this many series.
pub const COLOURS: usize = 8;

/// Vertically stacked panels with a shared legend. `to_string` returns the SVG.
#[derive(Clone, Debug, Default)]
pub struct Figure {
    pub title: String,
    pub panels: Vec<Panel>,
}

#[derive(Clone, Debug, Default)]
pub struct Panel {
    /// The quantity on the vertical axis, with its unit.
    pub title: String,
    pub x_label: String,
    pub x: Scale,
    pub y: Scale,
    pub series: Vec<Series>,
}

#[derive(Clone, Debug, Default)]
pub enum Scale {
    /// Starts at 0, unless the values are clustered far from it.
    #[default]
    Linear,
    /// Zero and negative values are clamped to the start of the axis.
    Logarithmic,
    /// Values are numbers of nines, labelled as percentiles: 2 is 99%.
    Nines,
    /// Values are indexes into these names.
    Names(Vec<String>),
}

#[derive(Clone, Debug, Default)]
pub struct Series {
    /// The legend entry, or empty for none.
    pub name: String,
    pub colour: usize,
    pub style: Style,
    pub points: Vec<Point>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// A solid line, with markers if it has few points.
    #[default]
    Line,
    Dashed,
    Rings,
    /// Dots without a line. On a [`Scale::Names`] axis, those of different series are placed side by side.
    Dots,
    /// Shades the full height of the panel, from the first point to the last, and marks the first with a line.
    Band,
}

#[derive(Clone, Copy, Debug)]
pub struct Point {
    pub x: f64,
    /// NaN leaves a gap.
    pub y: f64,
    /// The lower and the upper end of the error bar.
    pub error_bar: Option<[f64; 2]>,
}

impl Series {
    pub fn new(
        name: &str,
        colour: usize,
        style: Style,
        points: impl IntoIterator<Item = (f64, f64)>,
    ) -> Self {
        let points = points
            .into_iter()
            .map(|(x, y)| Point {
                x,
                y,
                error_bar: None,
            })
            .collect();
        Self {
            name: name.to_owned(),
            colour,
            style,
            points,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_values_give_a_valid_figure_and_names_stay_text() {
        let values: [&[f64]; 6] = [
            &[],
            &[0.0],
            &[f64::NAN],
            &[1e300, 1e-300],
            &[5.0, 5.0],
            &[-1.0, f64::INFINITY],
        ];
        for (values, scale) in values
            .iter()
            .flat_map(|set| [(set, Scale::Linear), (set, Scale::Logarithmic)])
        {
            let series = vec![Series::new(
                "<b>\u{1}&",
                9,
                Style::Line,
                values.iter().map(|value| (*value, *value)),
            )];
            let panels = vec![Panel {
                x: scale.clone(),
                y: scale,
                series,
                ..Panel::default()
            }];
            let svg = Figure {
                title: "</title><script>".into(),
                panels,
            }
            .to_string();
            assert!(
                svg.starts_with("<svg") && svg.ends_with("</svg>\n") && svg.contains("&lt;b&gt; &amp;"),
                "{svg}"
            );
            assert!(
                !["NaN", "inf", "<script", "\u{1}"]
                    .iter()
                    .any(|wrong| svg.contains(wrong)),
                "{svg}"
            );
        }
    }
}
