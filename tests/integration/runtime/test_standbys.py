"""Standby copies between two runtimes, on real Btrfs."""

import asyncio
import os
import struct
import subprocess
import sys
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from agent.runtime.oci import cgroups
from agent.volumes.io import subvolumes
from agent.volumes.io.snapshot_folders import pin_standbys
from agent.volumes.node_volumes import VolumeRecord
from agent.volumes.volume_errors import VolumeLost
from covey.errors import (
    AlreadyExists,
    Conflict,
    Corrupt,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Unavailable,
)
from covey.io import netns
from covey.model.specs import Mount
from covey.model.states import MountKind
from covey.v1 import standbys_pb2 as pb
from devcluster.images.oci_layout import LayerEntry
from tests.support.agents.container_bed import ContainerBed
from tests.support.data.send_streams import mkfile
from tests.support.data.standby_bed import (
    MB,
    btrfs_bed,
    data_of,
    demote,
    files_in,
    make_pass,
    pieces,
    promote,
    snapshots_of,
    standby_files,
    start,
    stream_of,
    take,
    task,
    trashed,
    volumes_of,
    with_agents,
    write,
)
from tests.support.faults.disk_images import place_for_disks, take_image
from tests.support.faults.small_disk import immutable, mounted, run
from tests.support.runs.leftovers import prefix
from tests.support.waiting import wait_until_async

pytestmark = pytest.mark.root
BOTH = ("db", "files")


async def archive_of(bed: ContainerBed, name: str = "db") -> bytes:
    return b"".join([piece async for piece in bed.runtime.volumes.back_up(name)])


def is_frozen(bed: ContainerBed, id: str) -> bool:
    return cgroups.is_frozen(bed.host.trees, f"{bed.cgroup}/{id}")


@with_agents
async def test_passes_send_only_what_has_changed(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "echo one > /db/f")
    write(data_of(a) / "large", 8)
    assert await make_pass(a, b) > 8 * MB
    (first,) = await b.runtime.standbys.read([])
    assert [await make_pass(a, b) for _ in range(2)] == [0, 0]
    (idle,) = await b.runtime.standbys.read([])
    assert (idle.snapshot_id, idle.equal_at_ns > first.equal_at_ns) == (first.snapshot_id, True)
    with (data_of(a) / "large").open("r+b") as file:  # in place, and not yet on the disk
        file.write(b"changed")
    assert 0 < await make_pass(a, b) < MB
    assert await standby_files(b) == files_in(data_of(a))
    assert snapshots_of(a) == snapshots_of(b) == [(await b.runtime.standbys.read([]))[0].snapshot_id]
    assert not (await b.runtime.volumes.report()).volumes
    await a.runtime.standbys.release(["db"], "")
    await b.runtime.standbys.release(["db"], "")  # as an old leader might
    assert (snapshots_of(a), await standby_files(b)) == ([], files_in(data_of(a)))
    await b.runtime.standbys.remove(["db"], keep=True)
    assert (snapshots_of(b), await trashed(b)) == ([], [("remove-standby", files_in(data_of(a)))])


@with_agents
async def test_switches_go_back_and_forth_by_differences(a: ContainerBed, b: ContainerBed) -> None:
    await a.runtime.volumes.create(VolumeRecord("db", {"tier": "db"}))
    write(data_of(a) / "large", 8)
    await task(a, "true")
    await make_pass(a, b)
    for number, (old, new) in enumerate([(a, b), (b, a), (a, b)]):
        before = files_in(data_of(old))
        await promote(new)
        await promote(new)
        assert (files_in(data_of(new)), await standby_files(new)) == (before, before)
        assert [each.labels for each in await new.runtime.volumes.list()] == [{"tier": "db"}]
        await task(new, f"echo {number} > /db/f")
        run("cp", "--reflink=always", data_of(new) / "large", data_of(new) / f"clone{number}")
        await demote(old)
        assert (await old.runtime.volumes.list(), (await trashed(old))[-1]) == (
            [],
            ("remove-old-copy", before),
        )
        assert await make_pass(new, old) < MB
        assert await standby_files(old) == files_in(data_of(new))
        assert snapshots_of(new) == snapshots_of(old)


