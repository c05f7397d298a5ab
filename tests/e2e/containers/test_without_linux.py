"""The `covey` command uses a cluster from a machine that has no Linux, and another processor than the nodes."""

import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from covey.io.architecture import architecture
from tests.support.clusters.dev_cluster import DevCluster
from tests.support.commands import without_linux
from tests.support.images.buildah import private_buildah
from tests.support.images.loaded_images import remove_name
from tests.support.waiting import TIMEOUT_S

pytestmark = pytest.mark.root


@dataclass
class Laptop:
    """A folder, and the variables with which the command reaches the cluster."""

    folder: Path
    variables: dict[str, str]

    def covey(self, words: str, stdin: str = os.devnull) -> str:
        with (self.folder / stdin).open("rb") as given:
            done = subprocess.run(
                [*without_linux.COMMAND, *words.split()],
                cwd=self.folder,
                env=self.variables,
                stdin=given,
                capture_output=True,
                text=True,
                timeout=4 * TIMEOUT_S,
                check=False,
            )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout + done.stderr


@pytest.fixture
def laptop(dev: DevCluster, tmp_path: Path) -> Laptop:
    """Its `ssh` is a script that runs the command for the socket of m1."""
    builder, ssh = private_buildah(tmp_path / "builder"), tmp_path / "builder/bin/ssh"
    there = f"{sys.executable} -m cli -H unix://{dev.paths.socket('m1')}"
    ssh.write_text(f'#!/bin/sh\nfor last; do :; done\nexec {there} system dial-stdio "$last"\n')
    ssh.chmod(0o755)
    own = {"COVEY_HOST": "ssh://root@m1.invalid", without_linux.MACHINE: "riscv64"}
    return Laptop(tmp_path, {**os.environ, **builder, **own})


def test_files_go_to_a_task_and_back(dev: DevCluster, laptop: Laptop) -> None:
    dev.create("box", dev.tools, "sleep", "600")
    (laptop.folder / "site").mkdir()
    (laptop.folder / "site/page").write_text("hello")
    (laptop.folder / "site/link").symlink_to("page")
    laptop.covey("cp site box:/")
    assert laptop.covey("exec -i box cat /site/link -", stdin="site/page") == "hellohello"
    laptop.covey("cp box:/site back")
    assert (laptop.folder / "back/link").readlink() == Path("page")
    assert (laptop.folder / "back/page").read_text() == "hello"


@pytest.mark.campaign
@pytest.mark.parametrize("command", ["build -t laptop:1 web", "compose build"])
def test_images_are_built_for_the_nodes(dev: DevCluster, laptop: Laptop, command: str) -> None:
    (laptop.folder / "web").mkdir()
    (laptop.folder / "web/Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\n")
    (laptop.folder / "compose.yaml").write_text("name: app\nservices: {web: {build: web, image: 'laptop:1'}}")
    said = laptop.covey(command)
    remove_name(dev, "laptop:1")
    assert f"building laptop:1 for linux/{architecture()}, because no node is riscv64" in said
