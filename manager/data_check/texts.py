"""What each risk of a change is called, and how to avoid it."""

import shlex
from collections.abc import Collection, Sequence

from msgspec.structs import replace

from covey.derived.copied_folder import folder_text
from covey.derived.copy_advice import copy_name, restore_advice, way_back, ways_among
from covey.derived.database_servers import OWN_VOLUMES
from covey.derived.known_copies import UNDER_WAY, KnownCopy
from covey.derived.lost_data import loss_of
from covey.derived.replica_copies import left_words
from covey.model.backups import moment_text
from covey.model.names import listed
from covey.model.node_names import NodeNames
from covey.model.nodes.conditions import is_schedulable
from covey.model.objects import Node, Service, Storage, VolumeLocation, location_id
from covey.model.risks import RiskKind
from covey.model.specs import ServiceSpec
from covey.model.states import NodeState
from covey.model.storage import storage_text
from covey.model.updates.stable_revision import stable_revision
from covey.model.volume_sharing import SHARED, USE_SEPARATE, spreading_rule
from covey.model.volumes import has_members
from manager.store.view import BY_NAME, BY_VOLUME, View
from manager.volumes.claims import satisfied
from manager.volumes.held_files import HeldFiles
from manager.volumes.rejoined_hosts import rejoined_as

from .forecast import Forecast, NextFiles

_SLOTS_NAMED_MAX = 3

WAIT_ENDS = ". This change limits its wait for that node, unless you also set --data-wait forever"


def other_mount(
    before: View, service: str, slots: Sequence[int], held: HeldFiles, outcome: NextFiles, kind: RiskKind
) -> str:
    """Say that a path gets another mount, or none."""
    old, new = held.storage, outcome.storage
    if new is None:
        gets = "no volume or folder"
    elif kind is RiskKind.NO_FILES:
        gets = f"the empty {storage_text(new)}"
    else:
        gets = f"the {'older ' if kind is RiskKind.OLDER_FILES else ''}files of {storage_text(new)}"
    where = f" on node {NodeNames(before.all(Node)).shown(held.node_id)}" if held.node_id else ""
    return (
        f"{_who(service, slots)} will have {gets} at {held.path}, instead of its data in "
        f"{storage_text(old)}{where}; {_mount_remedy(before, service, held, new, kind)}"
    )


def _mount_remedy(before: View, service: str, held: HeldFiles, new: Storage | None, kind: RiskKind) -> str:
    """Say how to keep the data. It is never to be copied over files to which the service returns."""
    old, keep = held.storage, "to keep the data, leave the mounts as they were"
    left = {each.storage for found in before.find(Service, BY_NAME, service) for each in found.left_files}
    if kind is RiskKind.OLDER_FILES or new in left:
        return f"that is a return to earlier files: what it has written since stays in {storage_text(old)}"
    is_folder = not old.server and (not old.volume or old.path != "/")
    if new is not None and new.volume not in ("", old.volume) and new.path == "/" and is_folder:
        node = NodeNames(before.all(Node)).typed(held.node_id) if held.node_id else "NODE"
        copy = f"covey volume copy-folder --node {node} {shlex.quote(folder_text(old))} {new.volume}"
        return f"{keep}, or first stop the service (covey service stop {service}) and copy it ({copy})"
    if new is None or (new.volume and kind is not RiskKind.NO_FILES):
        return keep
    if new.volume and old.volume and old.path == new.path == "/":
        return (
            f"{keep}, or first stop the service and copy it (covey volume backup {old.volume} > FILE, then covey "
            f"volume restore --node NODE {new.volume} FILE)"
        )
    if not (old.volume or old.server or new.volume or new.server):
        keep += " (with relative paths, deploy from the same folder as before)"
    return f"{keep}, or first stop the service and copy the files"