@with_agents
async def test_no_call_loses_what_a_task_has_written(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "echo sent > /db/f")
    with pytest.raises(NotFound):
        await promote(b)
    await make_pass(a, b)
    for wanted in ({"snapshot_id": "0" * 24}, {"not_before_ns": 2**62}):
        with pytest.raises(Conflict):
            await promote(b, **wanted)
    await promote(b)
    await demote(b, only_promoted=True)
    assert (await b.runtime.volumes.list(), await trashed(b), await standby_files(b)) == (
        [],
        [],
        {"f": "sent"},
    )

    await task(a, "echo unsent > /db/f")
    await promote(b)
    await task(b, "echo new > /db/f")
    for call in (promote(b), demote(b, only_promoted=True)):
        with pytest.raises(AlreadyExists):
            await call
    await make_pass(a, b)  # of a leader that has missed the switch
    assert files_in(data_of(b)) == {"f": "new"}

    await demote(a, unsent=True)
    (entry,) = await a.runtime.trash.list()
    assert entry.note.pinned
    before = await trashed(a)
    await a.runtime.volumes.restore_trashed("other", entry.number, 0)
    assert (files_in(data_of(a, "other")), await trashed(a)) == ({"f": "unsent"}, before)


@with_agents
async def test_volumes_are_committed_together_and_only_over_what_was_read(
    a: ContainerBed, b: ContainerBed
) -> None:
    await task(a, "echo 1 | tee /db/f /files/f", BOTH)
    await make_pass(a, b, BOTH)
    expected = {each.name: each.snapshot_id for each in await b.runtime.standbys.read(BOTH)}
    await task(a, "echo 2 | tee /db/f /files/f", BOTH)
    taken = await take(a, b, BOTH)
    commit = pb.CommitStandbys(snapshot_id=taken.id, expected=expected, images=["app:1"])
    for volume in taken.volumes:
        with pytest.raises(NotFound):
            await b.runtime.standbys.commit(commit)
        await b.runtime.standbys.receive(volume, pieces(await stream_of(a, volume)))
    with pytest.raises(Conflict):
        await b.runtime.standbys.commit(
            pb.CommitStandbys(snapshot_id=taken.id, expected={**expected, "files": ""})
        )
    assert [await standby_files(b, each) for each in BOTH] == [{"f": "1"}] * 2
    for _ in range(2):
        await b.runtime.standbys.commit(commit)
    await b.restart()
    assert b.runtime.standbys.images() == {"app:1"}
    assert [await standby_files(b, each) for each in BOTH] == [{"f": "2"}] * 2


@with_agents
async def test_a_task_with_several_volumes_is_copied_as_of_one_moment(
    a: ContainerBed, b: ContainerBed
) -> None:
    id = await start(a, "while true; do echo x >> /db/f; echo x >> /files/f; done", BOTH)
    await wait_until_async("the first writes", (data_of(a, "files") / "f").exists)
    for is_paused in (False, False, True):
        await a.runtime.set_paused(id, paused=is_paused)
        taken = await take(a, b, BOTH)
        first, second = ((volumes_of(a) / ".standby" / n / taken.id / "data/f").stat().st_size for n in BOTH)
        assert (first - second in (0, 2), is_frozen(a, id)) == (True, is_paused)
    await a.restart()
    assert is_frozen(a, id)
    await a.runtime.remove(id)


@with_agents
async def test_no_command_fails_because_a_freeze_begins_while_it_starts(a: ContainerBed) -> None:
    id = await start(a, "sleep 600", BOTH)
    for delay_ms in range(0, 20, 4):
        command = asyncio.create_task(a.runtime.exec(id, ["true"], 60))
        await asyncio.sleep(delay_ms / 1000)
        async with a.runtime.volumes.holders.frozen(BOTH, 2, 60):
            await asyncio.wait([command], timeout=0.2)
        assert ((await command).code, command.result().reason) == (0, "")
    await a.runtime.remove(id)


