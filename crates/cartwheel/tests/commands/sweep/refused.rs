//! Tests that bad input is reported in one line before any run starts.

use super::{SIX_RUNS, directory, list_files, read_file, run_refused, run_six};

#[test]
fn invalid_settings_are_reported_by_the_loader_for_scenarios() {
    let directory = directory();
    let wrong = |vary: &str| run_refused(directory.path(), &["small.toml", "--vary", vary, "-o", "all.csv"]);
    assert_eq!(
        wrong("r=1,4"),
        "small.toml with cluster.r = 4: cluster.r: 4; allowed: 1 to 3 (cluster.n), one, quorum, all"
    );
    let unknown = wrong("cluster.ndoes=1");
    assert!(
        unknown.contains("cluster.ndoes") && unknown.contains("unknown field `ndoes`; did you mean `nodes`?"),
        "{unknown}"
    );
    let kind = wrong("workload.cart.clients=many");
    assert!(
        kind.contains("workload.cart.clients: invalid type: string \"many\", expected"),
        "{kind}"
    );
    let unit = wrong("cluster.hint_interval=5");
    assert!(
        unit.contains("cluster.hint_interval") && unit.contains("duration"),
        "{unit}"
    );
    let kinds = wrong("network.latency={fixed={value='1ms'},uniform={min='1ms',max='2ms'}}");
    assert!(
        kinds.ends_with("network.latency: several kinds; allowed: one of them"),
        "{kinds}"
    );
    assert_eq!(
        wrong("fault[0].crash.node=1"),
        "fault[0].crash.node: there is no [0] in the scenario"
    );
    assert_eq!(list_files(directory.path()), [""; 0]);
}

#[test]
fn the_file_name_must_determine_the_format() {
    let directory = directory();
    let here = directory.path();
    assert_eq!(
        run_refused(here, &["small.toml", "-o", "all.xlsx"]),
        "all.xlsx: unknown file extension; expected .parquet or .csv"
    );
    assert!(
        run_refused(here, &["small.toml", "-o", "nowhere/all.csv"]).contains("there is no directory nowhere")
    );
    assert!(
        run_refused(here, &["missing.toml", "-o", "all.csv"]).starts_with("missing.toml: cannot read it")
    );
    assert!(
        run_refused(here, &["small.toml", "--vary", "r=1", "--vary", "cluster.r=2"])
            .contains("specified twice")
    );
}

#[test]
fn existing_files_are_replaced_only_with_force() {
    let directory = directory();
    let here = directory.path();
    std::fs::write(here.join("all.csv"), "precious").unwrap();
    let again = [&["small.toml"], &SIX_RUNS[..], &["-o", "all.csv"]].concat();
    assert_eq!(
        run_refused(here, &again),
        "all.csv: the file already exists; use --force to overwrite it"
    );
    assert_eq!(read_file(here, "all.csv"), b"precious");
    run_six(here, &["-o", "all.csv", "--force"]);
    assert!(read_file(here, "all.csv").starts_with(b"run,r,seed,"));
    assert_eq!(list_files(here), ["all.csv"]);
}
