#!/usr/bin/env python3
"""Runs the shipped backup job once a night, on five real nodes under load, with one event in each night.

Every usable backup must have all writes that were acknowledged before it began, and no kept one may change. In the
end, the cluster is restored from each that remains, and from one of each kind, and must then have exactly the values
that the backup had in its own night.

It needs `unshare`, `ip` and `faketime`, and runs in its own network and mount namespaces.
"""

import argparse
import hashlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from backup_cluster import FOUNDERS, HTTP_HOST, KEYS, Cluster, Load, request
from launcher import wait_until

CRON_JOB = Path(__file__).resolve().parents[2] / "deploy/kubernetes/backup.yaml"
EVENTS = ["member down", "join", "leave", "new disk", "killed job", "network drop"]
DAY_SECONDS = 86_400
KEPT = 7
# The rate limit stretches a backup to this length, so that events fall into it.
COPY_SECONDS = 4


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True)


def disk_usage(folder: Path) -> int:
    files = (path.stat() for path in folder.rglob("*") if path.is_file())
    return sum({file.st_ino: file.st_blocks * 512 for file in files}.values())


def checksums(folder: Path) -> dict[Path, bytes]:
    return {path: hashlib.sha256(path.read_bytes()).digest() for path in folder.rglob("*") if path.is_file()}


def latest_version(text: str) -> int:
    return max(map(int, re.findall(r"<(\d+)>", text)), default=-1)