_KILLED_WHILE_FROZEN = """
import asyncio, os, sys
from pathlib import Path
from agent.runtime.oci.oci_runtime import OciRuntime
async def main():
    runtime = OciRuntime(Path(sys.argv[1], "state"), Path(sys.argv[1], "run"), sys.argv[2])
    await runtime.open()
    async with runtime.volumes.holders.frozen(["db", "files"], 2, 600):
        os.kill(os.getpid(), 9)
asyncio.run(main())
"""


@with_agents
async def test_a_task_that_keeps_starting_programs_can_be_frozen(a: ContainerBed) -> None:
    """With cgroup v1, about one request in fifty misses such a task."""
    id = await start(a, "while :; do /bin/true; done", BOTH)
    for _ in range(150):
        async with a.runtime.volumes.holders.frozen(BOTH, 2, 10):
            assert is_frozen(a, id)
    await a.runtime.remove(id)


_EXEC_WITH_THREADS = """
import _thread, os, sys, time
for _ in range(200):
    _thread.start_new_thread(time.sleep, (600,))
os.execv(sys.executable, sys.orig_argv)
"""


@with_agents
async def test_a_task_whose_threads_end_in_an_exec_can_be_frozen(a: ContainerBed) -> None:
    """As runc's do, at the start of each container and command. With cgroup v1, such a freeze can get stuck."""
    id = await start(a, "sleep 600", BOTH)
    switch, _ = cgroups.freeze_switch(a.host.trees, f"{a.cgroup}/{id}", frozen=True)
    process = await asyncio.create_subprocess_exec(sys.executable, "-ISc", _EXEC_WITH_THREADS)
    try:
        switch.with_name("cgroup.procs").write_text(str(process.pid))
        for _ in range(150):
            await asyncio.sleep(0.005)
            async with a.runtime.volumes.holders.frozen(BOTH, 2, 60):
                assert is_frozen(a, id)
    finally:
        process.kill()
        await process.wait()
    await a.runtime.remove(id)


@with_agents
async def test_a_frozen_task_goes_on_if_the_agent_hangs_or_dies(a: ContainerBed) -> None:
    async def hang() -> None:
        async with a.runtime.volumes.holders.frozen(BOTH, 2, 2):
            commands.append(asyncio.create_task(a.runtime.exec(id, ["true"], 30)))
            await wait_until_async("the task to be thawed", lambda: not is_frozen(a, id))

    id, commands = await start(a, "sleep 600", BOTH), []
    with pytest.raises(Unavailable, match="frozen for only 2 s"):
        await hang()
    assert (await commands[0]).code == 0
    await a.stop_agent()
    argv = [sys.executable, "-c", _KILLED_WHILE_FROZEN, a.directory, a.cgroup]
    assert (await asyncio.to_thread(subprocess.run, argv, timeout=120)).returncode == -9
    await wait_until_async("the task to be thawed", lambda: not is_frozen(a, id))
    await a.start_agent()
    await a.runtime.remove(id)


@with_agents
async def test_a_volume_becomes_a_subvolume_only_while_no_task_has_it(
    a: ContainerBed, b: ContainerBed
) -> None:
    script = "cd /db; echo 1 > f; ln f g; ln -s f l; mkfifo p; chown 7:8 . f; chmod 2750 .; chmod 4711 f"
    await task(a, script, has_standby=False)
    os.setxattr(data_of(a) / "f", "user.a", b"b")
    before, id = await archive_of(a), await start(a, "sleep 600", has_standby=False)
    await task(a, "true")
    assert (await take(a, b)).needs_restart == ["db"]
    await a.runtime.remove(id)
    bind = (Mount(MountKind.BIND, str(data_of(a)), "/bound"),)
    await a.runtime.create(a.container("binds", "true", mounts=bind))
    assert (await take(a, b)).needs_restart == ["db"]
    await a.runtime.remove("binds")
    assert not subvolumes.is_subvolume(data_of(a))
    await asyncio.gather(*(task(a, "true", has_standby=False) for _ in range(2)))
    assert subvolumes.is_subvolume(data_of(a))
    await wait_until_async("the old directory to go", lambda: not list(volumes_of(a).glob(".new-*")))
    await a.restart()
    assert (await a.runtime.volumes.faults(["db"]), await archive_of(a)) == ({}, before)
    await make_pass(a, b)
    await promote(b)
    assert await archive_of(b) == before


