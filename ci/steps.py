#!/usr/bin/env python3
"""Runs the steps of ci/steps.toml, goes on after a failure, and ends with a table.

A step is skipped if the files that it depends on have not changed since it passed.
"""

import argparse
import fcntl
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal, NamedTuple, get_args

from inputs import ROOT, Files, Snapshot, first_difference, packages

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
STATE = TARGET / "steps"
ASSERTIONS_SHOWN = 5
LINES_SHOWN = 40
COLUMNS_SHOWN = 500
STOP_SECONDS = 20

Lane = Literal["setup", "alone", "nodes", "networks", "machines", "builds", "simulations"]
FIRST_LANES = ("setup", "alone")
# Real nodes have timeouts, so these only get the time that the others leave.
PATIENT_LANES = ("builds", "simulations")


@dataclass
class Step:
    name: str
    run: str
    minutes: float
    lane: Lane
    groups: list[str] = field(default_factory=list)
    needs: list[str] = field(default_factory=list)
    paths: list[str] = field(default_factory=list)
    crates: list[str] = field(default_factory=list)


class Result(NamedTuple):
    text: str
    seconds: float = 0
    cpu_seconds: float = 0
    has_passed: bool = False


def load_steps() -> list[Step]:
    steps = [Step(name, **step) for name, step in tomllib.loads((ROOT / "ci/steps.toml").read_text()).items()]
    setups: set[str] = set()
    for step in steps:
        if step.lane not in get_args(Lane):
            sys.exit(f"ci/steps.toml: the lane of {step.name} must be one of {', '.join(get_args(Lane))}")
        if unknown := set(step.needs) - setups:
            sys.exit(f"ci/steps.toml: {step.name} needs {min(unknown)}, which is not an earlier `setup` step")
        if unknown := {path for path in step.paths if not (ROOT / path).exists() or path != str(Path(path))}:
            sys.exit(f"ci/steps.toml: {step.name} depends on {min(unknown)}, which is not the name of a file or folder")
        if unknown := {name for name in step.crates if name not in packages()}:
            sys.exit(f"ci/steps.toml: {step.name} depends on {min(unknown)}, which is not a crate of the workspace")
        if step.lane == "setup":
            setups.add(step.name)
    return steps


def environment(step: Step) -> dict[str, str]:
    """Returns a step's environment, without the variables that would make one check less or another binary."""
    ignored = ("CARTWHEEL", "UPDATE_SCRIPTS", "FAULTS", "SEEDS", "OLD_BINARY")
    variables = {name: value for name, value in os.environ.items() if not name.startswith(ignored)}
    if "build" in step.needs:
        variables["CARTWHEEL_BINARY"] = str(STATE / "cartwheel")
    return variables | {
        "CARGO_INCREMENTAL": "0",
        "CARGO_TERM_COLOR": "never",
        "PATH": f"{os.environ['PATH']}:{TARGET}/script-tools/servers/usr/bin",
        "PYTHONDONTWRITEBYTECODE": "1",
        "TEST_TIME_LIMIT": "2h",
    }


