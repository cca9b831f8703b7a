"""Compares the ports of `cartwheel fuzz -- COMMAND` with a real node."""

import json
import subprocess
import sys

from programs import probe

from cartwheel._command import binary


def test_a_port_and_a_node_send_the_same_bytes(cluster, tmp_path):
    (tmp_path / "calm.toml").write_text("duration = '2s'\ncluster.nodes = 3\nworkload.clients = 1")
    command = [binary(), "fuzz", "calm.toml", "--seeds=1", "--shrink=0s", "--", sys.executable, "-B", probe.__file__]
    subprocess.run(command, cwd=tmp_path, check=True)

    of_port = json.loads((tmp_path / "responses.json").read_text())
    of_node = probe.responses(cluster.port, cluster.port - 11)
    assert [pair for pair in zip(of_port, of_node, strict=True) if pair[0] != pair[1]] == []
