"""Random writes, removals, restores, kills and full disks on a real file system.

After each step, every file that a task wrote is in a volume, in the trash, or gone for a reason that was stated.
"""

import asyncio
import os
import signal
import subprocess
import sys
from collections import Counter
from pathlib import Path
from random import Random

import pytest

from agent.volumes.stored_volumes import StoredVolumes
from covey.errors import CoveyError
from covey.trash.entries import TrashedFiles
from covey.trash.folders import TrashFolders, names_in
from tests.support.data.node_volumes import agent_volumes, archive, pieces, write
from tests.support.faults import interrupted_restore, small_disk

pytestmark = [pytest.mark.root, pytest.mark.timeout(600)]
STEPS = {
    "write": 6,
    "remove": 3,
    "restore": 3,
    "undo": 4,
    "no-keep": 1,
    "rm": 1,
    "collect": 1,
    "fill": 1,
    "kill": 3,
}
SIZE = 100_000


class Run:
    """`written` are the files that must still exist. Each has its name as its content."""

    def __init__(self, top: Path, seed: int) -> None:
        self.top, self.random = top, Random(seed)
        self.written = set[str]()
        self.in_entry = dict[int, set[str]]()
        self.is_full = False
        self.counts = Counter[str]()

    def live(self, name: str) -> set[str]:
        return set(names_in(self.top / "volumes" / name / "data"))

    def check(self) -> None:
        entries = TrashFolders(self.top).list()
        self.in_entry = {each.number: set(os.listdir(each.files)) for each in entries}
        folders = [*self.top.glob("volumes/[!.]*/data"), *(each.files for each in entries)]
        found = [file for folder in folders for file in folder.iterdir() if file.name in self.written]
        assert sorted(each.name for each in found) == sorted(self.written)
        assert all(each.read_bytes() == each.name.encode().ljust(SIZE) for each in found)
        assert not [
            each for each in entries if each.note.unwritten and self.in_entry[each.number] & self.written
        ]

    async def remove_copied(self, volumes: StoredVolumes) -> None:
        """A pinned entry is copied into another volume, and stays. Remove it then, so that each file exists once."""
        for entry in await volumes._trash.list():
            files = self.in_entry.get(entry.number, set()) & self.written
            if entry.note.stays and files and any(files <= self.live(name) for name in ("data", "other")):
                assert await volumes._trash.remove(entry)

    def evicted(self, entry: TrashedFiles, reason: str) -> None:
        assert self.is_full, reason
        self.counts["evictions"] += 1
        self.written -= self.in_entry[entry.number]

    def kill(self) -> None:
        """Let an agent die at a rename. Never on a full disk: the reasons that it states would die with it."""
        self.free()
        work = self.random.choice(["restore", "remove", *map(str, list(self.in_entry)[-2:])])
        (self.top / "steps").write_bytes(b"")
        step = self.random.randint(1, 2 if work == "remove" else 18)
        argv = [sys.executable, "-m", interrupted_restore.__name__, str(self.top), work, "kill", str(step)]
        code = subprocess.run(argv, check=False, timeout=120).returncode
        assert code in (0, -signal.SIGKILL)
        self.counts["killed"] += code != 0

    def free(self) -> None:
        if self.is_full:
            small_disk.empty(self.top / "volumes")
        self.is_full = False

    async def step(self, volumes: StoredVolumes, step: str, file: str) -> None:
        name, entries = self.random.choice(["data", "data", "other"]), await volumes._trash.list()
        had, uses = self.live(name), volumes.uses(name)
        if step == "write":
            await write(volumes, name, file, file.encode().ljust(SIZE))
            self.written.add(file)
        elif step == "remove" and had:
            if (await volumes.remove(name, uses)).deleted_because:
                assert self.is_full
                self.written -= had
        elif step in ("restore", "no-keep"):
            self.written -= had if step == "no-keep" else set()
            await volumes.restore(name, pieces(archive("backup", SIZE)), uses, keep=step == "restore")
        elif step == "undo" and entries:
            entry = self.random.choice(entries)
            await volumes.restore_trashed(name, entry.number, uses)
            assert self.live(name) == self.in_entry[entry.number]
        elif step == "rm" and entries:
            entry = self.random.choice(entries)
            assert await volumes._trash.remove(entry)
            self.written -= self.in_entry[entry.number]
        elif step == "collect":
            await volumes._trash.collect()
        elif step == "fill":
            small_disk.fill(self.top / "volumes")
            self.is_full = True

    async def play(self, length: int) -> None:
        steps = enumerate(self.random.choices(list(STEPS), list(STEPS.values()), k=length))
        while True:
            async with agent_volumes(self.top) as volumes:
                volumes._trash.on_evicted = self.evicted
                await self.remove_copied(volumes)
                self.check()
                assert await volumes.faults(["data", "other"]) == {}
                for number, step in steps:
                    print(number, step)
                    if step == "kill":
                        break
                    try:
                        await self.step(volumes, step, f"written{number}")
                    except (CoveyError, OSError) as error:
                        if not (self.is_full and "No space left" in str(error)):
                            raise
                        self.counts["no space"] += 1
                    await self.remove_copied(volumes)
                    self.check()
                else:
                    return
            self.kill()


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(each, marks=pytest.mark.campaign) for each in range(2, 12))]
)
def test_no_written_file_goes_without_a_reason(tmp_path: Path, seed: int) -> None:
    (tmp_path / "archive").write_bytes(archive("backup"))
    with small_disk.mounted(tmp_path / "volumes", "32m", "tmpfs" if seed % 2 else "ext4"):
        run = Run(tmp_path, seed)
        asyncio.run(run.play(50))
    print(run.counts)
