use super::{directory, read_file, run_refused, run_six, run_successfully};

#[test]
#[ignore = "second tier: slow"]
fn merged_shards_equal_the_whole_table() {
    let directory = directory();
    let here = directory.path();
    for name in ["parquet", "csv"] {
        let file = |part: &str| format!("{part}.{name}");
        run_six(here, &["-o", &file("whole")]);
        // The last shards have one row fewer than the others. The order of the inputs does not matter.
        for shard in 1..=4 {
            run_six(
                here,
                &["--shard", &format!("{shard}/4"), "-o", &file(&shard.to_string())],
            );
        }
        let inputs = [file("3"), file("1"), file("4"), file("2")];
        let inputs = inputs.each_ref().map(String::as_str);
        run_successfully(
            here,
            &[&["merge"], &inputs[..], &["-o", &file("merged")]].concat(),
        );
        assert_eq!(read_file(here, &file("whole")), read_file(here, &file("merged")));
    }
    let output = run_successfully(here, &["merge", "1.parquet", "2.csv", "-o", "some.parquet"]);
    assert!(
        output.ends_with("merged        4 rows; 2 runs of the sweep are missing\n"),
        "{output}"
    );
}

#[test]
fn tables_can_be_converted_between_formats() {
    let directory = directory();
    let here = directory.path();
    run_six(here, &["-o", "whole.parquet"]);
    run_six(here, &["-o", "whole.csv"]);
    run_successfully(here, &["merge", "whole.parquet", "-o", "turned.csv"]);
    assert_eq!(read_file(here, "whole.csv"), read_file(here, "turned.csv"));
    run_successfully(here, &["merge", "turned.csv", "-o", "turned.parquet"]);
    run_successfully(here, &["merge", "turned.parquet", "-o", "back.csv"]);
    assert_eq!(read_file(here, "whole.csv"), read_file(here, "back.csv"));
}

/// The tables were written by `saved/make.py`.
#[test]
fn tables_of_polars_and_pandas_get_their_types_back() {
    let directory = directory();
    let saved = |name: &str| {
        format!(
            "{}/tests/commands/sweep/saved/{name}.parquet",
            env!("CARGO_MANIFEST_DIR")
        )
    };
    run_successfully(
        directory.path(),
        &["merge", &saved("pandas"), &saved("polars"), "-o", "all.csv"],
    );
    assert_eq!(
        String::from_utf8(read_file(directory.path(), "all.csv")).unwrap(),
        "run,r,seed,verdict,as_expected,availability,lost_writes,missed_faults\n\
         0,1,7,green,true,0.1,,\n1,2,7,red,false,1.0,12,\n2,1,7,green,true,0.1,,\n3,2,7,red,false,1.0,12,\n"
    );
}

#[test]
fn tables_of_different_sweeps_are_refused() {
    let directory = directory();
    let here = directory.path();
    run_six(here, &["--shard", "1/2", "-o", "a.parquet"]);
    run_successfully(
        here,
        &["small.toml", "--vary", "w=1", "--seeds", "1", "-o", "b.parquet"],
    );
    run_successfully(
        here,
        &["small.toml", "--vary", "r=1", "--seeds", "1", "-o", "c.parquet"],
    );
    std::fs::write(here.join("d.parquet"), "nonsense").unwrap();
    let merge = |inputs: &[&str]| run_refused(here, &[&["merge"], inputs, &["-o", "all.parquet"]].concat());
    assert_eq!(
        merge(&["a.parquet", "b.parquet"]),
        "a.parquet and b.parquet differ: b.parquet has no column `r`"
    );
    assert!(merge(&["a.parquet", "c.parquet"]).contains("come from different sweeps: cartwheel.command"));
    assert_eq!(
        merge(&["a.parquet", "a.parquet"]),
        "a.parquet and a.parquet: both have run 0"
    );
    assert!(merge(&["d.parquet"]).starts_with("d.parquet: cannot read it: "));
    assert!(merge(&["e.parquet"]).starts_with("e.parquet: cannot read it: "));
    assert!(!here.join("all.parquet").exists());
}
