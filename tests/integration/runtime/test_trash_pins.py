"""What the managers learn of a node's trash, and their marks on its entries, on real Btrfs."""

import asyncio
import time
from pathlib import Path
from unittest.mock import Mock

import pytest

from agent.volumes.io.snapshot_folders import SnapshotFolders, pin_standbys
from agent.volumes.io.volume_trash import RemovalTerms
from agent.volumes.node_trash import TrashPolicy
from agent.volumes.node_volumes import VolumeRecord
from covey.errors import AlreadyExists, InvalidArgument, PermissionDenied, ResourceExhausted, Unavailable
from covey.model.assignments import ReportedTrash, TrashReport, VolumeReport
from covey.trash.entries import UNSENT_CAUSE
from covey.v1 import assignments_pb2
from covey.v1.node_calls_pb2 import NodeCallRequest
from covey.wire.codec import from_message, to_message
from covey.wire.standby_calls import refuse_standby_call
from tests.support.agents.container_bed import ContainerBed
from tests.support.agents.node_calls import call_bed
from tests.support.data.node_volumes import END, member
from tests.support.data.standby_bed import (
    data_of,
    files_in,
    make_pass,
    pieces,
    promote,
    standby_files,
    task,
    trashed,
    volumes_of,
    with_agents,
)
from tests.support.faults import small_disk
from tests.support.faults.disk_images import place_for_disks, take_image
from tests.support.faults.small_disk import run

pytestmark = pytest.mark.root
ID, OTHER_ID = "0123456789ab", "ba9876543210"
OFF = TrashPolicy(retention_ns=0)


async def report(bed: ContainerBed) -> TrashReport:
    """Return what a manager would read."""
    message = to_message(await bed.runtime.volumes.report(), assignments_pb2.VolumeReport)
    found = from_message(assignments_pb2.VolumeReport.FromString(message.SerializeToString()), VolumeReport)
    assert found.trash is not None
    return found.trash


async def next_entries(bed: ContainerBed) -> tuple[ReportedTrash, ...]:
    """Wait until the node wants to report, as the reporter does."""
    await asyncio.wait_for(bed.runtime.volumes.changed.wait(), 10)
    bed.runtime.volumes.changed.clear()
    return (await report(bed)).entries


async def fill(bed: ContainerBed, name: str = "db") -> VolumeRecord:
    made = await bed.runtime.volumes.create(VolumeRecord(name))
    (data_of(bed, name) / "f").write_text("1")
    return made


async def removed(bed: ContainerBed, name: str = "db") -> str:
    await fill(bed, name)
    return (await call_bed(bed, remove_volumes={"names": [name]})).removed.trashed[0].id


@with_agents
async def test_each_change_of_an_entry_is_reported(a: ContainerBed) -> None:
    assert await report(a) == TrashReport()
    made, id = await fill(a), await removed(a)
    (entry,) = await next_entries(a)
    assert entry == ReportedTrash(id, "db", "remove", made.created_ns, entry.removed_ns)
    assert entry.removed_ns > made.created_ns
    for field, is_pinned in (("pin", True), ("unpin", False)):
        await call_bed(a, pin_trash={field: [id, OTHER_ID]})
        assert [each.is_pinned for each in await next_entries(a)] == [is_pinned]
        await call_bed(a, pin_trash={field: [id]})
        assert not a.runtime.volumes.changed.is_set()
    await call_bed(a, restore_trash={"id": id, "name": "db"})
    assert await next_entries(a) == ()
    for _ in range(2):
        await a.runtime.volumes.restore("db", pieces(member("g", b"2") + END), None)
    first, second = await next_entries(a)
    assert (first.cause, first.created_ns) == ("restore", made.created_ns)
    await call_bed(a, remove_trash={"ids": [first.id]})
    assert await next_entries(a) == (second,)
    a.runtime.trash.policy = TrashPolicy(retention_ns=1)
    await a.runtime.trash.collect()
    assert await next_entries(a) == ()


@with_agents
async def test_an_entry_is_reported_while_it_is_being_restored(a: ContainerBed) -> None:
    id, trash = await removed(a), a.runtime.trash
    async with trash.holding((await trash.list())[0].number) as entry:
        trash.folders.take_back(entry, volumes_of(a) / ".stage")
        assert [each.id for each in (await report(a)).entries] == [id]