@with_agents
async def test_subvolumes_get_the_files_of_the_image(a: ContainerBed) -> None:
    a.add_layer(*(LayerEntry(f"{each}/f", data=b"image") for each in BOTH))
    await a.runtime.volumes.create(VolumeRecord("db"))
    await task(a, "true", BOTH)
    for name in BOTH:
        assert (subvolumes.is_subvolume(data_of(a, name)), files_in(data_of(a, name))) == (
            True,
            {"f": "image"},
        )


@with_agents
async def test_restores_reverts_and_the_trash_work_on_subvolumes(a: ContainerBed, b: ContainerBed) -> None:
    volumes = a.runtime.volumes
    await task(a, "echo old > /db/old")
    backup = await archive_of(a)
    await task(a, "rm /db/old; echo new > /db/new")
    await make_pass(a, b)
    id = await start(a, "sleep 600")
    await volumes.restore("db", pieces(backup), None)
    assert (await a.runtime.exec(id, ["test", "-e", "/db/old", "-a", "!", "-e", "/db/new"], 30)).code == 0
    await a.runtime.remove(id)
    assert not (await take(a, b)).volumes[0].parent_id
    assert await standby_files(b) == {"new": "new"}
    await make_pass(a, b)
    assert (await standby_files(b), await trashed(b)) == (
        {"old": "old"},
        [("replace-standby", {"new": "new"})],
    )

    with immutable(data_of(a) / "old"), pytest.raises(InvalidArgument, match="was not changed"):
        await volumes.revert("db", (await volumes.set_aside(["db"]))[0].id, None)
    assert files_in(data_of(a)) == {"old": "old"}
    await volumes.revert("db", (await volumes.set_aside(["db"]))[0].id, None)
    assert (files_in(data_of(a)), await trashed(a)) == ({"new": "new"}, [("revert", {"old": "old"})])
    assert (await volumes.sizes(["db"]))["db"] > 0
    removed = await volumes.remove("db", volumes.uses("db"))
    await volumes.restore_trashed("db", removed.entry.number, volumes.uses("db"))
    await make_pass(a, b)
    assert await standby_files(b) == {"new": "new"}
    for entry in await b.runtime.trash.list(sizes=True):
        assert entry.bytes > 0
        assert await b.runtime.trash.remove(entry)
    assert not os.listdir(volumes_of(b) / ".trash")


@with_agents
async def test_no_snapshot_is_taken_that_would_lack_data(
    a: ContainerBed, b: ContainerBed, bed: ContainerBed
) -> None:
    with pytest.raises(FailedPrecondition, match="not on Btrfs"):
        await take(bed, b)
    await task(bed, "touch /db/f")
    with pytest.raises(NotFound):
        await take(a, b)
    with pytest.raises(InvalidArgument):
        await stream_of(a, pb.SnapshotVolume(name="db", snapshot_id="../../db"))
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    subvolumes.create(inner := data_of(a) / "inner")
    with pytest.raises(FailedPrecondition, match="subvolumes inside"):
        await take(a, b)
    inner.rmdir()
    with mounted(inner, "1m"), pytest.raises(FailedPrecondition, match="another file system"):
        await take(a, b)
    subvolumes.destroy(data_of(a))
    with pytest.raises(VolumeLost):
        await take(a, b)
    assert await standby_files(b) == {"f": "1"}
    await task(a, "true", starts_empty=True)
    await make_pass(a, b)
    assert (await standby_files(b), await trashed(b)) == ({}, [("replace-standby", {"f": "1"})])


def commands_of(stream: bytes) -> list[int]:
    """Where each command of a stream begins."""
    found = [17]
    while (end := found[-1] + 10 + struct.unpack_from("<I", stream, found[-1])[0]) < len(stream):
        found.append(end)
    return found


