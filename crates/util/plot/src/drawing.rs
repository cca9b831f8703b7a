//! Figure layout and rendering.

use std::fmt;

use plotters::coord::Shift;
use plotters::prelude::*;

use crate::axis::Axis;
use crate::{COLOURS, Figure, Panel, Point, Scale, Series, Style};

const WIDTH: i32 = 640;
const MARGIN: i32 = 14;
const LEFT_OF_CHART: i32 = 76;
const LEFT_OF_PERCENTILES: i32 = 104;
const RIGHT_OF_CHART: i32 = 30;
const CHART_WIDTH: i32 = WIDTH - LEFT_OF_CHART - RIGHT_OF_CHART;
const LINE_HEIGHT: i32 = 22;
/// The width of a wide letter. Text cannot be measured, because the viewer chooses the font.
const LETTER_WIDTH: i32 = 9;
/// Lines with more points than this get no markers.
const DOTS_MAX: usize = 24;

/// Colours are (light mode, dark mode) pairs.
const PAGE: (u32, u32) = (0xff_ffff, 0x0d_1117);
const TEXT: (u32, u32) = (0x24_292f, 0xe6_edf3);
const GRID: (u32, u32) = (0xd8_dee4, 0x30_363d);
const BAND: (u32, u32) = (0xee_f1f4, 0x1b_222b);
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
type Drawn = Result<(), DrawingAreaErrorKind<std::io::Error>>;

impl fmt::Display for Figure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let legend = self.legend();
        let head = legend
            .last()
            .map_or(LINE_HEIGHT, |(_, (_, y))| y + LINE_HEIGHT / 2)
            + MARGIN;
        let panel_height = if self.panels.len() == 1 { 340 } else { 250 };
        let height = head + panel_height * self.panels.len() as i32;
        let mut svg = String::new();
        let page = SVGBackend::with_string(&mut svg, (WIDTH as u32, height as u32)).into_drawing_area();
        self.draw(&page, &legend, head).map_err(|_| fmt::Error)?;
        drop(page);
        let (start, rest) = svg.split_once('>').ok_or(fmt::Error)?;
        write!(
            f,
            "{start} role=\"img\">\n<style>@media (prefers-color-scheme: dark) {{"
        )?;
        for (light, dark) in [PAGE, TEXT, GRID, BAND].into_iter().chain(PALETTE) {
            write!(
                f,
                " [fill=\"#{light:06X}\"] {{ fill: #{dark:06x} }} [stroke=\"#{light:06X}\"] \
                 {{ stroke: #{dark:06x} }}"
            )?;
        }
        write!(f, " }}</style>{rest}")
    }
}

impl Figure {
    /// Returns one legend entry per distinct name, with its position.
    fn legend(&self) -> Vec<(&Series, (i32, i32))> {
        let mut entries: Vec<(&Series, (i32, i32))> = Vec::new();
        let mut x = MARGIN;
        let mut y = MARGIN + LINE_HEIGHT + 14;
        for series in self.panels.iter().flat_map(|panel| &panel.series) {
            if series.name.is_empty() || entries.iter().any(|(other, _)| other.name == series.name) {
                continue;
            }
            let width = 46 + LETTER_WIDTH * series.name.chars().count() as i32;
            if x > MARGIN && x + width > WIDTH {
                x = MARGIN;
                y += LINE_HEIGHT;
            }
            entries.push((series, (x, y)));
            x += width;
        }
        entries
    }

    fn draw(&self, page: &Area<'_>, legend: &[(&Series, (i32, i32))], head: i32) -> Drawn {
        page.fill(&light(PAGE))?;
        page.draw(&Text::new(
            plain(&self.title),
            (MARGIN, MARGIN - 2),
            fitted(&self.title, WIDTH - 2 * MARGIN, 22, FontStyle::Bold),
        ))?;
        for &(series, (x, y)) in legend {
            let pen = pen(series);
            let ends = [(x, y), (x + 26, y)];
            match series.style {
                Style::Line => page.draw(&PathElement::new(ends, pen))?,
                Style::Dashed => page.draw(&plotters::element::DashedPathElement::new(ends, 6, 4, pen))?,
                Style::Rings => page.draw(&Circle::new((x + 13, y), 5, pen))?,
                Style::Dots => page.draw(&Circle::new((x + 13, y), 5, pen.filled()))?,
                Style::Band => {
                    page.draw(&Rectangle::new(
                        [(x, y - 8), (x + 26, y + 8)],
                        light(BAND).filled(),
                    ))?;
                }
            }
            let font = fitted(&series.name, WIDTH - x - 32, 19, FontStyle::Normal);
            page.draw(&Text::new(plain(&series.name), (x + 32, y - 6), font))?;
        }
        let areas = page
            .split_vertically(head)
            .1
            .split_evenly((self.panels.len().max(1), 1));
        self.panels
            .iter()
            .zip(&areas)
            .try_for_each(|(panel, area)| panel.draw(area))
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
        (
            x,
            Axis::new(
                &self.y,
                points().flat_map(|point| [point.y - point.margin, point.y + point.margin]),
            ),
        )
    }

