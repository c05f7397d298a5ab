"""What a manager makes of the options and the context of a build, and which limits it sets."""

import base64
import io
import tarfile
from pathlib import Path

import pytest

from covey.builds.buildah import BaseRequest
from covey.builds.cluster_transfers import choose_base
from covey.errors import CoveyError, InvalidArgument
from covey.model.cluster_images import ClusterImage
from covey.model.nodes.node_config import NodeConfig
from covey.model.specs import RegistryAuth
from gateway.builds.cgroup import BuildCgroup
from gateway.builds.context import unpack_context
from gateway.builds.worker import hidden_arguments
from gateway.docker_api.local.build_query import read_build_options


@pytest.mark.parametrize(
    ("name", "value", "says"),
    [
        ("version", "2", "DOCKER_BUILDKIT=0"),
        ("squash", "1", "squash is not supported"),
        ("remote", "https://hush@example.com", "remote is not supported"),
        ("networkmode", "front", "'front'"),
        ("memory", "2000", "memory=2000 is more"),
        ("shmsize", "-1", "not a number"),
        ("buildargs", '{"A":["hush"]}', "must be a JSON object"),
        ("buildargs", '{"A=hush":""}', "'A' in buildargs"),
        ("t", "Web", "Web"),
    ],
)
def test_what_cannot_be_honoured_is_refused(name: str, value: str, says: str) -> None:
    with pytest.raises(CoveyError, match=says) as raised:
        read_build_options([(name, value)], "", 1000)
    assert "hush" not in str(raised.value)


def test_secrets_are_read_and_not_shown() -> None:
    logins = base64.b64encode(b'{"https://example.com/v1/":{"username":"u","password":"hush"},"other":1}')
    options = read_build_options(
        [("buildargs", '{"A":"hush","B":null,"PATH":"x","LD_PRELOAD":"x"}')], logins.decode(), 1
    )
    assert options.logins == {"example.com": RegistryAuth("u", "hush")}
    assert hidden_arguments(options.arguments, {"PATH": "/bin"}) == {"A": "hush"}
    assert "hush" not in repr(options)


@pytest.mark.parametrize(("link", "named"), [("Dockerfile", ""), (".dockerignore", ""), ("a", "../outside")])
def test_a_context_leads_to_no_file_outside(tmp_path: Path, link: str, named: str) -> None:
    (tmp_path / "outside").touch()
    data, entry = io.BytesIO(), tarfile.TarInfo(link)
    entry.type, entry.linkname = tarfile.SYMTYPE, "../outside"
    with tarfile.open(fileobj=data, mode="w:gz") as archive:
        archive.addfile(entry)
    with pytest.raises(InvalidArgument, match="points outside the build context"):
        unpack_context(io.BytesIO(data.getvalue()), tmp_path / "context", named)


@pytest.mark.parametrize(
    "files",
    [
        {
            "covey-build/cpu.weight": "10",
            "covey-build/memory.max": "500",
            "cgroup.subtree_control": "+cpu +memory",
        },
        {"cpu/covey-build/cpu.shares": "102", "memory/covey-build/memory.limit_in_bytes": "500"},
    ],
)
def test_the_limits_in_both_versions_of_cgroups(tmp_path: Path, files: dict[str, str]) -> None:
    if "cgroup.subtree_control" in files:
        (tmp_path / "cgroup.controllers").touch()
    BuildCgroup(NodeConfig("", "", cgroup_parent="/covey.slice", memory_bytes=1000), tmp_path).create()
    assert {name: (tmp_path / name).read_text() for name in files} == files


@pytest.mark.parametrize(
    ("wanted", "is_found"),
    [
        (BaseRequest("web", pull=True), True),
        (BaseRequest("web", pull=True, is_replaced=True), False),
        (BaseRequest("web", "linux/s390x"), False),
        (BaseRequest("example.com/web:1"), True),
        (BaseRequest("example.com/web:1", pull=True), False),
        (BaseRequest("db"), False),
        (BaseRequest("db" * 6), True),
    ],
)
def test_which_bases_are_the_clusters(wanted: BaseRequest, is_found: bool) -> None:
    image = ClusterImage(f"sha256:{'db' * 32}", names=("web:latest", "example.com/web:1"))
    assert (choose_base([image], wanted) is image) == is_found


def test_a_context_may_end_with_the_last_byte_of_a_file(tmp_path: Path) -> None:
    entry = tarfile.TarInfo("Dockerfile")
    entry.size = 6
    data = entry.tobuf() + b"FROM a"
    assert unpack_context(io.BytesIO(data), tmp_path / "whole", "").read_text() == "FROM a"
    with pytest.raises(InvalidArgument, match="in the middle of a file"):
        unpack_context(io.BytesIO(data[:-1]), tmp_path / "cut", "")
