"""Real clients build on a manager, by the classic protocol. `test_testcontainers.py` has the build for Node."""

from pathlib import Path

import pytest

from devcluster.paths import REGISTRY, address_of, private_registry_port
from tests.clients.single_host import SCENARIOS, SingleHost, server_image
from tests.support.docker_api.real_programs import program
from tests.support.images.registry import registry

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


def test_docker_py_and_testcontainers_build(host: SingleHost, tmp_path: Path) -> None:
    address, inside = address_of(REGISTRY), host.dev.paths.netns(REGISTRY)
    with registry(
        tmp_path, password=True, port=private_registry_port, host=address, inside=inside
    ) as private:
        private.push(server_image(User="1"), "team/base:1")
        image = f"{private.address}/team/base:1"
        host.run(tmp_path, program("python"), SCENARIOS / "with_builds.py", PRIVATE_IMAGE=image)


def test_docker_and_compose_build_without_buildx(host: SingleHost, tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(f"FROM {host.image}\nCOPY Dockerfile /\n")
    (tmp_path / "compose.yaml").write_text("name: shop\nservices: {web: {build: .}}\n")
    (plugins := tmp_path / "cli-plugins").mkdir()
    (plugins / "docker-compose").symlink_to(program("docker-compose"))
    for line in ("docker build -t plain .", "DOCKER_BUILDKIT=0 docker compose build"):
        assert "Successfully tagged" in host.run(
            tmp_path, "sh", "-c", f"{line} 2>&1", DOCKER_CONFIG=str(tmp_path)
        )
    host.docker("rmi", "plain", "shop-web")