def other_node(
    before: View,
    after: View,
    service: str,
    slots: Sequence[int],
    held: HeldFiles,
    outcome: NextFiles,
    kind: RiskKind,
) -> str:
    """Say that a slot leaves the node that has its files."""
    names, volume = NodeNames(before.all(Node)), held.copy.name if held.copy and held.storage.volume else ""
    node, old = names.shown(held.node_id), before.get(Node, held.node_id)
    copy = "an older copy" if kind is RiskKind.OLDER_FILES else "another copy"
    gets = "an empty volume" if kind is RiskKind.NO_FILES else copy if volume else "that node's folder"
    to = f"node {names.shown(min(outcome.nodes))}" if len(outcome.nodes) == 1 else "another node"
    remedy = "first copy the folder to the other node"
    if volume:
        untie = "remove its present constraint and " if _is_kept_from(before, service, outcome.nodes) else ""
        remedy = (
            f"first {untie}move it (covey volume move {volume} --from {names.typed(held.node_id)} --to NODE)"
        )
    if old is not None and (new := rejoined_as(before, old, held.storage)):
        command = f"covey service update --constraint-add node.id=={new} {service}"
        command = f"covey volume use {volume} --node {new}" if volume else command
        run = f"run it on node {new}"
        if not ((rejoined := before.get(Node, new)) and is_schedulable(rejoined)):
            run = f"make node {new} available and run it on that node"
        remedy = f"first {run}, as which that host has joined again ({command})"
    elif old is not None and old.status.state is not NodeState.READY:
        instead = " instead of removing it" if after.get(Node, old.id) is None else ""
        remedy = f"start {node} again{instead}, which loses nothing"
    elif after.get(Node, held.node_id) is not None:
        remedy = f"let the service run on {node}, or {remedy}"
    if old is not None and volume and held.copy is not None:
        remedy += _if_lost(before, service, old, held.copy)
    remedy = f"to keep the data, {remedy}"
    there = [before.get(VolumeLocation, location_id(each, volume)) for each in outcome.nodes]
    if there and after.get(Node, held.node_id) and all(each and service in each.left_by for each in there):
        remedy = f"that is a return to earlier files: what it has written since stays on {node}"
    return (
        f"{_who(service, slots)} will start on {to} with {gets} at {held.path}, and leave its data in "
        f"{storage_text(held.storage)} on node {node}; {remedy}"
    )


def _is_kept_from(view: View, name: str, node_ids: Collection[str]) -> bool:
    """Tell whether a service's present constraints exclude all of these nodes, so that no move can go there."""
    specs = (stable_revision(view, each).spec for each in view.find(Service, BY_NAME, name))
    wanted = next(specs, ServiceSpec(name=name)).task.placement.constraints
    nodes = [each for each in view.all(Node) if each.id in node_ids]
    return bool(nodes) and all(satisfied(wanted, each) != wanted for each in nodes)


def _if_lost(view: View, name: str, node: Node, copy: VolumeLocation) -> str:
    """Name the backup of a copy that a slot leaves. For a node that is not up, also say if there is none."""
    specs = (stable_revision(view, each).spec for each in view.find(Service, BY_NAME, name))
    advice = restore_advice(view, next(specs, ServiceSpec(name=name)), copy)
    if node.status.state is NodeState.READY:
        at_ns = loss_of(view, node, 0, [copy]).backup_at_ns
        return f"; its newest backup is of {moment_text(at_ns)} (covey backup ls {name})" if at_ns else ""
    return f"; if it is lost for good, {advice}" if advice else "; there is no scheduled backup"


def if_first(writers: Sequence[str]) -> str:
    """Add to `other_node` which other services may begin a new shared volume, and so decide the node."""
    return (
        f". It follows a new volume that it shares with {listed(writers)}, unless it starts first"
        if writers
        else ""
    )


def following(readers: Sequence[str]) -> str:
    """Add to `other_node` which services get the new copy, too."""
    return f". This also concerns {listed(readers)}, whose next tasks read the new copy" if readers else ""


def old_copy(view: View, service: str, path: str, volume: str, node_id: str) -> str:
    """Say that a slot comes to a node that has an old copy of its volume. The last data is never to be removed."""
    names = NodeNames(view.all(Node))
    node = names.typed(node_id)
    remove = f"covey volume rm --force --node {node} {volume}"  # tasks that have ended may still have it
    remedy = f"keep the service off that node, or first remove the old copy ({remove})"
    if not any(each.used and not each.superseded for each in view.find(VolumeLocation, BY_VOLUME, volume)):
        remedy = (
            f"no current copy has data, so do not remove this one; `covey volume inspect {volume}` lists all"
        )
    return (
        f"a task of {service} will have older files at {path}, because node {names.shown(node_id)} has an old "
        f"copy of volume {volume}; {remedy}"
    )


def empty_beside_copies(service: str, path: str, volume: str, better: Sequence[KnownCopy]) -> str:
    """Say that a service begins a volume of which other copies are known."""
    return (
        f"service {service} will have the empty volume {volume} at {path}, although its earlier data has a copy; to keep "
        f"that data, first {ways_among(better)}. Once it runs, `covey volume inspect {volume}` has the command"
    )


def standby_left(view: View, copy: VolumeLocation, service: str, left: Sequence[KnownCopy]) -> str:
    """Say what becomes of the standby of a volume whose node is removed, and which no running slot needs."""
    names = NodeNames(view.all(Node))
    soon = [replace(each, obstacle="") if each.obstacle == UNDER_WAY else each for each in left]
    return (
        f"node {names.shown(copy.node_id)} has volume {copy.name} of service {service}, which was removed or scaled "
        "down, and would start empty. The standby of that volume goes to the trash with the node's removal; to bring "
        f"the data back afterwards, {ways_among(soon) or 'see `covey trash ls`'}"
    )


def last_copy_leaves(volume: str, best: KnownCopy) -> str:
    """Say that a node which is removed has the best surviving copy of a volume."""
    return (
        f"{copy_name(best)} may have the newest data of volume {volume}, and leaves the cluster with its node; to keep "
        f"that data, first {way_back(best) if best.command else 'start the node again, and move the volume'}"
    )


