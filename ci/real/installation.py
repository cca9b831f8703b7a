"""Installs the package as "Three machines" says, under real systemd, and then operates that cluster by the manual."""

import re
import subprocess

from machines import ROOT, Machine
from walkthrough import count_commands, follow

COMMANDS_MAX = 12
EXPOSURE_MAX = 2.5
LOGIN = ". carts/login.sh"
LAST_RELEASE = "8bc4a11c"


def wait_until_healthy(operator: Machine) -> None:
    operator.wait_for(f"{LOGIN}; [ $(cartwheel cluster status | grep -c ' member .* ok$') = 3 ]")


def wait_for_targets(operator: Machine, hosts: str) -> None:
    """Waits until Prometheus scrapes exactly these hosts, and has the alerts."""
    query = "curl -s localhost:9090/api/v1/query -d 'query=up{job=\"cartwheel\"} == 1'"
    operator.wait_for(f"""[ "$({query} | grep -o 'n[0-9]\\.example' | cut -c-2 | sort | xargs)" = '{hosts}' ]""")
    assert "CartwheelDataLost" in operator.run("curl -s localhost:9090/api/v1/rules")


def property_of(node: Machine, name: str) -> str:
    return node.run(f"systemctl show --value -p {name} cartwheel").strip()


def check_hardening(node: Machine) -> None:
    for unit in ("cartwheel", "cartwheel-backup"):
        report = node.run(f"systemd-analyze security --no-pager {unit}.service")
        (exposure,) = re.findall(r"Overall exposure level for \S+ ([\d.]+)", report)
        print(f"the exposure of {unit}.service is {exposure}", flush=True)
        assert float(exposure) <= EXPOSURE_MAX, report


def fire_backup_timer(operator: Machine) -> None:
    """Makes the unchanged timer believe that it has missed a run."""
    count = "cartwheel backup list /var/lib/cartwheel-backup | grep -c ' complete$' || true"
    is_idle = "[ $(systemctl show --value -p ActiveState cartwheel-backup) != activating ]"
    operator.run("systemctl stop cartwheel-backup.timer")
    operator.wait_for(is_idle)
    before = operator.run(f"{{ {count}; }} 2>/dev/null").strip()
    operator.run("""
        touch -d '2 days ago' /var/lib/systemd/timers/stamp-cartwheel-backup.timer
        systemctl start cartwheel-backup.timer
    """)
    operator.wait_for(f"[ $({count}) -gt {before} ]")
    operator.wait_for(is_idle)
    print("the backup timer has fired", flush=True)


def check_failed_backup(operator: Machine) -> None:
    operator.run("mv /etc/cartwheel/backup.key backup.key")
    assert operator.call("timeout 60 systemctl restart cartwheel-backup")[0] != 0
    assert "backup.key" in operator.run("journalctl -u cartwheel-backup -p err")

    operator.run("mv backup.key /etc/cartwheel")
    follow(operator, "incidents.md", "CartwheelBackupOverdue")


def check_reload(node: Machine) -> None:
    pid = property_of(node, "MainPID")
    node.run("""
        cp /etc/cartwheel/node.toml node.toml
        sed -i '1i background_rate_max = 900\\nrequest_timeout_ms = 6000' /etc/cartwheel/node.toml
        systemctl reload cartwheel
    """)
    node.wait_for("journalctl -u cartwheel -p info..info | grep 'reloaded.*background_rate_max'")
    node.wait_for("journalctl -u cartwheel -p warning..warning | grep 'needs a restart.*request_timeout_ms'")
    node.wait_for("systemctl status cartwheel | grep 'Status.*needs a restart for.*request_timeout_ms'")

    node.run("sed 's/^partitions = .*/partitions = 8/' /etc/cartwheel/node.toml >/etc/cartwheel/other.toml")
    assert "cannot change" in node.call("cartwheel config check /etc/cartwheel/other.toml")[1]

    node.run("sed -i '1i no_such_setting = 1' /etc/cartwheel/node.toml")
    assert node.call("systemctl reload cartwheel")[0] != 0
    assert property_of(node, "MainPID") == pid
    node.wait_for("systemctl status cartwheel | grep 'Status.*reload_failed'")

    assert node.call("systemctl restart cartwheel")[0] != 0
    assert "no_such_setting" in node.run("journalctl -u cartwheel -p err -n 5")
    node.run("cat node.toml >/etc/cartwheel/node.toml; systemctl start cartwheel")
    print("a reload works, and a start with a broken configuration fails", flush=True)


