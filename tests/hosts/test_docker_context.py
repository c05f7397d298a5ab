"""The guide's `docker context` over ssh, with Debian 13's clients."""

import re
from pathlib import Path

import pytest

from tests.support.docker_api.buildx import buildx_client
from tests.support.hosts.systemd_hosts import APT, TOOLS, Hosts
from tests.support.repository import ROOT

pytestmark = [pytest.mark.root, pytest.mark.timeout(1800)]
DOCKERFILE = f"""FROM {TOOLS}
COPY greeting /
RUN --mount=type=secret,id=name cat /run/secrets/name >>/greeting
"""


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
    guide = block_after("operate-from-another-machine.md", "### A context over ssh")
    assert "Leader" in hosts.outside.run(f"{outside}\n{guide.replace('m1.example.com', host.address)}")
    client.write({"Dockerfile": DOCKERFILE, "greeting": "hello ", "name": "world"})
    assert "manager h1 has no builder" in hosts.outside.run(f"{outside}; ! docker build . 2>&1")
    host.run(f"{APT} install --no-install-recommends buildah")
    hosts.outside.run(f"{outside}; docker build --secret id=name,src=name -t greeter .")
    assert (
        hosts.outside.run(f"{outside}; docker run --rm --pull=never greeter cat /greeting") == "hello world"
    )
    without_path = f"{outside}; ! docker -H ssh://root@{host.address} node ls 2>&1"
    assert "docker daemon running" in hosts.outside.run(without_path)
