"""Tests `run` and `sweep`, and campaigns that are stopped."""

import json
import os
import signal
import subprocess
from pathlib import Path

import duckdb
import pandas as pd
import polars as pl
import pytest
import yaml

import cartwheel
from cartwheel._command import binary

SMALL = {
    "duration": "200ms",
    "settle": "30s",
    "cluster": {"nodes": 3},
    "workload": {"cart": {"clients": 2, "carts": 2, "think": {"fixed": {"value": "10ms"}}}},
}
FAILING = ["--scenario", "amnesia-reuses-actor", "--flaw", "amnesia-reuses-actor"]


def command(*arguments, cwd=None, check=True):
    return subprocess.run([binary(), *map(str, arguments)], cwd=cwd, check=check, capture_output=True, text=True)


def test_a_run_has_the_report_of_the_command():
    report = cartwheel.run("two-sites", seed=42)
    assert dict(report) == json.loads(command("sim", "run", "two-sites", "--seed", 42, "--json").stdout)
    assert (report.lost_writes, report.seed) == (0, 42)
    assert cartwheel.run("amnesia-reuses-actor", flaw="amnesia-reuses-actor").verdict == "red"
    with pytest.raises(ValueError, match=r"cluster\.nodes"):
        cartwheel.run({**SMALL, "cluster": {"nodes": 0}})


def test_the_rows_of_a_sweep_go_into_polars_and_pandas():
    vary = {"r": [1, "quorum"], "hints": [True], "network.latency": [{"fixed": {"value": "1ms"}}]}
    rows = cartwheel.sweep(SMALL, vary, seeds=range(5, 8))
    assert pl.DataFrame(rows)["seed"].to_list() == list(pd.DataFrame(rows)["seed"]) == [5, 6, 7] * 2
    assert cartwheel.sweep(SMALL, vary, seeds=range(5, 8), shard=(2, 2)) == rows[1::2]


def test_ctrl_c_keeps_the_rows_of_a_sweep(monkeypatch):
    monkeypatch.setattr("cartwheel._lab.PROGRESS_SECONDS", -1)
    monkeypatch.setattr("builtins.print", lambda *_, **__: signal.raise_signal(signal.SIGINT))
    with pytest.raises(KeyboardInterrupt) as caught:
        cartwheel.sweep(SMALL, seeds=10**9)
    assert [row["seed"] for row in caught.value.rows] == [0]


def test_polars_and_duckdb_read_the_tables(tmp_path):
    files = [tmp_path / "all.parquet", tmp_path / "all.csv"]
    for file in files:
        command("sweep", "tie-by-arrival", "--vary", "r=1,2,3", "--seeds", 2, "-o", file)
    table, text = pl.read_parquet(files[0]), pl.read_csv(files[1])
    assert [table.schema[name] for name in ["r", "availability", "trace_digest"]] == [pl.Int64, pl.Float64, pl.String]
    assert table.select("run", "availability").rows() == text.select("run", "availability").rows()
    assert (table.height, table["r"].sum()) == (6, 12)
    for file in files:
        rows = duckdb.sql(f"select r, availability from '{file}'").fetchall()
        assert rows == table.select("r", "availability").rows()


def test_a_table_that_pandas_has_saved_is_merged(tmp_path):
    command("sweep", "tie-by-arrival", "--vary", "r=1,2", "--seeds", 2, "-o", "all.csv", cwd=tmp_path)
    table = pd.read_csv(tmp_path / "all.csv")
    table[sorted(table)].to_csv(tmp_path / "saved.csv", sep=";", decimal=",", encoding="utf-16")
    command("sweep", "merge", "saved.csv", "-o", "again.csv", cwd=tmp_path)
    assert (tmp_path / "again.csv").read_text() == (tmp_path / "all.csv").read_text()


def stop_after_first_line(arguments, stream, cwd, sent):
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen([binary(), *arguments], cwd=cwd, bufsize=0, **pipes) as process:
        first = getattr(process, stream).readline()
        process.send_signal(sent)
        text = (first + b"".join(process.communicate(timeout=120))).decode()
    assert process.returncode == -sent
    assert f"was stopped by {sent.name}" in text
    return text


@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGTERM])
def test_a_stopped_campaign_writes_what_it_has(sent, tmp_path):
    arguments = ["fuzz", *FAILING, "--seeds=1000000000", "--keep-going", "--junit=junit.xml"]
    assert stop_after_first_line(arguments, "stderr", tmp_path, sent).startswith("found         seed ")
    assert "<failure" in (tmp_path / "junit.xml").read_text()
    rows = stop_after_first_line(["sweep", "tie-by-arrival", "--seeds=1000000000", "--json"], "stdout", tmp_path, sent)
    assert rows.startswith('{"run":0,')


def test_a_seed_that_does_not_end_is_reported(tmp_path):
    text = command("sim", "list", "--show", "two-sites").stdout
    (tmp_path / "long.toml").write_text(text.replace('duration = "12s"', 'duration = "500h"'))
    arguments = ["fuzz", "--scenario=long.toml", "--seeds=7..8"]
    assert stop_after_first_line(arguments, "stderr", tmp_path, signal.SIGINT).count("seed 7 has not ended") == 2


def test_the_job_for_kubernetes_has_valid_arguments(tmp_path):
    job = yaml.safe_load((Path(__file__).parents[2] / "deploy/campaigns/job.yaml").read_text())
    [container] = job["spec"]["template"]["spec"]["containers"]
    arguments = [arg.replace("$(JOB_COMPLETION_INDEX)", "0").replace("50m", "0s") for arg in container["args"]]
    assert json.loads(command(*arguments, cwd=tmp_path).stdout)["stopped_by"] == "budget"


@pytest.mark.parametrize(
    ("event", "seeds"), [("push", ["0..100"]), ("schedule", ["1000000..1000100", "1000100..1000250"])]
)
def test_the_workflow_tries_new_seeds_until_a_test_fails(event, seeds):
    workflow = yaml.safe_load((Path(__file__).parents[2] / "deploy/campaigns/fuzz-your-code.yml").read_text())
    [script] = [step["run"] for step in workflow["jobs"]["fuzz"]["steps"] if "FUZZ_COMMAND" in step.get("run", "")]
    test = 'echo "$CARTWHEEL_SEEDS"; [ "$CARTWHEEL_SEEDS" = 1000000..1000100 ]'
    environment = {**os.environ, "GITHUB_EVENT_NAME": event, "GITHUB_RUN_NUMBER": "1", "FUZZ_COMMAND": test}
    result = subprocess.run(
        ["bash", "-ec", script], env=environment, capture_output=True, text=True, check=False, timeout=60
    )
    assert (result.returncode, result.stdout.split()) == (1, seeds)
