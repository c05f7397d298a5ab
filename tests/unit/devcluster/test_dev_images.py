"""Tests the sample images without a registry or a runtime."""

import os
import subprocess
from pathlib import Path

import pytest

from devcluster.images import oci_layout, samples


def unpacked(image: oci_layout.Image, root: Path) -> Path:
    """Extract the image's files to `root`, except those that only root can create."""
    for layer in image.layers:
        for entry in layer:
            path = root / entry.path
            if entry.kind == oci_layout.directory("x").kind:
                path.mkdir(parents=True, exist_ok=True)
            elif entry.link:
                path.symlink_to(entry.link)
            else:
                path.write_bytes(entry.data)
                path.chmod(entry.mode)
    return root


@pytest.mark.programs
def test_the_response_of_the_web_image_names_its_task(tmp_path: Path) -> None:
    root = unpacked(samples.web("2"), tmp_path)
    environment = {"COVEY_TASK_NAME": "web.1.x", "COVEY_NODE_NAME": "w1", "REMOTE_ADDR": "[::ffff:10.0.0.5]"}
    script = root / "www" / "cgi-bin" / "index.cgi"
    answer = subprocess.run(
        [str(root / "bin" / "busybox"), "sh", str(script)],
        env=environment,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    assert answer.split("\n\n", 1)[-1].strip() == "version=2 task=web.1.x node=w1 client=10.0.0.5"


@pytest.mark.programs
def test_two_versions_share_their_base_layer(tmp_path: Path) -> None:
    for version in ("1", "2"):
        oci_layout.write(samples.web(version), tmp_path / version)
    blobs = [set(os.listdir(tmp_path / version / "blobs" / "sha256")) for version in ("1", "2")]
    assert len(blobs[0] & blobs[1]) == 1


@pytest.mark.programs
def test_directories_come_before_their_files_in_the_tools_image() -> None:
    seen = {""}
    for layer in samples.tools().layers:
        for entry in layer:
            assert entry.path.rpartition("/")[0] in seen, entry.path
            if entry.kind == oci_layout.directory("x").kind:
                seen.add(entry.path)
    assert {"usr/bin"} <= seen


def test_a_dynamic_program_comes_with_its_loader_and_libraries(tmp_path: Path) -> None:
    found = {entry.path for entry in oci_layout.libraries(Path("/bin/sh").resolve())}
    assert any("ld-" in path for path in found)
    assert any("libc.so" in path or "libc.musl" in path for path in found)


def test_a_static_program_comes_alone() -> None:
    assert oci_layout.libraries(Path("/sbin/ldconfig")) == []
