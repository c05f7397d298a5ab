"""The guide's `docker context` over ssh, with Debian 13's clients."""

import re
from pathlib import Path

import pytest

from tests.support.docker_api.buildx import buildx_client
from tests.support.hosts.systemd_hosts import APT, Hosts
from tests.support.repository import ROOT

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]


def block_after(page: str, heading: str) -> str:
    text = (ROOT / "docs/how-to" / page).read_text().partition(heading)[2]
    return re.findall(r"^```\w.*?\n(.*?)```", text, re.S | re.M)[0]


def test_the_guide_connects_docker_to_a_manager(hosts: Hosts, package: Path, tmp_path: Path) -> None:
    (host,) = hosts.cluster(package)
    setting = block_after("use-docker-clients.md", "## Switch it on")
    host.run(
        f"mkdir -p /etc/covey; cat >>/etc/covey/coveyd.toml <<'END'\n{setting}END\nsystemctl reload coveyd"
    )
    host.run(f"{APT} install --no-install-recommends docker-cli")
    host.until("docker -H unix:///run/covey-docker/docker.sock node ls")
    client = buildx_client(Path(), tmp_path)
    outside = f"export PATH={tmp_path}/bin:$PATH DOCKER_CONFIG={client.variables['DOCKER_CONFIG']}; cd {client.folder}"
    guide = block_after("secure-a-cluster.md", "### A context over ssh")
    assert "Leader" in hosts.outside.run(f"{outside}\n{guide.replace('m1.example.com', host.address)}")
    client.write({"Dockerfile": "FROM scratch\n"})
    assert "manager h1 has no builder" in hosts.outside.run(f"{outside}; ! docker build . 2>&1")
    host.run(f"{APT} install --no-install-recommends buildah")
    # These hosts have no cgroup controllers, so a build gets no further than to its limits.
    assert "cannot limit the build" in hosts.outside.run(f"{outside}; ! docker build . 2>&1")
    without_path = f"{outside}; ! docker -H ssh://root@{host.address} node ls 2>&1"
    assert "docker daemon running" in hosts.outside.run(without_path)