def awaited_copy_leaves(view: View, service: str, path: str, volume: str, node: Node) -> str:
    """Say that a node which is removed has the files that a service is to start on."""
    name = NodeNames(view.all(Node)).shown(node.id)
    remedy = f"start {name} again instead of removing it"
    if node.status.state is NodeState.READY:
        remedy = f"first move it (covey volume move {volume} --to NODE)"
    return (
        f"service {service} is to have volume {volume} of node {name} at {path}, and will start without those files; "
        f"to keep them, {remedy}"
    )


def other_directory(service: str, old: str, new: str) -> str:
    """Say that a database is given another data directory."""
    return (
        f"service {service}: its database will use the directory {new}, instead of its data in {old}, and starts "
        "empty if there is none; keep the directory, or first stop the service and move the files"
    )


def replicas_split(service: str, storage: Storage) -> str:
    """Say that the replicas of a database will each write to their own copy."""
    remedy = OWN_VOLUMES if storage.volume else "run one replica"
    return (
        f"service {service}: replicas of a database get separate copies of {storage_text(storage)} on different "
        f"nodes, which are not synchronized; {remedy}, or {USE_SEPARATE}"
    )


def files_split(forecast: Forecast, path: str, copies: Sequence[VolumeLocation]) -> str:
    """Say that replicas will not all see the files of a volume. `copies` are those that the service has written."""
    spec, sharing, names = forecast.spec, forecast.sharing, NodeNames(forecast.view.all(Node))
    first, *others = sorted(copies, key=lambda e: min(c.slot for c in e.claims if c.service == spec.name))
    who = "replicas that the autoscaler adds" if spec.autoscale else "tasks"
    remedy = "set --volume-sharing shared (x-volume-sharing in a stack file), which keeps them on that node"
    if spec.mode.kind.everywhere or has_members(spec) or spreading_rule(spec) or sharing.spreading_partner():
        remedy = "use a volume on a file server"
    elif others:
        remove = (f"covey volume rm --force --node {names.typed(e.node_id)} {e.name}" for e in others)
        settle = f"first save and remove the copies of earlier replicas ({', '.join(remove)})"
        remedy = settle if sharing.mode == SHARED else f"{settle}, and {remedy}"
    cause = f" ({sharing.obstacle})" if sharing.obstacle else ""
    return (
        f"service {spec.name}: {who} on other nodes get separate copies of volume {first.name} at {path}, without "
        f"the files on node {names.shown(first.node_id)}{cause}; to give all the same files, {remedy}; "
        f"or {USE_SEPARATE}"
    )


def copies_left(view: View, service: str, left: Sequence[VolumeLocation]) -> str:
    """Say that scaling down takes the last slots from these copies of a volume."""
    nodes, remedy = left_words(service, left, NodeNames(view.all(Node)))
    return (
        f"service {service}: scaling down leaves what replicas wrote to volume {left[0].name} on {nodes}, where no "
        f"task mounts it; afterwards, {remedy}"
    )


def starts_elsewhere(
    view: View, service: str, storage: Storage, holders: Collection[str], allowed: frozenset[str]
) -> str:
    """Say that a database cannot run on a node that has its files. Its constraints hold on the `allowed` nodes."""
    why, remedy = "it cannot start on", "first make that node available"
    if allowed.isdisjoint(holders):
        why, remedy = "its constraints exclude", "change the constraints"
    nodes = listed(sorted(map(NodeNames(view.all(Node)).shown, holders)))
    move = f"first move the volume (covey volume move {storage.volume} --to NODE), " if storage.volume else ""
    return (
        f"service {service}: {why} node {nodes}, which has the database in {storage_text(storage)}, "
        f"so it gets a separate copy; {remedy}, {move}or {USE_SEPARATE}"
    )


def replicas_share(service: str, storage: Storage) -> str:
    """Say that the replicas of a database all get the files on one file server."""
    return (
        f"service {service}: replicas on all nodes share {storage_text(storage)}, and two servers on the same files "
        f"corrupt a database; {OWN_VOLUMES}"
    )


def services_share(service: str, other: Service, storage: Storage) -> str:
    """Say that the servers of two services get the files on one file server."""
    return (
        f"service {service}: {other.name} runs a database server on {storage_text(storage)} too, and two servers on "
        f"the same files corrupt them; stop that one first (covey service stop {other.name})"
    )


def _who(service: str, slots: Sequence[int]) -> str:
    if not all(slots) or len(slots) > _SLOTS_NAMED_MAX:
        return f"each task of {service}" if not all(slots) else f"each of {len(slots)} tasks of {service}"
    tasks = listed([f"{service}.{slot}" for slot in slots])
    return f"task {tasks}" if len(slots) == 1 else f"each of the tasks {tasks}"
