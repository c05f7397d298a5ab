"""The platform of a build that names none. A script stands for Docker."""

from pathlib import Path

import pytest

from cli.build_platform import build_for_nodes, choose_platform
from covey.builds.builder import Builder
from covey.builds.builder_process import Build
from covey.client.host import Host
from covey.errors import FailedPrecondition
from covey.model.objects import Node, NodeDescription
from covey.model.specs import Platform
from tests.support.processes.fake_programs import machine_with

ARGUMENTS_AS_ID = 'echo "$@" > "${2#--iidfile=}"'


@pytest.mark.parametrize(
    ("architectures", "chosen"),
    [
        (["x86_64"], "linux/amd64"),
        (["x86_64", "x86_64", "aarch64"], ""),
        (["amd64", "riscv64", "riscv64"], "linux/riscv64"),
        (["riscv64", "amd64"], "linux/amd64"),
        (["", "", "amd64"], "linux/amd64"),
        ([""], ""),
    ],
)
def test_the_nodes_decide_unless_one_is_like_this_machine(architectures: list[str], chosen: str) -> None:
    nodes = [Node(description=NodeDescription(platform=Platform("linux", each))) for each in architectures]
    assert choose_platform(nodes, "arm64") == chosen


def platform_flags(
    folder: Path, named: str = "", script: str = ARGUMENTS_AS_ID, **variables: str
) -> list[str]:
    builder = Builder("docker", machine_with(folder, docker=script) | variables)
    build = Build(str(folder), dockerfile_text="FROM scratch", flags={"platform": named})
    told = build_for_nodes(Host(folder / "unused"), builder, build, "linux/s390x", None, quiet=True)
    return [word for word in told.split() if word.startswith("--platform")]


def test_the_platform_that_the_user_names_comes_first(tmp_path: Path) -> None:
    assert platform_flags(tmp_path) == ["--platform=linux/s390x"]
    assert platform_flags(tmp_path, "linux/arm/v6") == ["--platform=linux/arm/v6"]
    assert platform_flags(tmp_path, DOCKER_DEFAULT_PLATFORM="linux/arm/v6") == []


def test_a_failed_build_says_what_another_platform_needs(tmp_path: Path) -> None:
    with pytest.raises(FailedPrecondition, match=r"for linux/s390x, because no node is .*qemu-user-static"):
        platform_flags(tmp_path, script="exit 1")
