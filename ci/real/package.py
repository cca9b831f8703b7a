"""Checks the Debian package with lintian, and what docs/operate/install.md says about it under real systemd."""

import re
import subprocess

from installation import property_of
from machines import ROOT, Machine, host
from walkthrough import follow

INSTALL = "apt-get install -y --reinstall ./cartwheel_*.deb"
CHECK = "cartwheel config check /etc/cartwheel/node.toml"
AS_USER = "runuser -u cartwheel --"
UNITS = "cartwheel.service cartwheel-backup.timer"
CONFIGURATION = """
cluster = "carts"
node = "n1"
n = 1
data = "/var/lib/cartwheel/data"
http = "127.0.0.1:8098"
https = "127.0.0.1:8443"
peer = "127.0.0.1:8099"
founding_wait_ms = 0
client_tls = { certificate = "node.pem", key = "node.key" }
member = [{ name = "n1", peer = "127.0.0.1:8099" }]
"""
SELF_SIGN = (
    "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=n1 -addext subjectAltName=IP:127.0.0.1"
    " -keyout /etc/cartwheel/node.key -out /etc/cartwheel/node.pem -days 365"
)
NOT_A_CA = "-addext basicConstraints=critical,CA:FALSE"


def assert_refused(node: Machine, command: str, *words: str) -> None:
    status, output = node.call(command)
    assert status == 2 and all(word in output for word in words), f"{command} exits with {status}: {output}"


def configure(node: Machine) -> None:
    node.run(f"mkdir -p /etc/cartwheel; {SELF_SIGN} {NOT_A_CA}")
    node.write("/etc/cartwheel/node.toml", CONFIGURATION)
    node.run("chown -R cartwheel: /etc/cartwheel")


def start(node: Machine) -> None:
    node.run("systemctl reset-failed; systemctl start cartwheel")
    node.wait_for("systemctl status cartwheel | grep 'Status: \"ok\"'")


def check_metadata(node: Machine, binary: str) -> None:
    (package,) = (node.root / "root").glob("*.deb")
    subprocess.check_call(["lintian", "--allow-root", "--profile=debian", "--fail-on=error,warning", package])

    needed = max(map(int, re.findall(r"GLIBC_2\.(\d+)", host("objdump", "-p", binary))))
    depends = host("dpkg-deb", "--field", package, "Depends")
    assert f"libc6 (>= 2.{needed})" in depends, depends
    print(f"lintian accepts the package, which depends on {depends}", end="", flush=True)


def check_installation(node: Machine) -> None:
    node.run(f"""
        {INSTALL}
        id cartwheel
        man -w cartwheel-init
        cd /usr/share
        ls bash-completion/completions/cartwheel zsh/vendor-completions/_cartwheel fish/*/cartwheel.fish
        ls doc/cartwheel/{{CHANGELOG.md,changelog.Debian.gz,docs/operate/incidents.md,deploy/balancers/nginx.conf}}
    """)
    assert node.call(f"systemctl is-active {UNITS}")[1].split() == ["inactive"] * 2
    assert node.call(f"systemctl is-enabled {UNITS}")[1].split() == ["disabled"] * 2
    print("an installation starts nothing", flush=True)


def check_certificates(node: Machine) -> None:
    node.run(SELF_SIGN)
    assert_refused(node, CHECK, "CA:FALSE")
    node.run("openssl req -x509 -newkey rsa:1024 -nodes -subj /CN=weak -keyout weak.key -out weak.pem")
    for options in (
        "-sha1",
        "-CA weak.pem -CAkey weak.key",
        "-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max",
    ):
        node.run(f"{SELF_SIGN} {NOT_A_CA} {options}")
        assert_refused(node, CHECK, "its signature is of an unsupported kind")
    configure(node)

    node.run("groupadd keys; chown root:keys /etc/cartwheel/node.key; chmod 640 /etc/cartwheel/node.key")
    assert_refused(node, CHECK, "node.key", "the user cartwheel")
    node.run(f"usermod -aG keys cartwheel; {CHECK}")
    start(node)
    node.run("cartwheel cluster status --node https://127.0.0.1:8443 --ca /etc/cartwheel/node.pem")
    print("the check refuses certificates and keys that do not work", flush=True)


