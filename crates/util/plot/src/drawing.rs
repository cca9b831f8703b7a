//! Figure layout and rendering.

use std::fmt;

use plotters::coord::Shift;
use plotters::element::DashedPathElement;
use plotters::prelude::*;

use crate::axis::Axis;
use crate::{COLOURS, Figure, Panel, Point, Scale, Series, Style};

const WIDTH: i32 = 640;
const MARGIN: i32 = 14;
const LEFT_OF_CHART: i32 = 76;
const LEFT_OF_PERCENTILES: i32 = 104;
const RIGHT_OF_CHART: i32 = 30;
const CHART_WIDTH: i32 = WIDTH - LEFT_OF_CHART - RIGHT_OF_CHART;
const SINGLE_PANEL_HEIGHT: i32 = 340;
const STACKED_PANEL_HEIGHT: i32 = 250;
const TITLE_FONT_SIZE: u32 = 22;
const FONT_SIZE: u32 = 19;
const FONT_SIZE_MIN: u32 = 8;
const LINE_HEIGHT: i32 = 22;
/// The width of a wide letter. Text cannot be measured, because the viewer chooses the font.
const LETTER_WIDTH: i32 = 9;
const SAMPLE_WIDTH: i32 = 26;
/// The distance from the start of a legend entry to its name.
const LEGEND_NAME_OFFSET: i32 = 32;
const LEGEND_GAP: i32 = 14;
const FOOTER_FONT_SIZE: u32 = 12;
const FOOTER_LINE_HEIGHT: i32 = 14;
const FOOTER_LETTERS_MAX: usize = 110;
const DASH_LENGTH: i32 = 6;
const DASH_GAP: i32 = 4;
const DOT_RADIUS: i32 = 5;
const RING_RADIUS: i32 = 6;
const MARKER_RADIUS: u32 = 4;
const ERROR_BAR_WIDTH: u32 = 8;
/// Lines with more points than this get no markers.
const DOTS_MAX: usize = 24;

/// Colours are (light mode, dark mode) pairs.
const PAGE: (u32, u32) = (0xff_ffff, 0x0d_1117);
const TEXT: (u32, u32) = (0x24_292f, 0xe6_edf3);
const GRID: (u32, u32) = (0xd8_dee4, 0x30_363d);
const BAND: (u32, u32) = (0xee_f1f4, 0x1b_222b);
const BAND_START: (u32, u32) = (0x8c_959f, 0x6e_7681);
const PALETTE: [(u32, u32); COLOURS] = [
    (0x0b_63c5, 0x58_a6ff),
    (0xc4_410c, 0xff_8a4c),
    (0x1a_7f37, 0x56_d364),
    (0x82_50df, 0xbc_8cff),
    (0x9a_6700, 0xe3_b341),
    (0xbf_3989, 0xf7_78ba),
    (0x1b_7c83, 0x56_d4dd),
    (0x57_606a, 0x9d_a7b3),
];

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<Axis, Axis>>;
type Drawn = Result<(), DrawingAreaErrorKind<std::io::Error>>;

/// A series in the legend, and the middle of the entry's left edge.
struct LegendEntry<'a> {
    series: &'a Series,
    x: i32,
    y: i32,
}

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_svg("", f)
    }
}

impl Figure {
    /// Returns the SVG, with `source` in small print at the bottom, and in its description.
    pub fn with_source(&self, source: &str) -> impl fmt::Display {
        fmt::from_fn(move |f| self.write_svg(source, f))
    }

