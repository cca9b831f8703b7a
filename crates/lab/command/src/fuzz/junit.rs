//! JUnit reports of a campaign's findings, for CI systems.

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use cartwheel_cli::files;
use cartwheel_cli::output::as_text;
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesEnd, BytesStart, BytesText, Event};

use super::findings::{Failure, Findings, Retest};

const SUITE: &str = "cartwheel fuzz";

#[derive(Default)]
pub struct Case {
    name: String,
    class: Option<String>,
    time: Option<Duration>,
    /// A message of one line, and a description.
    pub failure: Option<(String, String)>,
    pub output: Option<String>,
}

impl Case {
    pub fn passed(name: &str, time: Duration) -> Self {
        Self {
            name: name.to_owned(),
            time: Some(time),
            ..Self::default()
        }
    }

    fn write(&self, xml: &mut Writer<Vec<u8>>) -> io::Result<()> {
        let seconds = self.time.map(|time| format!("{:.3}", time.as_secs_f64()));
        let mut element = xml.create_element("testcase");
        for (name, value) in [
            ("name", Some(&self.name)),
            ("classname", self.class.as_ref()),
            ("time", seconds.as_ref()),
        ] {
            if let Some(value) = value {
                element = element.with_attribute((name, printable(value).as_str()));
            }
        }

        element.write_inner_content(|xml| {
            if let Some((message, description)) = &self.failure {
                xml.create_element("failure")
                    .with_attribute(("message", printable(message).as_str()))
                    .write_text_content(BytesText::new(&printable(description)))?;
            }
            if let Some(output) = &self.output {
                xml.create_element("system-out")
                    .write_text_content(BytesText::new(&printable(output)))?;
            }
            Ok(())
        })?;
        Ok(())
    }
}

/// Escapes the characters that XML does not allow.
fn printable(text: &str) -> String {
    as_text(&text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}")
}

/// Writes one test case for the whole campaign, and one for each failing seed.
pub(super) fn write(path: &Path, findings: &Findings<'_>) -> Result<()> {
    let mut whole = Case::passed(&findings.seeds(), findings.took);
    whole.failure = findings.nothing_checked().map(|reason| (reason, String::new()));
    let notes = Vec::from_iter(findings.stop_note().into_iter().chain(findings.limit_lines()));
    whole.output = (!notes.is_empty()).then(|| notes.join("\n"));

    let mut cases = vec![whole];
    for failure in &findings.failures {
        cases.push(test_case(findings, failure));
    }

    let oracles_off = findings.scenario.oracles_off().join(" ");
    let mut properties = vec![("subject", findings.subject.as_str())];
    if !oracles_off.is_empty() {
        properties.push(("oracles_off", &oracles_off));
    }
    write_cases(path, &properties, &cases)
}

pub fn write_cases(path: &Path, properties: &[(&str, &str)], cases: &[Case]) -> Result<()> {
    let failed = cases.iter().filter(|case| case.failure.is_some());
    let failures = failed.count().to_string();
    let tests = cases.len().to_string();
    let totals = [
        ("name", SUITE),
        ("tests", &tests),
        ("failures", &failures),
        ("errors", "0"),
    ];

    let mut xml = Writer::new_with_indent(Vec::new(), ' ', 4);
    xml.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    xml.write_event(Event::Start(
        BytesStart::new("testsuites").with_attributes(totals),
    ))?;

    // Jenkins rejects a report that has `skipped` on `testsuites` too.
    let mut suite = BytesStart::new("testsuite").with_attributes(totals);
    suite.push_attribute(("skipped", "0"));
    xml.write_event(Event::Start(suite))?;

    xml.create_element("properties")
        .write_inner_content(|xml| write_properties(xml, properties))?;
    for case in cases {
        case.write(&mut xml)?;
    }

    xml.write_event(Event::End(BytesEnd::new("testsuite")))?;
    xml.write_event(Event::End(BytesEnd::new("testsuites")))?;
    files::write(path, &(String::from_utf8(xml.into_inner())? + "\n"))
}

fn write_properties(xml: &mut Writer<Vec<u8>>, properties: &[(&str, &str)]) -> io::Result<()> {
    for &(name, value) in [("build", cartwheel_sim::BUILD)].iter().chain(properties) {
        xml.create_element("property")
            .with_attributes([("name", name), ("value", &printable(value))])
            .write_empty()?;
    }
    Ok(())
}

fn test_case(findings: &Findings<'_>, failure: &Failure<'_>) -> Case {
    let mut description = findings.summary(failure);
    if let Some(shrunk) = &failure.shrunk {
        description += &format!("\n\n{}:\n\n{}", shrunk.file, shrunk.scenario);
    }
    let retest = findings
        .group_led_by(failure)
        .and_then(|group| group.retest.as_ref());
    if let Some(Retest {
        file,
        scenario: Some(scenario),
        ..
    }) = retest
    {
        description += &format!("\n\n{file}:\n\n{scenario}");
    }
    description += &format!(
        "\n\nreport of seed {}:\n\n{}\n",
        failure.report.seed, failure.report
    );

    Case {
        name: format!("seed {}", failure.report.seed),
        class: Some(failure.report.scenario.clone()),
        failure: Some((failure.cause.clone(), description)),
        ..Case::default()
    }
}
