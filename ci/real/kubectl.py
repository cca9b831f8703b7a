"""Stands in for kubectl in kubernetes.py. It runs a job's containers as local processes, one after the other.

$VOLUMES has a folder for each volume. It rejects a pod that mounts two claims, which could be in different zones.
"""

import json
import os
import re
import signal
import subprocess
import sys
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any

import yaml

VOLUMES = Path(os.environ["VOLUMES"])


def state_file(job: str) -> Path:
    return VOLUMES / f"{job}.json"


def load(job: str) -> dict[str, Any]:
    return dict(json.loads(state_file(job).read_text()))


def save(job: str, state: dict[str, Any]) -> None:
    (VOLUMES / f"{job}.new").write_text(json.dumps(state))
    (VOLUMES / f"{job}.new").replace(state_file(job))


def in_container(state: dict[str, Any], name: str, words: list[str]) -> list[str]:
    """Returns a command that runs `words` with the container's mounts, and nothing else, in place of its paths."""
    container = next(one for one in state["containers"] if one["name"] == name)
    folders = {mount["mountPath"]: state["volumes"][mount["name"]] for mount in container["volumeMounts"]}
    paths = re.compile(r"(?<![\w/])(/data|/backups|/signal|/etc/cartwheel)\b")

    def replace(text: str) -> str:
        return paths.sub(lambda path: folders.get(path[0], "/not-mounted"), text)

    variables = [f"{one['name']}={one['value']}" for one in container.get("env", [])]
    return ["env", f"CARTWHEEL_SET_DATA={replace('/data/node')}", *variables, *map(replace, words)]


def apply(manifest: dict[str, Any]) -> None:
    job = manifest["metadata"]["name"]
    pod = manifest["spec"]["template"]["spec"]
    assert sum("persistentVolumeClaim" in volume for volume in pod["volumes"]) == 1

    volumes = {}
    for volume in pod["volumes"]:
        name = volume.get("persistentVolumeClaim", {}).get("claimName") or volume.get("configMap", {}).get("name")
        volumes[volume["name"]] = str(VOLUMES / name) if name else tempfile.mkdtemp(dir=VOLUMES)
    state = {"containers": pod["initContainers"] + pod["containers"], "volumes": volumes, "phase": "Pending"}
    save(job, state | {"running": ""})
    if os.fork() != 0:
        return

    os.setsid()
    with (VOLUMES / f"{job}.log").open("w") as log:
        for stream in (1, 2):
            os.dup2(log.fileno(), stream)
    for container in state["containers"]:
        is_init = container in pod["initContainers"]
        state |= {"pid": os.getpid(), "running": container["name"] if is_init else ""}
        save(job, state | {"phase": "Pending" if is_init else "Running"})
        words = container.get("command") or [os.environ["CARTWHEEL_BINARY"], *container["args"]]
        if subprocess.run(in_container(state, container["name"], words), check=False).returncode != 0:
            return save(job, state | {"phase": "Failed", "running": ""})
    save(job, state | {"phase": "Succeeded"})


def main() -> None:
    match sys.argv[1:]:
        case ["apply", "-f", "-"]:
            apply(yaml.safe_load(sys.stdin))
        case ["delete", "job", job, *_]:
            with suppress(FileNotFoundError, ProcessLookupError):
                state = load(job)
                state_file(job).unlink()
                if state["phase"] not in ("Failed", "Succeeded"):
                    os.killpg(state["pid"], signal.SIGKILL)
        case ["get", "pods", "--selector", selector, "--output", path]:
            job = selector.removeprefix("job-name=")
            state = load(job)
            is_first = state["running"] == state["containers"][0]["name"]
            fields = {
                ".metadata.name": job,
                ".status.phase": state["phase"],
                ".status.initContainerStatuses[*].state.running": state["running"],
                ".status.initContainerStatuses[0].state.running": state["running"] if is_first else "",
            }
            print(fields[path.removeprefix("jsonpath={.items[*]").removesuffix("}")], end="")
        case ["exec", job, "-c", name, "--", *words] | ["exec", "-i", job, "-c", name, "--", *words]:
            os.execvp("env", in_container(load(job), name, words))
        case ["logs", "--selector", selector, *_]:
            print((VOLUMES / f"{selector.removeprefix('job-name=')}.log").read_text())
        case ["describe", *_]:
            pass
        case words:
            sys.exit(f"this stand-in cannot: kubectl {words}")


if __name__ == "__main__":
    main()
