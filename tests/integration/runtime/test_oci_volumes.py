"""Volumes with options, as containers see them, and what is left of them on the node."""

import asyncio
import os
import threading
from collections.abc import Sequence
from pathlib import Path

import pytest

from agent import mounts
from agent.runtime.oci.oci_runtime import CONTAINER_STARTS_AT_ONCE
from agent.volumes.io import mount_volume
from covey import limits
from covey.errors import InvalidArgument, Unavailable
from covey.model.specs import Mount
from covey.model.states import MountKind
from devcluster.images.oci_layout import directory, text
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.container_scripts import refused, said

pytestmark = pytest.mark.root
TMPFS = {"type": "tmpfs", "device": "tmpfs", "o": "size=1m,mode=0750"}


def volume(name: str, options: dict[str, str], **settings: object) -> tuple[Mount]:
    return (Mount(MountKind.VOLUME, name, "/data", volume_options=options, **settings),)  # type: ignore[arg-type]


def mounted(bed: ContainerBed) -> Sequence[str]:
    """The volumes that are mounted on the node, and whatever files the runtime keeps for them."""
    folder = bed.directory / "run/volumes"
    return [point for point, _ in mounts.mount_table() if point.startswith(str(folder))] + [
        str(path) for path in folder.glob("*")
    ]


def test_a_tmpfs_is_shared_by_containers_and_ends_with_the_last(bed: ContainerBed) -> None:
    bed.add_layer(directory("data"), text("data/seed", "of the image\n"))

    async def main() -> None:
        await bed.runtime.open()
        for name in ("a", "b"):
            wait = "echo $0 > /data/$0; until [ -e /data/a ] && [ -e /data/b ]; do sleep 0.01; done; sleep $1"
            argv = ("sh", "-c", wait, name, "0" if name == "a" else "3600")
            await bed.runtime.create(bed.container(name, *argv, mounts=volume("cache", TMPFS)))
        for name in ("a", "b"):
            await bed.runtime.start(name)
        async with asyncio.timeout(30):
            assert (await bed.runtime.wait("a")).code == 0
        await bed.runtime.remove("a")
        await bed.restart()  # the next agent knows who uses the volume
        look = await bed.runtime.exec("b", ("sh", "-c", "cat /data/*; df -m /data; stat -c %a /data"), 30)
        assert "a\nb\nof the image\n" in look.output
        assert " 1 " in look.output.splitlines()[-2]
        assert mounted(bed)
        await bed.runtime.remove("b")
        assert mounted(bed) == []
        await bed.runtime.close()

    asyncio.run(main())


def test_an_agent_unmounts_what_the_killed_one_did_not_come_to_use(bed: ContainerBed) -> None:
    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("a", "true", mounts=volume("cache", TMPFS)))
        other = {**TMPFS, "o": "size=2m"}
        await bed.runtime._volume_mounts.mount(bed.container("b", "true", mounts=volume("cache", other)))
        assert len(mounted(bed)) == 4
        await bed.restart()
        assert len(mounted(bed)) == 2, "that of the container which was created"
        await bed.runtime.remove("a")
        assert mounted(bed) == []
        await bed.runtime.close()

    asyncio.run(main())


def test_a_bound_directory_keeps_its_files(bed: ContainerBed) -> None:
    """Also those of an anonymous volume, whose own files go with the container."""
    source = bed.directory / "srv"
    (source / "deep/er").mkdir(parents=True)
    (source / "deep/er/file").write_text("kept\n")
    options = {"type": "none", "device": str(source), "o": "bind"}
    for name in ("data", ""):
        assert said(bed, "cat /data/deep/er/file; touch /data/new", mounts=volume(name, options)) == ["kept"]
        assert mounted(bed) == []
    assert (source / "new").exists()
    read_only = {**options, "o": "bind,ro"}
    assert said(bed, "touch /data/x 2>/dev/null || echo refused", mounts=volume("data", read_only)) == [
        "refused"
    ]
    below = volume("data", options, subpath="deep/er")
    assert said(bed, "ls /data", mounts=below) == ["file"]


def test_a_subpath_stays_in_its_volume(bed: ContainerBed) -> None:
    said(bed, "mkdir /data/sub; echo 1 > /data/sub/one; ln -s / /data/out", mounts=volume("plain", {}))
    assert said(bed, "ls /data", mounts=volume("plain", {}, subpath="sub")) == ["one"]
    assert "'none' is not a directory" in refused(bed, mounts=volume("plain", {}, subpath="none"))
    inside = said(bed, "ls /data", mounts=volume("plain", {}, subpath="out"))
    assert inside == ["out", "sub"], "the root of the volume, not the host's"
    assert mounted(bed) == []