def check_watchdog(node: Machine) -> None:
    pid = property_of(node, "MainPID")
    node.run(f"kill -STOP {pid}")
    node.wait_for(f"systemctl is-active cartwheel && [ $(systemctl show --value -p MainPID cartwheel) != {pid} ]")
    node.wait_for("journalctl -u cartwheel -p warning | grep 'unclean stop'")
    print("the watchdog has restarted a paused node", flush=True)


def check_start_on_a_full_disk(node: Machine) -> None:
    node.run("""
        systemctl stop cartwheel
        mount -t tmpfs -o size=1m tmpfs /var/lib/cartwheel
        cat /dev/zero >/var/lib/cartwheel/junk || true
    """)
    assert node.call("systemctl start cartwheel")[0] != 0
    node.wait_for("systemctl show -p StatusText cartwheel | grep degraded")
    node.run("systemctl stop cartwheel; umount /var/lib/cartwheel; systemctl start cartwheel")
    print("a start on a full disk fails", flush=True)


def check_released_unit(node: Machine) -> None:
    unit = subprocess.check_output(["git", "show", f"{LAST_RELEASE}:deploy/systemd/cartwheel.service"], cwd=ROOT)
    node.write("/etc/systemd/system/cartwheel.service", unit.decode())
    node.run("systemctl daemon-reload; systemctl restart cartwheel")
    node.wait_for("curl -sf 127.0.0.1:8098/ready")
    assert property_of(node, "FragmentPath") == "/etc/systemd/system/cartwheel.service"

    node.run("rm /etc/systemd/system/cartwheel.service; systemctl daemon-reload; systemctl restart cartwheel")
    print("the unit of the last release works", flush=True)


def follow_manual(machines: dict[str, Machine]) -> None:
    operator = machines["operator"]
    commands = count_commands("three-machines.md")
    assert commands <= COMMANDS_MAX, f"the page has {commands} commands"
    follow(operator, "three-machines.md")
    print(f"the page has {commands} commands", flush=True)
    wait_for_targets(operator, "n1 n2 n3")
    check_hardening(machines["n1"])

    follow(operator, "users.md", "Add an application's user", before=LOGIN)
    fire_backup_timer(operator)
    operator.run("cd /var/lib/cartwheel-backup; ln -s $(ls | tail -1) NAME")
    operator.run(f"{LOGIN}; cartwheel put carts alice spoiled")
    follow(operator, "backup.md", "Restore a whole cluster")
    wait_until_healthy(operator)
    follow(operator, "upgrades.md", "Steps", before=LOGIN)

    machines["n2"].cut_power()
    follow(operator, "cluster.md", "Replace a dead machine", before=LOGIN)
    wait_until_healthy(operator)
    wait_for_targets(operator, "n1 n3 n4")

    follow(operator, "security.md", "Renew certificates", before=LOGIN)
    for name in ("n1", "n3", "n4"):
        machines[name].wait_for("journalctl -u cartwheel | grep 'new content is used.*certificates for clients'")
    operator.run("cmp carts/backup/backup.pem /etc/cartwheel/backup.pem")
    fire_backup_timer(operator)
    check_failed_backup(operator)

    check_reload(machines["n4"])
    check_watchdog(machines["n4"])
    check_start_on_a_full_disk(machines["n4"])
    check_released_unit(machines["n4"])
    wait_until_healthy(operator)
    wait_for_targets(operator, "n1 n3 n4")
    assert operator.run(f"{LOGIN}; cartwheel get carts alice").strip() == "milk"
