"""Links in a container's file system are made where the container sees their path, whatever links its image has."""

import os
from pathlib import Path

import pytest

from agent.open_in_root import link_in_root
from covey.errors import InvalidArgument


def link(root: Path, path: str) -> None:
    link_in_root(root, path, "/.covey-docker/docker.sock", os.getgid())


def test_links_of_the_image_do_not_lead_outside(tmp_path: Path) -> None:
    root = tmp_path / "root"
    (root / "run").mkdir(parents=True)
    (root / "var").mkdir()
    (root / "var" / "run").symlink_to("/run")
    (root / "out").symlink_to("../../..")
    (root / "run" / "docker.sock").write_text("of the image")
    for path, made in (
        ("/var/run/docker.sock", "run/docker.sock"),
        ("/new/directories/docker.sock", "new/directories/docker.sock"),
        ("/out/docker.sock", "docker.sock"),
    ):
        link(root, path)
        assert os.readlink(root / made) == "/.covey-docker/docker.sock"
    assert os.listdir(tmp_path) == ["root"]


def test_what_is_in_the_way_is_named(tmp_path: Path) -> None:
    (tmp_path / "run" / "docker.sock").mkdir(parents=True)
    (tmp_path / "file").write_text("x")
    (tmp_path / "dangling").symlink_to("/nowhere")
    for path in ("/run/docker.sock", "/file/docker.sock", "/dangling/docker.sock"):
        with pytest.raises(InvalidArgument, match=f"a conflicting file at {path}"):
            link(tmp_path, path)