    fn write_svg(&self, source: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = plain(source);
        let footer = footer_lines(&source);
        let legend = self.legend();
        let legend_bottom = legend
            .last()
            .map_or(LINE_HEIGHT, |entry| entry.y + LINE_HEIGHT / 2);
        let header_height = legend_bottom + MARGIN;
        let panel_height = if self.panels.len() == 1 {
            SINGLE_PANEL_HEIGHT
        } else {
            STACKED_PANEL_HEIGHT
        };
        let footer_top = header_height + panel_height * self.panels.len() as i32;
        let height = footer_top + FOOTER_LINE_HEIGHT * footer.len() as i32;

        let mut svg = String::new();
        let page = SVGBackend::with_string(&mut svg, (WIDTH as u32, height as u32)).into_drawing_area();
        let (body, bottom) = page.split_vertically(footer_top);
        page.fill(&light(PAGE))
            .and_then(|()| self.draw(&body, &legend, header_height))
            .and_then(|()| draw_footer(&bottom, &footer))
            .map_err(|_| fmt::Error)?;
        drop((page, body, bottom));

        // The figure is drawn in the colours of light mode. A style sheet after the opening tag replaces them
        // in dark mode.
        let (start, rest) = svg.split_once('>').ok_or(fmt::Error)?;
        write!(
            f,
            "{start} role=\"img\">\n<style>@media (prefers-color-scheme: dark) {{"
        )?;
        for (light, dark) in [PAGE, TEXT, GRID, BAND, BAND_START].into_iter().chain(PALETTE) {
            write!(
                f,
                " [fill=\"#{light:06X}\"] {{ fill: #{dark:06x} }} [stroke=\"#{light:06X}\"] \
                 {{ stroke: #{dark:06x} }}"
            )?;
        }
        write!(f, " }}</style>")?;
        if !source.is_empty() {
            let text = source
                .replace('&', "&amp;")
                .replace('<', "&lt;")
                .replace('>', "&gt;");
            write!(f, "\n<desc>{text}</desc>")?;
        }
        f.write_str(rest)
    }

    /// Returns one legend entry per distinct name, with its position.
    fn legend(&self) -> Vec<LegendEntry<'_>> {
        let mut entries: Vec<LegendEntry<'_>> = Vec::new();
        let mut x = MARGIN;
        let mut y = MARGIN + LINE_HEIGHT + LEGEND_GAP;
        for series in self.panels.iter().flat_map(|panel| &panel.series) {
            if series.name.is_empty() || entries.iter().any(|entry| entry.series.name == series.name) {
                continue;
            }

            let width = LEGEND_NAME_OFFSET + LETTER_WIDTH * series.name.chars().count() as i32 + LEGEND_GAP;
            if x > MARGIN && x + width > WIDTH {
                x = MARGIN;
                y += LINE_HEIGHT;
            }
            entries.push(LegendEntry { series, x, y });
            x += width;
        }
        entries
    }

    fn draw(&self, page: &Area<'_>, legend: &[LegendEntry<'_>], header_height: i32) -> Drawn {
        let font = fitted(&self.title, WIDTH - 2 * MARGIN, TITLE_FONT_SIZE, FontStyle::Bold);
        page.draw(&Text::new(plain(&self.title), (MARGIN, MARGIN - 2), font))?;
        for entry in legend {
            entry.draw(page)?;
        }

        let (_, body) = page.split_vertically(header_height);
        let areas = body.split_evenly((self.panels.len().max(1), 1));
        for (panel, area) in self.panels.iter().zip(&areas) {
            panel.draw(area)?;
        }
        Ok(())
    }
}

impl LegendEntry<'_> {
    fn draw(&self, page: &Area<'_>) -> Drawn {
        let Self { series, x, y } = *self;
        let pen = pen(series);
        let ends = [(x, y), (x + SAMPLE_WIDTH, y)];
        let centre = (x + SAMPLE_WIDTH / 2, y);
        match series.style {
            Style::Line => page.draw(&PathElement::new(ends, pen))?,
            Style::Dashed => page.draw(&DashedPathElement::new(ends, DASH_LENGTH, DASH_GAP, pen))?,
            Style::Rings => page.draw(&Circle::new(centre, DOT_RADIUS, pen))?,
            Style::Dots => page.draw(&Circle::new(centre, DOT_RADIUS, pen.filled()))?,
            Style::Band => {
                let corners = [(x, y - 8), (x + SAMPLE_WIDTH, y + 8)];
                page.draw(&Rectangle::new(corners, light(BAND).filled()))?;
                page.draw(&PathElement::new([(x, y - 8), (x, y + 8)], light(BAND_START)))?;
            }
        }

        let left = x + LEGEND_NAME_OFFSET;
        let font = fitted(&series.name, WIDTH - left, FONT_SIZE, FontStyle::Normal);
        page.draw(&Text::new(plain(&series.name), (left, y - 6), font))
    }
}