@pytest.mark.parametrize(
    ("options", "says"),
    [
        ({"type": "none", "device": "/no/such", "o": "bind"}, "No such file or directory; create the device"),
        ({"type": "nofs", "device": "x"}, "No such device; the node's kernel has no file system nofs"),
        ({"type": "tmpfs", "device": "x", "o": "sise=1m"}, "Invalid argument; check the option o"),
    ],
)
def test_a_mount_that_fails_is_refused_with_the_reason(
    bed: ContainerBed, options: dict[str, str], says: str
) -> None:
    assert says in refused(bed, mounts=volume("data", options))
    assert mounted(bed) == []


def test_mounts_below_a_bound_directory(bed: ContainerBed) -> None:
    source = bed.directory / "srv"
    (source / "sub").mkdir(parents=True)
    mounts.mount("tmpfs", source / "sub", "tmpfs")
    (source / "sub/file").touch()
    for not_recursive, seen in ((False, ["file"]), (True, [])):
        bound = Mount(MountKind.BIND, str(source), "/data", not_recursive=not_recursive)
        assert said(bed, "ls /data/sub", mounts=(bound,)) == seen


@pytest.mark.parametrize("read_only", [True, False])
def test_read_only_holds_for_the_mounts_below_a_bound_directory(bed: ContainerBed, read_only: bool) -> None:
    source = bed.directory / "srv"
    (source / "sub").mkdir(parents=True)
    mounts.mount("tmpfs", source / "sub", "tmpfs")
    bound = Mount(MountKind.BIND, str(source), "/data", read_only=read_only)
    said(bed, "touch /data/sub/file 2>/dev/null || true", mounts=(bound,))
    assert (source / "sub/file").exists() is not read_only
    (source / "sub/of the node").touch()


def test_a_server_that_does_not_answer_holds_nothing_up(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """mount(2) may block for minutes. Here a program that sleeps takes its place."""
    slow = tmp_path / "slow.py"
    slow.write_text("import time; time.sleep(3600)")
    monkeypatch.setattr(mount_volume, "__file__", str(slow))
    monkeypatch.setattr(limits, "volume_mount_timeout_s", 0.2)
    options = {"type": "nfs", "device": ":/x", "o": "addr=10.1.0.9"}

    async def main() -> None:
        await bed.runtime.open()
        with pytest.raises(InvalidArgument, match=r"no answer within 0.2 s; check that the server runs"):
            await bed.runtime.create(bed.container("a", "true", mounts=volume("data", options)))
        await bed.runtime.close()

    asyncio.run(main())
    assert mounted(bed) == []


def test_a_bound_directory_that_does_not_answer_takes_no_place(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A FUSE file system whose server never answers blocks whoever looks at it, like NFS without its server."""
    monkeypatch.setattr(limits, "volume_mount_timeout_s", 0.1)
    source = bed.directory / "srv"
    source.mkdir()

    async def main() -> None:
        server = os.open("/dev/fuse", os.O_RDWR)
        mounts.mount("none", source, "fuse", f"fd={server},rootmode=40000,user_id=0,group_id=0")
        await bed.runtime.open()
        try:
            bound = (Mount(MountKind.BIND, str(source / "sub"), "/data"),)
            for number in range(CONTAINER_STARTS_AT_ONCE + 1):
                with pytest.raises(Unavailable, match=f"{source}/sub of /data has not answered within 0.1 s"):
                    await bed.runtime.create(bed.container(f"a{number}", "true", mounts=bound))
            assert [each.name for each in threading.enumerate()].count("bind-source") == 1
            await bed.runtime.create(bed.container("b", "true"))
        finally:
            os.close(server)
            mounts.unmount(source)
            await bed.runtime.close()

    asyncio.run(main())


def test_a_server_that_died_delays_no_other_container(
    bed: ContainerBed, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """umount(2) waits for data that the server does not take. The next container mounts the volume anew."""
    slow = tmp_path / "slow.py"
    slow.write_text("import time; time.sleep(1)")

    async def main() -> None:
        await bed.runtime.open()
        await bed.runtime.create(bed.container("a", "true", mounts=volume("cache", TMPFS)))
        with monkeypatch.context() as dead:
            dead.setattr(mount_volume, "__file__", str(slow))
            dead.setattr(limits, "volume_unmount_timeout_s", 0.1)
            await bed.runtime.remove("a")
        assert mounted(bed), "left to the kernel"
        (left,) = bed.runtime._volume_mounts._unmounting
        await bed.runtime.create(
            bed.container("b", "sh", "-c", "touch /data/b", mounts=volume("cache", TMPFS))
        )
        await bed.runtime.start("b")
        async with asyncio.timeout(30):
            assert (await bed.runtime.wait("b")).code == 0
        left.wait(30)
        await bed.runtime.remove("b")
        await bed.runtime.close()

    asyncio.run(main())
