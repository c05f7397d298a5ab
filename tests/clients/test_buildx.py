"""The buildx and Compose of Debian 13 and of conda-forge build on a manager, with no setting."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from devcluster import namespaces
from devcluster.paths import REGISTRY, address_of, private_registry_port
from tests.clients.single_host import SingleHost, server_image
from tests.support.docker_api.buildx import CONDA_FORGE, DEBIAN, BuildxClient, buildx_client
from tests.support.images.loaded_images import listed, remove_name
from tests.support.images.registry import registry

pytestmark = [pytest.mark.root, pytest.mark.timeout(900)]

_PROJECT = """
name: shop
services:
  base:
    build: {{context: ., dockerfile_inline: "FROM {0}\\nCOPY base /\\n"}}
    scale: 0
  web:
    build:
      context: .
      additional_contexts: {{base: "{1}", extra: ./extra}}
      secrets: [word]
      args: {{WHO: web}}
    depends_on: [base]
  other:
    build: {{context: ., target: other, args: {{IMAGE: "{0}"}}}}
secrets: {{word: {{file: ./word}}}}
"""
_DOCKERFILE = """
ARG IMAGE=scratch
FROM $IMAGE AS other
COPY version /
FROM base
ARG WHO
COPY --from=extra more /
RUN --mount=type=secret,id=word echo $WHO $(cat /run/secrets/word) >/said
COPY version /
"""


@pytest.fixture(params=[DEBIAN, CONDA_FORGE])
def origin(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def client(host: SingleHost, tmp_path: Path, origin: str) -> Iterator[BuildxClient]:
    made = buildx_client(host.api, tmp_path, origin)
    made.prefix = namespaces.command(host.dev.paths.netns("m1"), [])
    yield made
    made.run("docker ps -aq | xargs -r docker rm -f; docker image prune -f")
    for name in {name for each in listed(host.dev).values() for name in each.image.names}:
        remove_name(host.dev, name)


def test_the_options_of_a_build(client: BuildxClient, host: SingleHost) -> None:
    steps = (
        "ARG WORD\nRUN echo $WORD $(grep near /etc/hosts) $(ls /sys/class/net) >/said\nFROM one\nRUN false"
    )
    client.write({"docker/App[1]": f"FROM {host.image} AS one\n{steps}\n"})
    options = "-f 'docker/App[1]' --target one --build-arg WORD=é --add-host near:192.0.2.7 --network none"
    options += " --label 'team=a b' --shm-size 32m --platform $(docker version -f 'linux/{{.Server.Arch}}')"
    first = client.run(f"docker build -q -t app -t app:2 {options} .")
    assert client.inside("app:2", "cat /said") == ["é", "192.0.2.7", "near", "lo"]
    assert client.run("docker inspect -f '{{.Id}} {{.Config.Labels.team}}' app") == f"{first} a b"
    assert "CACHED" in client.run(f"docker buildx build --load --pull --iidfile id -t app {options} .")
    assert (client.folder / "id").read_text() == first
    said = client.run(f"docker build --no-cache --cache-from app --iidfile id {options} .")
    assert "--cache-from has no effect" in said
    assert (client.folder / "id").read_text() != first
    assert "buildah" in client.run("docker buildx du")
    assert "buildah" not in client.run("docker builder prune -f --filter until=1h")
    assert "buildah" in client.run("docker builder prune -f")
    assert "buildah" not in client.run("docker buildx du")
    assert "Successfully tagged" in client.run(
        "DOCKER_BUILDKIT=0 docker build -t old -f 'docker/App[1]' --target one ."
    )


def test_the_files_of_a_context(client: BuildxClient, host: SingleHost) -> None:
    many = {f"src/many/{at}": str(at) * at for at in range(300)}
    client.write({"src/é #1": "odd", "src/é.log": "", "src/keep.log": "", "real/linked": "linked", **many})
    client.write({"Dockerfile": f"FROM {host.image}\nCOPY src /src\nCOPY link/linked /src/\n"})
    client.write(
        {".dockerignore": "src", "Dockerfile.dockerignore": "# logs\n/src/*.log\n ! src/keep.log\né\n"}
    )
    (large := client.folder / "src/large").write_bytes(os.urandom(20_000_000))
    large.chmod(0o750)
    client.run("ln -s real link; ln -s /etc/passwd src/outside; ln src/large src/twin; mkdir src/empty")
    client.run("docker build -t app .; rm src/é.log; cp real/linked src/")
    listing = 'cd src; find . -mindepth 1 | sort | while read -r f; do stat -c "%n %a" "$f"; done'
    listing += "; readlink outside; cat large twin linked many/* | md5sum"
    assert sorted(client.inside("app", f"cd /; export LC_ALL=C; {listing}")) == sorted(
        client.run(f"export LC_ALL=C; {listing}").split()
    )
    client.write({"Dockerfile": f"FROM {host.image}\nONBUILD COPY real /real\n"})
    client.run("docker build -t parent - <Dockerfile")
    client.run("echo FROM parent | docker build -t child -f - .")
    client.run("echo FROM parent >Packed; tar cz Packed real | docker build -t packed -f Packed -")
    assert client.inside("child", "ls /real") == client.inside("packed", "ls /real") == ["linked"]
    client.write({"Dockerfile": "FROM docker.io/library/nosuch:latest\n"})
    client.run("docker build -t swapped --build-context nosuch=docker-image://child .")
    assert client.inside("swapped", "ls /real") == ["linked"]


def test_sources_behind_links_arrive(client: BuildxClient, host: SingleHost) -> None:
    client.write({"Dockerfile": f"FROM {host.image}\nCOPY link/a link/b* parts/*/c /got/\n"})
    client.write({"real/a": "a\n", "real/b": "b\n", "shared": "c\n"})
    client.run("ln -s real link; mkdir -p parts/one; ln -s ../../shared parts/one/c; docker build -t app .")
    assert client.inside("app", "cat /got/*") == ["a", "b", "c"]


def test_what_a_client_is_told_of_its_build(client: BuildxClient, host: SingleHost, origin: str) -> None:
    client.write({"Dockerfile": f"FROM {host.image}\nWORKDIR /app\n"})
    said = client.run("docker build -t app -t app:2 --label a=b --metadata-file facts .")
    assert f"] FROM {host.image}\n" in said
    assert "exporting to image" in said
    assert not re.search("COVEY_|covey-files|COMMIT", said)
    assert json.loads((client.folder / "facts").read_text())["image.name"] == "app:latest,app:2"
    if origin == CONDA_FORGE:  # Debian's has no such command
        assert "history of builds is not supported" in client.run("docker buildx history ls", fails=True)


@pytest.mark.parametrize("origin", [CONDA_FORGE])  # Debian's has no policies
def test_only_a_policy_beside_the_dockerfile_is_refused(client: BuildxClient, host: SingleHost) -> None:
    client.write({"App": f"FROM {host.image}\n", "own.rego": "package docker\n"})
    assert "policy" not in client.run("BUILDX_DEFAULT_POLICY=0 docker build -f App .")
    for line in ("BUILDX_DEFAULT_POLICY=1 docker build", "docker build --policy filename=own.rego"):
        assert "is not applied" in client.run(f"{line} -f App .")
    assert "App.rego, are not supported" in client.run(
        "mv own.rego App.rego; docker build -f App .", fails=True
    )
    client.run("docker build --policy disabled=true -f App .")


def test_compose_builds_several_images(client: BuildxClient, host: SingleHost, origin: str) -> None:
    base = "docker-image://shop-base" if origin == DEBIAN else "service:base"  # which came with Compose 2.33
    files = {"base": "base\n", "extra/more": "more\n", "word": "hush", "version": "1\n"}
    client.write({"compose.yaml": _PROJECT.format(host.image, base), "Dockerfile": _DOCKERFILE, **files})
    client.run("docker compose build")
    assert client.inside("shop-web", "cat /base /more /said /version") == ["base", "more", "web", "hush", "1"]
    client.run("docker compose up -d --build")
    before = host.containers()
    client.run("docker compose up -d --build")
    assert host.containers() == before
    client.write({"version": "2\n"})
    client.run("docker compose build web; docker compose up -d --build")
    for service in ("web", "other"):
        assert client.run(f"docker compose exec -T {service} cat /version") == "2"
    client.run("docker compose down -v")


def test_compose_watch_copies_and_deletes_files(client: BuildxClient, host: SingleHost) -> None:
    rule = "{action: sync, path: src, target: /src}"
    project = f"services: {{web: {{build: ., develop: {{watch: [{rule}]}}}}}}"
    client.write(
        {"compose.yaml": project, "Dockerfile": f"FROM {host.image}\nCOPY src /src\n", "src/old": ""}
    )

    def files() -> list[str]:
        return client.run("docker compose exec -T web ls /src").split()

    with client.started("docker compose watch >said 2>&1"):
        host.dev.until("the watch", lambda: "Watch enabled" in client.run("touch said; cat said"), 300)
        client.write({"src/new": ""})
        host.dev.until("the copy", lambda: files() == ["new", "old"])
        client.run("rm src/old")
        host.dev.until("the deletion", lambda: files() == ["new"])
    assert "already run" not in client.run("cat said; docker compose down -v")


def test_a_private_base_and_a_push(
    client: BuildxClient, host: SingleHost, tmp_path: Path, origin: str
) -> None:
    address, inside = address_of(REGISTRY), host.dev.paths.netns(REGISTRY)
    with registry(
        tmp_path / "r", password=True, port=private_registry_port, host=address, inside=inside
    ) as private:
        private.push(server_image(Env=[f"KIND={origin}"]), f"team/{origin}:1")
        client.write({"Dockerfile": f"FROM {private.address}/team/{origin}:1\nCOPY Dockerfile /\n"})
        build = f"docker buildx build --push -t {private.address}/team/app:1 ."
        assert "access denied" in client.run(build, fails=True)
        client.run(f"echo secret | docker login -u covey --password-stdin {private.address}; {build}")
        client.run(f"docker rmi {private.address}/team/app:1; docker pull {private.address}/team/app:1")
        assert f"KIND={origin}" in client.run(f"docker image inspect {private.address}/team/app:1")


def test_failures_and_refusals_are_named(client: BuildxClient, host: SingleHost) -> None:
    client.write({"Dockerfile": f"FROM {host.image}\nRUN --mount=type=ssh echo $((6*7)) is wrong; false\n"})
    assert re.search(
        r"(?s) > \[\d/\d\] RUN .*42 is wrong.*ERROR", client.run("docker build -t bad .", fails=True)
    )
    client.run("ssh-keygen -q -t ed25519 -N '' -f key")
    for options, says in {
        "-f Other": "Cannot locate specified Dockerfile: Other",
        "--target nosuch": "no stage 'nosuch'",
        "-o out": "--output type=local is not supported",
        "-o type=tar,dest=out.tar": "--output type=tar is not supported",
        "--platform linux/s390x": "platform linux/s390x is not supported",
        "--platform linux/amd64,linux/arm64": "Multi-platform build is not supported",
        "--sbom true": "Attestation is not supported",
        "-o type=image,annotation.a=b": "--annotation is not supported",
        "--ulimit nofile=9": "--ulimit is not supported",
        "--allow security.insecure": "--allow security.insecure is not supported",
        "--ssh default=key": "--ssh is not supported",
        "--build-context a=https://registry.invalid/a.git": "context a is not supported",
    }.items():
        said = client.run(f"docker build -t bad {options} .", fails=True)
        assert says in said
        assert "42 is wrong" not in said
    assert not listed(host.dev)


def test_a_context_over_ssh_builds(client: BuildxClient, host: SingleHost, tmp_path: Path) -> None:
    """This `ssh` runs the command here. `tests/hosts` has the real one, on hosts that cannot limit a build."""
    (ssh := tmp_path / "bin/ssh").write_text(
        '#!/bin/sh\nwhile [ "$1" != m1 ]; do shift; done; shift; exec sh -c "$*"\n'
    )
    ssh.chmod(0o755)
    del client.variables["DOCKER_HOST"]
    client.write({"Dockerfile": f"FROM {host.image}\nCOPY word /\n", "word": "afar"})
    client.run(f"docker context create covey --docker host=ssh://m1{host.api}; docker context use covey")
    client.run("docker build -t afar .")
    assert client.inside("afar", "cat /word") == ["afar"]
