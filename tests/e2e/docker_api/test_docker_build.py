"""`docker build` on a manager's socket, with the real buildah."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from covey import limits
from devcluster import cgroups, members
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import warm_covey
from tests.support.docker_api.docker_command import docker, environment_for, shown
from tests.support.docker_api.unix_http import get
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import listed, remove_name
from tests.support.networks.network_traffic import Server
from tests.support.waiting import TIMEOUT_S

pytestmark = [pytest.mark.root, pytest.mark.timeout(400)]


@dataclass
class Site:
    """A context, and the manager that builds it."""

    dev: DevCluster
    folder: Path

    @property
    def api(self) -> Path:
        return self.dev.paths.docker_socket("m1")

    @property
    def files(self) -> Path:
        return self.dev.paths.state("m1") / "builds"

    @property
    def cgroup(self) -> str:
        return f"{self.dev.paths.cgroup('m1')}/{members.tasks_group}-build"

    def write(self, steps: str, base: str = "") -> None:
        (self.folder / "Dockerfile").write_text(f"FROM {base or f'{self.dev.web}:1'} AS one\n{steps}\n")

    def build(self, *words: str, fails: bool = False) -> str:
        done = docker(self.api, "build", *words, ".", folder=self.folder, timeout_s=4 * TIMEOUT_S)
        assert bool(done.returncode) == fails, done.stdout + done.stderr
        return done.stdout + done.stderr if fails else done.stdout.strip()

    def inside(self, image: str, script: str) -> list[str]:
        return shown(self.api, "run", "--rm", "--entrypoint=sh", image, "-c", script)

    @contextmanager
    def building(self, until: str, *words: str) -> Iterator[None]:
        """Have a client whose output has a line, and kill it after the block."""
        argv, variables = ["docker", "build", *words, self.folder], environment_for(self.api)
        with subprocess.Popen(argv, env=variables, stdout=subprocess.PIPE, text=True) as client:
            try:
                assert any(line.startswith(until) for line in client.stdout or ())
                yield
            finally:
                client.kill()

    def until_clean(self) -> None:
        self.dev.until("the cleanup", lambda: not (self.files / "work").exists())
        assert not cgroups.exists(self.cgroup)
        assert f"{self.files}/" not in Path("/proc/mounts").read_text()
        assert not [
            *self.files.glob("cache/tmp/*"),
            *self.files.glob("cache/store/overlay-containers/*/userdata"),
        ]


@pytest.fixture
def site(dev: DevCluster, tmp_path: Path) -> Iterator[Site]:
    made = Site(dev, tmp_path)
    yield made
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)
    shown(made.api, "builder", "prune", "-f")


def test_docker_builds_an_image_of_the_cluster(site: Site) -> None:
    confined = "unshare -U true 2>&1 | grep 'not permitted'"
    site.write(f"ARG WORD\nCOPY . /src\nRUN echo $WORD >/src/kept && {confined}\nFROM one\nRUN false")
    (site.folder / ".dockerignore").write_text("*\n!kept\n")
    (site.folder / "kept").touch()
    said = site.build("-t=app", "-t=app:2", "--build-arg=WORD=hush", "--target=one", "--label=team=a b")
    assert said.endswith("Successfully tagged app:2")
    (image,) = (each.image for each in listed(site.dev).values() if "app:latest" in each.image.names)
    assert image.labels["team"] == "a b"
    assert site.inside("app:2", "ls -A /src; cat /src/kept") == ["hush", "kept"]
    log = (site.dev.paths.run("m1") / "logs/gateway.log").read_text()
    assert "root with Docker's API: Build names=app:latest,app:2: ok" in log
    assert "hush" not in log
    site.until_clean()


@pytest.mark.campaign
def test_a_step_does_not_reach_a_blocked_subnet(site: Site) -> None:
    dev = site.dev
    settings = (dev.paths.home("m1") / "coveyd.toml").read_text()
    dev.restart_with("m1", f'{settings}block-subnet = ["127.0.0.9"]\n')
    try:
        dev.until_gateways_answer()
        site.write(
            "RUN for n in 8 9; do echo $n:$(timeout 2 nc 127.0.0.$n 80 </dev/null | cut -c1-4); done >/got"
        )
        with closing(Server("node", dev.paths.netns("m1"))):
            image = site.build("-q")
        assert site.inside(image, "cat /got") == ["8:node", "9:"]
        site.until_clean()
    finally:
        dev.restart_with("m1", settings)
        dev.until_gateways_answer()


@pytest.mark.campaign
def test_a_step_changes_the_volume_of_its_base(site: Site) -> None:
    site.write("VOLUME /data")
    site.build("-t=with-volume")
    site.write("RUN mkdir -p /data && echo kept >/data/file", base="with-volume")
    site.build("-t=app")
    assert site.inside("app", "grep -q ' /data ' /proc/mounts && cat /data/file") == ["kept"]


@pytest.mark.campaign
def test_deep_folders_stop_no_build_and_no_removal(site: Site) -> None:
    deep = f"mkdir -p /deep{'/a' * 1100}"
    site.write(f"RUN {deep}")
    site.build("-q")
    assert "buildah" in shown(site.api, "builder", "prune", "-f")
    site.write("RUN true")
    shown(site.api, "run", "--name=deep", "--entrypoint=sh", site.build("-q"), "-c", deep)
    assert sum(each.startswith("A /deep") for each in shown(site.api, "diff", "deep")) == 1101
    shown(site.api, "rm", "deep")
    site.dev.until("its files to go", lambda: not os.listdir(site.dev.paths.state("m1") / "kept"))


@pytest.mark.campaign
def test_the_cache_and_unnamed_images_are_counted_and_pruned(site: Site) -> None:
    site.write("RUN echo 1 >/a")
    first = site.build("-q")
    assert site.build("-q", "--pull") == first
    second = site.build("-q", "--no-cache", "--network=none", "--memory=64m")
    usage = get(site.api, "/system/df")
    assert len({first, second} & {each["Id"] for each in usage["Images"]}) == 2
    assert usage["BuildCache"][0]["Size"] > 100_000
    assert site.inside(first, "cat /a") == ["1"]
    shown(site.api, "tag", first, "named")
    for keeps in ("until=1h", "label=other"):
        assert not {f"deleted: {second}", "buildah"} & {
            *shown(site.api, "system", "prune", "-f", "--filter", keeps)
        }
    assert {f"deleted: {second}", "buildah"} <= {*shown(site.api, "system", "prune", "-f")}
    usage = get(site.api, "/system/df")
    assert {first, second} & {each["Id"] for each in usage["Images"]} == {first}
    assert not usage["BuildCache"]


@pytest.mark.campaign
def test_both_commands_build_on_the_clusters_images(site: Site) -> None:
    site.write("RUN echo 1 >/a")
    site.build("-t=localhost/parent")
    shown(site.api, "builder", "prune", "-f")
    steps = "COPY --from=localhost/parent /a /b\nRUN --mount=from=localhost/parent,target=/in cp /in/a /c"
    site.write(steps, "localhost/parent")
    assert site.build("-q", "-t=child") == site.build("-q", "--pull", "-t=child")
    variables = os.environ | private_buildah(site.folder / "builder")
    words = ("-H", f"unix://{site.dev.paths.socket('m1')}", "build", "-t", "other", ".")
    done = warm_covey.run(words, variables, 4 * TIMEOUT_S, site.folder)
    assert done.returncode == 0, done.stderr
    assert site.inside("child", "cat /a /b /c") == site.inside("other", "cat /a /b /c") == ["1"] * 3


@pytest.mark.campaign
def test_a_build_that_fails_says_why(site: Site) -> None:
    site.write("RUN echo $((6*7)) is wrong; false")
    assert "42 is wrong" in site.build("-q", "-t=bad", fails=True)
    site.write("COPY --parents --nosuch a /")
    assert "COVEY_BUILDER" not in site.build("-t=bad", fails=True)
    site.write("", f"{site.dev.web}:nosuch")
    assert "nosuch" in site.build("-t=bad", fails=True).splitlines()[-1]
    assert not shown(site.api, "images", "-q", "bad")
    site.until_clean()
    assert "manager" in docker(site.dev.paths.docker_socket("w1"), "build", str(site.folder)).stderr
    read_only = site.dev.paths.run("m1") / "docker-read-only/docker.sock"
    assert "is read-only" in docker(read_only, "build", str(site.folder)).stderr


@pytest.mark.campaign
@pytest.mark.parametrize("who", ["client", "gateway"])
def test_a_build_has_limits_and_ends_with_its(site: Site, who: str) -> None:
    site.write("ARG WORD\nRUN echo begun; exec sleep 300")
    with site.building("begun", "--build-arg=WORD=hush"):
        commands = dict[int, str]()
        for pid in cgroups.processes(site.cgroup):
            with suppress(FileNotFoundError):
                commands[pid] = Path(f"/proc/{pid}/cmdline").read_text()
        assert "hush" not in str(commands)
        (step,) = (pid for pid, each in commands.items() if "sleep" in each)
        assert all(site.cgroup in line for line in Path(f"/proc/{step}/cgroup").read_text().split())
        with site.building("Waiting for another build"):
            assert "buildah" not in shown(site.api, "builder", "prune", "-f")
        if who == "gateway":
            site.dev.kill("m1", "gateway")
            site.until_clean()
    site.until_clean()
    site.dev.until_gateways_answer()
    assert get(site.api, "/system/df")["BuildCache"]


@pytest.mark.campaign
def test_a_build_stops_before_the_disk_is_short(site: Site) -> None:
    site.files.mkdir(mode=0o700, exist_ok=True)
    size = f"size={limits.build_disk_free_bytes + 50_000_000}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", size, "builds", site.files], check=True)
    try:
        site.write("RUN head -c 60000000 /dev/zero >/large; sleep 300")
        assert "the build was stopped: the disk" in site.build(fails=True)
        assert [each.name for each in site.files.iterdir()] == ["lock"]
    finally:
        subprocess.run(["umount", "--lazy", site.files], check=True)


@pytest.mark.campaign
def test_a_build_gets_half_of_the_nodes_memory(site: Site) -> None:
    before = (site.dev.paths.home("m1") / "coveyd.toml").read_text()
    try:
        site.dev.restart_with("m1", f'{before}memory = "600m"\n')
        site.dev.until_agents_answer()
        site.dev.until_gateways_answer()
        site.write("RUN dd if=/dev/zero of=/dev/null bs=400M count=1")
        assert "reached its memory limit" in site.build(fails=True)
        site.until_clean()
    finally:
        site.dev.restart_with("m1", before)
        site.dev.until_gateways_answer()


@pytest.mark.campaign
def test_later_builds_continue_from_one_without_the_cache(site: Site) -> None:
    steps = "WORKDIR /a\nRUN cat /proc/sys/kernel/random/uuid >/v"
    site.write(steps)
    first, fresh = site.build("-q", "-t=first"), site.build("-q", "-t=fresh", "--no-cache")
    assert first != fresh == site.build("-q", "-t=fresh")
    site.write(f"{steps}\nENV A=1")
    site.build("-t=edited")
    assert site.inside("edited", "cat /v") == site.inside("fresh", "cat /v")


@pytest.mark.campaign
def test_a_dockerfile_outside_a_context_with_a_containerignore(site: Site) -> None:
    site.write("COPY . /src")
    inner = Site(site.dev, site.folder / "context")
    inner.folder.mkdir()
    for name in ("kept", ".containerignore"):
        (inner.folder / name).write_text("kept\n")
    inner.build("-t=app", "-f=../Dockerfile")
    assert site.inside("app", "ls -A /src") == [".containerignore", "kept"]


@pytest.mark.campaign
def test_a_name_follows_the_later_of_pull_and_build(site: Site) -> None:
    name, listing = (
        f"{site.dev.web}:2",
        ("ps", "-a", "--no-trunc", "--filter=name=early", "--format={{.Image}}"),
    )
    shown(site.api, "pull", name)
    site.write("ENV KIND=built")
    built = site.build("-q", "-t", name)
    assert site.inside(name, "echo $KIND") == ["built"]
    shown(site.api, "create", "--name=early", name)
    assert shown(site.api, *listing) == [name]
    shown(site.api, "pull", name)
    assert site.inside(name, "echo ${KIND:-pulled}") == ["pulled"]
    assert shown(site.api, *listing) == [built]
    assert get(site.api, f"/images/{built}/json")["RepoTags"] == ["replaced/demo/web:2"]