impl Panel {
    fn axes(&self) -> (Axis, Axis) {
        let points = || {
            self.series
                .iter()
                .filter(|series| series.style != Style::Band)
                .flat_map(|series| &series.points)
        };

        let mut x = Axis::new(&self.x, points().map(|point| point.x));
        if matches!(self.x, Scale::Linear | Scale::Logarithmic) {
            x = x.with_ticks_at(points().map(|point| point.x).collect());
        }

        // A logarithmic axis ignores the end of a bar that reaches 0, and must still include its point.
        let heights = points().flat_map(|point| point.error_bar.into_iter().flatten().chain([point.y]));
        (x, Axis::new(&self.y, heights))
    }

    /// Returns the horizontal offset of a series, which keeps dots in one category from overlapping.
    fn shift(&self, index: usize) -> f64 {
        let count = self.series.len() as f64;
        match (&self.x, self.series[index].style) {
            (Scale::Names(_), Style::Dots) => {
                // Categories are 1 apart. Their dots are centred on them, and take up at most 0.6 of that.
                let spacing = (0.6 / count).min(0.1);
                let middle = (count - 1.0) / 2.0;
                (index as f64 - middle) * spacing
            }
            _ => 0.0,
        }
    }

    /// Returns the font for the horizontal axis, which shrinks so that the longest category name fits.
    fn tick_font(&self) -> TextStyle<'static> {
        let names = if let Scale::Names(names) = &self.x {
            &names[..]
        } else {
            &[]
        };
        let longest = names
            .iter()
            .max_by_key(|name| name.chars().count())
            .map_or("", String::as_str);
        let width = CHART_WIDTH / names.len().max(1) as i32;
        fitted(longest, width, FONT_SIZE, FontStyle::Normal)
    }

    fn draw(&self, area: &Area<'_>) -> Drawn {
        let title_font = fitted(&self.title, WIDTH - 2 * MARGIN, FONT_SIZE, FontStyle::Bold);
        area.draw(&Text::new(plain(&self.title), (MARGIN, 6), title_font))?;

        let (x, y) = self.axes();
        let left = if matches!(self.y, Scale::Nines) {
            LEFT_OF_PERCENTILES
        } else {
            LEFT_OF_CHART
        };
        let mut chart = ChartBuilder::on(area)
            .margin_top(34)
            .margin_right(RIGHT_OF_CHART)
            .margin_bottom(6)
            .x_label_area_size(48)
            .y_label_area_size(left)
            .build_cartesian_2d(x, y)?;

        // Bands come first, so that they lie behind the grid and the other series.
        for band in self.series.iter().filter(|series| series.style == Style::Band) {
            if let (Some(first), Some(last)) = (band.points.first(), band.points.last()) {
                let corners = [(first.x, f64::MAX), (last.x, f64::MIN)];
                chart.draw_series([Rectangle::new(corners, light(BAND).filled())])?;
            }
        }

        chart
            .configure_mesh()
            .disable_x_mesh()
            .bold_line_style(light(GRID))
            .axis_style(light(GRID))
            .label_style(font(FONT_SIZE, FontStyle::Normal))
            .x_label_style(self.tick_font())
            .axis_desc_style(fitted(&self.x_label, CHART_WIDTH, FONT_SIZE, FontStyle::Normal))
            .x_desc(plain(&self.x_label))
            .draw()?;

        for (index, series) in self.series.iter().enumerate() {
            series.draw(&mut chart, self.shift(index))?;
        }
        Ok(())
    }
}

