"""`covey node add` and `cluster upgrade` through the real ssh and sshd. apt and systemd are fakes."""

import os
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from tests.fakes.fake_hosts import FakeHosts, build_package
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.hosts.real_sshd import RealSshd
from tests.support.waiting import TIMEOUT_S, wait_until

pytestmark = pytest.mark.root


def reached_by_ssh(dev: DevCluster, tmp_path: Path) -> tuple[FakeHosts, RealSshd]:
    hosts = FakeHosts(tmp_path)
    variables = shlex.join(f"{name}={value}" for name, value in hosts.variables.items())
    sshd = RealSshd(
        tmp_path / "sshd",
        f'export {variables} FAKE_UID=0 HOST={tmp_path}/$1 COVEY_HOST="unix://$(cat {tmp_path}/$1/socket)"\n'
        'exec sh -c "$SSH_ORIGINAL_COMMAND"',
    )
    hosts.add_program("ssh", sshd.ssh)
    for name in dev.config.nodes:
        hosts.add_installed(name, dev.paths.socket(name))
    return hosts, sshd


def test_ctrl_c_reaches_a_task_through_an_alias_for_interactive_logins(
    dev: DevCluster, tmp_path: Path
) -> None:
    hosts, _ = reached_by_ssh(dev, tmp_path)
    with (tmp_path / "sshd/ssh_config").open("a") as config:
        config.write("\nRemoteCommand tmux attach\n")
    script = "trap 'exit 7' INT; echo ready; for i in $(seq 300); do sleep 1; done"
    run = ["covey", "-H", "ssh://m1", "run", "--rm", "--entrypoint", "sh", dev.tools, "-c", script]
    command, variables = ["env", "--default-signal=INT", *run], os.environ | hosts.variables
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, start_new_session=True) as running:
        assert running.stdout.readline() == b"ready\n"
        os.killpg(running.pid, signal.SIGINT)  # as a terminal sends it
        assert running.wait(TIMEOUT_S) == 7


def test_each_host_sees_one_connection(dev: DevCluster, tmp_path: Path) -> None:
    hosts, sshd = reached_by_ssh(dev, tmp_path)
    hosts.set("w1", running="installed.old")
    package = ("--package", build_package(tmp_path))
    hosts.covey("-H", "ssh://m1", "cluster", "upgrade", *package, *dev.config.nodes)
    assert sshd.take_connections() == sorted(dev.config.nodes)
    assert (hosts.installations(), hosts.calls.count("restart")) == (["w1", "w2", "m1"], 1)

    assert "already" in hosts.covey("-H", "ssh://m1", "node", "add", *package, "w1")
    assert sshd.take_connections() == ["m1", "w1"]
    newer = ("--package", build_package(tmp_path, "99.0.0"))
    assert "covey cluster upgrade" in hosts.covey("-H", "ssh://m1", "node", "add", *newer, "w1", code=1)
    wait_until("the end of all connections", sshd.is_idle)
