"""Runs applications with default settings behind the balancers, under real systemd, while the operator follows the
commands of `cartwheel init`: a power cut, new addresses, a renewal, a new CA and a new node. No call may fail.
"""

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import name_server
from balancers import LOGIN, install
from installation import fire_backup_timer, wait_for_targets
from launcher import wait_until
from machines import ADDRESSES, ROOT, Machine, host
from walkthrough import follow_init

NODES = ["n1", "n2", "n3"]
TURNS_PER_EVENT = 15


class Application:
    def __init__(self, name: str, command: Sequence[str | Path], folder: Path) -> None:
        self.name = name
        self.log = folder / f"{name}.log"
        environment = os.environ | {"PYTHONPATH": str(ROOT / "python/src")}
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=log, cwd=folder, env=environment)

    def turns(self) -> int:
        """Returns their number so far, and asserts that all have succeeded."""
        lines = self.log.read_text().split("\n")[:-1]
        failures = [line for line in lines if line != "ok"]
        assert not failures, f"{self.name}: {len(failures)} turns have failed: {failures[:5]}"
        assert not self.process.poll(), f"{self.name} has crashed"
        return len(lines)


class Shop:
    """The applications' machine, which is the one that runs this program."""

    def __init__(self, operator: Machine, rust: Path) -> None:
        self.operator = operator
        self.folder = Path(tempfile.mkdtemp(dir="/run"))
        (self.folder / "hosts").write_text(f"{ADDRESSES['operator']} carts.example\n")
        host("mount", "--bind", self.folder / "hosts", "/etc/hosts")
        self.fetch("carts/ca/ca.pem", "carts/shop/shop.pem", "carts/shop/shop.key")
        (self.folder / "public-ca.pem").write_text(operator.run("cat public/ca.pem"))

        python = [sys.executable, "-B", str(Path(__file__).resolve().with_name("steady_application.py"))]
        certificate = ["ca_file=ca.pem", "cert_file=shop.pem", "key_file=shop.key"]
        password = ["ca_file=public-ca.pem", "user=guest", "password=milk"]
        commands = {
            "python-haproxy": [*python, "https://carts.example:8443", "haproxy", *certificate],
            "python-nginx": [*python, "https://carts.example:443", "nginx", *password],
            "rust-haproxy": [str(rust), "carts.example:8087", "."],
        }
        self.applications = [Application(name, command, self.folder) for name, command in commands.items()]

    def fetch(self, *files: str) -> None:
        """Replaces the applications' files one by one, as rsync does."""
        for file in files:
            (self.folder / "new").write_text(self.operator.run(f"cat {file}"))
            (self.folder / "new").replace(self.folder / Path(file).name)

    def check(self, event: str) -> None:
        enough = {application: application.turns() + TURNS_PER_EVENT for application in self.applications}
        wait_until("the applications go on", lambda: all(one.turns() >= turns for one, turns in enough.items()))
        print(time.strftime("%H:%M:%S"), f"no call has failed: {event}", flush=True)

    def close(self) -> None:
        for application in self.applications:
            application.process.communicate(timeout=120)
            print(f"{application.name}: {application.turns()} turns, and no failure", flush=True)


def use_dns(machines: dict[str, Machine]) -> dict[str, str]:
    addresses = {f"{name}.example": address for name, address in ADDRESSES.items()}
    addresses["carts.example"] = ADDRESSES["operator"]
    name_server.serve(addresses)
    for machine in machines.values():
        machine.write("/etc/hosts", f"127.0.0.1 localhost {machine.name}\n")
    return addresses


def add_users(operator: Machine) -> None:
    operator.run(f"""
        {LOGIN}
        cartwheel admin security del-user shop
        cartwheel admin security add-user shop --from 192.0.2.10/32 --grant all --on any
        cartwheel admin security add-user guest password=milk --from 192.0.2.10/32 --grant all --on any
        cartwheel cert client shop --ca carts/ca -o carts/shop
        cartwheel admin bucket-type create counters '{{"props": {{"datatype": "counter"}}}}'
        cartwheel admin bucket-type activate counters
    """)
    for node in NODES:
        url = f"https://{node}.example:8443/types/counters/props"
        operator.wait_for(f"curl -sf --cacert carts/ca/ca.pem -u guest:milk {url}")