@with_agents
async def test_only_removals_on_request_are_named(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    await b.runtime.volumes.create(VolumeRecord("db"))
    await promote(b)
    await call_bed(b, demote_volume={"name": "db"})
    for name in ("empty", "pruned", "refused"):
        await b.runtime.volumes.create(VolumeRecord(name))
    await call_bed(b, remove_volumes={"names": ["empty"]})
    with small_disk.immutable(volumes_of(b) / "refused"), pytest.raises(Unavailable):
        await call_bed(b, remove_volumes={"names": ["refused"]})
    assert await report(b) == TrashReport(removed=("empty",))
    await call_bed(b, remove_volumes={"named": True})
    assert (await report(b)).removed == ("empty", "pruned", "refused")


@with_agents
async def test_a_mark_survives_a_power_cut_and_keeps_the_entry_until_it_is_cleared(
    a: ContainerBed, tmp_path: Path
) -> None:
    with place_for_disks(tmp_path / "below", "1G") as below:
        run("truncate", "-s", "300M", disk := below / "a.img")
        run("mkfs.btrfs", "-q", disk)
        run("mount", "-o", "loop,commit=300", disk, volumes_of(a))
        id, _ = await removed(a), await removed(a, "other")
        await call_bed(a, pin_trash={"pin": [id]})
        for name in ("pinned.img", "unpinned.img"):
            cut = disk = take_image(disk, name)
            await a.stop_agent()
            run("umount", volumes_of(a))
            run("mount", "-o", "loop,commit=300", cut, volumes_of(a))
            await a.start_agent()
            if name == "pinned.img":
                for policy in (OFF, TrashPolicy(retention_ns=1), TrashPolicy(high_percent=0)):
                    a.runtime.trash.policy = policy
                    await a.runtime.trash.collect()
                assert [(e.id, e.is_pinned, e.is_permanent) for e in (await report(a)).entries] == [
                    (id, True, False)
                ]
                assert (await call_bed(a, list_trash={})).trash.entries[0].expires_ns == 0
                cleared_ns = time.time_ns()
                await call_bed(a, pin_trash={"unpin": [id]})
        (entry,) = (await call_bed(a, list_trash={})).trash.entries
        assert entry.expires_ns >= cleared_ns + a.runtime.trash.policy.retention_ns
        a.runtime.trash.policy = OFF
        await a.runtime.trash.collect()
        assert await trashed(a) == []


@with_agents
async def test_prune_spares_a_marked_entry_and_the_user_can_delete_it(a: ContainerBed) -> None:
    await fill(a)
    for _ in range(2):
        await a.runtime.volumes.restore("db", pieces(member("g", b"2") + END), None)
    id = (await report(a)).entries[0].id
    await call_bed(a, pin_trash={"pin": [id]})
    await call_bed(a, remove_volumes={"set_aside": True})
    assert await trashed(a) == [("restore", {"f": "1"})]
    await call_bed(a, remove_trash={"ids": [id]})
    assert await trashed(a) == []


@with_agents
async def test_a_full_disk_takes_a_mark_or_says_so(a: ContainerBed) -> None:
    small_disk.mount(volumes_of(a), "8M", "tmpfs", "nr_inodes=64")
    first, second = await removed(a), await removed(a, "other")
    await fill(a)
    small_disk.fill(volumes_of(a))
    await call_bed(a, pin_trash={"pin": [first]})
    with pytest.raises(Unavailable, match="No space left"):
        await a.runtime.volumes.remove_as("db", 0, RemovalTerms(UNSENT_CAUSE, is_marked=True))
    assert files_in(data_of(a)) == {"f": "1"}
    with pytest.raises(OSError, match="No space left"):
        [(volumes_of(a) / f".{each}").touch() for each in range(64)]
    with pytest.raises(ResourceExhausted, match="free some space"):
        await call_bed(a, pin_trash={"pin": [second]})
    assert [each.is_pinned for each in (await report(a)).entries] == [True, False]
    await call_bed(a, pin_trash={"unpin": [first]})
    assert [each.is_pinned for each in (await report(a)).entries] == [False, False]


@pytest.mark.parametrize("policy", [OFF, TrashPolicy(high_percent=0)])
@with_agents
async def test_a_demoted_volume_with_a_pin_is_always_kept(a: ContainerBed, policy: TrashPolicy) -> None:
    a.runtime.trash.policy, made = policy, await fill(a)
    answer = await call_bed(a, demote_volume={"name": "db", "files_ns": 7, "pin": True})
    await a.runtime.trash.collect()
    (entry,) = answer.removed.trashed
    expected = ReportedTrash(entry.id, "db", "remove-old-copy", made.created_ns, entry.removed_ns, 7, True)
    assert await report(a) == TrashReport((expected,))


@with_agents
async def test_a_standby_becomes_one_entry_however_often_it_is_removed(
    a: ContainerBed, b: ContainerBed, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def remove(id: str = ID, *, pin: bool = True) -> list[str]:
        request = {"names": ["db"], "keep": True, "entry_id": id, "pin": pin}
        return [each.id for each in (await call_bed(b, remove_standbys=request)).removed.trashed]

    async def crash(id: str) -> None:
        with monkeypatch.context() as patch:
            patch.setattr(SnapshotFolders, "commit", Mock(side_effect=OSError("killed")))
            with pytest.raises(Unavailable, match="killed"):
                await remove(id, pin=False)
        await b.restart()

    assert await remove() == []
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    b.runtime.trash.policy = OFF
    assert await remove(pin=False) == [""]
    await make_pass(a, b)
    (held,) = await b.runtime.standbys.read(["db"])
    await b.restart()
    await crash(ID)
    assert [await remove(), await remove()] == [[ID], [ID]]
    assert [(e.id, e.files_ns, e.is_pinned) for e in (await report(b)).entries] == [
        (ID, held.equal_at_ns, True)
    ]
    assert await b.runtime.standbys.read(()) == []
    with pytest.raises(AlreadyExists):
        await call_bed(b, remove_standbys={"names": ["other"], "entry_id": ID})

    await make_pass(a, b)
    await crash(OTHER_ID)
    (data_of(a) / "f").write_text("2")
    await make_pass(a, b)
    b.runtime.trash.policy = OFF
    assert (await remove(OTHER_ID))[0] == OTHER_ID
    assert [files["f"] for _, files in await trashed(b)] == ["1", "1", "2"], (
        "later files are not taken for those"
    )


@with_agents
async def test_a_former_standby_has_its_moment_and_can_be_restored(a: ContainerBed, b: ContainerBed) -> None:
    moments = list[int]()
    for number in "123":
        await a.runtime.volumes.restore("db", pieces(member("f", number.encode()) + END), None)
        await make_pass(a, b)
        moments.append((await b.runtime.standbys.read(["db"]))[0].equal_at_ns)
        if number == "1":
            await call_bed(b, remove_standbys={"names": ["db"], "entry_id": ID, "pin": True})
    entries = (await report(b)).entries
    assert [(e.cause, e.files_ns) for e in entries] == [
        ("remove-standby", moments[0]),
        ("replace-standby", moments[1]),
    ]
    restored_ns = 0
    for entry, number in zip(entries, "12", strict=True):
        await call_bed(b, restore_trash={"id": entry.id, "name": "db"})
        (volume,) = (await b.runtime.volumes.report()).volumes
        assert volume.used
        assert volume.restored_ns > restored_ns
        restored_ns = volume.restored_ns
        await task(b, f"grep {number} /db/f && echo x > /db/new")
    assert await standby_files(b) == {"f": "3"}
    pin_standbys(volumes_of(b).parent, "leave")
    assert [(e.cause, e.files_ns, e.is_permanent, e.is_pinned) for e in (await report(b)).entries] == [
        ("trash-restore", 0, False, False),
        ("leave", moments[2], True, False),
    ]


@with_agents
async def test_bad_requests_are_refused(a: ContainerBed) -> None:
    for request in (
        {"pin_trash": {"pin": ["../x"]}},
        {"pin_trash": {"unpin": [""]}},
        {"remove_standbys": {"names": ["db"], "entry_id": "db"}},
        {"remove_standbys": {"names": ["db", "other"], "entry_id": ID}},
    ):
        with pytest.raises(InvalidArgument):
            await call_bed(a, **request)
    with pytest.raises(PermissionDenied, match="only the leader"):
        refuse_standby_call(NodeCallRequest(pin_trash={"unpin": [ID]}))
