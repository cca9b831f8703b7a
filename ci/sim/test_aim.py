import os
import subprocess
import sys
from pathlib import Path

AIM = Path(__file__).with_name("aim.py")
DIGESTS = subprocess.check_output(["git", "show", "HEAD:ci/sim/digests.txt"], cwd=AIM.parent, text=True)

# Stands in for a build in which the seeds of ALTERED run differently, and the scenario of BROKEN has a red seed.
BINARY = f"""#!{sys.executable}
import os, pathlib, sys
words = sys.argv[1:]
if words[0] == "sim":
    print(words[3])
elif words[1] != "--seeds":
    sys.exit(pathlib.Path(words[1]).read_text().strip() == os.environ["BROKEN"])
else:
    first, end = map(int, words[2].split(".."))
    for line in {DIGESTS!r}.splitlines()[first:end]:
        print(line + "0" * (line.split()[0] in os.environ["ALTERED"].split()))
"""


def aim(folder, *options, altered="", broken=""):
    binary = folder / "cartwheel"
    binary.write_text(BINARY)
    binary.chmod(0o755)
    settings = {"CARTWHEEL_BINARY": str(binary), "CARGO_TARGET_DIR": str(folder), "ALTERED": altered, "BROKEN": broken}
    return subprocess.run([AIM, *options], env=os.environ | settings, capture_output=True, text=True, check=False)


def test_a_change_that_alters_no_seed_is_not_fuzzed(tmp_path):
    result = aim(tmp_path)
    assert result.returncode == 0 and "nothing to aim at" in result.stdout


def test_only_the_scenarios_of_altered_seeds_are_fuzzed(tmp_path):
    result = aim(tmp_path, "--minutes=0", altered="7 321", broken="8")
    assert result.returncode == 0 and "10 new seeds of 1 scenarios have passed" in result.stdout
    assert sorted(file.name for file in (tmp_path / "aim").iterdir()) == ["swarm-321.toml", "swarm-7.toml"]


def test_a_failure_comes_with_its_command(tmp_path):
    result = aim(tmp_path, "--first=100", altered="7 321", broken="321")
    assert result.returncode == 1 and "swarm-321.toml --seeds 110..120" in result.stderr


def test_an_unknown_commit_is_refused(tmp_path):
    result = aim(tmp_path, "nowhere")
    assert result.returncode == 1 and "nowhere is no commit with digests" in result.stderr