@with_agents
async def test_a_bad_stream_leaves_the_standby_as_it_is(a: ContainerBed, b: ContainerBed) -> None:
    async def cut_off() -> AsyncIterator[bytes]:
        yield stream
        raise Unavailable("the caller has hung up")

    async def killed() -> AsyncIterator[bytes]:
        yield stream[:MB]
        (process,) = b.runtime.standbys._streams._running
        os.kill(process.pid, 9)
        yield stream[MB:]

    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    before = snapshots_of(b)
    write(data_of(a) / "large", 2)
    (volume,) = (await take(a, b)).volumes
    stream = await stream_of(a, volume)
    starts = commands_of(stream)
    cut = [stream[:at] for at in (0, 17, starts[1], starts[9], starts[9] + 3, starts[-1])]
    for bad in (*cut, stream[:MB] + bytes(9) + stream[MB + 9 :], os.urandom(MB), stream * 2):
        with pytest.raises(Corrupt):
            await b.runtime.standbys.receive(volume, pieces(bad))
    for path in (b"../../../escaped", os.fsencode(volumes_of(b) / "escaped")):
        with pytest.raises(Corrupt):
            await b.runtime.standbys.receive(
                volume, pieces(stream[: starts[1]] + mkfile(path) + stream[starts[-1] :])
            )
    assert not list(volumes_of(b).rglob("escaped"))
    for failing in (cut_off, killed):
        with pytest.raises(Unavailable):
            await b.runtime.standbys.receive(volume, failing())
    assert (snapshots_of(b), await standby_files(b)) == (before, {"f": "1"})
    await make_pass(a, b)
    assert await standby_files(b) == files_in(data_of(a))


@with_agents
async def test_a_difference_that_cannot_be_made_asks_for_a_whole_copy(
    a: ContainerBed, b: ContainerBed
) -> None:
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    write(data_of(a) / "large", 1)
    (volume,) = (await take(a, b)).volumes
    run("btrfs", "property", "set", volumes_of(a) / ".standby/db" / volume.parent_id / "data", "ro", "false")
    with pytest.raises(Corrupt):
        await stream_of(a, volume)
    volume.parent_id = ""
    await b.runtime.standbys.receive(volume, a.runtime.standbys.send(volume))


