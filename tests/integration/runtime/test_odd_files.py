"""Nothing that a container writes stops an agent, a build or a cleanup."""

import asyncio
import os
import subprocess
from pathlib import Path

import pytest

from agent.runtime.oci.io.layer_changes import layer_changes
from agent.runtime.runtime import Container, ContainerState
from agent.volumes.io import volume_files
from agent.volumes.volumes import Volumes
from covey.errors import FailedPrecondition
from gateway.builds.folders import BuildFolders
from tests.support.agents.container_bed import ContainerBed
from tests.support.odd_trees import immutable, make_deep
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


async def start(bed: ContainerBed, script: str) -> int:
    await bed.runtime.create(Container(id="x", layers=bed.layers, args=("sh", "-c", script)))
    return await bed.runtime.start("x")


def test_a_container_with_deep_and_immutable_files_is_removed(bed: ContainerBed) -> None:
    state = bed.directory / "state"

    async def main() -> None:
        await bed.runtime.open()
        await start(bed, f"mkdir -p /deep{'/a' * 1100}")
        await bed.runtime.wait("x")
        assert sum(each.path.startswith("/deep") for each in await bed.runtime.changes("x")) == 1101
        with immutable(bed.file("x", "volumes/0/fixed")):
            await bed.runtime.remove("x")
        assert os.listdir(state / "containers") == []
        await bed.runtime.close()
        await bed.runtime.open()
        await bed.runtime.close()

    asyncio.run(main())
    assert not (state / "leftovers").exists()


def test_an_agent_starts_whatever_is_left_of_a_removed_container(
    bed: ContainerBed, caplog: pytest.LogCaptureFixture
) -> None:
    left = bed.directory / "state/kept/.x-1"
    make_deep(left / "upper")

    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.close()

    with immutable(left / "fixed"):
        asyncio.run(main())
    assert os.listdir(left) == ["fixed"]
    assert f"'{left}/fixed': Operation not permitted" in caplog.text


def test_an_agent_takes_over_a_process_whose_name_is_not_utf8(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        pid = await start(bed, r"printf '\377' > /proc/1/comm; sleep 3600; true")
        await wait_until_async("the new name", lambda: Path(f"/proc/{pid}/comm").read_bytes() == b"\xff\n")
        await bed.runtime.close()
        await bed.runtime.open()
        assert [each.state for each in await bed.runtime.list()] == [ContainerState.RUNNING]
        await bed.runtime.close()

    asyncio.run(main())


def test_the_build_cache_is_pruned_whatever_a_step_has_written(tmp_path: Path) -> None:
    folders = BuildFolders(tmp_path)
    make_deep(folders.cache / "store")
    with immutable(folders.cache / "fixed"):
        folders.remove_cache()
        assert os.listdir(folders.root) == ["leftovers"]
    folders.remove_cache()
    assert os.listdir(folders.root) == []


def test_a_deep_tree_fills_a_volume_and_a_too_long_path_is_explained(tmp_path: Path) -> None:
    top = tmp_path / "all"
    try:
        make_deep(top / "root/data", name="a")
        data = Volumes(top).prepare("v", top / "root", "/data", copy=True)
        assert (data / ("a/" * 1100) / os.fsdecode(b"\xff\n")).read_text() == "12345"
        make_deep(top / "upper", 20, "a" * 250)
        with pytest.raises(FailedPrecondition, match="longer than 4095 bytes"):
            layer_changes(top / "upper", [])
    finally:
        assert volume_files.main("delete", str(top)) == 0


def test_nothing_is_deleted_through_a_bind_mount(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for each in ("outside/data", "volume/mounted", "volume/other"):
        (tmp_path / each).mkdir(parents=True)
    subprocess.run(["mount", "--bind", tmp_path / "outside", tmp_path / "volume/mounted"], check=True)
    try:
        assert volume_files.main("delete", str(tmp_path / "volume")) == 1
    finally:
        subprocess.run(["umount", tmp_path / "volume/mounted"], check=True)
    assert os.listdir(tmp_path / "outside") == ["data"]
    assert os.listdir(tmp_path / "volume") == ["mounted"]
    assert "volume/mounted': Device or resource busy" in capsys.readouterr().err


@pytest.mark.parametrize("link", ["", "ready"])
def test_a_link_in_the_stage_of_a_restore_is_not_followed(tmp_path: Path, link: str) -> None:
    stage = tmp_path / "volume" / volume_files.STAGE
    for each in (tmp_path / "outside/ready", tmp_path / "volume/data", (stage / link).parent):
        each.mkdir(parents=True, exist_ok=True)
    (stage / link).symlink_to(tmp_path / "outside")
    volume_files.tidy(str(stage.parent), str(stage))
    assert os.listdir(tmp_path / "outside") == ["ready"]
    assert os.listdir(stage.parent) == ["data"]
