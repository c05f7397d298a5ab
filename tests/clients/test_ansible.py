"""The real Ansible: the second run of a playbook changes nothing."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from devcluster.paths import ClusterPaths, address_of
from tests.clients.single_host import SingleHost
from tests.support.clusters.dev_cluster import DevCluster, boot_hosts, remove_cluster
from tests.support.docker_api.docker_command import docker
from tests.support.docker_api.real_programs import program
from tests.support.docker_api.unix_http import get

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]


def play(api: Path, home: Path, playbook: str, **variables: str) -> tuple[int, str]:
    """Run a playbook against a socket. Returns how many of its tasks changed something, and its output."""
    ansible = program("ansible-playbook")
    variables["ansible_python_interpreter"] = "{{ ansible_playbook_python }}"
    done = subprocess.run(
        [
            ansible,
            "-v",
            "--diff",
            "-e",
            json.dumps(variables),
            Path(__file__).parent / "playbooks" / playbook,
        ],
        env={
            "PATH": os.environ["PATH"],
            "HOME": str(home),
            "LANG": "C.UTF-8",
            "DOCKER_HOST": f"unix://{api}",
        },
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=400,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    (changed,) = re.findall(r" changed=(\d+) ", done.stdout)
    return int(changed), done.stdout


def test_ansible_creates_a_cluster_once(tmp_path: Path) -> None:
    paths, config = ClusterPaths(f"a{os.getpid()}"), DevClusterConfig(managers=1, workers=0)
    api = paths.docker_socket("m1")
    try:
        boot_hosts(paths, config)
        DevCluster(paths, config).until("the gateway", lambda: docker(api, "version").returncode == 0)
        for expected in (2, 0):
            changed, output = play(api, tmp_path, "swarm.yml", address=address_of("m1"))
            assert changed == expected, output
        assert get(api, "/swarm")["Spec"]["Raft"]["SnapshotInterval"] == 5000
    finally:
        remove_cluster(paths)


def test_ansible_creates_services_once(dev: DevCluster, tmp_path: Path) -> None:
    api = dev.paths.docker_socket("m1")
    for expected in (8, 0):
        changed, output = play(api, tmp_path, "services.yml", image=f"{dev.web}:1")
        assert changed == expected, output
    dev.until("the tasks", lambda: len(dev.running("full")) == 2)

    dev.covey("service", "update", "--detach", "--drain-time", "1s", "full")
    changed, output = play(api, tmp_path, "services.yml", image=f"{dev.web}:1")
    assert changed == 0, output


def test_ansible_creates_containers_once(host: SingleHost, tmp_path: Path) -> None:
    given = {"image": host.image, "checked_image": host.checked_image, "folder": str(tmp_path / "missing")}
    changed, output = play(host.api, tmp_path, "containers.yml", **given)
    assert changed == 7, output
    assert host.inspect("checked")["State"]["Health"]["Status"] == "healthy"
    assert host.inspect("only.created")["State"]["Status"] == "created"
    assert host.fetch("http://127.0.0.1:8080/") == host.fetch("http://www/", "checked") == "hello"
    first = host.containers()

    changed, output = play(host.api, tmp_path, "containers.yml", **given)
    assert changed == 0, output

    changed, output = play(host.api, tmp_path, "container_changes.yml")
    assert changed == 3, output
    assert host.containers() == first
    assert host.inspect("plain")["HostConfig"]["RestartPolicy"]["Name"] == "always"
    assert host.fetch("http://later/", "full") == "hello"


def test_ansible_runs_a_compose_project_once(host: SingleHost, tmp_path: Path) -> None:
    plugins = tmp_path / ".docker/cli-plugins"
    plugins.mkdir(parents=True)
    # Ansible refuses the newer builds of conda-forge, which call their version "dev".
    (plugins / "docker-compose").symlink_to(program("docker-compose-2"))
    for state, expected in (("present", 1), ("present", 0), ("absent", 1)):
        changed, output = play(host.api, tmp_path, "compose.yml", image=host.checked_image, state=state)
        assert changed == expected, output
        assert state == "absent" or host.fetch("http://127.0.0.1:8080/") == "hello"
    assert not host.containers()
    assert not host.docker("volume", "ls", "-q")
