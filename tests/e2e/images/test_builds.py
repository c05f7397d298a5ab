"""`covey build` and `covey stack deploy --build`, with the real buildah."""

import json
import os
import re
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from covey.client.host import Host
from covey.client.localhost import localhost_forwards
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.clusters.localhost import forwarding, free_port, get
from tests.support.commands import warm_covey
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import listed, load, move_tag, remove_name, until_prints
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root

QUICK = "deploy: {update_config: {monitor: 100ms}}"


@dataclass
class Workshop:
    """A folder with sources, and `covey` with a builder of its own."""

    dev: DevCluster
    folder: Path
    variables: dict[str, str]

    def write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / name).write_text(text)

    def site(self, folder: str, page: str) -> None:
        self.write(f"{folder}/Dockerfile", f"FROM {self.dev.web}:1\nCOPY index.html /www/\n")
        self.write(f"{folder}/index.html", page)

    def covey(self, *words: str, code: int = 0) -> str:
        done = warm_covey.run(words, self.variables, 4 * TIMEOUT_S, self.folder)
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout + done.stderr

    def deploy(self, *words: str, code: int = 0) -> str:
        return self.covey("stack", "deploy", "-c", "stack.yml", *words, "app", code=code)

    def tasks(self, *services: str) -> list[set[str]]:
        return [{task.id for task in self.dev.running(f"app_{each}")} for each in services]

    def inside(self, service: str, *command: str) -> str:
        return self.dev.covey("exec", service, *command)


@pytest.fixture
def shop(dev: DevCluster, tmp_path: Path) -> Iterator[Workshop]:
    with forwarding(dev):
        forwards = localhost_forwards(Host(dev.paths.socket("m1")))
        assert forwards
        builder = private_buildah(tmp_path / "builder", f"127.0.0.1:{forwards.registry_port}")
        variables = {**os.environ, **builder, "COVEY_HOST": f"unix://{dev.paths.socket('m1')}"}
        made = Workshop(dev, tmp_path, variables | {warm_covey.STABLE_MS: "100"})
        yield made
    dev.sweep()
    for name in {name for each in listed(dev).values() for name in each.image.names}:
        remove_name(dev, name)
    assert not list(tmp_path.glob("builder/covey-build-*"))


def test_a_folder_becomes_a_service_that_answers_on_localhost(shop: Workshop) -> None:
    port = free_port()
    shop.site("web", "first")
    shop.write("stack.yml", f"services: {{web: {{build: web, ports: ['{port}:80'], {QUICK}}}}}")
    assert f"app_web answers at http://localhost:{port}\n" in shop.deploy("--build")
    shop.dev.until("the page", lambda: get(port) == "first")
    again = shop.deploy("--build", "--detach")
    assert "the cluster already has this image" in again
    assert "No changes" in again


def test_a_built_image_runs_on_every_node_without_a_registry(shop: Workshop) -> None:
    shop.site(".", "mine")
    shop.covey("build", "-t", "site", ".")
    shop.dev.create("site", "--mode", "global", "site")
    pages = {task.node: shop.inside(task.id, "cat", "/www/index.html") for task in shop.dev.running("site")}
    assert pages == dict.fromkeys(shop.dev.config.nodes, "mine")


def test_a_build_writes_and_sends_only_the_layers_that_the_cluster_lacks(shop: Workshop) -> None:
    size = 20_000_000
    variables = shop.variables | private_buildah(shop.folder / "overlay", overlay=True)
    variables["DOCKER_CONFIG"] = str(shop.folder)  # which has no config.json
    base = load(shop.dev, "localhost/base", "0", size)  # with gzip
    shop.write("app/Dockerfile", "FROM localhost/base\nRUN cp /ballast /more\nCOPY version /\n")

    def written_by_build(version: str) -> int:
        shop.write("app/version", f"version {version}\n")
        line = f"{sys.executable} -m cli build -q -t app app && grep wchar /proc/$$/io && true"
        said = subprocess.check_output(
            ["sh", "-c", line], cwd=shop.folder, env=variables, timeout=4 * TIMEOUT_S
        )
        return int(said.split()[-1])

    assert written_by_build("1") > size
    assert written_by_build("2") < size / 4
    images = {digest: each.image for digest, each in listed(shop.dev).items()}
    (built,) = (each for each in images.values() if "app:latest" in each.names)
    assert (built.layers[:3], built.labels) == (images[base].layers, {})
    (older,) = (each for each in images.values() if each.untagged_ns and each.layers[:4] == built.layers[:4])
    assert older.config.digest not in shop.covey("image", "prune", "-f", "--filter", "until=1h")
    shop.covey("image", "tag", older.id, "app:old")
    shop.dev.create("app", "app")
    until_prints(shop.dev, "app", "2")


