"""Debian 13's buildx on a manager: one build, and the guards. `tests/clients` has the options, and newer clients."""

import json
import os
import re
import signal
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from covey import limits
from devcluster import cgroups, members, namespaces
from devcluster.paths import OUTSIDE, address_of
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.docker_api.buildx import BuildxClient, buildx_client
from tests.support.images.loaded_images import listed, remove_name

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]


@pytest.fixture
def client(dev: DevCluster, tmp_path: Path) -> Iterator[BuildxClient]:
    yield buildx_client(dev.paths.docker_socket("m1"), tmp_path)
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)
    buildx_client(dev.paths.docker_socket("m1"), tmp_path / "again").run("docker builder prune -f")


def gateway_log(dev: DevCluster) -> str:
    return (dev.paths.run("m1") / "logs/gateway.log").read_text()


def cgroup_of(dev: DevCluster) -> str:
    return f"{dev.paths.cgroup('m1')}/{members.tasks_group}-build"


def until_clean(dev: DevCluster) -> None:
    dev.until("the cleanup", lambda: not (dev.paths.state("m1") / "builds/work").exists())
    assert not cgroups.exists(cgroup_of(dev))
    assert not list(dev.paths.state("m1").glob("builds/cache/store/overlay-containers/*/userdata"))


@contextmanager
def in_a_step(client: BuildxClient, line: str) -> Iterator[subprocess.Popen[str]]:
    """Start a build, and wait until its step has printed `begun`."""
    with client.started(line) as process:
        said = ""
        while not said.endswith(" begun\n"):
            assert process.stdout is not None
            more = process.stdout.readline()
            assert more, said
            said += more
        yield process


def test_docker_builds_with_buildx(client: BuildxClient, dev: DevCluster) -> None:
    steps = "COPY src /src\nRUN --mount=type=secret,id=word tr a-z A-Z </run/secrets/word >/src/kept"
    files = {"src/kept": "", "src/ignored": "", ".dockerignore": "**/ignored", "word": "hush"}
    client.write({"Dockerfile": f"FROM {dev.web}:1\n{steps}\n", "unnamed": "x" * 5_000_000, **files})
    said = client.run("docker build -t app --secret id=word,src=word .")
    assert "[2/3] COPY src /src" in said
    assert f"writing image {client.run('docker images -q --no-trunc app:latest')}" in said
    assert "transferring" in said
    assert "MB" not in said
    assert client.inside("app", "ls /src; cat /src/kept") == ["kept", "HUSH"]
    assert "root with Docker's API: Build names=app:latest: ok" in gateway_log(dev)
    until_clean(dev)


@pytest.mark.campaign
def test_a_build_reads_like_its_dockerfile(client: BuildxClient, dev: DevCluster) -> None:
    caches = " ".join(f"--mount=type=cache,target={each},sharing=locked" for each in ("/tmp", "/var/lib/apt"))
    steps = [f"FROM {dev.web}:1", "ARG TARGETARCH", "WORKDIR /app", "COPY **/*.txt ./"]
    steps += [
        f"RUN {caches} true",
        f"RUN {caches} printf $TARGETARCH",
        "HEALTHCHECK --start-interval=2s CMD true",
    ]
    client.write({"Dockerfile": "\n".join(steps), "d/a.txt": ""})
    said = client.run("docker build -t app --label a=b .")
    assert re.findall(r"(?m)^#\d+ (\[\d.*)", said) == [f"[{at}/7] {each}" for at, each in enumerate(steps, 1)]
    assert not re.search("(?i)covey[-_]|warning|COMMIT", said)
    client.run("echo 'FROM app\nRUN true' | docker build -t child -")
    for name in ("app", "child"):
        (image,) = json.loads(client.run(f"docker image inspect {name}"))
        assert image["Config"]["Healthcheck"]["StartInterval"] == 2_000_000_000
        assert image["Config"]["Labels"] == {"a": "b"}
    for step, reason in {
        "RUN exit 3": "exit code 3",
        "COPY none /": "none is not in the build context",
    }.items():
        client.write({"Dockerfile": f"FROM app\n\n{step}\nRUN later\n"})
        said = client.run("docker build .", fails=True)
        assert f"line 3 of the Dockerfile ({step}): {reason}" in said
        assert said.count(reason) == 1
        assert str(dev.paths.state("m1")) not in said


@pytest.mark.campaign
@pytest.mark.parametrize("end", ["ctrl-c", "client", "gateway", "supervisor"])
def test_a_secret_is_on_no_disk_during_a_step_or_after(
    client: BuildxClient, dev: DevCluster, end: str
) -> None:
    client.variables["WORD"] = word = uuid.uuid4().hex
    step = "RUN --mount=type=secret,id=word test -s /run/secrets/word && echo begun && exec sleep 300"
    client.write({"Dockerfile": f"FROM {dev.web}:1\n{step}\n"})

    def places(root: str = "/") -> list[str]:
        tops = (dev.paths.state("m1"), dev.paths.run("m1"), dev.paths.log("m1"))
        argv = ["grep", "-rlFs", "-Dskip", "--exclude-dir=merged", "-f-", *(f"{root}{each}" for each in tops)]
        return subprocess.run(argv, input=word, capture_output=True, text=True, check=False).stdout.split()

    with in_a_step(client, "exec docker build --secret id=word,env=WORD .") as process:
        commands = dict[int, str]()
        for pid in cgroups.processes(cgroup_of(dev)):
            with suppress(FileNotFoundError):
                commands[pid] = Path(f"/proc/{pid}/cmdline").read_text()
        assert word not in str(commands)
        assert not places()
        outermost = next(pid for pid, each in commands.items() if each.startswith("unshare"))
        copies = places(f"/proc/{outermost}/root")
        assert copies, "the search finds buildah's copy where the build sees it"
        assert set(subprocess.check_output(["stat", "-fc%T", *copies], text=True).split()) == {"tmpfs"}
        if end == "gateway":
            dev.kill("m1", "gateway")
        elif end == "supervisor":
            os.kill(int(Path(f"/proc/{outermost}/stat").read_text().split()[3]), signal.SIGKILL)
        else:
            os.killpg(process.pid, signal.SIGINT if end == "ctrl-c" else signal.SIGKILL)
        assert process.wait(120)
    dev.until_none(
        "the step's processes", lambda: [pid for pid in commands if Path(f"/proc/{pid}/root/").exists()]
    )
    assert not places()
    dev.until_gateways_answer()
    client.write({"Dockerfile": f"FROM {dev.web}:1\nRUN true\n"})
    client.run("docker build -t next .")
    until_clean(dev)