@pytest.mark.campaign
def test_a_power_loss_at_any_step_leaves_a_complete_standby(a: ContainerBed, tmp_path: Path) -> None:
    def cut_power(*allowed: dict[str, str]) -> None:
        image = tmp_path / f"cut{len(cuts)}.img"
        run("cp", "--sparse=always", take_image(below / "b.img", image.name), image)
        cuts.append((image, allowed))

    async def interrupted(stream: bytes, old: dict[str, str]) -> AsyncIterator[bytes]:
        for number in range(3):
            yield stream[len(stream) * number // 3 : len(stream) * (number + 1) // 3]
            if number == 1:
                subvolumes.flush(volumes_of(b))  # as the kernel does by itself
            cut_power(old)

    async def copy() -> None:
        await task(a, "echo 1 > /db/f")
        write(data_of(a) / "large", 10)
        await make_pass(a, b)
        cut_power(old := files_in(data_of(a)))
        write(data_of(a) / "large", 20)
        (volume,) = (await take(a, b)).volumes
        await b.runtime.standbys.receive(volume, interrupted(await stream_of(a, volume), old))
        cut_power(old)
        commit = pb.CommitStandbys(snapshot_id=volume.snapshot_id, expected={"db": volume.parent_id})
        await b.runtime.standbys.commit(commit)
        cut_power(files_in(data_of(a)))

    async def check(booted: ContainerBed, allowed: tuple[dict[str, str], ...]) -> None:
        await promote(booted)
        assert files_in(data_of(booted)) in allowed
        await make_pass(a, booted)
        assert (await standby_files(booted), len(snapshots_of(booted))) == (files_in(data_of(a)), 1)

    cuts = list[tuple[Path, tuple[dict[str, str], ...]]]()
    with (
        place_for_disks(tmp_path / "below", "2G") as below,
        btrfs_bed(tmp_path / "b", f"{prefix()}sb", below / "b.img") as b,
    ):
        with_agents(lambda **_: copy())(a=a, b=b)
    # Each copy has the UUID of the original, so only one is mounted at a time. The first has the newest snapshot.
    for image, allowed in [cuts[-2], *cuts[:-2], cuts[-1]]:
        with btrfs_bed(tmp_path / "c", f"{prefix()}sc", image) as booted:
            a.runtime = a.new_runtime()
            with_agents(lambda a, b, allowed: check(b, allowed))(a=a, b=booted, allowed=allowed)


@with_agents
async def test_a_user_namespace_keeps_its_owners_over_a_switch(
    a: ContainerBed, b: ContainerBed, tmp_path: Path
) -> None:
    netns.create(path := tmp_path / "netns", user_namespace=True)
    try:
        await task(a, "touch /db/f && chown 7:8 /db/f", userns_mode="private", netns=str(path))
        await make_pass(a, b)
        await promote(b)
        await task(
            b, "test $(stat -c %u:%g /db/f) = 7:8 && touch /db/g", userns_mode="private", netns=str(path)
        )
    finally:
        netns.delete(path)


@with_agents
async def test_a_node_that_leaves_keeps_its_standbys_in_the_trash(a: ContainerBed, b: ContainerBed) -> None:
    await task(a, "echo 1 > /db/f")
    await make_pass(a, b)
    for each in (a, b, b):
        pin_standbys(each.directory / "state", "leave")
        assert not (volumes_of(each) / ".standby").exists()
    assert (await trashed(a), await trashed(b)) == ([], [("leave", {"f": "1"})])


_KILLED_WHILE_COPYING = """
import asyncio, sys
from pathlib import Path
from agent.runtime.oci.oci_runtime import OciRuntime
async def main():
    runtime = OciRuntime(Path(sys.argv[1], "state"), Path(sys.argv[1], "run"), sys.argv[2])
    await runtime.open()
    await runtime.volumes.make_subvolume("db")
    await runtime.volumes.revert("db", (await runtime.volumes.set_aside(["db"]))[0].id, None)
asyncio.run(main())
"""


@pytest.mark.campaign
@pytest.mark.parametrize("whom", ["agent", "all"])
@pytest.mark.parametrize("copied_to", [".new-*/old*", "db/restore/old/old*", "db/data/new*"])
@with_agents
async def test_a_kill_during_a_conversion_or_an_exchange_loses_no_file(
    a: ContainerBed, copied_to: str, whom: str
) -> None:
    def fill(word: str) -> dict[str, str]:
        for number in range(3000):
            (data_of(a) / f"{word}{number}").write_text(word)
        return files_in(data_of(a))

    def kill() -> None:
        with subprocess.Popen([sys.executable, "-c", _KILLED_WHILE_COPYING, a.directory, a.cgroup]) as agent:
            while not any(volumes_of(a).glob(copied_to)):
                assert agent.poll() is None
            children = Path(f"/proc/{agent.pid}/task/{agent.pid}/children").read_text().split()
            for pid in [agent.pid, *(map(int, children) if whom == "all" else ())]:
                os.kill(pid, 9)

    await task(a, "true", has_standby=False)
    empty, new = await archive_of(a), fill("new")
    await a.runtime.volumes.restore("db", pieces(empty), None)
    old = fill("old")
    await a.stop_agent()
    await asyncio.to_thread(kill)
    await a.start_agent()
    has, kept = (old, ("restore", new)) if copied_to.startswith(".new") else (new, ("revert", old))
    assert (files_in(data_of(a)), await trashed(a)) == (has, [kept])
    assert not await a.runtime.volumes.faults(["db"])


@with_agents
async def test_a_promotion_is_answered_before_the_later_ones_are_made(
    a: ContainerBed, b: ContainerBed
) -> None:
    names = [f"v{number}" for number in range(6)]
    await task(a, "true", names)
    await make_pass(a, b, names)

    async def made_at_its_answer(name: str) -> int:
        await promote(b, [name])
        return sum(data_of(b, each).exists() for each in names)

    assert min(await asyncio.gather(*map(made_at_its_answer, names))) <= 2
