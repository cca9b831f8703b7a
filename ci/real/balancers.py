"""Restarts four nodes in turn and retires one, behind the files of `cartwheel init` for HAProxy and nginx. No request
may fail. The names are in /etc/hosts. Then balancer_failures.py takes the nodes' place.
"""

import json
import subprocess
import time
from pathlib import Path

from machines import Machine
from walkthrough import follow_init

NODES = ["n1", "n2", "n3", "n4"]
LOGIN = ". carts/login.sh"
REQUESTS_MIN = 500


def install(operator: Machine, nodes: list[str]) -> None:
    """Installs a cluster with both balancers, and the user `shop` with the password `milk`."""
    hosts = " ".join(f"{node}.example" for node in nodes)
    operator.run("""
        dpkg -i cartwheel_*.deb
        cartwheel cert authority public
        cartwheel cert node carts.example --ca public -o /etc/nginx
    """)
    follow_init(operator, f"carts {hosts} --balancer carts.example")
    operator.wait_for(f"{LOGIN}; [ $(cartwheel cluster status | grep -c ' ok$') = {len(nodes)} ]")

    operator.run(
        f"{LOGIN}; cartwheel admin security add-user shop password=milk --from 192.0.2.10/32 --grant all --on any"
    )
    for node in nodes:
        operator.wait_for(f"curl -sf --cacert carts/ca/ca.pem -u shop:milk https://{node}.example:8443/ping")
    wait_for_balancers(operator)


def wait_for_balancers(operator: Machine) -> None:
    operator.wait_for("curl -sf --cacert carts/ca/ca.pem https://carts.example:8443/ready")
    operator.wait_for("curl -sf --cacert public/ca.pem https://carts.example/ready")


def check_removal(operator: Machine) -> None:
    operator.run("""
        bash -ec "$(cartwheel init carts --remove n4.example | grep '^  .*root@carts.example')"
        [ -z "$(grep -h 'n4.example\\|192.0.2.4:' /etc/haproxy/haproxy.cfg /etc/nginx/conf.d/cartwheel.conf)" ]
    """)


def check_start_without_a_name(operator: Machine) -> None:
    operator.run("""
        systemctl stop haproxy nginx cartwheel-resolve
        sed -i /n1.example/d /etc/hosts
        rm /var/lib/cartwheel-resolve/* /etc/nginx/conf.d/cartwheel.conf
        systemctl start cartwheel-resolve
        systemctl start haproxy nginx
    """)
    wait_for_balancers(operator)
    print("both balancers start while a name is unknown", flush=True)


def check_failures(operator: Machine) -> None:
    operator.write("/opt/failures.py", Path(__file__).with_name("balancer_failures.py").read_text())
    operator.run("""
        sed -i '/ n[0-9].example/d' /etc/hosts
        for n in 1 2 3; do echo 127.0.0.$n n$n.example >>/etc/hosts; done
        sed -i 's/bind :/bind 192.0.2.10:/' /etc/haproxy/haproxy.cfg
        systemctl restart haproxy
    """)
    operator.wait_for("[ $(grep -c 'server 127.0.0.[123]:8443;' /etc/nginx/conf.d/cartwheel.conf) = 3 ]")
    print(operator.run("python3 /opt/failures.py"), end="", flush=True)


def check_balancers(machines: dict[str, Machine]) -> None:
    operator = machines["operator"]
    install(operator, NODES)
    # Before this, the first nodes rightly warn that the others are not running.
    journal = f"journalctl -u cartwheel --since @{int(time.time()) + 1}"
    operator.write("/opt/load.py", Path(__file__).with_name("balancer_load.py").read_text())
    load = subprocess.Popen(
        operator.command("python3 /opt/load.py"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )

    for node in NODES:
        print(time.strftime("%H:%M:%S"), f"restarting {node}", flush=True)
        operator.run(f"{LOGIN}; cartwheel cluster ok-to-stop {node} --wait")
        machines[node].run("systemctl restart cartwheel")
        machines[node].wait_for("curl -sf 127.0.0.1:8098/health/checks")

    print(time.strftime("%H:%M:%S"), "n4 leaves", flush=True)
    operator.run(f"{LOGIN}; cartwheel cluster leave n4; cartwheel cluster commit")
    operator.wait_for(f"{LOGIN}; cartwheel cluster status | grep '^n4  *left'")
    # The balancers still list it.
    time.sleep(10)

    summary = json.loads(load.communicate(timeout=120)[0])
    print(*summary["failures"][:30], sep="\n")
    print(f"{len(summary['failures'])} failures in these requests: {summary['requests']}", flush=True)
    assert not summary["failures"]
    assert min(summary["requests"].values()) >= REQUESTS_MIN

    # A login with a certificate passes through HAProxy.
    operator.run(f"{LOGIN}; cartwheel cluster status --node https://carts.example:8443")
    for node in NODES[:3]:
        noise = machines[node].call(f"{journal} | grep 'turned away\\|not accepted\\|refused'")[1]
        assert not noise, f"the probes or the clean stops are in the log of {node}:\n{noise}"

    check_removal(operator)
    check_start_without_a_name(operator)
    check_failures(operator)