    /// Returns the horizontal offset of a series, which keeps dots in one category from overlapping.
    fn shift(&self, index: usize) -> f64 {
        let count = self.series.len() as f64;
        match (&self.x, self.series[index].style) {
            (Scale::Names(_), Style::Dots) => (index as f64 - (count - 1.0) / 2.0) * (0.6 / count).min(0.1),
            _ => 0.0,
        }
    }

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
        fitted(
            longest,
            CHART_WIDTH / names.len().max(1) as i32,
            19,
            FontStyle::Normal,
        )
    }

    fn draw(&self, area: &Area<'_>) -> Drawn {
        let title_font = fitted(&self.title, WIDTH - 2 * MARGIN, 19, FontStyle::Bold);
        area.draw(&Text::new(plain(&self.title), (MARGIN, 6), title_font))?;
        let (x, y) = self.axes();
        let mut chart = ChartBuilder::on(area)
            .margin_top(34)
            .margin_right(RIGHT_OF_CHART)
            .margin_bottom(6)
            .x_label_area_size(48)
            .y_label_area_size(if matches!(self.y, Scale::Nines) {
                LEFT_OF_PERCENTILES
            } else {
                LEFT_OF_CHART
            })
            .build_cartesian_2d(x, y)?;
        for band in self.series.iter().filter(|series| series.style == Style::Band) {
            let corners = band.points.first().zip(band.points.last());
            let corners = corners.map(|(first, last)| [(first.x, f64::MAX), (last.x, f64::MIN)]);
            chart.draw_series(corners.map(|corners| Rectangle::new(corners, light(BAND).filled())))?;
        }
        chart
            .configure_mesh()
            .disable_x_mesh()
            .bold_line_style(light(GRID))
            .axis_style(light(GRID))
            .label_style(font(19, FontStyle::Normal))
            .x_label_style(self.tick_font())
            .axis_desc_style(fitted(&self.x_label, CHART_WIDTH, 19, FontStyle::Normal))
            .x_desc(plain(&self.x_label))
            .draw()?;
        for (index, series) in self.series.iter().enumerate() {
            let shift = self.shift(index);
            let pen = pen(series);
            let is_known = |point: &Point| point.x.is_finite() && point.y.is_finite();
            for points in series.points.split(|point| !is_known(point)) {
                let line = points.iter().map(|point| (point.x + shift, point.y));
                let dot_size = if series.points.len() <= DOTS_MAX || points.len() == 1 {
                    4
                } else {
                    0
                };
                match series.style {
                    Style::Line => {
                        chart.draw_series(LineSeries::new(line, pen.filled()).point_size(dot_size))?
                    }
                    Style::Dashed => chart.draw_series(DashedLineSeries::new(line, 6, 4, pen))?,
                    Style::Rings => chart.draw_series(line.map(|centre| Circle::new(centre, 6, pen)))?,
                    Style::Dots => {
                        chart.draw_series(line.map(|centre| Circle::new(centre, 5, pen.filled())))?
                    }
                    Style::Band => continue,
                };
                let bar = |&Point { x, y, margin }: &Point| {
                    ErrorBar::new_vertical(x + shift, y - margin, y, y + margin, pen.stroke_width(1), 8)
                };
                chart.draw_series(points.iter().filter(|point| point.margin > 0.0).map(bar))?;
            }
        }
        Ok(())
    }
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
    font((fitting as u32).clamp(8, size), style)
}

/// Replaces control characters, which XML cannot contain. `plotters` escapes everything else.
pub fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}
