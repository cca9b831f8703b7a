#!/usr/bin/env python3
"""Boots Debian machines with real systemd, on a network of their own. Needs root, and `ci/tools.sh install all`.

The machine `operator` has the package in its home folder, and reaches n1.example to n4.example with `ssh`. It is also
carts.example, for a load balancer. To look around, run this file with a binary:

    ci/real/machines.py BINARY
"""

import os
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from launcher import NodeError, wait_until

ROOT = Path(__file__).resolve().parents[2]
IMAGE = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "script-tools/machine"
ADDRESSES = {"operator": "192.0.2.10"} | {f"n{number}": f"192.0.2.{number}" for number in range(1, 5)}
# The address of the process that has booted the machines, which they ask for names that are not in /etc/hosts.
SWITCH = "192.0.2.53"
ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}
# Only the process that has made the namespaces sets this.
INSIDE = "CARTWHEEL_MACHINES"
# The folders that the manual's procedures change, other than through the package.
CHANGED_FOLDERS = "etc root opt srv usr/local var/lib"


def host(*words: object) -> str:
    return subprocess.check_output([str(word) for word in words], text=True)


class Machine:
    def __init__(self, name: str, folder: Path, cgroups: list[Path]) -> None:
        self.name = name
        self.root = folder / name
        self.cgroups = [cgroup / name for cgroup in cgroups]
        self.pid = 0

        upper, work = (folder / f"{name}.{layer}" for layer in ("upper", "work"))
        for path in (self.root, upper, work, *self.cgroups):
            path.mkdir()
        host("mount", "-t", "overlay", "-o", f"lowerdir={IMAGE},upperdir={upper},workdir={work}", "overlay", self.root)

        lines = [f"{address} {other}.example" for other, address in ADDRESSES.items()]
        hosts = "\n".join(["127.0.0.1 localhost", *lines, f"{ADDRESSES['operator']} carts.example\n"])
        (self.root / "etc/hosts").write_text(hosts)
        (self.root / "etc/resolv.conf").write_text(f"nameserver {SWITCH}\n")
        (self.root / "etc/hostname").write_text(name)
        (self.root / "etc/machine-id").write_text(os.urandom(16).hex() + "\n")
        shutil.copytree(folder / "ssh", self.root / "root/.ssh", dirs_exist_ok=True)

        host("ip", "netns", "add", name)
        host("ip", "link", "add", name, "up", "master", "switch", "type", "veth", "peer", "eth0", "netns", name)
        host("ip", "-n", name, "address", "add", f"{ADDRESSES[name]}/24", "dev", "eth0")
        host("ip", "-n", name, "link", "set", "eth0", "up")
        host("ip", "-n", name, "link", "set", "lo", "up")

    def move(self, address: str) -> None:
        host("ip", "-n", self.name, "address", "flush", "dev", "eth0")
        host("ip", "-n", self.name, "address", "add", f"{address}/24", "dev", "eth0")

    def power_on(self) -> None:
        host("ip", "link", "set", self.name, "up")
        joins = "".join(f"echo $$ >{shlex.quote(str(cgroup))}/cgroup.procs\n" for cgroup in self.cgroups)
        options = "--boot --quiet --register=no --keep-unit --console=pipe --resolv-conf=off --link-journal=no"
        network = f"--network-namespace-path=/run/netns/{self.name}"
        script = f"{joins}exec systemd-nspawn {options} {network} -D {shlex.quote(str(self.root))}"
        with self.root.with_suffix(".console").open("ab") as log:
            self.nspawn = subprocess.Popen(["sh", "-ec", script], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_until_booted(self) -> None:
        def has_booted() -> bool:
            if self.nspawn.poll() is not None:
                raise NodeError(f"{self.name} has not booted: {self.root.with_suffix('.console').read_text()}")
            children = subprocess.run(
                ["pgrep", "-x", "-P", str(self.nspawn.pid), "systemd"], capture_output=True, check=False
            )
            self.pid = int(children.stdout or 0)
            return (
                self.pid != 0 and self.call("systemctl is-active multi-user.target ssh | grep -c ^active")[1] == "2\n"
            )

        wait_until(f"{self.name} has booted", has_booted)

    def cut_power(self) -> None:
        host("ip", "link", "set", self.name, "down")
        os.kill(self.pid, signal.SIGKILL)
        self.nspawn.wait()
        self.pid = 0

    def save(self) -> None:
        self.run(f"mkdir /saved; cd /; cp -a --parents {CHANGED_FOLDERS} /saved")

    def reset(self) -> None:
        """Returns to the saved files and the first address, without any of our services or their logs."""
        self.move(ADDRESSES[self.name])
        if not self.pid:
            self.power_on()
            self.wait_until_booted()
        self.run(f"""
            systemctl stop 'cartwheel*' haproxy nginx prometheus
            dpkg --purge cartwheel
            rm -f /tmp/cartwheel*
            for folder in {CHANGED_FOLDERS}; do rsync -a --checksum --delete /saved/$folder/ /$folder/; done
            systemctl daemon-reload
            systemctl reset-failed
            journalctl --rotate --vacuum-files=1
        """)

    def command(self, script: str) -> list[str]:
        """Returns the words that run `script` as root, in its home folder."""
        variables = [f"{name}={value}" for name, value in ENVIRONMENT.items()]
        shell = ["bash", "-eo", "pipefail", "-c", f"cd\n{script}"]
        return ["nsenter", "--all", "--target", str(self.pid), "env", "-i", *variables, *shell]

    def call(self, script: str) -> tuple[int, str]:
        """Returns the exit status of `script`, and all its output."""
        command = self.command(f"exec 2>&1 </dev/null\n{script}")
        done = subprocess.run(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, check=False
        )
        return done.returncode, done.stdout

    def run(self, script: str) -> str:
        """Returns the output of a script that must succeed."""
        status, output = self.call(script)
        if status != 0:
            raise NodeError(f"{self.name}: {script}\n--- exits with {status}\n{output}")
        return output

    def wait_for(self, script: str, seconds: int = 180) -> None:
        """Repeats `script` until it succeeds."""
        wait_until(f"{self.name}: {script}", lambda: self.call(script)[0] == 0, seconds)

    def write(self, path: str, text: str) -> None:
        (self.root / path.lstrip("/")).write_text(text)


def own_cgroups() -> list[Path]:
    """Returns this process's cgroups in the hierarchies that systemd manages."""
    paths = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "name=systemd" not in paths:
        return [Path(f"/sys/fs/cgroup{paths['']}")]
    return [Path(f"/sys/fs/cgroup/systemd{paths['name=systemd']}"), Path(f"/sys/fs/cgroup/unified{paths['']}")]


def remove_cgroup(cgroup: Path) -> None:
    for folder, _, _ in os.walk(cgroup, topdown=False):
        os.rmdir(folder)


def run_again_in_namespaces(binary: str) -> int:
    """Runs this program again. Its machines end with its PID namespace, however it ends."""
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
        host(ROOT / "ci/deb.sh", binary, "--fast", "--output", folder)

        for cgroup in own_cgroups():
            (cgroup / folder.name).mkdir()
            cleanup.callback(remove_cgroup, cgroup / folder.name)

        unshare = ["unshare", "--net", "--mount", "--pid", "--mount-proc", "--kill-child", sys.executable, "-B"]
        inner = subprocess.Popen([*unshare, *sys.argv], env=os.environ | {INSIDE: str(folder)})
        signal.signal(signal.SIGTERM, lambda *_: inner.kill())
        with suppress(KeyboardInterrupt):
            inner.wait()
        inner.kill()

        events = [cgroup / folder.name / "cgroup.events" for cgroup in own_cgroups()]
        wait_until("the machines are gone", lambda: "populated 0" in events[-1].read_text())
        return inner.wait()


def boot(binary: str) -> dict[str, Machine]:
    """Returns the running machines by name. They end with this process."""
    if INSIDE not in os.environ:
        sys.exit(run_again_in_namespaces(binary))

    folder = Path(os.environ[INSIDE])
    (package,) = folder.glob("*.deb")
    cgroups = [cgroup / folder.name for cgroup in own_cgroups()]
    disks = folder / "disks"
    disks.mkdir()
    host("mount", "-t", "tmpfs", "-o", "size=8g", "tmpfs", disks)
    host("mount", "-t", "tmpfs", "tmpfs", "/run")
    host("ip", "link", "add", "switch", "up", "type", "bridge")
    host("ip", "address", "add", f"{SWITCH}/24", "dev", "switch")

    ssh = disks / "ssh"
    ssh.mkdir(mode=0o700)
    host("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", ssh / "id_ed25519")
    shutil.copy(ssh / "id_ed25519.pub", ssh / "authorized_keys")
    (ssh / "config").write_text("StrictHostKeyChecking accept-new\nLogLevel ERROR\nConnectTimeout 10\n")

    machines = {name: Machine(name, disks, cgroups) for name in ADDRESSES}
    shutil.copy(package, machines["operator"].root / "root")
    for machine in machines.values():
        machine.power_on()
    for machine in machines.values():
        machine.wait_until_booted()
        machine.save()
    return machines


@contextmanager
def watching_logs(machines: dict[str, Machine]) -> Iterator[None]:
    """Prints the ends of the logs if the block fails. Otherwise, fails if a node has panicked."""
    try:
        yield
    except BaseException:
        for machine in filter(lambda machine: machine.pid, machines.values()):
            print(f"--- {machine.name}\n{machine.call('journalctl -u cartwheel* -n 25 --no-pager')[1]}", flush=True)
        raise

    for machine in filter(lambda machine: machine.pid, machines.values()):
        # A filter by unit fails on a machine that has never run one of ours.
        if "panicked" in (log := machine.run("journalctl -t cartwheel -t systemd")):
            raise NodeError(f"{machine.name} has panicked:\n{log}")


if __name__ == "__main__":
    operator = boot(sys.argv[1])["operator"]
    print("This is the operator's machine. All machines end with this shell.", flush=True)
    subprocess.call(operator.command("exec bash"))