def check_files_of_root(node: Machine) -> None:
    node.run("cartwheel put carts alice milk; systemctl stop cartwheel")
    assert_refused(node, "timeout 60 cartwheel serve /etc/cartwheel/node.toml", "belongs to the user cartwheel")
    assert node.run("find /var/lib/cartwheel -user root") == ""

    for path in node.run("find /var/lib/cartwheel/data -maxdepth 2").split():
        node.run(f"chown root {path}")
        for check in (CHECK, f"{AS_USER} {CHECK}"):
            assert_refused(node, check, path, "chown")
        node.run(f"chown cartwheel {path}")

    node.run(f"mkdir -m 700 /var/lib/cartwheel/data/{{lost+found,old-1}}; {CHECK}")
    assert_refused(node, f"CARTWHEEL_SET_DATA=/srv/data {CHECK}", "cannot create /srv/data")
    start(node)
    print("root cannot start the node by hand, and the check finds files of root", flush=True)


def check_unit(node: Machine) -> None:
    pid = property_of(node, "MainPID")
    node.run(f"systemctl reload cartwheel; kill -9 {pid}")
    node.wait_for("[ $(systemctl show --value -p NRestarts cartwheel) = 1 ] && cartwheel get carts alice")
    warnings = node.run("journalctl -u cartwheel -p warning")
    assert "unclean stop" in warnings and "opened the data directory" not in warnings, warnings

    node.run("""
        systemctl stop cartwheel
        systemd-run --unit other systemd-socket-activate --listen 127.0.0.1:8099 true
    """)
    node.wait_for("ss -ltn | grep :8099")
    assert node.call("systemctl start cartwheel")[0] != 0
    assert [property_of(node, name) for name in ("ExecMainStatus", "ActiveState")] == ["2", "failed"]
    node.run("systemctl stop other")
    start(node)
    print("systemd restarts a killed node, but not one whose port is in use", flush=True)


def check_upgrade(node: Machine) -> None:
    pid = property_of(node, "MainPID")
    # Ubuntu runs this after apt.
    needrestart = "needrestart -l -r a"
    node.run(f"{INSTALL}; {needrestart}")
    assert property_of(node, "MainPID") == pid, "an upgrade has restarted the node"

    node.run(f"rm /etc/needrestart/conf.d/cartwheel.conf; {needrestart}")
    assert property_of(node, "MainPID") != pid, "needrestart would not have restarted the node anyway"
    print("an upgrade restarts nothing, even with needrestart", flush=True)


def check_removal(node: Machine) -> None:
    node.run(f"systemctl enable --now {UNITS}; apt-get remove -y cartwheel; {INSTALL}")
    assert node.call("pgrep -x cartwheel")[0] != 0
    assert node.call(f"systemctl is-active {UNITS}")[1].split() == ["inactive"] * 2
    assert node.run(f"systemctl is-enabled {UNITS}").split() == ["enabled"] * 2

    node.run("install -D /dev/null /var/lib/cartwheel-backup/kept; apt-get purge -y cartwheel")
    assert node.run("find /etc/systemd -name 'cartwheel*'") == ""
    node.run(f"ls /var/lib/cartwheel-backup/kept /etc/cartwheel/node.key; {INSTALL}")
    start(node)
    assert node.run("cartwheel get carts alice").strip() == "milk"
    print("a removal keeps the units enabled, and a purge keeps the data", flush=True)


def check_archive(node: Machine, binary: str) -> None:
    host(ROOT / "ci/archive.sh", binary, node.root / "root/cartwheel-test.tar.gz")
    follow(node, "install.md", "Without the package", before="tar -xf cartwheel-test.tar.gz; cd cartwheel-test")
    configure(node)
    node.run("""
        install -d -o cartwheel /srv/cartwheel /etc/systemd/system/cartwheel.service.d
        sed -i 's#/var/lib#/srv#' /etc/cartwheel/node.toml
    """)
    assert node.call("systemctl start cartwheel")[0] != 0
    node.write("/etc/systemd/system/cartwheel.service.d/override.conf", "[Service]\nReadWritePaths=/srv/cartwheel\n")
    node.run("systemctl stop cartwheel; systemctl daemon-reload")
    start(node)
    node.run("systemctl reload cartwheel")
    print("a node runs from the archive, and needs ReadWritePaths for another folder", flush=True)


def check_package(machines: dict[str, Machine], binary: str) -> None:
    node = machines["operator"]
    check_installation(node)
    configure(node)
    check_certificates(node)
    check_files_of_root(node)
    check_unit(node)
    check_upgrade(node)
    check_removal(node)
    check_archive(machines["n1"], binary)
    check_metadata(node, binary)