@pytest.mark.campaign
def test_only_what_changed_restarts_and_a_failed_build_changes_nothing(shop: Workshop) -> None:
    shop.site("a", "a1")
    shop.site("b", "b1")
    a, b = f"a: {{build: a, pull_policy: never, {QUICK}}}", f"b: {{build: b, image: team/b, {QUICK}}}"
    shop.write("stack.yml", f"services: {{{a}, {b}, worker: {{image: team/b, {QUICK}}}}}")
    planned = shop.deploy("--build", "--plan")
    assert f"build image app-a:latest from {shop.folder}/a" in planned
    assert "create service app_a (app-a:latest)" in planned
    assert "app-a" not in shop.covey("image", "ls")
    shop.deploy("--build")
    before = shop.tasks("a", "b", "worker")
    assert "Unchanged: " in shop.covey("stack", "diff", "-c", "stack.yml", "app")

    shop.site("a", "a2")
    shop.write("b/Dockerfile", f"FROM {shop.dev.web}:1\nRUN echo this step fails && false\n")
    said = shop.deploy("--build", "--quiet", code=1)
    assert "this step fails" in said
    assert "the build of team/b:latest failed" in said
    said = shop.deploy()  # so the name of a has not moved either
    assert "No changes" in said
    assert "services.b.build: this is built only with --build" in said
    assert shop.tasks("a", "b", "worker") == before

    shop.site("b", "b1")
    shop.deploy("--build")
    assert [now == then for now, then in zip(shop.tasks("a", "b", "worker"), before, strict=True)] == [
        False,
        True,
        True,
    ]
    assert shop.inside("app_a", "cat", "/www/index.html") == "a2"
    shop.covey("service", "rollback", "app_a")
    assert shop.inside("app_a", "cat", "/www/index.html") == "a1"


@pytest.mark.campaign
def test_a_failed_build_names_its_line_and_leaves_no_container(shop: Workshop) -> None:
    for text, reason in (
        (
            f"FROM {shop.dev.web}:nope\n",
            f"line 1 of the Dockerfile names {shop.dev.web}:nope: buildah cannot pull it",
        ),
        (f"FROM {shop.dev.web}:1\nRUN false\n", "line 2 of the Dockerfile (RUN false): exit code 1"),
    ):
        shop.write("Dockerfile", text)
        assert reason in shop.covey("build", "-t", "failed", ".", code=1)
    assert (
        subprocess.check_output(["buildah", "containers", "-q"], env=shop.variables, timeout=TIMEOUT_S) == b""
    )


@pytest.mark.campaign
def test_a_name_with_a_registry_is_the_clusters_only_in_the_deploy_that_built_it(shop: Workshop) -> None:
    shop.site(".", "built")
    shop.write("stack.yml", f"services: {{web: {{build: ., image: '{shop.dev.web}:2', {QUICK}}}}}")
    shop.deploy("--build")
    assert "index.html" in shop.inside("app_web", "ls", "/www")
    shop.deploy()
    assert "index.html" not in shop.inside("app_web", "ls", "/www")


