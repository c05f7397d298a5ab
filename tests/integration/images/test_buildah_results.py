"""A build by the real buildah gives Docker's files, or fails."""

import json
import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest

from covey.builds.buildah import BaseRequest, Buildah
from covey.builds.builder import Builder
from covey.builds.builder_process import Build
from covey.errors import Refused
from tests.support.images.buildah import private_buildah
from tests.support.processes.fake_programs import machine_with

pytestmark = pytest.mark.root
BASE = """FROM scratch
COPY busybox /bin/busybox
RUN ["/bin/busybox", "--install", "/bin"]
RUN mkdir -p /data /x/y && echo kept >/x/y/file
VOLUME /data
HEALTHCHECK CMD true
ONBUILD RUN echo 0 >>/data/file
"""


@dataclass
class Workshop:
    builder: Builder
    context: Path

    def build(self, dockerfile: str, *names: str) -> str:
        (self.context / "Dockerfile").write_text(dockerfile)
        return self.builder.build(Build(str(self.context), names), "app", None, quiet=True)

    def buildah(self, *words: str) -> str:
        return subprocess.check_output(
            ["buildah", *words], env=self.builder.environment, text=True, timeout=60
        )

    def read(self, image_id: str, path: str) -> str:
        container = self.buildah("from", "--pull-never", image_id).strip()
        return Path(self.buildah("mount", container).strip() + path).read_text()


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Workshop:
    folder = tmp_path_factory.mktemp("buildah")
    (context := folder / "context").mkdir()
    shutil.copy("/bin/busybox", context)
    made = Workshop(Builder("buildah", {**os.environ, **private_buildah(folder / "builder")}), context)
    made.build(BASE, "localhost/base")
    return made


def test_steps_change_the_volumes_of_the_base_and_of_earlier_stages(shop: Workshop) -> None:
    text = (
        "FROM localhost/base AS one\nARG V=/x\nVOLUME $V\nRUN echo 1 >>/data/file\n"
        "FROM one\nRUN echo 2 >>/data/file && cp /data/file /x\n"
    )
    image_id = shop.build(text)
    assert shop.read(image_id, "/x/file") == "0\n1\n2\n"
    config = json.loads(json.loads(shop.buildah("inspect", "--type=image", image_id))["Config"])["config"]
    assert (sorted(config["Volumes"]), "Healthcheck" in config) == (["/data", "/x"], True)
    assert shop.build(text) == image_id


def test_the_files_under_a_mount_stay(shop: Workshop) -> None:
    image_id = shop.build("FROM localhost/base\nRUN --mount=type=tmpfs,target=/x/y true\n")
    assert shop.read(image_id, "/x/y/file") == "kept\n"


@pytest.mark.parametrize("source", ["source=no", "from=localhost/base,source=/no"])
def test_a_missing_source_of_a_mount_fails_each_build(shop: Workshop, source: str) -> None:
    for _ in range(2):
        with pytest.raises(Refused, match="line 3 of the Dockerfile"):
            shop.build(f'FROM scratch\nCOPY busybox /\nRUN --mount={source},target=/m ["/busybox", "true"]\n')


def test_a_file_that_docker_leaves_out_is_not_copied(shop: Workshop) -> None:
    (shop.context / "certs").mkdir()
    (shop.context / "certs/site.pem").touch()
    (rules := shop.context / ".dockerignore").write_text("certs/*.pem\n!certs\n")
    with pytest.raises(Refused, match=r"certs/site.pem .* end it with /\*\*"):
        shop.build("FROM scratch\nCOPY certs /\n")
    rules.write_text("certs/*.pem\n!certs/**\n")
    shop.build("FROM scratch\nCOPY certs /\n")


def test_buildah_is_asked_once_about_itself_and_once_about_a_base(shop: Workshop, tmp_path: Path) -> None:
    base_id = shop.build("FROM scratch\nCOPY busybox /\n").removeprefix("sha256:")
    path = shop.builder.environment["PATH"]
    noting = f'echo $1 >>{tmp_path}/calls; exec {shutil.which("buildah", path=path)} "$@"'
    variables = {"PATH": f"{machine_with(tmp_path, buildah=noting)['PATH']}:{path}"}
    builder = Builder("buildah", {**shop.builder.environment, **variables})

    def base(buildah: Buildah, _wanted: BaseRequest) -> str:
        assert buildah.has(base_id)
        assert not buildah.has("0" * 64)
        return base_id

    build = Build(str(shop.context), dockerfile_text="FROM localhost/other\nCOPY Dockerfile /\n")
    builder.build(build, "app", None, quiet=True, bases=base)
    assert (tmp_path / "calls").read_text().split() == ["info", "inspect", "inspect", "build"]
    assert [len(each) for each in builder.base_layers.values()] == [1]
