//! Writes the report as a single HTML page with all its data and scripts. It needs neither a network nor a build.

mod data;

use std::io::{self, Write};

pub use self::data::PageHead;

#[expect(deprecated, reason = "programs for earlier releases use the old names")]
pub use crate::former_names::{Head, write_under};
use crate::scenario::Scenario;
use crate::views::report::Report;
use crate::views::trace::Recording;

const PAGE: &str = include_str!("page/index.html");
const STYLE: &str = include_str!("page/style.css");

/// The scripts of the page, in the order in which they depend on each other.
const SCRIPTS: [&str; 7] = [
    include_str!("page/model.js"),
    include_str!("page/diagram.js"),
    include_str!("page/marks.js"),
    include_str!("page/charts.js"),
    include_str!("page/panel.js"),
    include_str!("page/input.js"),
    include_str!("page/start.js"),
];

pub fn write(
    scenario: &Scenario,
    report: &Report,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    let title = format!("{}, seed {}", report.scenario, report.seed);
    write_with_head(&title, &PageHead::of(scenario, report, recording), recording, out)
}

/// `title` is for the browser window.
pub fn write_with_head(
    title: &str,
    head: &PageHead,
    recording: &Recording,
    out: &mut dyn Write,
) -> io::Result<()> {
    let data = data::json(head, recording)?;
    let mut rest = PAGE;
    while let Some((before, after)) = rest.split_once("{{") {
        let (name, after) = after.split_once("}}").unwrap_or((after, ""));
        out.write_all(before.as_bytes())?;
        match name {
            "TITLE" => out.write_all(escape_html(title).as_bytes())?,
            "STYLE" => out.write_all(STYLE.as_bytes())?,
            "DATA" => out.write_all(data.as_bytes())?,
            "SCRIPT" => SCRIPTS.iter().try_for_each(|script| writeln!(out, "{script}"))?,
            _ => {}
        }
        rest = after;
    }
    out.write_all(rest.as_bytes())
}

fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{run_recorded, swarm};

    /// Text from a scenario may neither end an HTML element nor begin one.
    #[test]
    fn text_from_a_scenario_is_escaped() {
        let hostile = "</script><!-- <script>alert(1)</script> {{DATA}}";
        let scenario = Scenario { name: hostile.into(), about: hostile.into(), ..swarm::scenario(1) };
        let (report, recording) = run_recorded(&scenario, 1);
        let mut page = Vec::new();
        write(&scenario, &report, &recording, &mut page).unwrap();
        let page = String::from_utf8(page).unwrap();
        assert_eq!(page.matches("</script>").count(), 2, "the data's and the scripts'");
        let data = page.split("id=\"data\">").nth(1).unwrap().split("</script>").next().unwrap();
        let data: serde_json::Value = serde_json::from_str(data).unwrap();
        assert_eq!(data["about"], hostile);
        assert!(!page.contains("<!--") && page.ends_with("</html>\n"));
        for address in ["src=", "href=", "url(", "fetch(", "import("] {
            assert!(!page.contains(address), "the page asks the network: {address}");
        }
    }
}
