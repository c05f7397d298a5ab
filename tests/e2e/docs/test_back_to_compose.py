"""The recipe for leaving Covey: the exported volume and the stack's own file run under Docker's daemon and Compose."""

import os
import subprocess
from pathlib import Path

import pytest

from devcluster.cluster_config import DevClusterConfig
from tests.bench.docker_packages import current_clients, unpacked
from tests.bench.docker_swarm import docker_hosts, load_image
from tests.bench.swarm import IMAGE
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands.pages import BLOCK, ROOT
from tests.support.manual.examples import NAMES
from tests.support.manual.running import run
from tests.support.manual.sections import sections

pytestmark = [pytest.mark.root, pytest.mark.campaign, pytest.mark.timeout(900)]
CHECK = "docker compose -p shop exec -T web sh -c 'cat /uploads/note; stat -c %u:%g /uploads/note'"


def test_compose_runs_the_stack_with_its_data(dev: DevCluster, tmp_path: Path) -> None:
    (section,) = (each for each in sections() if each.name == "recipes--go-back-to-plain-compose")
    page = (ROOT / "docs/how-to/recipes.md").read_text()
    (steps,) = (each["text"] for each in BLOCK.finditer(page) if Path(__file__).name in each["info"])
    run(section, dev.paths, tmp_path)

    file = tmp_path / "home/app/compose.yaml"
    file.write_text(file.read_text().replace(NAMES["nginx:1.28"], IMAGE))
    (tmp_path / "cli-plugins").symlink_to(current_clients() / "usr/libexec/docker/cli-plugins")
    with docker_hosts(DevClusterConfig(workers=0), unpacked()) as host:
        load_image(host)
        variables = {
            "PATH": f"{current_clients()}/usr/bin:{os.environ['PATH']}",
            "DOCKER_CONFIG": str(tmp_path),
            "DOCKER_HOST": f"unix://{host.socket_of('m1')}",
        }
        done = subprocess.run(
            ["sh", "-ec", steps.replace("alpine:3", f"--entrypoint= {IMAGE}") + CHECK],
            cwd=file.parent,
            env=variables,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
    print(done.stderr)
    assert (done.returncode, done.stdout) == (0, "worth keeping\n33:33\n")