@pytest.mark.campaign
def test_the_keys_of_build_reach_the_builder(shop: Workshop) -> None:
    shop.write("token.txt", "12345")
    shop.write("more/extra", "extra\n")
    shop.write(".env", "PASSWORD=abc\nWORD=dotenv\n")
    shop.write(
        "stack.yml",
        f"""
services:
  web:
    {QUICK}
    build:
      dockerfile_inline: |
        FROM demo/web:1 AS wanted
        ARG WORD UNSET=default
        COPY --from=more extra /facts
        RUN --mount=type=secret,id=token --mount=type=secret,id=other \\
            echo $$WORD $$UNSET $$(cat /run/secrets/* | wc -c) $$(grep -c far.example /etc/hosts) >>/facts
        HEALTHCHECK --interval=1s CMD true
        FROM wanted
        RUN false
      target: wanted
      args: [WORD, UNSET]
      labels: {{team: web}}
      tags: [other:1]
      secrets: [token, {{source: password, target: other}}]
      additional_contexts: {{more: ./more}}
      extra_hosts: {{far.example: 192.0.2.1}}
      shm_size: 2m
      network: host
secrets: {{token: {{file: token.txt}}, password: {{environment: PASSWORD}}}}
""",
    )
    # The cluster lacks it, so no flag is needed.
    assert re.search(r"Built image app-web:latest, other:1 \([0-9a-f]{12}\)", shop.deploy())
    assert shop.inside("app_web", "cat", "/facts") == "extra\ndotenv default 8 1\n"
    (image,) = json.loads(shop.covey("image", "inspect", "other:1"))
    assert '"team": "web"' in json.dumps(image)
    assert "CMD-SHELL" in json.dumps(image), "the format of OCI has no health checks"
    assert "not rebuilt" in shop.deploy()


@pytest.mark.campaign
def test_the_flags_of_covey_build(shop: Workshop) -> None:
    shop.write("docker/Buildfile", f"FROM {shop.dev.web}:1\nARG N\nRUN echo $N >/n\n")

    def build(*words: str) -> str:
        flags = ("-q", "-f", "docker/Buildfile", "--network=default", "--rm", "--progress=plain")
        said = shop.covey("image", "build", *flags, *words, ".")
        assert re.fullmatch(r"sha256:[0-9a-f]{64}\n", said)
        return said.strip()

    first = build("-t", "one", "--build-arg", "N=1", "--iidfile", "id")
    assert (shop.folder / "id").read_text() == first
    assert build("-t", "same:1", "--build-arg", "N=1", "--pull") == first
    others = [("--build-arg=N=2",), ("--build-arg=N=1", "--label=a=1"), ("--build-arg=N=1", "--label=a=2")]
    assert len({first, *(build(*words) for words in others), build("--build-arg=N=1", "--no-cache")}) == 5
    shop.dev.create("same", "same:1")
    assert shop.inside("same", "cat", "/n") == "1\n"
    shop.write("Dockerfile", "FROM one\nRUN cp /n /m\n")
    assert "covey image tag " in shop.covey("build", ".")
    shop.write("Dockerfile", "FROM scratch\nCOPY id /\n")
    assert "s390x" in shop.covey("build", "-q", "-t", "far", "--platform", "linux/s390x", ".", code=1)


@pytest.mark.campaign
@pytest.mark.parametrize("words", ["- <context.tar", "- <site/Alone", "-f - site <site/Dockerfile"])
def test_standard_input(shop: Workshop, words: str) -> None:
    shop.site("site", "page")
    shop.write("site/Alone", f"FROM {shop.dev.web}:1\nRUN printf page >/www/index.html\n")
    with tarfile.open(shop.folder / "context.tar", "w") as archive:
        archive.add(shop.folder / "site", ".")
    command = f"{sys.executable} -m cli build -t site {words}"
    subprocess.run(
        ["sh", "-c", command], cwd=shop.folder, env=shop.variables, timeout=4 * TIMEOUT_S, check=True
    )
    shop.dev.create("site", "site")
    assert shop.inside("site", "cat", "/www/index.html") == "page"


