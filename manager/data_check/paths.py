"""The rules by which a service would no longer find its data at a path, or be unable to read it."""

import posixpath
import shlex
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from covey.derived.bindings import data_folders, is_database, is_separate, uses_own_node
from covey.derived.copied_folder import folder_text
from covey.derived.database_servers import database_server
from covey.derived.database_volumes import (
    is_directory_chosen,
    is_same_directory,
    server_directory,
    usual_volume,
)
from covey.model.binding_owners import owning_slot
from covey.model.node_names import NodeNames
from covey.model.objects import Binding, Node, Release, Revision, Storage, Task, Volume
from covey.model.project_data import is_kept, is_kept_name
from covey.model.risks import Risk, RiskKind
from covey.model.specs import Mount, ServiceSpec
from covey.model.stacks import stack_of
from covey.model.states import MountKind, VolumeState
from covey.model.storage import may_hold_data, mount_at, storage_at, storage_of, storage_text
from covey.model.templates.expansion import mounted_at
from covey.model.updates.history import AUTOMATIC, same_image
from covey.model.updates.releases import is_unfit, numbered
from covey.model.volume_states import USABLE
from covey.model.volumes import bound_directory, is_folder, writable_volumes
from manager.store.lookup import history_of
from manager.store.view import BY_BOUND, BY_VOLUME, View

from . import versions
from .comparison import Comparison, Side, is_written


class _Held(NamedTuple):
    """The data that a slot has at a path, and the mount by which it does. `node_id` is empty if all nodes see it."""

    path: str
    storage: Storage
    slot: int
    node_id: str
    mount: Mount

    def below(self, path: str) -> "_Held":
        inner = posixpath.normpath(posixpath.join(self.storage.path, posixpath.relpath(path, self.path)))
        return self._replace(path=path, storage=replace(self.storage, path=inner))


def path_risks(change: Comparison) -> list[Risk]:
    """List the paths with data that get other files. If there are none, a database may still look elsewhere."""
    held = list(_of_users(change) if change.old is None else _of_spec(change.old))
    found = {each.path: each for each in _other_version(change, held)}
    for each in (*held, *_hidden(change, held)):
        if each.path not in found and (risk := _other_files(change, each)):
            found[each.path] = risk
    return list(found.values() or _other_directory(change, held))


def _other_version(change: Comparison, held: list[_Held]) -> Iterator[Risk]:
    """Yield the risk of another image for the files of a database, wherever it mounts them."""
    old, new = change.old, change.new
    if old is None or old.server is None or same_image(old.spec, new.spec):
        return
    for each in (each for each in held if each.mount in old.server.mounts):
        paths = (mounted_at(mount.target) for mount in new.spec.task.container.mounts)
        places = [place for path in paths if (place := _storage_at(change, each, path))]
        keeps_files = any(_contains(e, each.storage) or _contains(each.storage, e) for e in places)
        if change.rollback is not None:
            risk = versions.earlier_image(old, new, each.path) if keeps_files else None
        elif keeps_files or not _gets_filled_volume(change):
            risk = versions.other_major(old, new, each.mount, keeps_files=keeps_files)
        else:
            risk = None
        if risk is not None:
            yield risk
            return


def _contains(outer: Storage, inner: Storage) -> bool:
    is_same_place = (outer.volume, outer.server) == (inner.volume, inner.server)
    return is_same_place and PurePosixPath(inner.path).is_relative_to(outer.path)


def _gets_filled_volume(change: Comparison) -> bool:
    mounts = change.new.server.mounts if change.new.server else ()
    return any(_written(change.before, each.source) for each in mounts if not is_kept(each))


def _of_spec(side: Side) -> Iterator[_Held]:
    """Yield what a service has written. Of an anonymous volume beside a database's files, nothing counts."""
    view, spec, server = side.view, side.spec, database_server(side.spec, side.tasks)
    bound = {(slot, mount.target): want for slot, want in side.wants for mount in want.mounts}
    for mount in filter(may_hold_data, spec.task.container.mounts):
        if is_kept(mount) and server and mount not in server.mounts:
            continue
        for slot in side.slots:
            want = bound.get((slot, mount.target))
            volumes = [each for each in (want.volumes if want else ()) if not each.is_remote]
            homes = [each.home for each in volumes if is_written(view, each)]
            for node_id in homes if volumes else _unbound_data(side, mount, slot):
                storage = storage_of(mount, side.source_of(mount, slot, node_id))
                assert storage is not None, "it may hold data"
                yield _Held(mounted_at(mount.target), storage, slot, node_id, mount)