class Nights:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        self.cluster = cluster
        self.random = random.Random(seed)
        self.volume = cluster.root / "volume"
        self.night = 0
        self.last_node = max(FOUNDERS)
        self.kept: dict[Path, dict[Path, bytes]] = {}
        # The versions that each backup had when it was made.
        self.versions: dict[Path, dict[str, int]] = {}
        self.samples: dict[str, Path] = {}

        cluster.start(FOUNDERS)
        cluster.settle()
        self.load = Load(cluster)
        wait_until("all keys are written", lambda: len(self.load.versions_at(time.time())) == KEYS)

        # No more than docs/operate/backup.md advises.
        cluster.command("backup", "create", cluster.root / "first")
        self.backup_bytes = disk_usage(cluster.root / "first")
        self.volume.mkdir()
        run("mount", "-t", "tmpfs", "-o", f"size={(KEPT + 1) * self.backup_bytes * 5 // 4}", "none", self.volume)

    def start_job(self) -> subprocess.Popen[str]:
        [shipped] = re.findall(r"args: (.*)", CRON_JOB.read_text())
        replaced = {"/backups": str(self.volume), "50MB": str(self.backup_bytes // COPY_SECONDS)}
        words = [replaced.get(word, word) for word in json.loads(shipped)]
        return subprocess.Popen(
            ["faketime", "--exclude-monotonic", "-m", "-f", f"+{self.night}d", self.cluster.binary, *words, "--json"],
            env=self.cluster.environment(),
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )

    def inject(self, event: str) -> None:
        cluster = self.cluster
        if event == "member down":
            cluster.kill([self.random.choice(cluster.members)])
        elif event == "new disk":
            node = self.random.choice(cluster.members)
            cluster.kill([node])
            cluster.wipe(node)
            cluster.start([node])
        elif event == "join":
            self.last_node += 1
            cluster.start([self.last_node])
            wait_until("the node asks to join", lambda: self.last_node in cluster.statuses())
            cluster.command("cluster", "join", f"n{self.last_node}")
            cluster.command("cluster", "commit")
        elif event == "leave":
            # Two founders stay, through which new and empty nodes find the cluster.
            cluster.command("cluster", "leave", f"n{self.random.choice(cluster.members[2:])}")
            cluster.command("cluster", "commit")
        elif event == "network drop":
            run("ip", "address", "delete", f"{HTTP_HOST}/32", "dev", "lo")
            time.sleep(self.random.uniform(2, 12))
            run("ip", "address", "add", f"{HTTP_HOST}/32", "dev", "lo")

    def play(self, event: str, round_number: int) -> None:
        """Plays one night. In even rounds, an event of the cluster comes before the job, and otherwise during it."""
        self.night += 1
        is_early = round_number % 2 == 0 and event not in ("killed job", "network drop")
        if is_early:
            self.inject(event)
        earlier = set(self.volume.iterdir())
        started = time.time()
        job = self.start_job()
        if not is_early:
            # A night copies only what has changed, which is about half of the data.
            time.sleep(self.random.uniform(0.5, COPY_SECONDS / 2))
            self.inject(event)

        if event == "killed job":
            os.killpg(job.pid, signal.SIGKILL)
            job.communicate()
            for folder in set(self.volume.iterdir()) - earlier:
                if self.is_usable(folder):
                    print(f"night {self.night}, {event}: the backup was already finished", flush=True)
                    self.check_backup(folder, self.load.versions_at(started), "before a kill")
            if round_number % 2 == 1:
                print(f"night {self.night}, {event}: not retried", flush=True)
                return
            job = self.start_job()

        is_ring_changing = self.cluster.report(1, "cluster").get("ring", {}).get("phase") == "copying"
        output, log = job.communicate(timeout=600)
        assert job.returncode == 0, f"night {self.night}, {event}: {output}{log}"
        result = json.loads(output)
        began = result["backup"]["began_ms"] / 1000 - self.night * DAY_SECONDS
        assert time.time() - began < DAY_SECONDS, "an earlier night's attempt was resumed"

        kind = "complete" if result["complete"] else "without a member"
        if is_ring_changing:
            kind += f", during a {event}"
        self.check_backup(Path(result["path"]), self.load.versions_at(began), kind)
        self.check_volume()
        used = disk_usage(self.volume) / self.backup_bytes
        print(f"night {self.night}, {event}: {kind}; the volume holds {used:.1f} times the first backup", flush=True)

        self.cluster.start(set(self.cluster.members) - set(self.cluster.running))
        self.cluster.settle()

    def is_usable(self, folder: Path) -> bool:
        verify: list[str | Path] = [self.cluster.binary, "backup", "verify", folder]
        return subprocess.run(verify, capture_output=True, timeout=300, check=False).returncode == 0

    def check_backup(self, folder: Path, expected: dict[str, int], kind: str) -> None:
        self.kept[folder] = checksums(folder)
        self.cluster.command("backup", "verify", folder)

        found: dict[str, int] = {}
        # The status is 3 if the backup lacks a member.
        exported = self.cluster.command("export", "-", "--format", "jsonl", "--from-backup", folder, statuses=(0, 3))
        for line in exported.splitlines():
            key = json.loads(line)["key"]
            found[key] = max(found.get(key, -1), latest_version(line))
        lost = [key for key, version in expected.items() if found.get(key, -1) < version]
        assert not lost, f"{folder} lacks acknowledged writes to {lost}"

        self.versions[folder] = found
        if kind not in self.samples:
            self.samples[kind] = shutil.copytree(folder, self.cluster.root / kind)
            self.versions[self.samples[kind]] = found

    def check_volume(self) -> None:
        newest = list(self.kept)[-KEPT:]
        assert sorted(self.volume.iterdir()) == newest, f"the volume should have only {newest}"
        for folder in newest:
            assert checksums(folder) == self.kept[folder], f"{folder} has changed"

    def restore(self, folder: Path) -> None:
        cluster = self.cluster
        cluster.kill(cluster.running)
        cluster.members = sorted(int(name[1:]) for name in json.loads((folder / "backup.json").read_text())["members"])
        for node in cluster.members:
            cluster.wipe(node)
            cluster.command("restore", folder, "--config", cluster.config(node))
        cluster.start(cluster.members)
        cluster.settle()

        for key, version in self.versions[folder].items():
            response = request(self.random.choice(cluster.members), "GET", f"/buckets/b/keys/{key}?r=all")
            assert latest_version(response.body.decode()) == version, f"{key} differs: {response.status}"
        assert "data_lost" not in cluster.command("cluster", "status")
        print(f"restored all {len(self.versions[folder])} keys from the backup {folder.name!r}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--rounds", type=int, default=5, help="each round has one night for each of the six events")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if not args.isolated:
        os.execvp("unshare", ["unshare", "-rmn", sys.executable, "-B", *sys.argv, "--isolated"])

    run("ip", "link", "set", "lo", "up")
    run("ip", "address", "add", f"{HTTP_HOST}/32", "dev", "lo")
    cluster = Cluster(args.binary.resolve(), Path(tempfile.mkdtemp(prefix="cartwheel-nights-")))
    print(f"after a failure, the nodes' logs stay in {cluster.root}", flush=True)
    try:
        nights = Nights(cluster, args.seed)
        for round_number in range(args.rounds):
            for event in nights.random.sample(EVENTS, len(EVENTS)):
                nights.play(event, round_number)
        nights.load.stop()

        assert "without a member" in nights.samples
        assert any("during" in kind for kind in nights.samples)
        for folder in [*sorted(nights.volume.iterdir()), *nights.samples.values()]:
            nights.restore(folder)
    finally:
        cluster.kill(cluster.running)

    print(f"{len(nights.kept)} backups in {nights.night} nights, with {len(nights.load.acknowledged)} writes")
    run("umount", nights.volume)
    shutil.rmtree(cluster.root)


if __name__ == "__main__":
    main()
