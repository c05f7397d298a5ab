"""Implements `KeptFiles`: a directory `STATE/kept/OWNER` with the writable layer, the logs, and `kept.json`.

A container that borrows the files has a link `kept` in its bundle, so removing a bundle never costs any. Releases up to
0.4.0 had layer and anonymous volumes in the bundle. Such a container is the `donor`: its files are moved here once it
has ended, and at the latest before it is removed or the next one is created.
"""

import asyncio
import errno
import logging
import time
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from agent.runtime.oci.bundle import Bundle, ContainerNotes
from agent.runtime.oci.container_handle import ContainerHandle
from agent.runtime.runtime import Container, ContainerFacts, ContainerRun, FileChange, KeptContainer, Owner
from agent.volumes.io.trash import Trash
from agent.volumes.node_trash import Disposal
from agent.volumes.node_volumes import NodeVolumes, VolumeRecord
from covey import limits
from covey.errors import NotFound, Unavailable
from covey.io.files import sync_directory, write_atomic
from covey.io.process import run
from covey.io.trees import remove_tree
from covey.model.one_offs import anonymous_volume_name
from covey.model.volumes import ANONYMOUS_LABEL
from covey.trash.entries import TrashKind, TrashNote
from covey.trash.folders import CONTAINER, FILES, TRASH, future_id, names_in

from .container_facts import (
    StoredSpecification,
    facts_of,
    read_facts,
    read_notes,
    read_specification,
    with_sizes,
)
from .container_files import files_of_kept, files_of_running
from .kept_logs import keep_log, kept_logs
from .layer_changes import has_written_files, layer_changes

_log = logging.getLogger(__name__)
_FILE = "kept.json"
_COPY_TIMEOUT_S = 3_600.0


class _KeptRecord(Struct, frozen=True):
    """What is stored of an owner. `specification` and `notes` are of its newest container."""

    container: KeptContainer
    specification: StoredSpecification = StoredSpecification()
    notes: ContainerNotes = ContainerNotes()
    donor: str = ""


