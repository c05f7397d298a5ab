"""Removed volumes and containers in the trash, on real disks. `test_set_aside.py` has the files that restores replace."""

import asyncio
import os
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from agent.runtime.runtime import Owner
from agent.volumes.io.volume_trash import RemovalTerms
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import VolumeRecord
from covey.io.waiting import cancel_and_wait
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.trash.folders import TrashFolders
from node import membership
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.node_volumes import MIB, agent_volumes, archive, held, pieces, restore, write
from tests.support.faults import small_disk
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root


def test_repeated_restores_give_up_their_own_files_before_those_of_a_task(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            for word in "abcde":
                await volumes.restore("data", pieces(archive(word, 4 * MIB)), volumes.uses("data"))
                if word == "a":
                    await write(volumes, "data", "a.2", b"work")
            assert held(tmp_path) == ["a", "c", "d", "e"]
            await volumes.revert("data", (await volumes.set_aside(["data"]))[0].id, volumes.uses("data"))
            disposal = await volumes.remove("data", volumes.uses("data"))
            assert not disposal.note.unwritten, "a revert brings back what a task wrote"
            assert (disposal.entry.files / "a.2").read_text() == "work"

    with small_disk.mounted(tmp_path / "volumes", "20m"):
        asyncio.run(main())


@pytest.mark.parametrize("pin", [RemovalTerms("old", is_permanent=True), RemovalTerms("old", is_marked=True)])
def test_a_look_at_a_pinned_copy_leaves_it_in_the_trash(tmp_path: Path, pin: RemovalTerms) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a")
            entry = (await volumes.remove_as("data", 0, pin)).entry
            names, reported = sorted(os.listdir(entry.files)), await volumes._trash.report()
            (warning,) = await volumes.restore_trashed("rescued", entry.number, 0)
            assert f"covey trash rm {entry.id}" in warning
            assert sorted(os.listdir(tmp_path / "volumes/rescued/data")) == names != []
            assert await volumes._trash.report() == reported
            await volumes.remove("rescued", 0, keep=False)
            assert not await volumes.restore_trashed("data", entry.number, 0)
            assert held(tmp_path) == ["a"]

    asyncio.run(main())


def test_a_volume_returns_with_its_labels_over_its_successor(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await volumes.create(VolumeRecord("data", {"tier": "db"}))
            await restore(volumes, "a", "b")
            removed = await volumes.remove("data", 0)
            await restore(volumes, "c")
            assert not await volumes.set_aside(["data"]), "those were of another volume"
            await volumes.restore_trashed("data", removed.entry.number, 0)
            assert held(tmp_path) == ["a", "c", "b"]
            assert [each.labels for each in await volumes.list()] == [{"tier": "db"}]
            assert await volumes.faults(["data"]) == {}
            await volumes.create(VolumeRecord("empty"))
            assert await volumes.remove("empty", 0) is None

    asyncio.run(main())


@pytest.mark.parametrize(
    ("policy", "reason"),
    [(TrashPolicy(0), "the trash is turned off"), (TrashPolicy(high_percent=40), "the disk is 51 % full")],
)
def test_a_removal_says_when_it_frees_the_space(tmp_path: Path, policy: TrashPolicy, reason: str) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            await restore(volumes, "a", size=4 * MIB)
            volumes._trash.policy = policy
            assert (await volumes.preview_removal("data")).deleted_because == reason
            events = list[tuple[str, ...]]()
            volumes.on_event = lambda *event: events.append(event)
            assert (await volumes.remove("data", 0)).deleted_because == reason
            assert events == [("destroy", "data", reason)]

    with small_disk.mounted(tmp_path / "volumes", "8m"):
        asyncio.run(main())
        assert not list(tmp_path.rglob("a.1"))


@pytest.mark.parametrize("images_suffice", [True, False])
def test_a_disk_that_fills_up_loses_images_and_then_the_trash(tmp_path: Path, images_suffice: bool) -> None:
    async def collect_images() -> None:
        if images_suffice:
            small_disk.empty(tmp_path)
        order.append("images")

    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            trash = volumes._trash
            trash.collect_images, trash.on_evicted = collect_images, lambda _, why: order.append(why)
            await restore(volumes, "a", "b", size=MIB)
            small_disk.fill(tmp_path)
            running = asyncio.create_task(trash.run())
            await wait_until_async("the check", lambda: len(order) == 2 - images_suffice)
            await cancel_and_wait(running)
            assert not await trash.trim()
        assert order == ["images", "the disk is almost full"][: 2 - images_suffice]
        assert held(tmp_path) == (["a", "b"] if images_suffice else ["b"])

    order = list[str]()
    with small_disk.mounted(tmp_path, "8m"):
        asyncio.run(main())


def test_what_the_last_release_and_a_leave_have_left_is_taken_over(tmp_path: Path) -> None:
    async def main() -> None:
        async with agent_volumes(tmp_path) as volumes:
            assert [(each.id, each.cause) for each in await volumes.set_aside(["data"])] == [
                (7, "import"),
                (8, "restore"),
            ]
            volumes._trash.policy = TrashPolicy(retention_ns=0)
            assert await volumes._trash.collect()
            left = {(each.note.cause, *os.listdir(each.files)) for each in await volumes._trash.list()}
            assert left == {("left-behind", "layer"), ("left-behind", "rows"), ("leave", "mine")}

    files = {
        "volumes/data/volume.json": '{"name": "data", "created_ns": 1}',
        "volumes/data/data/new": "",
        "volumes/data/aside/7/files/oldest": "",
        "volumes/data/aside/7/note.json": f'{{"at_ns": {time.time_ns()}, "cause": "import"}}',
        "volumes/data/restore/keep-8/note.json": f'{{"at_ns": {time.time_ns()}, "cause": "restore"}}',
        "volumes/data/restore/away/old": "",
        "volumes/data/restore/done": "",
        "kept.left-x/db/upper/layer": "",
        f"kept.left-x/db/{'a' * 64}/rows": "",
        "kept/box/upper/mine": "",
    }
    with small_disk.mounted(tmp_path / "kept", "1m"):
        for path, text in files.items():
            (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / path).write_text(text)
        membership.forget(tmp_path, tmp_path / "run")
        asyncio.run(main())
    assert not [*tmp_path.glob("kept.left-*"), *tmp_path.glob("volumes/*/aside")]


@pytest.mark.parametrize("disks", [(), ("kept", "containers")], ids=["one disk", "several disks"])
def test_the_files_of_containers_return_in_volumes(bed: ContainerBed, disks: tuple[str, ...]) -> None:
    async def run(name: str, script: str, owner: Owner | None) -> None:
        mounts = (Mount(MountKind.VOLUME, "", "/data"),)
        await bed.runtime.create(
            bed.container(name, "sh", "-c", script, mounts=mounts, owner=owner, service=name)
        )
        await bed.runtime.start(name)
        assert (await bed.runtime.wait(name)).code == 0
        await bed.runtime.remove(name)
        if owner is not None:
            await bed.runtime.kept.discard(name, lambda _: None)

    async def main() -> None:
        await bed.runtime.open()
        await run("task", "echo task >/data/rows; echo x >/layer", None)
        await run("box", "echo box >/rows; rm /bin/cat", Owner("box"))
        await run("idle", "true", Owner("idle"))
        await run("temporary", "echo x >/rows", Owner("temporary", is_temporary=True))
        await bed.restart()
        await bed.runtime.remove_garbage(lambda _: False)
        entries = await bed.runtime.trash.list()
        assert [each.note.name for each in entries] == ["task:/data", "box"]
        for name, entry in zip(("task", "box"), entries, strict=True):
            assert not await bed.runtime.volumes.restore_trashed(name, entry.number, 0)
            assert (state / f"volumes/{name}/data/rows").read_text() == f"{name}\n"
        assert os.listdir(state / "volumes/box/data/bin") == [], "no whiteout"
        assert not TrashFolders(state).list()
        await bed.runtime.close()

    (state := bed.directory / "state").mkdir(exist_ok=True)
    with ExitStack() as stack:
        for each in disks:
            stack.enter_context(small_disk.mounted(state / each, "16m", "ext4"))
        asyncio.run(main())
