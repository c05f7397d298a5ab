"""Opens what a release stored, by the present code: the only place here that knows how the parts are called inside.

Each function returns plain values (what JSON takes), so that a later release can be compared with an earlier one.
"""

import json
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import msgspec

from agent.dns.io.persistence import Persistence
from agent.history.history_file import HistoryFile
from agent.images.blobs import BlobStore
from agent.runtime.oci.bundle import Bundle
from agent.runtime.oci.io.kept_store import KeptStore
from agent.tasks.io.database import Database
from agent.tunnels.io import keys as tunnel_keys
from agent.volumes.io.snapshot_folders import SnapshotFolders
from agent.volumes.io.trash import Trash
from agent.volumes.volumes import Volumes
from covey.model.nodes import node_config
from covey.trash.folders import TrashFolders
from manager.backups.runner import open_archive
from manager.raft.entry import EntryKind
from manager.raft.io.sqlite_disk import SqliteDisk
from node import membership
from tests.fakes.fake_volumes import FakeVolumes
from tests.support.store.store_alone import open_alone

STORED = Path(__file__).parent / "stored"
RELEASES = sorted(path.name for path in STORED.iterdir())

Values = dict[str, Any]


async def everything(folder: Path) -> Values:
    """Return all that is stored in a folder that `make` made. What is opened may be written to."""
    state, run = folder / "state", folder / "run"
    member = node(state, run)
    cluster_id = member["membership"]["cluster_id"]
    objects = await manager(state, cluster_id)
    assert backup(folder / "cluster.backup") == objects, "nothing has changed since the backup was made"
    return {
        "objects": objects,
        "agent": await agent(state, cluster_id),
        "names": names(run),
        "node": member,
        "containers": containers(state),
        "kept": await kept(state),
        "trash": trash(state),
        "standbys": standbys(state),
        "usage": usage(state),
    }


def backup(path: Path) -> Values:
    """Return every object of a file that `covey cluster backup` wrote, by kind and id."""
    return _objects(open_archive(path).objects())


async def manager(state: Path, cluster_id: str) -> Values:
    """Return every object that the log and snapshots in `state/manager` lead to."""
    store = await open_alone(state, cluster_id)
    try:
        await store.barrier()
        return _objects(each for rows in store.stored_objects()[1].values() for each in rows.values())
    finally:
        await store.close()


async def entry_formats(state: Path) -> list[int]:
    """Return the format of each entry that a manager reads after its snapshot."""
    cluster_id = json.loads((state / "node.json").read_text())["cluster_id"]
    disk = await SqliteDisk.open(state / "manager", cluster_id)
    try:
        stored = await disk.load()
    finally:
        await disk.close()
    after_snapshot = [entry for entry in stored.entries if entry.index > stored.snapshot.index]
    return [entry.data[0] for entry in after_snapshot if entry.kind is EntryKind.DATA]


async def agent(state: Path, cluster_id: str) -> Values:
    """Return what an agent finds in its database, network tables with their later changes, and its tunnels' keys."""
    database = Database(state / "agent" / "tasks.db", cluster_id)
    found = database.load()
    await database.close()
    return {
        "assigned": _plain(found.assigned),
        "tasks": _plain(found.task_states),
        "tables": _plain(found.tables),
        "session": _plain(found.session),
        "tunnel_keys": [key.public_key for key in tunnel_keys.load(state / "agent" / "tunnels.json")],
    }


def names(run: Path) -> Values:
    """Return what the DNS server finds after a restart."""
    books = Persistence(run / "dns")
    return {"tables": _plain(books.tables()), "resolvers": _plain(books.resolvers())}


def node(state: Path, run: Path) -> Values:
    """Return what coveyd knows of its membership, and what it tells its processes."""
    found = membership.load(state)
    assert found is not None, f"{state} is of no member"
    record, identity = found
    who = {"node_id": identity.identity.node_id, "role": identity.identity.role.name}
    return {
        "membership": _plain(record),
        "identity": who,
        "config": _plain(node_config.load(run / "node.json")),
    }


def containers(state: Path) -> Values:
    """Return the record by which each container is taken over."""
    return {
        path.name: _plain(Bundle(path).read_record()) for path in sorted((state / "containers").iterdir())
    }


async def kept(state: Path) -> Values:
    """Return the single containers whose files an agent keeps."""
    store = KeptStore(state / "kept", {}, FakeVolumes({}), Trash(state))
    await store.open()
    return _plain(store.containers)


def trash(state: Path) -> Values:
    """Return the note and the file names of each entry of the trash, by its id."""
    return {
        each.id: {"note": _note(each.note), "files": sorted(path.name for path in each.files.iterdir())}
        for each in TrashFolders(state).list()
    }


def _note(note: msgspec.Struct) -> Values:
    """Leave out the time of an unpinning, which is that of a file. git does not keep it."""
    return {key: value for key, value in _plain(note).items() if key != "unmarked_ns"}


def standbys(state: Path) -> Values:
    """Return the record and the file names of each standby that an agent holds, by its volume."""
    folders = SnapshotFolders(state / "volumes")
    return {
        name: {
            "record": _plain(each),
            "files": sorted(path.name for path in folders.data(name, each.snapshot_id).iterdir()),
        }
        for name, each in folders.standbys().items()
    }


def usage(state: Path) -> list[str]:
    """Return the services that an agent finds in its usage history."""
    with closing(HistoryFile(state / "agent" / "usage.db", kept_s=0)) as history:
        return history.services(0, 2**40)[0]


def volume(state: Path, name: str) -> Path:
    """Return where an agent finds the data of a volume."""
    return Volumes(state / "volumes").named(name)


def blobs(state: Path) -> dict[str, int]:
    """Return the size of each blob of the cluster's images that an agent finds, by digest."""
    return {each.digest: each.size for each in BlobStore(state / "blobs").list()}


def differences(expected: Any, found: Any, path: str) -> Iterator[str]:
    """Yield what is missing or other than expected; later versions may say more."""
    if isinstance(expected, dict) and isinstance(found, dict):
        for key, value in expected.items():
            if key in found:
                yield from differences(value, found[key], f"{path}.{key}")
            else:
                yield f"{path}.{key} is gone"
    elif isinstance(expected, list) and isinstance(found, list) and len(expected) == len(found):
        for place, value in enumerate(expected):
            yield from differences(value, found[place], f"{path}[{place}]")
    elif expected != found:
        yield f"{path} was {expected!r}, is {found!r}"


def _objects(found: Iterable[msgspec.Struct]) -> Values:
    sorted_by_kind: Values = {}
    for each in found:
        value = _plain(each)
        sorted_by_kind.setdefault(type(each).__name__, {})[value["id"]] = value
    return {kind: dict(sorted(rows.items())) for kind, rows in sorted(sorted_by_kind.items())}


def _plain(value: object) -> Any:
    return msgspec.to_builtins(value)