impl Series {
    /// Draws the points and their error bars, moved right by `shift`. A point that is not finite leaves a
    /// gap.
    fn draw(&self, chart: &mut Chart<'_, '_>, shift: f64) -> Drawn {
        let pen = pen(self);
        let is_gap = |point: &Point| !point.x.is_finite() || !point.y.is_finite();
        for points in self.points.split(is_gap) {
            let line = points.iter().map(|point| (point.x + shift, point.y));
            match self.style {
                Style::Line => {
                    // An isolated point would be invisible without a marker.
                    let has_markers = self.points.len() <= DOTS_MAX || points.len() == 1;
                    let radius = if has_markers { MARKER_RADIUS } else { 0 };
                    chart.draw_series(LineSeries::new(line, pen.filled()).point_size(radius))?
                }
                Style::Dashed => {
                    chart.draw_series(DashedLineSeries::new(line, DASH_LENGTH, DASH_GAP, pen))?
                }
                Style::Rings => {
                    chart.draw_series(line.map(|centre| Circle::new(centre, RING_RADIUS, pen)))?
                }
                Style::Dots => {
                    chart.draw_series(line.map(|centre| Circle::new(centre, DOT_RADIUS, pen.filled())))?
                }
                Style::Band => {
                    let start = line.take(1).flat_map(|(x, _)| [(x, f64::MIN), (x, f64::MAX)]);
                    chart.draw_series(LineSeries::new(start, light(BAND_START)))?
                }
            };

            let thin_pen = pen.stroke_width(1);
            let error_bar = |&Point { x, y, error_bar }: &Point| {
                let [low, high] = error_bar.filter(|[low, high]| low < high)?;
                Some(ErrorBar::new_vertical(
                    x + shift,
                    low,
                    y,
                    high,
                    thin_pen,
                    ERROR_BAR_WIDTH,
                ))
            };
            chart.draw_series(points.iter().filter_map(error_bar))?;
        }
        Ok(())
    }
}

/// Breaks `text` into lines at its spaces.
fn footer_lines(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_inclusive(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() <= FOOTER_LETTERS_MAX => line.push_str(word),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

fn draw_footer(area: &Area<'_>, lines: &[String]) -> Drawn {
    for (index, line) in (0..).zip(lines) {
        let font = fitted(line, WIDTH - 2 * MARGIN, FOOTER_FONT_SIZE, FontStyle::Normal);
        area.draw(&Text::new(
            line.as_str(),
            (MARGIN, index * FOOTER_LINE_HEIGHT),
            font,
        ))?;
    }
    Ok(())
}

fn light((rgb, _): (u32, u32)) -> RGBColor {
    let [_, red, green, blue] = rgb.to_be_bytes();
    RGBColor(red, green, blue)
}

fn pen(series: &Series) -> ShapeStyle {
    light(PALETTE[series.colour % COLOURS]).stroke_width(2)
}

fn font(size: u32, style: FontStyle) -> TextStyle<'static> {
    (FontFamily::SansSerif, size, style)
        .into_font()
        .color(&light(TEXT))
}

/// Returns a font of `size`, or a smaller one if `text` would be wider than `width`.
fn fitted(text: &str, width: i32, size: u32, style: FontStyle) -> TextStyle<'static> {
    // The average letter width in ordinary text, relative to the font size.
    let letter_width = if matches!(style, FontStyle::Bold) {
        0.48
    } else {
        0.42
    };
    let fitting = f64::from(width) / (letter_width * text.chars().count() as f64);
    font((fitting as u32).clamp(FONT_SIZE_MIN, size), style)
}

/// Replaces control characters, which XML cannot contain. `plotters` escapes everything else.
pub fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use plotters::coord::ranged1d::Ranged;

    use crate::{Panel, Point, Scale, Series};

    #[test]
    fn an_axis_includes_each_point_whatever_its_error_bar() {
        for scale in [Scale::Linear, Scale::Logarithmic] {
            for (y, half_width) in [(1.0, 2.3), (0.01, 0.01), (5.0, 0.0), (1e6, 1e7)] {
                let point = |y: f64, half: f64| Point {
                    x: 1.0,
                    y,
                    error_bar: Some([y - half, y + half]),
                };
                let series = Series {
                    points: vec![point(y, half_width), point(100.0, 1.0)],
                    ..Series::default()
                };
                let panel = Panel {
                    y: scale.clone(),
                    series: vec![series],
                    ..Panel::default()
                };
                assert!(
                    panel.axes().1.range().contains(&y),
                    "{y} ± {half_width} on {scale:?}"
                );
            }
        }
    }
}
