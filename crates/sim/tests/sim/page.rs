use cartwheel_sim::cause::Cause;
use cartwheel_sim::page::write_run;
use cartwheel_sim::{ScenarioFile, swarm};

/// Text from a scenario must not be able to open or close an HTML element.
#[test]
#[ignore = "second tier: slow"]
fn text_from_a_scenario_is_escaped() {
    let hostile = "</script><!-- <script>alert(1)</script> {{DATA}}";
    let scenario = ScenarioFile {
        name: hostile.into(),
        about: hostile.into(),
        ..swarm::scenario(1)
    };
    let (report, recording) = scenario.run_recorded(1);
    let mut page = Vec::new();
    write_run(
        &scenario,
        &report,
        Cause::of_recording(&report, &recording).as_ref(),
        &recording,
        &mut page,
    )
    .unwrap();
    let page = String::from_utf8(page).unwrap();
    assert_eq!(
        page.matches("</script>").count(),
        3,
        "one each for the data, the events and the script"
    );
    let data = page
        .split("id=\"data\">")
        .nth(1)
        .unwrap()
        .split("</script>")
        .next()
        .unwrap();
    let data: serde_json::Value = serde_json::from_str(data).unwrap();
    assert_eq!(data["about"], hostile);
    assert!(!page.contains("<!--") && page.ends_with("</html>\n"));
    // An empty icon keeps browsers from requesting one, and the link to the manual loads nothing.
    let page = page
        .replace("href=\"data:,\"", "")
        .replace("<a id=\"manual\" href=", "");
    for address in ["src=", "href=", "url(", "import(", "https:"] {
        assert!(
            !page.contains(address),
            "the page accesses the network: {address}"
        );
    }
}