class Run:
    def __init__(self, steps: list[Step], shows_output: bool) -> None:
        self.steps = {step.name: step for step in steps}
        self.shows_output = shows_output
        self.snapshot = Snapshot()
        self.compiler = subprocess.check_output(["rustc", "--version"], text=True)
        self.results: dict[str, Result] = {}
        self.is_interrupted = False

    def interrupt(self, *_: object) -> None:
        self.is_interrupted = True

    def files(self, step: Step, snapshot: Snapshot) -> Files:
        """Returns the files that a step depends on, with those of the steps that it needs."""
        scripts = [path.rstrip("/") for path in re.findall(r"[\w.-]+/[\w./-]+", step.run)]
        files = snapshot.select(step.paths + scripts, step.crates)
        for name in step.needs:
            files |= self.files(self.steps[name], snapshot)
        return files

    def inputs(self, step: Step) -> Files:
        """Returns all that decides a step's result."""
        commands = "\n".join(self.steps[name].run for name in (step.name, *step.needs))
        return self.files(step, self.snapshot) | {"its command": commands, "rustc": self.compiler}

    def changed_file(self, step: Step) -> str | None:
        """Returns a file of the step that has changed since this run began."""
        return first_difference(self.files(step, self.snapshot), self.files(step, Snapshot()))

    def recall(self, step: Step) -> None:
        with suppress(FileNotFoundError, json.JSONDecodeError, KeyError):
            stamp = json.loads((STATE / f"{step.name}.passed").read_text())
            if changed := first_difference(stamp["inputs"], self.inputs(step)):
                say(f"{step.name} is due, because {changed} has changed")
            else:
                self.results[step.name] = Result("passed earlier", stamp["seconds"], stamp["cpu"], has_passed=True)

    def run_in_order(self, steps: list[Step]) -> None:
        for step in steps:
            missing = [name for name in step.needs if not self.results[name].has_passed]
            if self.is_interrupted:
                self.results[step.name] = Result("not run")
            elif missing:
                self.results[step.name] = Result(f"not run: needs {missing[0]}")
            elif changed := self.changed_file(step):
                self.results[step.name] = Result(f"not run: {changed} has changed since the run began")
            else:
                self.results[step.name] = self.run_step(step)

    def run_step(self, step: Step) -> Result:
        log = STATE / f"{step.name}.log"
        stamp = log.with_suffix(".passed")
        stamp.unlink(missing_ok=True)
        say(f"{step.name} begins; its output is in {os.path.relpath(log)}")

        began = time.monotonic()
        problem, cpu_seconds = self.execute(step, log)
        seconds = time.monotonic() - began
        if problem is None and (changed := self.changed_file(step)):
            problem = f"passed, but {changed} has changed since the run began"
        elif problem is None:
            stamp.write_text(json.dumps({"inputs": self.inputs(step), "seconds": seconds, "cpu": cpu_seconds}))
        elif not self.shows_output and not self.is_interrupted:
            say("\n    ".join([f"{step.name} says:", *excerpt(log.read_text(errors="replace"))]))

        result = Result(problem or "passed", seconds, cpu_seconds, has_passed=problem is None)
        say(f"{step.name} {result.text} ({duration(seconds)}, {cpu_seconds:.0f} s of CPU)")
        return result

    def execute(self, step: Step, log: Path) -> tuple[str | None, float]:
        """Runs the step's commands. Returns what went wrong, and the CPU time of the processes that were waited for."""
        niceness = "19" if step.lane in PATIENT_LANES else "0"
        command = ["nice", "-n", niceness, "bash", "-euo", "pipefail", "-c", step.run]
        deadline = time.monotonic() + 60 * step.minutes
        with log.open("w") as output, log.open(errors="replace") as new_output:
            process = subprocess.Popen(
                command,
                cwd=ROOT,
                env=environment(step),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
            try:
                while not self.is_interrupted:
                    time.sleep(0.2)
                    has_ended, wait_status, usage = os.wait4(process.pid, os.WNOHANG)
                    if self.shows_output:
                        shutil.copyfileobj(new_output, sys.stdout)
                        sys.stdout.flush()
                    if has_ended:
                        status = process.returncode = os.waitstatus_to_exitcode(wait_status)
                        return f"FAILED with status {status}" if status else None, usage.ru_utime + usage.ru_stime
                    if time.monotonic() > deadline:
                        return f"FAILED: over its limit of {step.minutes} min", 0
                return "interrupted", 0
            finally:
                stop_group(process)


def stop_group(process: subprocess.Popen[bytes]) -> None:
    """Ends all that a step has started, after giving its scripts time to clean up."""
    deadline = time.monotonic() + STOP_SECONDS
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        while time.monotonic() < deadline:
            time.sleep(0.1)
            process.poll()
            os.killpg(process.pid, 0)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def excerpt(output: str) -> list[str]:
    """Returns the end of a failed step's output, after the first failed assertions of Rust, which can be far up."""
    assertions = re.findall(r"^thread .* panicked at .*\n.*\n", output, re.MULTILINE)[:ASSERTIONS_SHOWN]
    lines = [*"".join(assertions).splitlines(), "..." if output else "nothing", *output.splitlines()[-LINES_SHOWN:]]
    return [line[:COLUMNS_SHOWN] for line in lines]


def say(text: str) -> None:
    # A single write keeps the lines of the lanes apart.
    print(f"{time.strftime('%H:%M:%S')} {text}\n", end="", flush=True)


def duration(seconds: float) -> str:
    return f"{int(seconds) // 60}:{int(seconds) % 60:02}"


def run_all(steps: list[Step], chosen: list[Step], again: bool) -> int:
    began = time.monotonic()
    run = Run(steps, shows_output=len(chosen) == 1)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, run.interrupt)

    for step in chosen:
        if not again and step.lane != "setup":
            run.recall(step)
    due = {step.name for step in chosen if step.name not in run.results}
    for step in reversed(steps):
        if step.name in due:
            due.update(step.needs)
    pending = [step for step in steps if step.name in due]

    run.run_in_order([step for step in pending if step.lane in FIRST_LANES])
    lanes = [[step for step in pending if step.lane == lane] for lane in get_args(Lane) if lane not in FIRST_LANES]
    with ThreadPoolExecutor(len(lanes)) as pool:
        futures = [pool.submit(run.run_in_order, lane) for lane in lanes]
        # Only this thread runs signal handlers, and a signal that reaches another would not wake it.
        while wait(futures, timeout=0.2).not_done:
            pass
    for future in futures:
        future.result()

    print(f"\n{'step':20} {'min:s':>6} {'CPU s':>6}  result")
    for step in steps:
        if result := run.results.get(step.name):
            print(f"{step.name:20} {duration(result.seconds):>6} {result.cpu_seconds:6.0f}  {result.text}")
    passed = sum(result.has_passed for result in run.results.values())
    cpu_seconds = sum(result.cpu_seconds for result in run.results.values())
    print(f"\n{passed} of {len(run.results)} steps have passed, and all have taken {cpu_seconds:.0f} s of CPU time")
    print(f"This run took {duration(time.monotonic() - began)}.")
    if passed == len(run.results):
        return 0
    print("The same command runs the others, and `just ci-full NAME` only one.")
    return 130 if run.is_interrupted else 1


def main() -> int:
    parser = argparse.ArgumentParser(prog="just ci-full", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a step or a group (default: full)")
    parser.add_argument("--again", action="store_true", help="also run the steps that have passed")
    parser.add_argument("--list", action="store_true", help="only list the steps, with their limits and groups")
    options = parser.parse_args()

    steps = load_steps()
    for name in options.names:
        if not any(name in (step.name, *step.groups) for step in steps):
            parser.error(f"there is no step or group {name!r}; --list shows them")
    chosen = [step for step in steps if {step.name, *step.groups} & set(options.names or ["full"])]

    if options.list:
        for step in chosen if options.names else steps:
            print(f"{step.name:20} {step.minutes:3} min  {' '.join(step.groups)}")
        return 0

    # Two runs would share their ports, logs and binary.
    STATE.mkdir(parents=True, exist_ok=True)
    with (STATE / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("Another run is using this checkout. Wait for it, or interrupt it.")
        return run_all(steps, chosen, options.again)


if __name__ == "__main__":
    sys.exit(main())
