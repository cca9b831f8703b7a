//! Tests what a researcher needs to trust and publish a result.

use super::{directory, read_file, run_refused, run_successfully, sweep};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

#[test]
fn any_list_of_pairs_runs_and_the_invalid_cells_of_a_grid_are_named() {
    let directory = directory();
    let path = directory.path();
    let pairs = run_successfully(
        path,
        &words("small.toml --seeds 1 --json --vary r=1,1,2 --with w=1,3,2"),
    );
    assert_eq!(pairs.lines().count(), 3);
    assert!(run_refused(path, &words("small.toml --vary r=1,1 --with w=2,2")).ends_with("occurs twice"));

    let grid = sweep(
        path,
        &words("small.toml --seeds 1 --json --vary n=2,3 --vary w=2,3"),
    );
    assert_eq!(String::from_utf8_lossy(&grid.stdout).lines().count(), 3);
    assert!(
        String::from_utf8_lossy(&grid.stderr)
            .contains("skipped       small.toml with cluster.n = 2, cluster.w = 3")
    );
}

#[test]
fn a_summary_keeps_its_units_and_says_where_clients_are_the_bottleneck() {
    let line = "small.toml --seeds 1 --set rate=200 --vary workload.clients=1,100 --with hint_interval=1s,2s --column get_p99_us";
    let text = run_successfully(directory().path(), &words(line));
    assert!(
        text.contains("TOO FEW with workload_clients=1 hint_interval=1s:"),
        "{text}"
    );
    assert_eq!(text.matches("TOO FEW").count(), 1, "{text}");
    assert!(text.contains("get_p99 ms") && !text.contains("_us"), "{text}");
}

#[test]
fn every_file_of_a_run_names_its_build_and_command() {
    let directory = directory();
    let run = |line: &str| {
        let output = std::process::Command::new(crate::binary())
            .args(words(line))
            .current_dir(&directory)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let read = |name| String::from_utf8(read_file(directory.path(), name)).unwrap();

    std::fs::write(
        directory.path().join("a.toml"),
        "duration = '2s'\nfault.crash.node = 2",
    )
    .unwrap();
    let command = "sim run a.toml --set cluster.w=3 --seed 7";
    let report = run(&format!(
        "{command} --save b.toml --plot b.svg --operations b.csv --history b.edn"
    ));
    for name in ["b.toml", "b.svg", "b.csv", "b.edn"] {
        assert!(
            read(name).contains(command) && read(name).contains(env!("CARGO_PKG_VERSION")),
            "{name}"
        );
    }
    assert!(read("b.svg").contains("1–2 s: n2 crashes"));
    assert_eq!(run("sim run b.toml"), report);
}