@pytest.mark.campaign
def test_a_changed_file_that_a_step_only_binds_gives_a_new_image(shop: Workshop) -> None:
    step = "RUN --mount=type=bind,source=list,target=/list cp /list /installed"
    shop.write("Dockerfile", f"FROM {shop.dev.web}:1\n{step}\n")

    def built(content: str) -> str:
        shop.write("list", content)
        return shop.covey("build", "-q", "-t", "bound", ".")

    assert built("1") == built("1") != built("2")
    shop.dev.create("bound", "bound")
    assert shop.inside("bound", "cat", "/installed") == "2"


@pytest.mark.campaign
def test_a_project_runs_what_it_has_built_also_under_the_name_of_a_registry(shop: Workshop) -> None:
    def write(more: str = "") -> None:
        image = f"image: '{shop.dev.web}:2', {QUICK}"
        shop.write(
            "compose.yaml",
            f"name: app\nservices: {{web: {{build: ., {image}{more}}}, job: {{{image}, profiles: [x]}}}}",
        )

    def up_runs_the_built(*words: str) -> bool:
        shop.covey("compose", "up", "-d", *words)
        return "index.html" in shop.inside("app_web", "ls", "/www")

    shop.site(".", "built")
    write()
    assert not up_runs_the_built(), "it was never built"
    assert f"take {shop.dev.web}:2 from its registry" in shop.covey("compose", "build")
    for service in ("web", "job"):
        assert "index.html" in shop.covey("compose", "run", "--rm", "--entrypoint=ls", service, "/www")
    assert up_runs_the_built()
    assert "No changes" in shop.covey("compose", "up", "-d", "--no-build")
    assert not up_runs_the_built("--pull=always")
    assert up_runs_the_built("--pull=always", "--build")
    write(", pull_policy: always")
    assert not up_runs_the_built()
    assert up_runs_the_built("--pull=missing")
    shop.covey("compose", "down")


@pytest.mark.campaign
def test_pull_always_builds_on_the_newest_base_image(shop: Workshop) -> None:
    base = f"{shop.dev.web}-base:stable"
    shop.write("Dockerfile", f"FROM {base}\nENV BUILT=1\n")
    shop.write("compose.yml", f"name: app\nservices:\n  web: {{build: ., {QUICK}}}")
    versions = list[str]()
    shop.covey("image", "pull", "--node", "m1", f"{shop.dev.web}:1")
    shop.covey("image", "tag", f"{shop.dev.web}:1", base)  # builds take the cluster's image first
    move_tag(shop.dev, base, f"{shop.dev.web}:2")
    for flags in ((), ("--pull", "always")):
        shop.covey("compose", "up", "-d", "--build", *flags)
        versions += re.findall(r"(?m)^VERSION=(.*)", shop.inside("app_web", "env"))
    assert versions == ["1", "2"]


@pytest.mark.campaign
def test_images_are_built_after_those_that_they_are_built_on(shop: Workshop) -> None:
    shop.site("base", "first")
    shop.write("a/Dockerfile", "FROM app-z\nRUN cp /www/index.html /seen\n")
    shop.write("b/Dockerfile", "FROM parent\nRUN cp /www/index.html /seen\n")
    b = "{context: b, additional_contexts: {parent: 'service:z'}}"
    services = f"a: {{build: a, {QUICK}}}, b: {{build: {b}, {QUICK}}}, z: {{build: base, scale: 0}}"
    shop.write("compose.yaml", f"name: app\nservices: {{{services}}}")
    shop.covey("compose", "up", "-d", "b")
    assert shop.inside("app_b", "cat", "/seen") == "first"
    shop.site("base", "second")
    shop.covey("compose", "build", "--pull")
    shop.covey("compose", "up", "-d")
    assert [shop.inside(each, "cat", "/seen") for each in ("app_a", "app_b")] == ["second", "second"]
    shop.covey("compose", "down")


@pytest.mark.campaign
def test_a_service_is_built_for_its_platform(shop: Workshop) -> None:
    shop.write("Dockerfile", "FROM scratch\nCOPY Dockerfile /\n")
    shop.write("compose.yaml", "name: app\nservices: {web: {build: ., platform: linux/s390x}}")
    assert "s390x" in shop.covey("compose", "build", "-q", code=1), "no node has that platform"