def wait_until_safe_to_stop(operator: Machine, node: str) -> None:
    operator.wait_for(f"{LOGIN}; cartwheel cluster ok-to-stop {node}")


def cut_power(machines: dict[str, Machine], shop: Shop) -> None:
    """Cuts each node in turn, because an application's connection leads to only one."""
    for node in NODES:
        wait_until_safe_to_stop(machines["operator"], node)
        machines[node].cut_power()
        shop.check(f"{node} has no power")
        machines[node].power_on()
        machines[node].wait_until_booted()


def move(machines: dict[str, Machine], addresses: dict[str, str], shop: Shop) -> None:
    for number, node in enumerate(NODES, 101):
        wait_until_safe_to_stop(machines["operator"], node)
        machines[node].run("systemctl stop cartwheel")
        addresses[f"{node}.example"] = f"192.0.2.{number}"
        machines[node].move(addresses[f"{node}.example"])
        machines[node].run("systemctl start cartwheel")
        shop.check(f"{node} has a new address")


def check_missed_job(operator: Machine, step: str) -> None:
    """Takes a step's file away from Prometheus, for which the next step must wait."""
    file, following = {"add": ("ca.pem", "switch"), "switch": ("prometheus.pem", "drop")}[step]
    path = f"/etc/prometheus/cartwheel/{file}"
    operator.run(f"cp {path} installed.pem; cp {path}~ {path}")
    status, output = operator.call(f"cartwheel init carts --change-ca {following}")
    operator.run(f"cp installed.pem {path}")
    assert status == 2, output
    assert f"not in use at {path};" in output, output


def change_ca(machines: dict[str, Machine], shop: Shop) -> None:
    operator = machines["operator"]
    old = operator.run("sed -n 3p carts/ca/ca.pem").strip()
    for step, files in [
        ("add", ["ca/ca.pem"]),
        ("switch", ["shop/shop.key", "shop/shop.pem"]),
        ("drop", ["ca/ca.pem"]),
    ]:
        follow_init(operator, f"carts --change-ca {step}")
        shop.fetch(*(f"carts/{file}" for file in files))
        shop.check(f"--change-ca {step}")
        if step != "drop":
            check_missed_job(operator, step)

    for machine in machines.values():
        assert not machine.call(f"grep -rlsF -e {old} --include '*.pem' /etc")[1], f"{machine.name} has the old CA"


def restart_nodes(machines: dict[str, Machine], shop: Shop) -> None:
    """Ends every connection that was made with older certificates."""
    for node in NODES:
        wait_until_safe_to_stop(machines["operator"], node)
        machines[node].run("systemctl restart cartwheel")
    shop.check("a rolling restart")


def check_applications(machines: dict[str, Machine], rust: str) -> None:
    operator = machines["operator"]
    addresses = use_dns(machines)
    install(operator, NODES)
    add_users(operator)
    shop = Shop(operator, Path(rust).resolve())
    shop.check("the start")

    cut_power(machines, shop)
    move(machines, addresses, shop)

    follow_init(operator, "carts --renew")
    shop.fetch("carts/shop/shop.key", "carts/shop/shop.pem")
    shop.check("a renewal")
    change_ca(machines, shop)
    restart_nodes(machines, shop)

    follow_init(operator, "carts --join n4.example", before=LOGIN)
    shop.check("a new node")
    shop.close()

    operator.run("grep n4.example /etc/haproxy/haproxy.cfg; grep 192.0.2.4: /etc/nginx/conf.d/cartwheel.conf")
    wait_for_targets(operator, "n1 n2 n3 n4")
    fire_backup_timer(operator)
