//! The report as a single HTML page with all data and scripts embedded. It needs no network access and no
//! build step: its scripts are ordinary modules that ESLint and TypeScript check directly.

mod clocks;
mod close_ups;
mod data;
mod head;
mod wording;

use std::io::{self, Write};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde::Serialize;

use crate::explain::cause::Cause;
use crate::report::Report;
use crate::scenario::file::ScenarioFile;
use crate::trace::Recording;

pub use self::data::json as events_json;
pub use self::head::{Badge, PageHead};

const PAGE: &str = include_str!("web/index.html");
const STYLE: &str = concat!(
    include_str!("web/style.css"),
    include_str!("web/ring.css"),
    include_str!("web/close_up.css"),
    include_str!("web/phone.css"),
    include_str!("web/projector.css")
);

/// The script modules, each after those that it imports. They are concatenated into one script, so their
/// top-level names must be unique.
const MODULES: &[&str] = &[
    include_str!("web/words.js"),
    include_str!("web/dom.js"),
    include_str!("web/run.js"),
    include_str!("web/state.js"),
    include_str!("web/address.js"),
    include_str!("web/axis.js"),
    include_str!("web/pen.js"),
    include_str!("web/moves.js"),
    include_str!("web/strip.js"),
    include_str!("web/arrows.js"),
    include_str!("web/diagram.js"),
    include_str!("web/charts.js"),
    include_str!("web/why.js"),
    include_str!("web/details.js"),
    include_str!("web/backend.js"),
    include_str!("web/worker.js"),
    include_str!("web/changed_run.js"),
    include_str!("web/settings.js"),
    include_str!("web/what_if.js"),
    include_str!("web/ring_story.js"),
    include_str!("web/ring_picture.js"),
    include_str!("web/cart_story.js"),
    include_str!("web/cart_picture.js"),
    include_str!("web/merkle_story.js"),
    include_str!("web/merkle_picture.js"),
    include_str!("web/membership.js"),
    include_str!("web/close_up.js"),
    include_str!("web/lessons.js"),
    include_str!("web/ring_player.js"),
    include_str!("web/ring_controls.js"),
    include_str!("web/input.js"),
    include_str!("web/editor.js"),
    include_str!("web/playground.js"),
    include_str!("web/start.js"),
];

/// Higher levels take several times as long, and save little.
const COMPRESSION_LEVEL: u8 = 4;

#[derive(Serialize)]
pub struct Page<'a> {
    /// The title of the browser window.
    #[serde(skip)]
    pub window: &'a str,
    #[serde(flatten)]
    pub head: &'a PageHead,
    pub cause: Option<&'a Cause>,
    /// What `cartwheel explore` lets the user change on its page.
    pub explorer: Option<serde_json::Value>,
    #[serde(skip)]
    pub recording: &'a Recording,
}

#[derive(Serialize)]
struct PageData<'a> {
    #[serde(flatten)]
    page: &'a Page<'a>,
    badge: &'a Badge,
}

/// Writes the page for a simulated run. The page opens at `cause`, if there is one.
pub fn write_run(
    scenario: &ScenarioFile,
    report: &Report,
    cause: Option<&Cause>,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    let window = &format!("{}, seed {}", report.scenario, report.seed);
    let head = &PageHead::of_run(scenario, report);
    Page {
        window,
        head,
        cause,
        explorer: None,
        recording,
    }
    .write_with_badge(&Badge::of_run(report), out)
}

/// Writes the page for a recording, with the texts in `head`. `title` is the title of the browser window.
pub fn write_with_head(
    title: &str,
    head: &PageHead,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    Page {
        window: title,
        head,
        cause: None,
        explorer: None,
        recording,
    }
    .write(out)
}

impl Page<'_> {
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_with_badge(&Badge::of_head(self.head), out)
    }

    fn write_with_badge(&self, badge: &Badge, out: &mut dyn Write) -> io::Result<()> {
        let data = PageData { page: self, badge };
        let events = miniz_oxide::deflate::compress_to_vec_zlib(
            events_json(self.recording).as_bytes(),
            COMPRESSION_LEVEL,
        );
        out.write_all(with_payload(self.window, &data, &BASE64_STANDARD.encode(events)).as_bytes())
    }
}

/// Returns the page with `data` as JSON. `payload` is compressed and in base64: the events of a run, or the
/// simulator.
pub fn with_payload(title: &str, data: &impl Serialize, payload: &str) -> String {
    let mut page = String::new();
    let mut rest = PAGE;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}").unwrap_or((after, ""));
        page += before;
        match name {
            "TITLE" => page += &escape_html(title),
            "STYLE" => page += STYLE,
            "DATA" => page += &embeddable(data),
            "PAYLOAD" => page += payload,
            _ => page += &script(),
        }
        rest = after;
    }
    page + rest
}

/// Returns `data` as JSON in which no text can close a `<script>` element or open a comment.
pub fn embeddable(data: &impl Serialize) -> String {
    serde_json::to_string(data)
        .expect("the data consists of JSON's types")
        .replace('<', "\\u003c")
}

/// Concatenates the modules. Each import must be on a line of its own.
fn script() -> String {
    let lines = MODULES
        .iter()
        .flat_map(|module| module.lines())
        .filter(|line| !line.starts_with("import "));
    lines
        .flat_map(|line| [line.strip_prefix("export ").unwrap_or(line), "\n"])
        .collect()
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}