class KeptStore:
    """The kept files of one node. `handles` are the runtime's containers, which it tells of each step."""

    def __init__(
        self, directory: Path, handles: Mapping[str, ContainerHandle], volumes: NodeVolumes, trash: Trash
    ) -> None:
        self._directory = directory
        self._handles = handles
        self._volumes = volumes
        self._trash = trash
        self.epoch = 0
        self._records = dict[str, _KeptRecord]()
        self.containers = dict[str, KeptContainer]()
        # By owner: who writes its files, who moves files and logs here, and who writes its record.
        self._writing, self._moving, self._saving = (
            defaultdict[str, asyncio.Lock](asyncio.Lock) for _ in range(3)
        )

    async def open(self) -> None:
        """Read the records. Files whose record is missing or damaged are kept all the same."""
        self._directory.mkdir(exist_ok=True, mode=0o700)
        for each in sorted(self._directory.iterdir()):
            if each.name.startswith("."):
                if each.name != TRASH:
                    await self._trash.delete_hidden(each)
                continue
            try:
                self._put(msgspec.json.decode((each / _FILE).read_bytes(), type=_KeptRecord))
            except (OSError, msgspec.DecodeError) as error:
                _log.warning("%s cannot be read; the next start writes it again: %s", each / _FILE, error)
                self._put(_KeptRecord(KeptContainer(Owner(each.name), each.stat().st_mtime_ns)))

    def _put(self, record: _KeptRecord) -> None:
        id = record.container.owner.id
        self._records[id], self.containers[id] = record, record.container

    async def _save(self, record: _KeptRecord) -> None:
        id = record.container.owner.id
        self._put(record)
        async with self._saving[id]:
            await asyncio.to_thread(_write, self._directory / id, self._records[id])

    def _get(self, owner_id: str) -> _KeptRecord:
        if (record := self._records.get(owner_id)) is None:
            raise NotFound(f"container {owner_id} has no files on this node")
        return record

    def _handles_of(self, owner_id: str) -> list[ContainerHandle]:
        return [each for each in list(self._handles.values()) if each.owner_id == owner_id]

    def _live(self, owner_id: str) -> ContainerHandle | None:
        return next((each for each in self._handles_of(owner_id) if not each.has_ended), None)

    def _upper(self, record: _KeptRecord) -> Path:
        donor = self._handles.get(record.donor)
        return (donor.bundle if donor else Bundle(self._directory / record.container.owner.id)).upper

    # --- the steps of a container ---

    @asynccontextmanager
    async def lending(self, container: Container) -> AsyncIterator[Bundle | None]:
        """Yield where the files of a container's owner are, while that is created. None if it has no owner."""
        if (owner := container.owner) is None:
            yield None
            return
        async with self.exclusive(owner.id):
            if (other := self._live(owner.id)) is not None and other.record.id != container.id:
                raise Unavailable(f"container {other.record.id} is still using the files")
            if owner.id not in self._records:
                new = KeptContainer(owner, time.time_ns(), name=container.service, epoch=self.epoch)
                await self._save(_KeptRecord(new))
            yield Bundle(self._directory / owner.id)

    async def note_prepared(self, container: Container, bundle: Bundle, volumes: tuple[str, ...]) -> None:
        """Save what people see of a container, and what is needed to open its files without it."""
        if (owner := container.owner) is None:
            return
        specification, notes = await asyncio.to_thread(
            lambda: (read_specification(bundle), read_notes(bundle))
        )
        anonymous = (
            m.source for m in container.mounts if m.source == anonymous_volume_name(owner.id, m.target)
        )
        kept = replace(self.containers[owner.id], owner=owner, volumes=volumes, anonymous=tuple(anonymous))
        await self._save(_KeptRecord(kept, specification, notes))

    async def note_assigned(self, owner_id: str, name: str, epoch: int) -> None:
        """See `KeptFiles.note_assigned`."""
        record = self._get(owner_id)
        if (kept := replace(record.container, name=name, epoch=epoch)) != record.container:
            await self._save(replace(record, container=kept))

    async def note_started(self, handle: ContainerHandle) -> None:
        """Save that a container is about to be started."""
        if handle.owner_id in self._records:
            last = self.containers[handle.owner_id].last_run
            begun = ContainerRun(handle.record.id, time.time_ns(), last.finished_ns if last else 0)
            await self._save_run(handle.owner_id, begun)

    async def _save_run(self, owner_id: str, last: ContainerRun) -> None:
        record = self._records[owner_id]
        await self._save(replace(record, container=replace(record.container, last_run=last)))

    async def note_ended(self, handle: ContainerHandle) -> None:
        """Keep the exit, the log and the files of a container that has ended and is unmounted. Safe to repeat."""
        id, bundle = handle.owner_id, handle.bundle
        if id not in self._records:
            return
        last = self.containers[id].last_run
        if last is not None and last.container_id == bundle.id and last.exit is None:
            facts = (await asyncio.to_thread(read_facts, [bundle])).get(bundle.id, ContainerFacts())
            finished_ns = max(facts.finished_ns or time.time_ns(), last.started_ns)
            await self._save_run(id, replace(last, finished_ns=finished_ns, exit=handle.observed().exit))
        async with self._moving[id]:
            await asyncio.to_thread(keep_log, self._directory / id / "logs", bundle, handle.record)
        await self.take_from_donor(handle)

    # --- containers of earlier releases ---

    async def adopt(self, container_ids: Sequence[str], owner: Owner) -> None:
        """See `KeptFiles.adopt`."""
        handles = [self._handles[id] for id in container_ids if not self._handles[id].owner_id]
        for handle in handles:
            handle.owner_id = owner.id
        facts = await asyncio.to_thread(read_facts, [each.bundle for each in handles])
        if facts and container_ids[-1] in facts:
            await self._trash_older(owner.id, facts[container_ids[-1]].created_ns)
        if facts and not (self._directory / owner.id / "upper").exists():
            donor = self._handles[max(facts, key=container_ids.index)]
            runs = [ContainerRun(id, each.started_ns) for id, each in facts.items() if each.started_ns]
            created_ns = min(each.created_ns for each in facts.values())
            kept = KeptContainer(
                owner, created_ns, donor.record.volumes or (), last_run=runs[-1] if runs else None
            )
            await self._save(
                _KeptRecord(kept, read_specification(donor.bundle), read_notes(donor.bundle), donor.record.id)
            )
        for handle in handles:
            handle.bundle.kept.symlink_to(self._directory / owner.id)
        for handle in handles:
            if handle.has_ended:
                await handle.wait_unmounted()
                await self.note_ended(handle)

    async def _trash_older(self, owner_id: str, created_ns: int) -> None:
        """Make room for the files of a container that was created while the node was back at an earlier release."""
        upper = Bundle(self._directory / owner_id).upper
        if not upper.exists():
            return
        kept = self.containers[owner_id]
        if kept.last_run is not None and created_ns <= kept.last_run.started_ns:
            return
        _log.warning(
            "an earlier release has recreated container %s; its older files go to the trash", owner_id
        )
        note = TrashNote(TrashKind.CONTAINER, kept.name or owner_id, "downgrade", pinned=True)
        for name in kept.anonymous:
            if names_in(data := await self._anonymous_volume(name)):
                of_volume = replace(note, kind=TrashKind.ANONYMOUS, name=name)
                await asyncio.to_thread(self._trash.offer, data, FILES, of_volume)
            data.mkdir(exist_ok=True)
            await self._volumes.note_replaced(name)
        # Last, so that an agent that is killed before this begins again.
        await asyncio.to_thread(self._trash.offer, upper, FILES, note)

    async def _anonymous_volume(self, name: str) -> Path:
        return self._volumes.mountpoint(await self._volumes.create(VolumeRecord(name, {ANONYMOUS_LABEL: ""})))

    async def take_from_donor(self, handle: ContainerHandle) -> None:
        """Move the layer and the anonymous volumes of an ended container here, if it is the donor. Safe to repeat."""
        id, bundle = handle.owner_id, handle.bundle
        if id not in self._records:
            return
        async with self._moving[id]:
            if self._records[id].donor != bundle.id:
                return
            mounts, names = list(self._records[id].specification.mounts), list[str]()
            for number, mount in enumerate(mounts):
                if Path(mount.source).is_relative_to(bundle.directory / "volumes"):
                    names.append(anonymous_volume_name(id, mount.destination))
                    data = await self._anonymous_volume(names[-1])
                    await _move(Path(mount.source), data)
                    await self._volumes.note_replaced(names[-1])
                    mounts[number] = replace(mount, source=str(data))
            await _move(bundle.upper, Bundle(self._directory / id).upper)
            record = self._records[id]
            kept = replace(
                record.container, volumes=(*record.container.volumes, *names), anonymous=tuple(names)
            )
            await self._save(
                _KeptRecord(kept, replace(record.specification, mounts=tuple(mounts)), record.notes)
            )

    # --- what people ask for ---

    async def describe(
        self, owner_ids: Sequence[str], *, sizes: bool = False
    ) -> Mapping[str, ContainerFacts]:
        """See `KeptFiles.describe`."""
        found = {id: self._facts(self._get(id)) for id in owner_ids}
        return await with_sizes(found, {id: self._upper(self._get(id)) for id in found}) if sizes else found

    def _facts(self, record: _KeptRecord) -> ContainerFacts:
        last = record.container.last_run or ContainerRun("", 0)
        return replace(
            facts_of(record.specification, record.notes),
            created_ns=record.container.created_ns,
            started_ns=last.started_ns,
            finished_ns=last.finished_ns,
        )

    def logs(self, owner_id: str) -> Mapping[str, Path]:
        """See `KeptFiles.logs`."""
        found, last = kept_logs(self._directory / owner_id / "logs"), self._get(owner_id).container.last_run
        if last is not None and (handle := self._handles.get(last.container_id)) is not None:
            found.setdefault(last.container_id, handle.bundle.log)
        return found

    @asynccontextmanager
    async def exclusive(self, owner_id: str) -> AsyncIterator[None]:
        """See `KeptFiles.exclusive`."""
        lock = self._writing[owner_id]
        try:
            async with asyncio.timeout(limits.one_off_files_wait_s):
                await lock.acquire()
        except TimeoutError:
            raise Unavailable(
                f"files are still being copied into container {owner_id}; try again after that"
            ) from None
        try:
            for handle in self._handles_of(owner_id):
                if handle.has_ended:
                    await handle.wait_unmounted()
                    await self.take_from_donor(handle)
            yield
        finally:
            lock.release()

    def open_files(self, owner_id: str, *, writable: bool = False) -> AbstractContextManager[int]:
        """See `KeptFiles.open_files`."""
        if (handle := self._live(owner_id)) is not None:
            return files_of_running(handle.record.pid)
        record = self._get(owner_id)
        files = Bundle(self._upper(record).parent)
        return files_of_kept(files, record.notes.layers, record.specification, writable=writable)

    def writable_layer(self, owner_id: str) -> Path:
        """See `KeptFiles.writable_layer`."""
        return self._upper(self._get(owner_id))

    async def changes(self, owner_id: str) -> Sequence[FileChange]:
        """See `KeptFiles.changes`."""
        record = self._get(owner_id)
        return await asyncio.to_thread(layer_changes, self._upper(record), record.notes.layers)

    async def preview_removal(self, owner_id: str, *, volumes: bool) -> Sequence[Disposal]:
        """See `KeptFiles.preview_removal`."""
        record, found = self._get(owner_id), list[Disposal | None]()
        if (note := await asyncio.to_thread(self._trash_note, record)) is not None:
            found.append(
                Disposal(note, await asyncio.to_thread(self._trash.refusal, self._directory / owner_id, note))
            )
        if volumes and not record.container.owner.is_temporary:
            found += [await self._volumes.preview_removal(name) for name in record.container.anonymous]
        return [each for each in found if each is not None]

    def _trash_note(self, record: _KeptRecord) -> TrashNote | None:
        """Describe an owner's files for the trash; None if they are deleted at once. It blocks."""
        kept = record.container
        name, targets = kept.name or kept.owner.id, [each.destination for each in record.specification.mounts]
        if kept.owner.is_temporary:
            return None
        if kept.epoch != self.epoch:
            return TrashNote(
                TrashKind.CONTAINER, name, "cluster-restore" if kept.epoch else "unknown", pinned=True
            )
        has_files = has_written_files(self._upper(record), targets)
        id = future_id(self._directory / kept.owner.id)
        return TrashNote(TrashKind.CONTAINER, name, "remove", name, id=id) if has_files else None

    async def discard(self, owner_id: str, gone: Callable[[str], None]) -> None:
        """See `KeptFiles.discard`. If it fails, the next agent finds the files and tries again."""
        async with self._saving[owner_id]:  # an owner that returns meanwhile waits, and gets a new directory
            if self._handles_of(owner_id):
                return
            record, folder = self._get(owner_id), self._directory / owner_id
            for by_owner in (self._records, self.containers, self._writing, self._moving):
                by_owner.pop(owner_id, None)
            gone(owner_id)
            if folder.exists():  # not if the disk was full at its creation
                await asyncio.to_thread(
                    lambda: self._trash.discard(folder, CONTAINER, self._trash_note(record))
                )
        if owner_id not in self._records:
            del self._saving[owner_id]


def _write(directory: Path, record: _KeptRecord) -> None:
    if not directory.exists():
        directory.mkdir(mode=0o700)
        sync_directory(directory.parent)
    write_atomic(directory / _FILE, msgspec.json.encode(record))


async def _move(source: Path, target: Path) -> None:
    """Put a directory in the place of one that is empty or missing. To another file system it is copied."""
    if not await asyncio.to_thread(_is_to_be_moved, source, target):
        return
    try:
        await asyncio.to_thread(source.rename, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        copy = target.with_name("copying")
        await asyncio.to_thread(remove_tree, copy)
        for argv in (["cp", "--archive", str(source), str(copy)], ["sync", "--file-system", str(copy)]):
            if (done := await run(argv, timeout_s=_COPY_TIMEOUT_S)).code:
                raise Unavailable(f"{source} cannot be copied to {target}: {done.stderr_tail}") from None
        await asyncio.to_thread(copy.rename, target)
    await asyncio.to_thread(sync_directory, target.parent)


def _is_to_be_moved(source: Path, target: Path) -> bool:
    return source.exists() and not (target.exists() and any(target.iterdir()))
