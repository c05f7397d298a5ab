"""Real clients build on a manager. The build of Testcontainers for Node is in `test_testcontainers.py`."""

from pathlib import Path

import pytest

from devcluster.paths import REGISTRY, address_of, private_registry_port
from tests.clients.single_host import SCENARIOS, SingleHost, server_image
from tests.support.docker_api.real_programs import program
from tests.support.images.registry import registry

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]

# conda-forge's buildx reports no version, so Compose would not call it.
_BUILDX = """#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec {0} "$@"
{0} "$@" | sed s/v0.0.0+unknown/v0.34.0/
"""


def test_docker_py_and_testcontainers_build(host: SingleHost, tmp_path: Path) -> None:
    address, inside = address_of(REGISTRY), host.dev.paths.netns(REGISTRY)
    with registry(
        tmp_path, password=True, port=private_registry_port, host=address, inside=inside
    ) as private:
        private.push(server_image(User="1"), "team/base:1")
        image = f"{private.address}/team/base:1"
        host.run(tmp_path, program("python"), SCENARIOS / "with_builds.py", PRIVATE_IMAGE=image)


def test_docker_builds_without_buildx_and_is_told_how_with_it(host: SingleHost, tmp_path: Path) -> None:
    (tmp_path / "Dockerfile").write_text(f"FROM {host.image}\nCOPY Dockerfile /\n")
    (tmp_path / "compose.yaml").write_text("name: shop\nservices: {web: {build: .}}\n")
    (plugins := tmp_path / "cli-plugins").mkdir()

    def shell(line: str) -> str:
        return host.run(tmp_path, "sh", "-c", f"{line} 2>&1", DOCKER_CONFIG=str(tmp_path))

    assert "Successfully tagged plain:latest" in shell("docker build -t plain .")
    (plugins / "docker-compose").symlink_to(program("docker-compose"))
    (plugins / "docker-buildx").write_text(_BUILDX.format(program("docker-buildx")))
    (plugins / "docker-buildx").chmod(0o755)
    # buildx would run BuildKit in a container. Its image is to come from the tests' registry.
    shell(f"docker buildx create --name own --driver docker-container --driver-opt image={host.image}")
    for command in ("docker build -t other .", "docker compose build"):
        assert "DOCKER_BUILDKIT=0" in shell(f"! BUILDX_BUILDER=own {command}")
        assert "Successfully tagged" in shell(f"DOCKER_BUILDKIT=0 {command}")
    host.docker("rmi", "plain", "other", "shop-web")