def _unbound_data(side: Side, mount: Mount, slot: int) -> list[str]:
    """List the nodes with data of a mount that has no binding: those of a global service, or all for a file server."""
    view, is_global = side.view, uses_own_node(side.spec)
    tasks = [each for each in side.tasks if each.node_id and _has_mount(view, each, mount)]
    if mount.kind is MountKind.BIND:
        seen = [
            (e.node_id, e.status.inspection) for e in tasks if e.status.inspection and may_hold_data(mount, e)
        ]
        written = [(node_id, each) for node_id, each in seen if mount.target not in each.unwritten_targets]
        if mount not in data_folders(side.spec) or (
            is_separate(side.spec) and not is_database(side.spec, side.tasks)
        ):
            return []
        on_server = any(mount.target in each.shared_targets for _, each in written)
        return [""] if on_server else [node_id for node_id, _ in written if is_global]
    volumes = view.find(Volume, BY_VOLUME, side.source_of(mount, slot))
    storage = storage_of(mount, mount.source)
    if any(each.is_remote for each in volumes) or (
        storage and storage.server and (tasks or not side.spec.mode.replicas)
    ):
        return [""]
    bound = (view.get(Volume, each.volume_id) for each in side.bindings if is_global)
    own = [each for each in bound if each and each.name == side.source_of(mount, slot, each.home)]
    return [each.home for each in own if is_written(view, each)]


def _has_mount(view: View, task: Task, mount: Mount) -> bool:
    revision = view.get(Revision, task.revision_id)
    return revision is not None and mount in revision.spec.task.container.mounts


def _of_users(change: Comparison) -> Iterator[_Held]:
    """Yield what an earlier service of this name has written. Its removal has renewed its anonymous volumes."""
    for binding in change.new.bindings:
        volume = change.before.get(Volume, binding.volume_id)
        if volume is None or is_kept_name(change.name, volume.name) or not is_written(change.before, volume):
            continue
        kind = MountKind.BIND if is_folder(volume.name) else MountKind.VOLUME
        for user in (each for each in binding.users if each.service == change.name and each.target):
            mount = Mount(kind, volume.name, user.target, subpath=user.subpath)
            storage = storage_of(mount, volume.name)
            assert storage is not None, "it has a name"
            yield _Held(
                mounted_at(user.target), storage, _slot_of(change, binding, volume), volume.home, mount
            )


def _slot_of(change: Comparison, binding: Binding, volume: Volume) -> int:
    """Find the slot for which a template means the name of a binding. It may be one that the service lacks now."""
    side = change.new
    mounts = [each for each in side.spec.task.container.mounts if "{{" in each.source]
    slots = range(1, len(side.bindings) + len(side.slots) + 1) if mounts else ()
    meant = (n for n in slots if any(side.source_of(each, n, volume.home) == volume.name for each in mounts))
    return owning_slot(binding) or next(meant, side.slots[0])


def _hidden(change: Comparison, held: list[_Held]) -> Iterator[_Held]:
    """Yield the parts of the data that are below a new volume. A new bind mount may be meant to replace some files."""
    for path in (mounted_at(each.target) for each in writable_volumes(change.new.spec)):
        around = [each for each in held if PurePosixPath(path).is_relative_to(each.path)]
        outer = change.old and mount_at(change.old.spec, path)
        inner = (
            mounted_at(outer.target) if outer else max((each.path for each in around), key=len, default="")
        )
        yield from (e.below(path) for e in around if e.path == inner != path and not e.mount.read_only)


def _storage_at(change: Comparison, held: _Held, path: str) -> Storage | None:
    """Return where the slot will keep the files at a path. Of a removed service, no options of volumes are known."""
    spec = change.new.spec
    mount = mount_at(spec, path)
    if change.old is None and held.storage.volume and mount and bound_directory(mount.volume_options):
        container = replace(spec.task.container, mounts=(replace(mount, volume_options={}),))
        spec = replace(spec, task=replace(spec.task, container=container))
    return storage_at(spec, path, lambda each: change.new.source_of(each, held.slot, held.node_id))


def _other_files(change: Comparison, held: _Held) -> Risk | None:
    mount, new = mount_at(change.new.spec, held.path), _storage_at(change, held, held.path)
    is_renewed = (
        is_kept(held.mount) and mount is not None and is_kept(mount) and mount.target == held.mount.target
    )
    if new == held.storage or is_renewed:
        return None
    if _undoes_failed_mount(change, held) if new is None else _is_prepared(change, held, new):
        return None
    names = NodeNames(change.before.all(Node))
    where = f" on node {names.shown(held.node_id)}" if change.before.get(Node, held.node_id) else ""
    gets = "no volume or folder" if new is None else storage_text(new)
    text = (
        f"service {change.name} will have {gets} at {held.path}, instead of its data in {storage_text(held.storage)}"
        f"{where}; {_remedy(change, held, new, names.typed(held.node_id) if where else 'NODE')}"
    )
    return Risk(RiskKind.OTHER_FILES, change.name, held.path, f"{_named(held.mount)} {_named(mount)}", text)


