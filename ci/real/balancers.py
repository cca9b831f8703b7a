#!/usr/bin/env python3
"""Restarts four nodes in turn and retires one, behind the shipped files for HAProxy and nginx. No request may fail.

Usage: balancers.py BINARY
"""

import json
import re
import subprocess
import sys
import time
from pathlib import Path

from machines import ROOT, Machine, boot

NODES = ["n1", "n2", "n3", "n4"]
LOGIN = ". carts/login.sh"
REQUESTS_MIN = 500


def with_n4(file: str) -> str:
    text = (ROOT / "deploy/balancers" / file).read_text()
    return re.sub(r".*n3\.example.*\n", lambda line: line[0] + line[0].replace("n3", "n4"), text)


def install(operator: Machine) -> None:
    hosts = " ".join(f"{node}.example" for node in NODES)
    operator.run(f"""
        dpkg -i cartwheel_*.deb
        cartwheel init carts {hosts} --balancer carts.example | sed -n '/^  for /,/^  done/p' | bash -e
    """)
    operator.wait_for(f"{LOGIN}; [ $(cartwheel cluster status | grep -c ' ok$') = {len(NODES)} ]")

    operator.write("/etc/haproxy/haproxy.cfg", with_n4("haproxy.cfg"))
    operator.write("/etc/nginx/conf.d/cartwheel.conf", with_n4("nginx.conf"))
    operator.run(f"""
        {LOGIN}
        cartwheel admin security add-user shop password=milk --from 192.0.2.10/32 --grant all --on any
        cartwheel cert authority public
        cartwheel cert node carts.example --ca public -o /etc/nginx
        install -m 644 carts/ca/ca.pem /etc/haproxy/cartwheel-ca.pem
        install -m 644 carts/ca/ca.pem /etc/nginx/cartwheel-ca.pem
        systemctl start haproxy nginx
    """)
    for node in NODES:
        operator.wait_for(f"curl -sf --cacert carts/ca/ca.pem -u shop:milk https://{node}.example:8443/ping")


def main(binary: str) -> int:
    with boot(binary) as machines:
        operator = machines["operator"]
        install(operator)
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
        assert min(summary["requests"].values()) >= REQUESTS_MIN

        # A login with a certificate passes through HAProxy.
        operator.run(f"{LOGIN}; cartwheel cluster status --node https://carts.example:8443")
        for node in NODES[:3]:
            noise = machines[node].call(f"{journal} | grep 'turned away\\|not accepted\\|refused'")[1]
            assert not noise, f"the probes or the clean stops are in the log of {node}:\n{noise}"
    return 1 if summary["failures"] else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