@pytest.mark.campaign
def test_who_may_not_build_is_told_so_and_pulls_nothing(client: BuildxClient, dev: DevCluster) -> None:
    client.write({"Dockerfile": "FROM scratch\nCOPY Dockerfile /\n"})
    read_only = dev.paths.run("m1") / "docker-read-only/docker.sock"
    for socket, says in ((dev.paths.docker_socket("w1"), "manager"), (read_only, "is read-only")):
        assert says in client.run(f"DOCKER_HOST=unix://{socket} docker build -t no .", fails=True)
    assert "is read-only" in client.run(f"DOCKER_HOST=unix://{read_only} docker builder prune -f", fails=True)
    own = f"docker buildx create --use --driver docker-container --driver-opt image={dev.web}:1; docker buildx build ."
    assert "`docker buildx use default`" in client.run(own, fails=True)
    assert not listed(dev)


@pytest.mark.campaign
def test_operators_build_through_the_tls_port(client: BuildxClient, dev: DevCluster, tmp_path: Path) -> None:
    settings = (dev.paths.home("m1") / "coveyd.toml").read_text()
    dev.restart_with("m1", f'{settings}docker-address = "0.0.0.0"\n')
    try:
        dev.until_gateways_answer()
        for name, role in (("anna", "operator"), ("vera", "viewer")):
            dev.covey(
                "cluster", "client-certificate", f"--role={role}", f"--directory={tmp_path / name}", name
            )
        client.prefix = namespaces.command(dev.paths.netns(OUTSIDE), [])
        client.variables |= {"DOCKER_HOST": f"tcp://{address_of('m1')}:2376", "DOCKER_TLS_VERIFY": "1"}
        client.variables["DOCKER_CERT_PATH"] = str(tmp_path / "anna")
        client.write({"Dockerfile": f"FROM {dev.web}:1\nCOPY large /\n", "large": "x" * 20_000_000})
        dev.until("the port", lambda: "up" in client.run("! docker version >/dev/null 2>&1 || echo up"))
        client.run("docker context create afar; unset DOCKER_HOST; docker --context afar build -t afar .")
        client.run("docker build -t afar .")
        assert client.inside("afar", "wc -c </large") == ["20000000"]
        assert " from 10." in gateway_log(dev).rpartition("Build names=afar:latest: ok")[0].splitlines()[-1]
        assert "viewer" in client.run(
            f"DOCKER_CERT_PATH={tmp_path / 'vera'} docker build -t no .", fails=True
        )
        client.run(f"export DOCKER_CERT_PATH={tmp_path / 'vera'}; docker images; docker image inspect afar")
        client.run(
            "docker tag afar twin; docker save -o ../saved twin; docker load -i ../saved; docker rmi twin"
        )
        log = dev.paths.log("m1").read_text()
        for call in ("FinishImageLoad", "TagImage", "UntagImage"):
            assert re.search(rf"operator anna at \S+: {call} ", log)
        client.write(
            {"Dockerfile": f"FROM {dev.web}:1\nRUN trap 'exit 0' USR1; echo begun; sleep 300 & wait\n"}
        )
        with in_a_step(client, "docker build -t late .") as process:
            dev.covey("cluster", "client-certificate", "--revoke", "anna")
            for pid in cgroups.processes(f"{cgroup_of(dev)}/step"):
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGUSR1)
            said = process.communicate(timeout=120)[0]
            assert process.returncode
            assert re.search("(?s)exporting to image.*revoked", said)
        assert {name for each in listed(dev).values() for name in each.image.names} == {"afar:latest"}
        dev.covey("cluster", "client-certificate", "--revoke", "vera")
    finally:
        dev.restart_with("m1", settings)
        dev.until_gateways_answer()


@pytest.mark.campaign
def test_a_context_does_not_fill_the_disk(client: BuildxClient, dev: DevCluster) -> None:
    (files := dev.paths.state("m1") / "builds").mkdir(mode=0o700, exist_ok=True)
    size = f"size={limits.build_disk_free_bytes + 20_000_000}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", size, "builds", files], check=True)
    try:
        client.write({"Dockerfile": "FROM scratch\nCOPY . /\n"})
        assert "the build was stopped: the disk" in client.run(
            "truncate -s 300M large; docker build .", fails=True
        )
        assert [each.name for each in files.iterdir()] == ["lock"]
    finally:
        subprocess.run(["umount", "--lazy", files], check=True)


@pytest.mark.campaign
def test_compose_does_not_replace_the_image_of_a_stack(client: BuildxClient, dev: DevCluster) -> None:
    client.write(
        {"Dockerfile": f"FROM {dev.web}:1\n", "compose.yaml": "name: shop\nservices: {web: {build: .}}\n"}
    )
    client.run("docker build -t shop-web .")
    dev.create("shop_web", "--label=com.docker.stack.namespace=shop", "shop-web")
    assert "belongs to stack shop" in client.run("docker compose build", fails=True)