def _undoes_failed_mount(change: Comparison, held: _Held) -> bool:
    """Tell whether a rollback only takes off a mount that a failed change has added. Its files stay where they are.

    A database would go on without its rows, so its own mounts never count.
    """
    old, back = change.old, change.rollback
    if old is None or back is None or (old.server is not None and held.mount in old.server.mounts):
        return False
    view = change.new.view
    if back.author == AUTOMATIC:
        return True
    history = history_of(view, old.service.id)
    added = [e for e in history.values() if e.number > back.restores and mount_at(e.spec, held.path)]
    releases = numbered(each for each in view.all(Release) if each.stack == stack_of(old.spec.labels))
    failed = {each.number for each in releases if is_unfit(each)}
    return bool(added) and all(each.abandoned or each.deploy in failed for each in added)


def _named(mount: Mount | None) -> str:
    storage = None if mount is None else storage_of(mount, mount.source)
    return "" if storage is None else storage_text(storage)


def _written(view: View, name: str) -> list[Volume]:
    return [e for e in view.find(Volume, BY_VOLUME, name) if e.is_written and e.state is not VolumeState.OLD]


def _is_prepared(change: Comparison, held: _Held, new: Storage) -> bool:
    """Tell whether a volume was filled for this change: by a restore that nothing uses yet, or from that very folder."""
    volumes = _written(change.before, new.volume) if new.volume != held.storage.volume else []
    if len(volumes) != 1 or (volume := volumes[0]).state not in USABLE:
        return False
    if not volume.copied_from:
        return volume.generation > 0 and not change.before.find(Binding, BY_BOUND, volume.id)
    tasks = change.old.tasks if change.old else ()
    may_write = any(each.node_id == held.node_id and not each.status.state.terminal for each in tasks)
    is_same = posixpath.normpath(f"{volume.copied_from}/{new.path}") == posixpath.normpath(
        folder_text(held.storage)
    )
    return is_same and volume.home == held.node_id and not (may_write or held.storage.server)


def _remedy(change: Comparison, held: _Held, new: Storage | None, node: str) -> str:
    """Say how to keep the data. It is never to be copied over a volume that has some."""
    old, keep = held.storage, "to keep the data, leave the mounts as they were"
    stop = f"stop the service (covey service stop {change.name}) and " if change.old else ""
    if new is None or (new.volume and new.volume == old.volume):
        return keep
    filled = _written(change.before, new.volume) if new.volume else []
    is_folder_copy = (
        not old.volume or old.path != "/"
    )  # its node refuses to copy over other files than an earlier copy
    if filled and (not is_folder_copy or any(change.before.find(Binding, BY_BOUND, e.id) for e in filled)):
        return keep
    if new.volume and new.path == "/" and not old.server:
        copy = f"covey volume copy-folder --node {node} {shlex.quote(folder_text(old))} {new.volume}"
        if old.volume and old.path == "/":
            copy = f"covey volume backup {old.volume} > FILE, then covey volume restore --node {node} {new.volume} FILE"
        return f"{keep}, or first {stop}copy it ({copy})"
    if not (old.volume or old.server or new.volume or new.server):
        keep += " (with relative paths, deploy from the same folder as before)"
    return f"{keep}, or first {stop}copy the files, unless these are its earlier ones"


def _other_directory(change: Comparison, held: list[_Held]) -> Iterator[Risk]:
    if change.old is None or (server := change.old.server) is None:
        return
    old, new = (_directory(server.title, each.spec) for each in (change.old, change.new))
    outer = mount_at(change.old.spec, old) if old else None
    for each in (each for each in held if new and each.mount == outer and not is_same_directory(old, new)):
        if each.below(old).storage != _storage_at(change, each, new):
            text = (
                f"service {change.name}: its database will use the directory {new}, instead of its data in {old}, and "
                "starts empty or fails; keep the directory, or first stop the service and move the files. Another "
                "major version of PostgreSQL needs a dump and its restore"
            )
            text = text if server.title == "PostgreSQL" else text.rpartition(". ")[0]
            yield Risk(RiskKind.OTHER_DIRECTORY, change.name, old, new, text)
            return


def _directory(title: str, spec: ServiceSpec) -> str:
    """Return a server's data directory; empty if unknown. Images may change the usual one, so that needs a mount."""
    path = server_directory(title, spec)
    usual = usual_volume(path)
    is_mounted = any(PurePosixPath(each.target).is_relative_to(usual) for each in spec.task.container.mounts)
    return path if is_directory_chosen(title, spec) or (path and is_mounted) else ""
