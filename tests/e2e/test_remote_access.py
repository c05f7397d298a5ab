"""People operate a cluster from another machine: `covey` by TCP and ssh, and the real `docker` command by TCP."""

import os
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import members
from devcluster.paths import address_of
from tests.support.dev_cluster import DevCluster
from tests.support.elsewhere import BIN, Elsewhere

pytestmark = [pytest.mark.root, pytest.mark.timeout(300)]

# It takes ssh's arguments, and runs the command on the node that is named as host.
SSH = """#!/bin/sh
while [ "$1" != -- ]; do shift; done
[ "$2" = m1 ] || { echo "ssh: cannot resolve $2" >&2; exit 255; }
shift 3
COVEY_HOST=unix://SOCKET exec COVEY "$@"
"""


@pytest.fixture
def elsewhere(dev: DevCluster, tmp_path: Path) -> Iterator[Elsewhere]:
    """With a port for Docker's clients on m1."""
    file = dev.paths.home("m1") / "coveyd.toml"
    settings = file.read_text()
    (coveyd,) = members.processes_of_module(dev.paths, "m1", "node")
    file.write_text(f'{settings}docker-address = "0.0.0.0"\n')
    before = members.processes_of_module(dev.paths, "m1", "manager")
    os.kill(coveyd, signal.SIGHUP)
    dev.until("the new manager", lambda: _is_replaced(dev, before))
    yield Elsewhere(dev, tmp_path)
    before = members.processes_of_module(dev.paths, "m1", "manager")
    file.write_text(settings)
    os.kill(coveyd, signal.SIGHUP)
    dev.until("the next manager", lambda: _is_replaced(dev, before))


def _is_replaced(dev: DevCluster, before: list[int]) -> bool:
    now = members.processes_of_module(dev.paths, "m1", "manager")
    return not set(before) & set(now) and bool(dev.covey("node", "ls", "-q", node="m1"))


def test_people_operate_the_cluster_from_another_machine(elsewhere: Elsewhere, dev: DevCluster) -> None:
    directory = elsewhere.directory
    make = ("cluster", "client-certificate", "--directory")
    dev.covey(*make, str(directory / "anna"), "anna", node="m1")
    assert (directory / "anna" / "key.pem").stat().st_mode & 0o777 == 0o600
    assert "exists; choose another directory" in dev.refused(
        *make, str(directory / "anna"), "bert", node="m1"
    )
    assert "already; choose another name" in dev.refused(*make, str(directory / "bert"), "anna", node="m1")
    assert not (directory / "bert").exists()

    # covey by TCP
    assert "m1" in elsewhere.run("covey", "node", "ls").stdout
    here = ("--constraint", "node.hostname==m1")
    done = elsewhere.run("covey", "service", "create", "-d", "--name", "web", *here, f"{dev.web}:1")
    assert done.returncode == 0, done.stderr
    assert "certificate anna" in dev.covey("service", "history", "web")
    assert "only on the host itself" in elsewhere.run("covey", "leave").stderr

    # through ssh
    elsewhere.covey_host = "ssh://m1"
    script = SSH.replace("SOCKET", str(dev.paths.socket("m1"))).replace("COVEY ", f"{BIN}/covey ")
    (directory / "ssh").write_text(script)
    (directory / "ssh").chmod(0o755)
    assert "Role: manager" in elsewhere.run("covey", "info").stdout
    wrong = elsewhere.run("covey", "-H", "ssh://m9", "service", "ls")
    assert (wrong.returncode, "ssh: cannot resolve m9" in wrong.stderr) == (3, True)

    # docker by TCP
    dev.until("the port", lambda: elsewhere.run("docker", "node", "ls").returncode == 0)
    assert "web" in elsewhere.run("docker", "service", "ls").stdout
    dev.until("the task", lambda: dev.running("web"))
    count = ("exec", "-i", dev.running("web")[0].id, "sh", "-c", "wc -c; echo after")
    done = elsewhere.run("docker", *count, given="x" * 300_000)
    assert done.stdout == "300000\nafter\n", done.stderr
    assert "only on the host itself" in elsewhere.run("docker", "swarm", "leave").stderr
    node = directory / "node"
    node.mkdir()
    names = {"root.pem": "ca.pem", "certificate.pem": "cert.pem", "key.pem": "key.pem"}
    for name, name_here in names.items():
        shutil.copy(dev.paths.state("w1") / "identity" / name, node / name_here)
    refused = elsewhere.run("docker", "node", "ls", certificate="node").stderr
    assert "this is the certificate of a node" in refused

    # revoked: both are refused at once
    dev.covey("cluster", "client-certificate", "--revoke", "anna", node="m1")
    elsewhere.covey_host = f"tcp://{address_of('m1')}"
    assert "was revoked" in elsewhere.run("covey", "node", "ls").stderr
    assert "was revoked" in elsewhere.run("docker", "node", "ls").stderr
